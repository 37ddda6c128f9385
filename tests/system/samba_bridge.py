"""The tests of suite-samba about the bridge, and its benchmark."""

import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

from programs_group import expect
from samba_sites import NORTH, SOUTH, Client, create, wait_for_doctor
from twohosts import eventually, say

GENERIC_ALL = 0x10000000


def expect_locking(name: str) -> float:
    """Returns the time from an open until the file is read-only at the other site."""
    _, ben = create(name)
    began = time.monotonic()
    with ben.open(name):
        NORTH.wait_until_writable(name, False)
        took = time.monotonic() - began
        expect(NORTH.locks()[name], "[opened through Samba by ben]", "the lock")
    NORTH.wait_until_writable(name)
    expect(SOUTH.warning("SAMBA_BRIDGE_DOWN"), "", "a warning")
    return took


@contextmanager
def open_handles(share: str, directory: str, count: int, mode: str) -> Iterator[None]:
    """Opens files that exist, a thousand per client."""
    clients = [Client(SOUTH, "anna", share) for _ in range(0, count, 1000)]
    handles = [clients[number // 1000].open(f"{directory}/{number}.docx", mode) for number in range(count)]
    try:
        yield
    finally:
        for client in clients:
            client.close()
        handles.clear()


def fill(directory: str, count: int) -> None:
    SOUTH.shell(f"mkdir -p {directory}; cd {directory}; seq -f %g.docx 0 {count} | xargs touch; chown -R p2p-sync: .")


OTHER_SHARE = "[other]\npath = /srv/other\nread only = no\nforce user = p2p-sync"


def a_handle_with_all_rights_ends_no_locking() -> None:
    with closing(Client(SOUTH, "anna")) as anna, anna.open("", "rb", "rwd", desired_access=GENERIC_ALL, file_type="dir"):
        expect_locking("beside a directory.docx")


def many_handles_on_another_share_end_no_locking() -> None:
    fill("/srv/other/many", 8000)
    with SOUTH.configured(OTHER_SHARE), open_handles("other", "many", 8000, "r+b"):
        expect_locking("among many.docx")


def a_killed_server_process_leaves_no_lock() -> None:
    create("orphan.docx")
    with closing(Client(SOUTH, "ben")) as ben:
        handle = ben.open("orphan.docx")
        NORTH.wait_until_writable("orphan.docx", False)
        SOUTH.shell("kill -KILL $(smbstatus -L | awk '/orphan.docx/ { print $1 }')")
        NORTH.wait_until_writable("orphan.docx")
    del handle


def a_complaint_of_testparm_ends_no_locking() -> None:
    with SOUTH.configured("[global]\nwins support = yes\nwins server = 10.77.0.9"):
        expect(SOUTH.shell("testparm -s &> /dev/null || echo $?"), "1\n", "the exit code of testparm")
        SOUTH.shell("systemctl restart p2p-sync-samba")
        expect_locking("despite wins.docx")
        wait_for_doctor(SOUTH, set())


def a_file_is_locked_under_any_name() -> None:
    expect_locking("three   spaces.docx")
    names = ["why?.docx", "two\nlines.docx"]
    SOUTH.shell("runuser -u p2p-sync -- mkdir /srv/sync/names")
    for name in names:
        SOUTH.shell(f"runuser -u p2p-sync -- install -m 664 /etc/hostname '/srv/sync/names/{name}'")
        eventually(f"{name!r} to arrive", (NORTH.folder / "names" / name).exists)
    with SOUTH.configured("vfs objects = catia fruit streams_xattr\nfruit:encoding = native"), closing(Client(SOUTH, "ben")) as mac:
        handles = [mac.open(f"names/{name}") for name in ("why\uf025.docx", "two\uf00alines.docx")]
        for name in names:
            NORTH.wait_until_writable(f"names/{name}", False)
            expect(NORTH.locks()[f"names/{name}"], "[opened through Samba by ben]", "the lock")
        for handle in handles:
            handle.close()
    for name in names:
        NORTH.wait_until_writable(f"names/{name}")


def clients_cache_no_directory() -> None:
    with closing(Client(NORTH, "anna")) as anna:
        expect(anna.lease_directory(), 0, "the lease on a directory")
    with NORTH.configured("level2 oplocks = yes"):
        wait_for_doctor(NORTH, {"SAMBA_SHARE"})
        with closing(Client(NORTH, "anna")) as anna:
            say(f"with level2 oplocks, {NORTH.shell('smbd -V').strip()} grants the lease {anna.lease_directory()}")


def a_shutdown_leaves_no_lock() -> None:
    _, ben = create("late.docx", "never closed.docx")
    with ThreadPoolExecutor(1) as pool:
        with ben.open("late.docx"):
            NORTH.wait_until_writable("late.docx", False)
            stopping = pool.submit(SOUTH.shell, "systemctl stop p2p-sync.socket p2p-sync")
            time.sleep(1.5)
        stopping.result()
    NORTH.wait_until_writable("late.docx")
    SOUTH.shell("systemctl start p2p-sync")
    handle = ben.open("never closed.docx")
    NORTH.wait_until_writable("never closed.docx", False)
    # Samba takes longer to stop than the daemon waits.
    SOUTH.shell("""
        mkdir /run/systemd/system/smbd.service.d
        printf '[Service]\\nExecStop=/bin/sleep 5\\n' > /run/systemd/system/smbd.service.d/slow.conf
        systemctl daemon-reload
        systemctl --no-block poweroff""")
    NORTH.wait_until_writable("never closed.docx")
    del handle


def benchmark() -> None:
    """Prints the CPU time of the bridge, with its child processes, and of the daemon."""

    def cpu_seconds(unit: str) -> float:
        pid = SOUTH.shell(f"systemctl show --value -p MainPID {unit}").strip()
        fields = Path(f"/proc/{SOUTH.pid}/root/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
        return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")

    def measure(case: str) -> None:
        units, seconds = ["p2p-sync-samba", "p2p-sync"], 30
        time.sleep(20)
        before = list(map(cpu_seconds, units))
        time.sleep(seconds)
        bridge, daemon = (100 * (cpu_seconds(unit) - was) / seconds for unit, was in zip(units, before, strict=True))
        say(f"{case}: bridge {bridge:.1f} %, daemon {daemon:.1f} % of a core")

    count = int(os.environ.get("HANDLES", "10000"))
    fill("/srv/other/many", count)
    fill("/srv/sync/many", count)
    measure("no handles")
    with SOUTH.configured(OTHER_SHARE), open_handles("other", "many", count, "r+b"):
        measure(f"{count} writers on another share")
        say(f"a further file is read-only after {expect_locking('benchmark.docx'):.1f} s")
    for mode, who in ("rb", "readers"), ("r+b", "writers"):
        with open_handles("sync", "many", count, mode):
            measure(f"{count} {who} in the folder")
