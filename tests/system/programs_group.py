"""The three daemons of suite-programs."""

import itertools
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from twohosts import Failed, Host, differences, eventually, pair, try_tree

# Appends an option to the daemon's command line.
NO_RELAY = ("sh", "-c", 'exec "$@" --no-relay', "sh")
# Below the ephemeral range, so that no outgoing connection takes the port of a stopped daemon.
PORTS = itertools.count(10000)


class Skipped(Exception):
    """This machine cannot run the test."""


def free_port() -> int:
    """Reserves a port until this process ends, in the same way as tests/src/harness/port.rs."""
    while True:
        port, reservation = next(PORTS), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        with suppress(OSError), reservation, socket.socket() as probe:
            reservation.bind(f"\0p2p-sync-tests/port/{port}")
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind(("127.0.0.1", port))
            reservation.detach()
            return port


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise Failed(f"{what}: expected {wanted!r}, found {found!r}")


def wait_until_published(device: Host) -> None:
    expect(device.ctl("rescan").returncode, 0, "rescan")
    eventually(f"host{device.number} to publish its changes", device.is_in_sync)


class Group:
    def __init__(self, bin_dir: Path, work: Path) -> None:
        ports = [free_port() for _ in range(3)]
        self.settings = {"P2P_SYNC_NETWORK__MAP_PORT": "false"}
        self.lifecycle, self.is_closed = threading.Lock(), False
        self.work = work
        self.devices = [Host(str(bin_dir), n, str(work / str(n)), ports[n], ports[:n]) for n in range(3)]

    def create(self) -> None:
        self.start()
        for device in self.devices[1:]:
            pair(self.devices[0], device)
        self.settle()

    def start(self, *numbers: int) -> None:
        """Starts these devices, or all."""
        with self.lifecycle:
            expect(self.is_closed, False, "the suite was interrupted")
            stopped = [self.devices[n] for n in numbers or range(3) if self.devices[n].process is None]
            for device in stopped:
                device.start(NO_RELAY, settings=self.settings)

    def close(self) -> None:
        with self.lifecycle:
            self.is_closed = True
            for device in self.devices:
                device.kill()

    def stop(self) -> None:
        for device in self.devices:
            if device.process is not None:
                device.stop()

    def paths(self, name: str) -> list[Path]:
        return [Path(device.folder, name) for device in self.devices]

    @contextmanager
    def alone(self, number: int) -> Iterator[Path]:
        """Runs only this device's daemon, and yields its folder after the first scan."""
        self.stop()
        device = self.devices[number]
        self.start(number)
        wait_until_published(device)
        yield Path(device.folder)
        wait_until_published(device)

    def settle(self) -> None:
        """Starts all devices, and waits until they report being in sync and have equal folders."""
        self.start()

        def trees() -> list[Any]:
            return [try_tree(device.folder) or {} for device in self.devices]

        def is_settled() -> bool:
            # Waiting is cheaper than reading the trees.
            if any(device.ctl("wait", "--for", "in-sync", "--timeout", "5s").returncode for device in self.devices):
                return False
            before = trees()
            for device in self.devices:
                if device.ctl("wait", "--for", "others", "--timeout", "5s").returncode or not device.is_in_sync():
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
