"""The devices of suite-unattended: five daemons on a bridge, each with small ext4 disks."""

import asyncio
import errno
import fcntl
import json
import os
import struct
import subprocess
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any

from twohosts import OWN, Failed, Host, eventually, pair, run

NETLAB = Path(__file__).with_name("netlab")
DEVICES = 5
# These hosts cannot reach each other, and need host1 or host2 as a relay.
ISOLATED = (3, 4, 5)
# These hosts keep their state on a second disk. The others have one disk for both.
TWO_DISKS = (2, 4)
DISK_BYTES = 256 << 20
BLOCK = 4096
# The ioctl that maps a block of a file to a block of its device.
FIBMAP = 1


class Disk:
    """An ext4 image on a loop device."""

    def __init__(self, image: Path, mount_point: Path) -> None:
        self.image, self.mount_point, self.filler = image, mount_point, mount_point / "filler"
        with image.open("wb") as file:
            file.truncate(DISK_BYTES)
        mount_point.mkdir()
        run("mkfs.ext4", "-q", "-m", "0", "-b", str(BLOCK), "-I", "256", image)
        # The kernel frees the loop device when the suite's mount namespace ends.
        run("mount", "-o", "loop", image, mount_point)

    def fill(self, leave: int) -> None:
        """Takes all free space but `leave` bytes."""
        try:
            with self.filler.open("ab") as file:
                for step in (8 << 20, 256 << 10, BLOCK):
                    while self.free() - step >= leave:
                        os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, step)
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise

    def empty(self) -> None:
        self.filler.unlink(missing_ok=True)

    def free(self) -> int:
        return os.statvfs(self.mount_point).f_bavail * BLOCK

    def flip(self, descriptor: int, offset: int, mask: int) -> None:
        """Flips bits of an open file in the image, so that neither its mtime nor its ctime changes."""
        os.fsync(descriptor)
        (block,) = struct.unpack("i", fcntl.ioctl(descriptor, FIBMAP, struct.pack("i", offset // BLOCK)))
        if block == 0:
            raise Failed(f"no block at offset {offset} of a file in {self.image}")
        position = block * BLOCK + offset % BLOCK
        with self.image.open("r+b", buffering=0) as image:
            (byte,) = os.pread(image.fileno(), 1, position)
            os.pwrite(image.fileno(), bytes([byte ^ mask]), position)
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)


class Device:
    def __init__(self, bin_dir: Path, work: Path, number: int) -> None:
        self.number, self.name = number, f"host{number}"
        self.host: Any = Host(str(bin_dir), number, str(work / self.name), 22010)
        self.host.address = f"10.77.0.{number}"
        self.folder, self.state = Path(self.host.folder), Path(self.host.state)
        self.disks = [Disk(work / f"{self.name}.img", Path(self.host.home))]
        if number in TWO_DISKS:
            self.disks.append(Disk(work / f"{self.name}-state.img", self.state))
        # Beside the folder, for the users' temporary files.
        self.scratch = Path(self.host.home, "scratch")
        # Held by a fault that stops the daemon, and by one that fills a disk.
        self.process_lock, self.disk_lock = asyncio.Lock(), asyncio.Lock()

    def start(self, wait: bool = False) -> None:
        self.host.start(("ip", "netns", "exec", self.name), wait=wait)

    def files(self) -> list[Path]:
        found: list[Path] = []
        for base, directories, names in os.walk(self.folder):
            directories[:] = [name for name in directories if name != OWN]
            found += (Path(base, name) for name in names)
        return sorted(found)

    async def ctl(self, *args: str) -> subprocess.CompletedProcess[str]:
        """Runs syncctl. A daemon that does not answer gives the exit code of a temporary failure."""
        done = subprocess.CompletedProcess(args, 75, "", "syncctl timed out")
        with suppress(subprocess.TimeoutExpired):
            done = await asyncio.to_thread(self.host.ctl, *args, patience=90)
        return done

    async def query(self, *args: str) -> Any:
        """Returns a command's JSON, or None if it failed."""
        done = await self.ctl(*args, "--json")
        return json.loads(done.stdout) if done.returncode == 0 else None


class Lab:
    def __init__(self, bin_dir: Path, work: Path) -> None:
        self.bin_dir, self.work = bin_dir, work
        self.devices: list[Device] = []
        self.counts: Counter[str] = Counter()
        self.ending = asyncio.Event()

    def create(self) -> None:
        """Builds the network and the group. The caller must have its own mount and network namespaces."""
        os.makedirs("/run/netns", exist_ok=True)
        run("mount", "-t", "tmpfs", "netns", "/run/netns")
        run(NETLAB, "up", "host", str(DEVICES))
        for number in ISOLATED:
            run("bridge", "-n", "hosthub", "link", "set", "dev", f"p{number}", "isolated", "on")
        for number in range(1, DEVICES + 1):
            self.devices.append(Device(self.bin_dir, self.work, number))
            self.devices[-1].start(wait=True)
        for device in self.devices[1:]:
            pair(self.devices[0].host, device.host)
            eventually(f"{device.name} to join", device.host.is_in_sync)

    def close(self) -> None:
        for device in self.devices:
            device.host.kill()

    def note(self, device: Device, kind: str, detail: object = "") -> None:
        """Counts an action or a fault, and adds it to the timeline, in UTC like the daemons' logs."""
        self.counts[kind] += 1
        now = time.time()
        with (self.work / "timeline.log").open("a") as log:
            print(f"{time.strftime('%T', time.gmtime(now))}.{int(now % 1 * 1000):03}", device.name, kind, detail, file=log)

    async def pause(self, seconds: float) -> bool:
        """Sleeps, at most until the faults end. Returns whether they continue."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self.ending.wait(), seconds)
        return not self.ending.is_set()
