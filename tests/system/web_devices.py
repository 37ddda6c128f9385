"""The devices and sample files of suite-web."""

import json
import os
import struct
import zlib
from contextlib import suppress
from pathlib import Path
from typing import Any

from programs_group import NO_RELAY, free_port
from twohosts import Failed, Host, eventually


def picture(number: int) -> bytes:
    """Returns a PNG with a colour gradient that depends on the number."""

    def chunk(kind: bytes, data: bytes) -> bytes:
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    rows = (b"\0" + bytes(c for x in range(120) for c in (number * 47 % 256, 60 + x, 240 - 2 * y)) for y in range(80))
    header = struct.pack(">IIBBBBB", 120, 80, 8, 2, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", zlib.compress(b"".join(rows))) + chunk(b"IEND", b"")


class Device:
    def __init__(self, bin_dir: str, work: Path, name: str) -> None:
        self.name, self.home = name, work / name
        self.folder = self.home / "Documents"
        self.host = Host(bin_dir, name, str(self.home), free_port())
        self.host.folder = str(self.folder)
        self.url = ""

    def start(self, **settings: str) -> None:
        self.host.start(NO_RELAY, settings={"P2P_SYNC_NETWORK__MAP_PORT": "false", **settings})

    def ctl(self, *args: str, folder: str = "documents") -> str:
        done = self.host.ctl("--folder", folder, *args, patience=120)
        if done.returncode != 0:
            raise Failed(f"{self.name}: syncctl {' '.join(args)}: {done.stderr}")
        return str(done.stdout)

    def folders(self) -> Any:
        return json.loads(self.host.ctl("folder", "list", "--json").stdout)

    def says(self, text: str, *args: str, folder: str = "documents") -> None:
        eventually(f"{text!r} in {args} on {self.name}", lambda: text in self.host.ctl("--folder", folder, *args).stdout)

    def has(self, path: str, content: str) -> None:
        def is_there() -> bool:
            with suppress(FileNotFoundError):
                return (self.folder / path).read_text() == content
            return False

        eventually(f"{path} on {self.name} to be {content!r}", is_there)

    def write(self, path: str, content: str | bytes) -> None:
        (self.folder / path).parent.mkdir(exist_ok=True)
        (self.folder / path).write_bytes(content.encode() if isinstance(content, str) else content)

    def count(self, directory: str) -> int:
        with suppress(FileNotFoundError):
            return len(os.listdir(self.folder / directory))
        return 0
