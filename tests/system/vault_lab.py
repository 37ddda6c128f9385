"""A daemon with a vault, and its recovery phrase, for the suites and bench-vault."""

import os
import pty
import re
import select
import subprocess
from pathlib import Path

from programs_group import NO_RELAY, free_port
from twohosts import PATIENCE, Failed, Host, eventually


def write_down_phrase(command: list[str]) -> str:
    """Answers this `syncctl recovery show` on a terminal, and returns the phrase."""
    ours, theirs = pty.openpty()
    process = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs)

    def read_until(prompt: str) -> re.Match[str]:
        text = ""
        while not (found := re.search(prompt, text)):
            if not select.select([ours], [], [], PATIENCE)[0]:
                raise Failed(f"waited for {prompt!r} after {text!r}")
            text += os.read(ours, 4096).decode()
        return found

    try:
        words = dict(re.findall(r" (\d+) ([a-z]+)\b", read_until("press Enter: ").string))
        os.write(ours, b"\n")
        for _ in range(3):
            os.write(ours, words[read_until(r"Word (\d+): ")[1]].encode() + b"\n")
        if process.wait(PATIENCE) != 0:
            raise Failed(f"recovery show ended with {process.returncode}")
    finally:
        process.kill()
        process.wait()
        os.close(ours)
        os.close(theirs)
    return " ".join(words[str(number)] for number in range(1, 25))


class Device(Host):
    def __init__(self, bin_dir: Path, number: int, work: Path, *peers: "Device") -> None:
        super().__init__(str(bin_dir), number, str(work / str(number)), free_port(), [peer.port for peer in peers])
        self.root = Path(self.folder)
        self.patience = 2 * PATIENCE
        self.variables = {"P2P_SYNC_NETWORK__MAP_PORT": "false"}

    def boot(self) -> None:
        self.start(NO_RELAY, settings=self.variables)

    def command(self, *args: str) -> list[str]:
        return [f"{self.bin_dir}/syncctl", "--socket", self.socket, *args]

    def must(self, *args: str) -> str:
        """Runs a syncctl command that must succeed."""
        done = self.ctl(*args, patience=self.patience)
        if done.returncode != 0:
            raise Failed(f"syncctl {' '.join(args)} ended with {done.returncode}: {done.stdout}{done.stderr}")
        return str(done.stdout)

    def publish(self) -> None:
        self.must("rescan")
        self.must("wait", "--for", "in-sync")

    def back_up(self) -> None:
        self.must("wait", "--for", "vault")

    def write_down_phrase(self) -> str:
        eventually("the group to have a phrase", lambda: "RECOVERY_UNREAD" in self.must("status", "--json"))
        return write_down_phrase(self.command("recovery", "show"))
