"""Prints a line of JSON with the paths for each emblem whenever they change, until standard input is closed.

Usage: emblems.py FOLDER

Each line of input names a directory that is shown, in hexadecimal. The entries of the latest ones get their places.

This is a separate process because Nautilus does not run the threads of its Python extensions while it is idle.
"""

import json
import os
import select
import subprocess
import sys
import time
from collections import deque
from typing import Any

SYNCCTL = ["syncctl", "--json", "--sync-dir", sys.argv[1]]
# Seconds between two refreshes, and between two attempts to reach a stopped daemon.
PAUSE, RETRY = 1, 10
DIRECTORIES: deque[bytes] = deque(maxlen=4)


def ask(key: str, *arguments: str | bytes) -> Any:
    result = subprocess.run([*SYNCCTL, *arguments], capture_output=True, check=False)
    return json.loads(result.stdout)[key] if result.returncode == 0 else []


def path_of(entry: dict[str, str]) -> str:
    exact = entry.get("path_hex")
    return os.fsdecode(bytes.fromhex(exact)) if exact else entry["path"]


def emblems() -> dict[str, list[str]]:
    # The lock that each save takes has no end time, and is not worth an emblem.
    locks = [lock for lock in ask("locks", "locks") if lock["until"] or not lock["automatic"]]
    conflicts = ask("conflicts", "conflict", "list")
    copies = [version["copy"] for conflict in conflicts for version in conflict["versions"] if version["copy"]]
    entries = {
        "locked": [path for lock in locks for path in lock["paths"]],
        "conflict": conflicts + copies,
        "syncing": ask("files", "progress"),
    }
    # Where nothing is left out, every entry is pinned.
    if DIRECTORIES and dict(ask("folder", "status")).get("left_out"):
        for entry in (entry for directory in DIRECTORIES for entry in ask("entries", "ls", "--", directory)):
            entries.setdefault("elsewhere" if entry["place"] == "partly" else entry["place"], []).append(entry)
    return {name: sorted(map(path_of, found)) for name, found in entries.items() if found}


def read_directories() -> bool:
    """Reads the waiting input; returns False at its end."""
    lines = os.read(sys.stdin.fileno(), 1 << 20).split()
    for directory in (bytes.fromhex(line.decode()) for line in lines):
        if directory in DIRECTORIES:
            DIRECTORIES.remove(directory)
        DIRECTORIES.append(directory)
    return bool(lines)


def follow(events: int) -> None:
    """Returns when the daemon or the caller has gone."""
    shown = None
    while True:
        ready = select.select([sys.stdin.fileno(), events], [], [])[0]
        if not (read_directories() if sys.stdin.fileno() in ready else os.read(events, 1 << 20)):
            break
        if (current := emblems()) != shown:
            print(json.dumps(shown := current), flush=True)
        time.sleep(PAUSE)
    if shown:
        print("{}", flush=True)


def main() -> None:
    while True:
        with subprocess.Popen([*SYNCCTL, "watch"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as watch:
            assert watch.stdout
            try:
                follow(watch.stdout.fileno())
            finally:
                watch.terminate()
        if select.select([sys.stdin], [], [], RETRY)[0] and not read_directories():
            return


if __name__ == "__main__":
    main()
