"""The three daemons of suite-programs."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from twohosts import Failed, Host, differences, eventually, pair, try_tree

# Appends an option to the daemon's command line.
NO_RELAY = ("sh", "-c", 'exec "$@" --no-relay', "sh")


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise Failed(f"{what}: expected {wanted!r}, found {found!r}")


def wait_until_published(device: Host) -> None:
    expect(device.ctl("rescan").returncode, 0, "rescan")
    eventually(f"host{device.number} to publish its changes", device.is_in_sync)


class Group:
    def __init__(self, bin_dir: Path, work: Path) -> None:
        with ExitStack() as stack:
            servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
            ports = [server.getsockname()[1] for server in servers]
        self.work = work
        self.devices = [Host(str(bin_dir), n, str(work / str(n)), ports[n], ports[:n]) for n in range(3)]

    def create(self) -> None:
        self.start()
        for device in self.devices[1:]:
            pair(self.devices[0], device)
        self.settle()

    def start(self) -> None:
        for device in self.devices:
            if device.process is None:
                device.start(NO_RELAY)

    def stop(self) -> None:
        for device in self.devices:
            if device.process is not None:
                device.stop()

    def paths(self, name: str) -> list[Path]:
        return [Path(device.folder, name) for device in self.devices]

    @contextmanager
    def alone(self, number: int) -> Iterator[Path]:
        """Runs only this device's daemon, and yields its folder."""
        self.stop()
        device = self.devices[number]
        device.start(NO_RELAY)
        yield Path(device.folder)
        wait_until_published(device)

    def settle(self) -> None:
        """Starts all devices, and waits until they report being in sync and have equal folders."""
        self.start()

        def trees() -> list[Any]:
            return [try_tree(device.folder) or {} for device in self.devices]

        def is_settled() -> bool:
            before = trees()
            for device in self.devices:
                if device.ctl("wait", "--for", "others", "--timeout", "2s").returncode or not device.is_in_sync():
                    return False
            return all(tree == before[0] for tree in before + trees())

        try:
            eventually("the group to settle", is_settled, 120)
        except Failed as failure:
            first, *others = trees()
            raise Failed(f"{failure}: {[differences(first, other) for other in others]}") from None

    def wait_for_status(self, number: int, text: str) -> None:
        device = self.devices[number]
        eventually(f"the status of host{number} to say {text!r}", lambda: text in device.ctl("status", "--json").stdout)
