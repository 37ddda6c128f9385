"""The desktop's actions, emblems and notifications, with stand-ins for notify-send and xdg-open."""

import os
import subprocess
import sys
from pathlib import Path

from programs_group import Group, expect
from twohosts import eventually

DESKTOP = Path(__file__).parents[2] / "packaging" / "desktop"
NAME = "-R&D plan.odt"


def locking_needs_no_terminal(group: Group) -> None:
    tools, log = group.work / "tools", group.work / "shown"
    tools.mkdir()
    log.touch()
    for name in ("notify-send", "xdg-open"):
        (tools / name).write_text(f'#!/bin/sh\necho {name} "$@" >> "{log}"\n')
        (tools / name).chmod(0o755)
    group.settings["PATH"] = f"{tools}:{group.devices[0].bin_dir}:{os.environ['PATH']}"
    # Only the second device has a session bus.
    Path(group.devices[1].home, "home", "bus").touch()
    group.stop()
    paths = group.paths(NAME)
    paths[0].write_bytes(b"\0first")
    group.settle()

    def environment(number: int) -> dict[str, str]:
        return group.settings | {"P2P_SYNC_SOCKET": group.devices[number].socket}

    def call(number: int, *command: str | Path) -> int:
        return subprocess.call(command, env=environment(number), timeout=60)

    def is_shown(text: str) -> None:
        eventually(text, lambda: text in log.read_text())

    expect(call(0, DESKTOP / "action", "edit", paths[0]), 0, "Lock and Open")
    is_shown(f"xdg-open {paths[0]}")
    expect(call(1, DESKTOP / "action", "edit", paths[1]), 1, "Lock and Open of a locked file")
    is_shown("Cannot lock -R&amp;D plan.odt is locked by host0")
    (group.work / "save").write_bytes(b"\0second")
    (group.work / "save").rename(paths[1])
    is_shown("You saved a locked file host0 had locked")
    # A save that is still in place at the unlock would become the file, leaving no conflict.
    eventually("the holder's version", lambda: paths[1].read_bytes() == b"\0first")
    command = [sys.executable, str(DESKTOP / "emblems.py"), group.devices[2].folder]
    with log.open("a") as output, subprocess.Popen(command, env=environment(2), stdin=subprocess.PIPE, stdout=output):
        is_shown(f'{{"locked": ["{NAME}"], "conflict": [')
        expect(call(0, DESKTOP / "action", "unlock", paths[0]), 0, "Unlock")
        is_shown('{"conflict": [')
    expect(call(0, DESKTOP / "action", "lock", paths[0].with_name("missing")), 1, "locking a missing file")
    Path(group.devices[0].folder, "old").mkdir()
    Path(group.devices[0].folder, "old", "file").write_text("old")
    group.settle()
    old = Path(group.devices[2].folder, "old")
    with log.open("a") as output, subprocess.Popen(command, env=environment(2), stdin=subprocess.PIPE, stdout=output) as helper:
        assert helper.stdin
        helper.stdin.write(os.fsencode(old).hex().encode() + b"\n")
        helper.stdin.flush()
        expect(call(2, DESKTOP / "action", "free", old), 0, "Free Up Space")
        is_shown('"elsewhere": ["old/file"]')
        old.mkdir()
        expect(call(2, DESKTOP / "action", "download", old), 0, "Download")
        is_shown('"here": ["old/file"]')
        expect(call(2, DESKTOP / "action", "keep", old / "file"), 0, "Keep on This Device")
        is_shown('"pinned": ["old/file"]')
    expect([log.read_text().count(text) for text in ("xdg-open", "Open p2p-sync")], [1, 1], "programs and notices")


TESTS = [locking_needs_no_terminal]
