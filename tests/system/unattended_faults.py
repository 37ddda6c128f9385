"""The faults of suite-unattended. Each kind runs as its own task, so different kinds overlap, also on one device."""

import errno
import os
import random
import signal
import sqlite3
import time
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from pathlib import Path

from twohosts import Failed, run
from unattended_lab import NETLAB, Device, Lab
from unattended_users import Users, digest

# A device holds further purges for approval after ten files in a week.
MOST_PURGES = 8
# Seconds since its last change before a file may rot. The daemon cannot tell damage of a newer file from the write.
ROT_AGE = 20
USAGE_ERROR = 64


class Faults:
    def __init__(self, lab: Lab, users: Users, seconds: float, seed: int) -> None:
        self.lab, self.users, self.record, self.seconds = lab, users, users.record, seconds
        # Without its database a device cannot tell rot from an edit, and keeps both. So this one's bits never flip.
        self.damaged = random.Random(seed).choice(lab.devices)

    async def fill(self, rng: random.Random) -> None:
        """Fills a disk, completely or nearly, and keeps taking the space that the daemon frees."""
        while await self.lab.pause(rng.uniform(2, 20)):
            device = rng.choice(self.lab.devices)
            disk, leave = rng.choice(device.disks), rng.choice((0, 0, 0, 100 << 10, 2 << 20))
            async with device.disk_lock:
                self.lab.note(device, "full disk", f"{disk.image.name}, {leave} bytes left")
                for _ in range(rng.randint(1, 10)):
                    disk.fill(leave)
                    await self.lab.pause(3)
                disk.empty()
                self.lab.note(device, "space freed")

    async def suspend(self, rng: random.Random) -> None:
        """Freezes a daemon and unplugs its host, often for longer than the 20 seconds after which peers give up."""
        while await self.lab.pause(rng.uniform(5, 30)):
            device = rng.choice(self.lab.devices)
            async with device.process_lock:
                self.lab.note(device, "suspend")
                device.host.process.send_signal(signal.SIGSTOP)
                run(NETLAB, "unplug", device.name)
                await self.lab.pause(rng.uniform(2, 45))
                run(NETLAB, "plug", device.name)
                device.host.process.send_signal(signal.SIGCONT)
                self.lab.note(device, "resume")

    async def kill(self, rng: random.Random) -> None:
        """Kills a daemon and starts it again, as a service manager would."""
        while await self.lab.pause(rng.uniform(1, 30)):
            device = rng.choice(self.lab.devices)
            async with device.process_lock:
                self.kill_now(device)
                await self.lab.pause(rng.choice((0, 1, 5, 20)))
                self.start(device)

    def kill_now(self, device: Device) -> None:
        check_running(device)
        self.lab.note(device, "kill")
        device.host.kill()

    def start(self, device: Device) -> None:
        self.lab.note(device, "start")
        device.start()

    async def database(self, rng: random.Random) -> None:
        """Damages one database. In half of the runs the rebuild begins on a full disk."""
        await self.lab.pause(self.seconds * rng.uniform(0.3, 0.6))
        device = self.damaged
        async with device.disk_lock, device.process_lock:
            self.kill_now(device)
            part = rng.choice(("header", "half", "events", "installed", "paths", "versions"))
            damage(device.state / "store.sqlite", part)
            self.lab.note(device, "damaged database", part)
            if rng.random() < 0.5:
                self.lab.note(device, "full disk", device.disks[-1].image.name)
                device.disks[-1].fill(rng.choice((0, 200 << 10)))
            self.start(device)
            await self.lab.pause(rng.uniform(0, 10))
            device.disks[-1].empty()

    async def flip(self, rng: random.Random) -> None:
        """Flips a bit in a file of which another device has a good copy."""
        devices = [device for device in self.lab.devices if device is not self.damaged]
        while await self.lab.pause(rng.uniform(5, 25)):
            device = rng.choice(devices)
            files = device.files()
            for path in rng.sample(files, len(files)):
                with suppress(FileNotFoundError):
                    if self.flip_file(device, path, rng):
                        break

    def flip_file(self, device: Device, path: Path, rng: random.Random) -> bool:
        name = path.relative_to(device.folder)
        with path.open("rb", buffering=0) as file:
            data = file.readall()
            original = digest(data)
            if (
                name.parts[0] != "work"
                or time.time() - os.fstat(file.fileno()).st_ctime < ROT_AGE
                or original not in self.record.saves
                or any(original == other for _, other in self.record.flipped.values())
                or not self.has_spread(device, name, data)
            ):
                return False
            offset, mask = rng.randrange(len(data)), 1 << rng.randrange(8)
            flipped = data[:offset] + bytes([data[offset] ^ mask]) + data[offset + 1 :]
            self.record.flipped[digest(flipped)] = (device, original)
            device.disks[0].flip(file.fileno(), offset, mask)
            # The page stays cached if the daemon is reading it. Then the flip shows later or never.
            shows = os.pread(file.fileno(), len(data), 0) == flipped
            self.lab.note(device, "flipped bit" if shows else "flipped bit behind the cache", f"{name} at {offset}")
            return True

    def has_spread(self, source: Device, name: Path, data: bytes) -> bool:
        for device in self.lab.devices:
            with suppress(FileNotFoundError):
                if device is not source and (device.folder / name).read_bytes() == data:
                    return True
        return False

    async def scrub(self, rng: random.Random) -> None:
        """Stands in for the scheduled scrub. It may fail, since it meets the other faults."""
        while await self.lab.pause(rng.uniform(10, 40)):
            await scrub(self.lab, rng.choice(self.lab.devices))

    async def purge(self, rng: random.Random) -> None:
        """The owner saves a secret, overwrites it, and purges it."""
        owner = self.lab.devices[0]
        for number in range(MOST_PURGES):
            if not await self.lab.pause(rng.uniform(0, max(30, self.seconds / MOST_PURGES))):
                return
            name, secret = Path(f"secret{number}.bin"), rng.randbytes(40_000).hex().encode()
            for data in (secret, rng.randbytes(200)):
                while not self.try_write(owner, name, data):
                    if not await self.lab.pause(2):
                        return
                while not self.has_spread(owner, name, data):
                    if not await self.lab.pause(2):
                        return
            # A command that fails may still have taken effect, so it is not repeated: that could reach the weekly limit.
            async with owner.process_lock:
                done = await owner.ctl("purge", str(owner.folder / name), "--yes")
            self.lab.note(owner, "failed purge" if done.returncode else "purge", f"{name} {done.stderr.strip()}")
            if done.returncode == 0:
                self.record.purged.add(digest(secret))

    def try_write(self, device: Device, name: Path, data: bytes) -> bool:
        try:
            self.users.write(device, device.folder / name, data)
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            return False
        return True


Fault = Callable[[Faults, random.Random], Awaitable[None]]
KINDS: dict[str, tuple[Fault, ...]] = {
    "fill": (Faults.fill,),
    "suspend": (Faults.suspend,),
    "kill": (Faults.kill,),
    "database": (Faults.database,),
    "flip": (Faults.flip, Faults.scrub),
    "purge": (Faults.purge,),
}


def check_running(device: Device) -> None:
    process = device.host.process
    if process is not None and process.poll() is not None:
        raise Failed(f"{device.name} exited by itself with {process.returncode}")


async def scrub(lab: Lab, device: Device) -> None:
    done = await device.ctl("scrub")
    if done.returncode == USAGE_ERROR:
        raise Failed(f"syncctl scrub: {done.stderr}")
    lab.note(device, "scrub", f"exit code {done.returncode}: {' '.join((done.stdout + done.stderr).split())}")


def damage(database: Path, part: str) -> None:
    """Cuts a database in half, or zeroes its header or the root page of a table."""
    with closing(sqlite3.connect(database)) as connection:
        # Pages in the write-ahead log would hide the damage.
        connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        (page_size,) = connection.execute("PRAGMA page_size").fetchone()
        roots = dict(connection.execute("SELECT name, rootpage FROM sqlite_schema")) | {"header": 1}
    with database.open("r+b") as file:
        if part == "half":
            file.truncate(database.stat().st_size // 2)
        else:
            os.pwrite(file.fileno(), bytes(page_size), (roots[part] - 1) * page_size)
