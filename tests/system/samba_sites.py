"""The two booted offices of suite-samba, and their SMB clients."""

import json
import os
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import smbclient  # type: ignore[import-not-found]
from programs_group import expect
from smbprotocol.create_contexts import (  # type: ignore[import-not-found]
    LeaseState,
    SMB2CreateContextRequest,
    SMB2CreateRequestLeaseV2,
)
from smbprotocol.open import Open  # type: ignore[import-not-found]
from twohosts import eventually, run

SDBOOT = str(Path(__file__).with_name("sdboot"))
PASSWORD = "test"
USERS = ("anna", "ben")


class Site:
    """A machine with the package and Samba. Its clients are in this process's network namespace."""

    def __init__(self, name: str, number: int) -> None:
        self.name, self.number, self.host = name, number, f"{name}{os.getpid()}"
        self.address = f"10.77.{number}.1"
        self.pid = ""

    @property
    def folder(self) -> Path:
        return Path(f"/proc/{self.pid}/root/srv/sync")

    def shell(self, script: str) -> str:
        return str(run(SDBOOT, "shell", self.host, script))

    def ctl(self, arguments: str) -> Any:
        return json.loads(self.shell(f"syncctl --json {arguments} 2> /dev/null || true") or "null")

    def boot(self, package: str) -> None:
        run(SDBOOT, "up", self.host)
        self.pid = run(SDBOOT, "pid", self.host).strip()
        run("ip", "link", "add", self.name, "up", "type", "veth", "peer", "lan", "netns", self.pid)
        run("ip", "address", "add", f"10.77.{self.number}.2/24", "dev", self.name)
        run(SDBOOT, "cp", self.host, package, "/root/p2p-sync.deb")
        self.shell(f"""
            hostname {self.name}; echo 127.0.0.1 {self.name} >> /etc/hosts
            ip address add {self.address}/24 dev lan; ip link set lan up
            cp /usr/share/samba/smb.conf /etc/samba/smb.conf; systemctl unmask smbd
            dpkg -i /root/p2p-sync.deb""")

    def set_up(self) -> None:
        """Follows docs/two-offices.md."""
        self.shell(f"""
            ip address add 10.77.0.{self.number}/24 dev wan; ip link set wan up
            systemctl enable --now p2p-sync
            syncctl samba config | tee -a /etc/samba/smb.conf
            systemctl restart smbd
            systemctl enable --now p2p-sync-samba
            for user in {" ".join(USERS)}; do
                useradd --no-create-home --shell /usr/sbin/nologin $user
                printf '%s\\n' {PASSWORD} {PASSWORD} | smbpasswd -s -a $user
            done""")

    @contextmanager
    def configured(self, lines: str) -> Iterator[None]:
        """Appends lines to smb.conf. They apply to new connections."""
        self.shell(f"cd /etc/samba; cp smb.conf saved; echo '{lines}' >> smb.conf; smbcontrol smbd reload-config")
        try:
            yield
        finally:
            self.shell("cd /etc/samba; mv saved smb.conf; smbcontrol smbd reload-config")

    def warning(self, code: str) -> str:
        return "".join(warning["message"] for warning in self.ctl("status")["warnings"] if warning["code"] == code)

    def power_off(self) -> None:
        run(SDBOOT, "down", self.host)

    def locks(self) -> dict[str, str]:
        """Returns the notes of the document locks, by path."""
        return {lock["paths"][0]["path"]: lock["note"] for lock in self.ctl("locks")["locks"] if lock["until"]}

    def contents(self, pattern: str) -> dict[str, bytes]:
        try:
            return {path.name: path.read_bytes() for path in self.folder.glob(pattern)}
        except FileNotFoundError:
            return {}

    def wait_for(self, name: str, content: bytes) -> None:
        eventually(f"{content!r} in {name} at {self.name}", lambda: list(self.contents(name).values()) == [content])

    def wait_until_writable(self, name: str, is_writable: bool = True) -> None:
        mode = 0o220 if is_writable else 0
        eventually(f"write bits {mode:o} on {name}", lambda: (self.folder / name).stat().st_mode & 0o222 == mode)

    def wait_until_deferred(self, name: str) -> None:
        eventually(f"{name} to be reported as in use", lambda: "has it open" in str(self.ctl(f"why {name}")))


class Client:
    """One user's computer."""

    def __init__(self, site: Site, user: str, share: str = "sync") -> None:
        self.share = f"//{site.address}/{share}/"
        self.options = {"username": user, "password": PASSWORD, "connection_cache": {}}
        # Samba serves all connections with one client id from one process.
        smbclient.ClientConfig(client_guid=uuid.uuid4(), skip_dfs=True)
        smbclient.register_session(site.address, auth_protocol="ntlm", **self.options)

    def call(self, function: str, *names: str, **options: object) -> Any:
        return getattr(smbclient, function)(*[self.share + name for name in names], **options, **self.options)

    def open(self, name: str, mode: str = "r+b", share: str = "r", **options: object) -> Any:
        return self.call("open_file", name, mode=mode, share_access=share, buffering=0, **options)

    def close(self) -> None:
        smbclient.reset_connection_cache(fail_on_error=False, connection_cache=self.options["connection_cache"])

    def lease_directory(self) -> int:
        """Asks to cache the share's top directory; returns the granted lease state."""
        lease = SMB2CreateRequestLeaseV2()
        lease["lease_key"], lease["parent_lease_key"], lease["epoch"] = os.urandom(16), bytes(16), bytes(2)
        lease["lease_state"] = LeaseState.SMB2_LEASE_READ_CACHING | LeaseState.SMB2_LEASE_HANDLE_CACHING
        context = SMB2CreateContextRequest()
        context["buffer_name"], context["buffer_data"] = b"RqLs", lease
        with self.open("", "rb", "rwd", file_type="dir") as top:
            directory = Open(top.fd.tree_connect, "")
            # To read, sharing everything, an existing directory, with a lease.
            granted = directory.create(2, 1, 0, 7, 1, 1, [context], 0xFF) or []
            directory.close()
        return sum(lease["lease_state"].get_value() for lease in granted)

    def write(self, name: str, content: bytes) -> None:
        with self.open(name, "wb") as file:
            file.write(content)

    def save_as_word(self, name: str, handle: Any, content: bytes, pause: float = 0, scratch: str = "~WR{}.tmp") -> None:
        """Writes a new file, closes the document, renames it away, and renames the new file into its place."""
        new, old = (str(Path(name).with_name(scratch.format(f"{kind}{uuid.uuid4().int % 10**8:08}"))) for kind in "DL")
        self.write(new, content)
        handle.close()
        self.call("rename", name, old)
        time.sleep(pause)
        self.call("rename", new, name)
        time.sleep(pause)
        self.call("remove", old)


# North founds the group, and is its only voter.
NORTH, SOUTH = SITES = Site("north", 1), Site("south", 2)
CLIENTS: dict[tuple[Site, str], Client] = {}
ACCESS_DENIED = 0xC0000022


def create(*names: str) -> tuple[Client, Client]:
    """Creates files at both sites; returns Anna at the north and Ben at the south."""
    for name in names:
        CLIENTS[NORTH, "anna"].write(name, b"\0" + name.encode())
    for name in names:
        SOUTH.wait_for(name, b"\0" + name.encode())
    return CLIENTS[NORTH, "anna"], CLIENTS[SOUTH, "ben"]


def try_open(client: Client, name: str) -> Any:
    try:
        return client.open(name)
    except OSError as error:
        expect(getattr(error, "ntstatus", error), ACCESS_DENIED, f"opening {name}")
        return None


def wait_for_doctor(site: Site, codes: set[str]) -> None:
    def found() -> set[str | None]:
        return {finding["code"] for finding in site.ctl("doctor")["findings"] if finding["check"] == "samba"}

    eventually(f"doctor to find {codes}", lambda: found() == codes | {None})
