"""The oracle of suite-unattended. It sees only folders, processes, logs and the output of the two programs."""

import asyncio
import os
import subprocess
import time
from contextlib import suppress
from pathlib import Path

from twohosts import Failed, differences, litter, try_tree
from unattended_faults import check_running
from unattended_lab import DEVICES, ISOLATED, Device, Lab
from unattended_users import Record, digest

# Longer than the daemon's longest delay before it reopens its database, which is five minutes.
PATIENCE = float(os.environ.get("PATIENCE", "360"))
# Warnings that ask for a manual step, or show that a recovery has not finished.
UNHEALED = {
    "DATABASE_REBUILDING",
    "DELETIONS_HELD",
    "DEVICE_FORKED",
    "JOIN_HELD",
    "MASS_CHANGES",
    "PATH_STUCK",
    "PURGES_HELD",
    "STATE_LOST",
    "STATE_OLD",
    "VOTER_RECOVERING",
}


async def watch(lab: Lab, record: Record) -> None:
    """Fails as soon as a daemon exits, or a flipped content appears on another device. Never returns."""
    seen: dict[Path, tuple[int, int]] = {}
    while True:
        for device in lab.devices:
            check_running(device)
            for path in device.files() if record.flipped else ():
                with suppress(FileNotFoundError):
                    info = path.stat()
                    if seen.get(path) != (stamp := (info.st_ino, info.st_ctime_ns)):
                        seen[path] = stamp
                        content = digest(path.read_bytes())
                        if has_spread(record, device, content):
                            raise Failed(f"{path} is {record.describe(content)}")
        await asyncio.sleep(1)


def has_spread(record: Record, device: Device, content: bytes) -> bool:
    return content in record.flipped and record.flipped[content][0] is not device


async def unsettled(lab: Lab, may_differ: bool) -> list[str]:
    """Returns the reasons why the group is not at rest."""
    reasons = []
    for device in lab.devices:
        status, purges = await device.query("status"), await device.query("purge")
        if status is None:
            reasons.append(f"{device.name} does not answer")
            continue
        if status["folder"]["state"] != "in_sync":
            reasons.append(f"{device.name} is not in sync: {status['folder']}")
        if status["peers"]["connected"] != DEVICES - 1:
            reasons.append(f"{device.name} is not connected to all others: {status['peers']}")
        reasons += [f"{device.name} warns: {warning}" for warning in status["warnings"] if warning["code"] in UNHEALED]
        if purges is None or any(purge["waiting"] or purge["state"] != "erased" for purge in purges["purges"]):
            reasons.append(f"{device.name} has unfinished purges: {purges}")
        if names := litter(device.folder):
            reasons.append(f"{device.name} has temporary files: {names}")
    if may_differ:
        return reasons
    first, *others = (try_tree(device.host.folder) for device in lab.devices)
    for device, tree in zip(lab.devices[1:], others, strict=True):
        if tree is None or tree != first:
            reasons.append(f"host1 and {device.name} differ: {differences(first or {}, tree or {})}")
    return reasons


async def settle(lab: Lab, may_differ: bool = False) -> None:
    """Waits until the group is at rest twice in a row."""
    end, was_at_rest = time.monotonic() + PATIENCE, False
    while (reasons := await unsettled(lab, may_differ)) or not was_at_rest:
        if reasons and time.monotonic() > end:
            raise Failed("\n".join([f"the group did not settle in {PATIENCE:.0f} s:", *reasons]))
        was_at_rest = not reasons
        await asyncio.sleep(3)


def check_folder(device: Device, record: Record) -> list[str]:
    """Every file is a save, and every last save that no user replaced is a file."""
    found = {digest(path.read_bytes()): path for path in device.files()}
    problems = [f"{path} is {record.describe(content)}" for content, path in found.items() if content not in record.saves]
    kept = found.keys() | record.replaced
    return problems + [f"{record.describe(content)} is lost" for content in record.last.values() if content not in kept]


def check_old_versions(lab: Lab, device: Device, record: Record) -> list[str]:
    """The newest old version of each file can be unpacked, was not purged, and is not another device's rot."""
    target = lab.work / f"{device.name}-versions"
    command = [lab.bin_dir / "p2p_sync_daemon", "versions", device.folder, "--extract", target]
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    problems = []
    # A flipped file that sync replaced before any scrub read it is a damaged old version, which is rightly refused.
    flips = sum(owner is device for owner, _ in record.flipped.values())
    refused = [line for line in done.stderr.splitlines() if line.startswith("warning:")]
    is_rot = 0 < len(refused) <= flips and all("does not match its hash" in line for line in refused)
    if done.returncode != 0 and not is_rot and "No matching old versions" not in done.stderr:
        problems.append(f"cannot extract the old versions of {device.name}: {done.stderr}")
    for path in filter(Path.is_file, target.rglob("*")):
        content = digest(path.read_bytes())
        lab.counts["old version checked"] += 1
        if content in record.purged:
            problems.append(f"{path} was purged, but is still an old version")
        elif has_spread(record, device, content) or not (content in record.saves or content in record.flipped):
            problems.append(f"the old version {path} is {record.describe(content)}")
    return problems


async def check_daemon(device: Device) -> list[str]:
    """Its ledger verifies, its log has no panic or fork, and it does use a relay where it must."""
    problems = [f"{device.name} logged: {line}" for line in device.host.complaints()]
    if (done := await device.ctl("ledger", "verify")).returncode != 0:
        problems.append(f"the ledger of {device.name} does not verify: {done.stdout}{done.stderr}")
    if device.number in ISOLATED:
        peers = await device.query("peers")
        if peers is None or sum("p2p-circuit" in (peer["address"] or "") for peer in peers["peers"]) < len(ISOLATED) - 1:
            problems.append(f"{device.name} has too few relayed connections: {peers}")
    return problems
