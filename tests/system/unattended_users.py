"""The users of suite-unattended, and the record of what they saved and replaced."""

import ctypes
import errno
import hashlib
import os
import random
from pathlib import Path

from unattended_lab import Device, Lab

# Seconds between two actions of all users together. One device then deletes or rewrites about 45 files in ten minutes;
# the mass-change guard needs more than 100.
INTERVAL = 1.5
MOST_FILES = 100
SIZES = (200, 200, 3000, 3000, 20_000, 20_000, 70_000, 70_000, 300_000, 1_300_000)
LIBC = ctypes.CDLL(None, use_errno=True)
AT_FDCWD, RENAME_EXCHANGE = -100, 2


def digest(data: bytes) -> bytes:
    return hashlib.sha256(data).digest()


def exchange(one: Path, other: Path) -> None:
    if LIBC.renameat2(AT_FDCWD, bytes(one), AT_FDCWD, bytes(other), RENAME_EXCHANGE) != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code), str(other))


class Record:
    """Contents by their digest. Every save has a different content."""

    def __init__(self) -> None:
        self.saves: dict[bytes, str] = {}
        # Each user's last save of each file name. It must be in the final folder unless a user overwrote or deleted it.
        # An earlier one need not: a quick second save replaces its author's own conflict copy.
        self.last: dict[tuple[str, str], bytes] = {}
        self.replaced: set[bytes] = set()
        self.purged: set[bytes] = set()
        # Contents with a flipped bit: the device that has each, and the original's digest.
        self.flipped: dict[bytes, tuple[Device, bytes]] = {}

    def describe(self, content: bytes) -> str:
        if content in self.flipped:
            device, original = self.flipped[content]
            return f"{self.saves[original]} with a bit flipped on {device.name}"
        return self.saves.get(content, "content that nobody saved")


class Users:
    """Works in the directory `work` of every folder. Each action learns exactly which content it replaced, even if the
    daemon installs another version at that instant."""

    def __init__(self, lab: Lab, record: Record, rng: random.Random) -> None:
        self.lab, self.record, self.rng = lab, record, rng
        self.names = 0

    async def run(self) -> None:
        actions = [self.save_over] * 5 + [self.edit_in_place] * 4 + [self.rename] * 2 + [self.delete] * 2
        while await self.lab.pause(self.rng.uniform(0, 2 * INTERVAL)):
            device = self.rng.choice(self.lab.devices)
            files = [path for path in device.files() if path.is_relative_to(device.folder / "work")]
            roll = self.rng.random()
            try:
                if not files or (roll < 0.25 and len(files) < MOST_FILES):
                    self.create(device)
                elif roll > 0.98:
                    self.rename_directory(device, self.rng.choice(files).parent)
                else:
                    # Half of the work goes to a few files, which causes conflicts and long histories.
                    popular = sorted(files, key=lambda path: path.name)[:6]
                    self.rng.choice(actions)(device, self.rng.choice(popular if roll < 0.6 else files))
            except OSError as error:
                # The disk is full, or the daemon has just moved the file.
                if error.errno not in (errno.ENOSPC, errno.ENOENT):
                    raise
                self.lab.note(device, "failed action", error)

    def new_name(self, prefix: str) -> str:
        self.names += 1
        return f"{prefix}{self.names:04}"

    def new_path(self, device: Device) -> Path:
        directories = sorted(device.folder.glob("work/d*"))
        if len(directories) < 4:
            directories = [device.folder / "work" / self.new_name("d")]
            directories[0].mkdir(parents=True)
        return self.rng.choice(directories) / f"{self.new_name('f')}.bin"

    def new_content(self) -> bytes:
        """Returns random bytes or, because only compressible versions are always packed, hexadecimal digits."""
        size = self.rng.choice(SIZES)
        return self.rng.randbytes(size) if self.rng.random() < 0.5 else self.rng.randbytes(size // 2).hex().encode()

    def edited(self, data: bytes) -> bytes:
        offset = self.rng.randrange(len(data) - 100)
        return data[:offset] + self.rng.randbytes(100) + data[offset + 100 :]

    def is_intact(self, data: bytes) -> bool:
        """An edit of a damaged file would rightly publish the damage, so users leave such files alone."""
        return digest(data) in self.record.saves

    def saved(self, device: Device, kind: str, path: Path, data: bytes) -> None:
        name = f"save {len(self.record.saves)} ({path.relative_to(device.folder)} on {device.name})"
        self.record.saves[digest(data)] = name
        self.record.last[device.name, path.name] = digest(data)
        self.lab.note(device, kind, name)

    def replaced(self, device: Device, data: bytes) -> None:
        content = digest(data)
        self.record.replaced.add(self.record.flipped[content][1] if content in self.record.flipped else content)
        self.lab.note(device, "replaced", self.record.describe(content))

    def write(self, device: Device, path: Path, data: bytes) -> None:
        """Creates or replaces a file atomically."""
        device.scratch.write_bytes(data)
        if path.exists():
            exchange(device.scratch, path)
            self.saved(device, "save", path, data)
            self.replaced(device, device.scratch.read_bytes())
            device.scratch.unlink()
        else:
            device.scratch.rename(path)
            self.saved(device, "create", path, data)

    def create(self, device: Device) -> None:
        self.write(device, self.new_path(device), self.new_content())

    def save_over(self, device: Device, path: Path) -> None:
        if self.is_intact(old := path.read_bytes()):
            self.write(device, path, self.edited(old) + self.rng.randbytes(self.rng.randrange(200)))

    def edit_in_place(self, device: Device, path: Path) -> None:
        # The size stays, so a full disk cannot tear the write.
        with path.open("r+b", buffering=0) as file:
            if self.is_intact(old := file.readall()):
                os.pwrite(file.fileno(), new := self.edited(old), 0)
                self.saved(device, "edit", path, new)
                self.replaced(device, old)

    def rename(self, device: Device, path: Path) -> None:
        if self.is_intact(path.read_bytes()):
            self.move(device, "rename", path, self.new_path(device))

    def rename_directory(self, device: Device, path: Path) -> None:
        self.move(device, "directory rename", path, path.with_name(self.new_name("d")))

    def move(self, device: Device, kind: str, path: Path, target: Path) -> None:
        path.rename(target)
        self.lab.note(device, kind, f"{path.relative_to(device.folder)} to {target.relative_to(device.folder)}")

    def delete(self, device: Device, path: Path) -> None:
        path.rename(device.scratch)
        self.lab.note(device, "delete", path.relative_to(device.folder))
        self.replaced(device, device.scratch.read_bytes())
        device.scratch.unlink()
