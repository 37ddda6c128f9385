"""Prints a line of JSON with the paths for each emblem whenever they change, until standard input is closed.

Usage: emblems.py FOLDER

This is a separate process because Nautilus does not run the threads of its Python extensions while it is idle.
"""

import json
import os
import select
import subprocess
import sys
import time
from typing import Any

SYNCCTL = ["syncctl", "--json", "--sync-dir", sys.argv[1]]
# Seconds between two refreshes, and between two attempts to reach a stopped daemon.
PAUSE, RETRY = 1, 10


def ask(key: str, *arguments: str) -> list[Any]:
    result = subprocess.run([*SYNCCTL, *arguments], capture_output=True, check=False)
    return list(json.loads(result.stdout)[key]) if result.returncode == 0 else []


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
    return {name: sorted(map(path_of, found)) for name, found in entries.items() if found}


def follow(events: int) -> None:
    """Returns when the daemon or the caller has gone."""
    shown = None
    while sys.stdin.fileno() not in select.select([sys.stdin.fileno(), events], [], [])[0] and os.read(events, 1 << 20):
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
        if select.select([sys.stdin], [], [], RETRY)[0]:
            return


if __name__ == "__main__":
    main()
