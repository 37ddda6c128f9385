"""The two booted offices of suite-samba, and their SMB clients."""

import json
import os
import uuid
from pathlib import Path
from typing import Any

import smbclient  # type: ignore[import-not-found]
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

    def __init__(self, site: Site, user: str) -> None:
        self.share = f"//{site.address}/sync/"
        self.options = {"username": user, "password": PASSWORD, "connection_cache": {}}
        # Samba serves all connections with one client id from one process.
        smbclient.ClientConfig(client_guid=uuid.uuid4(), skip_dfs=True)
        smbclient.register_session(site.address, auth_protocol="ntlm", **self.options)

    def call(self, function: str, *names: str, **options: object) -> Any:
        return getattr(smbclient, function)(*[self.share + name for name in names], **options, **self.options)

    def open(self, name: str, mode: str = "r+b", share: str = "r") -> Any:
        return self.call("open_file", name, mode=mode, share_access=share, buffering=0)

    def write(self, name: str, content: bytes) -> None:
        with self.open(name, "wb") as file:
            file.write(content)

    def save_as_word(self, name: str, handle: Any, content: bytes) -> None:
        """Writes a new file, closes the document, renames it away, and renames the new file into its place."""
        new, old = (str(Path(name).with_name(f"~{kind}{uuid.uuid4().hex[:8]}.tmp")) for kind in ("WRD", "WRL"))
        self.write(new, content)
        handle.close()
        self.call("rename", name, old)
        self.call("rename", new, name)
        self.call("remove", old)
