"""The tests of suite-programs for the safeguards against losing files: when they hold changes or warn, and when they must not."""

import os
import shutil
import sys
from functools import partial
from pathlib import Path

from programs_git import shell
from programs_git_formats import REFTABLE, need_reftable
from programs_group import Group, expect, wait_until_published
from twohosts import Host, differences, eventually, run, tree


def fill(directory: Path, count: int) -> None:
    directory.mkdir(parents=True)
    for number in range(count):
        (directory / f"file-{number}").write_text(f"{directory.name} {number}\n")


def warnings(device: Host, code: str) -> list[str]:
    return [warning["message"] for warning in device.status()["warnings"] if warning["code"] == code]


def held_counts(device: Host) -> list[int]:
    """Returns the number of files in each mass change that awaits confirmation."""
    return [change["count"] for change in device.status()["folder"]["mass_changes"]]


def wait_for_later_work(group: Group, name: str) -> None:
    """Sends a new file from the second device. Once it arrives, the others have all that was published before it."""
    markers = group.paths(name)
    markers[1].write_text("later\n")
    eventually("later work to arrive", lambda: all(marker.exists() for marker in markers))


def expect_held(group: Group, name: str, count: int) -> None:
    """Checks that the first and third device ask about exactly the files of a directory that the second has deleted."""

    def has_decided(device: Host) -> bool:
        return sum(held_counts(device)) >= count or not Path(device.folder, name).exists()

    for device in group.devices[::2]:
        eventually(f"host{device.number} to hold or apply the deletion of {name}", partial(has_decided, device))
        expect(held_counts(device), [count], f"deletions in {name} that host{device.number} asks about")


def expect_deleted_without_question(group: Group, name: str) -> None:
    def has_decided() -> bool:
        return any(map(held_counts, group.devices)) or not any(path.exists() for path in group.paths(name))

    eventually(f"the deletion of {name} to be held or applied", has_decided)
    expect([held_counts(device) for device in group.devices], [[], [], []], "changes that await confirmation")
    group.settle()
    expect([path for path in group.paths(name) if path.exists()], [], "directories that were not deleted")
    expect([warnings(device, "MASS_CHANGES") for device in group.devices], [[], [], []], "questions after settling")


def confirming_a_mass_deletion_does_not_cover_the_next(group: Group) -> None:
    laptop = group.devices[1]
    fill(group.paths("photos")[0], 150)
    fill(group.paths("work")[0], 400)
    group.settle()
    work = tree(group.paths("work")[0])
    run("rm", "-r", group.paths("photos")[1])
    expect_held(group, "photos", 150)
    eventually("host1 to ask about its own deletions", lambda: held_counts(laptop) == [150])
    expect(laptop.ctl("confirm-deletes", "host1").returncode, 0, "confirming")
    eventually("the photos to go", lambda: not any(path.exists() for path in group.paths("photos")))
    run("rm", "-r", group.paths("work")[1])
    expect_held(group, "work", 400)
    wait_for_later_work(group, "marker")
    for directory in group.paths("work")[::2]:
        # Deletions are applied until they exceed half of the directory.
        kept = len(list(directory.glob("*")))
        expect(kept >= 200, True, f"{directory} keeps at least half of its files ({kept} of 400)")
    expect(laptop.ctl("confirm-deletes", "host1", "--restore").returncode, 0, "restoring")
    group.settle()
    expect(tree(group.paths("work")[0]) == work, True, "the second directory is restored")
    expect(group.paths("photos")[0].exists(), False, "the first directory is restored too")


def a_checkout_in_a_folder_that_is_a_repository_is_not_a_mass_deletion(group: Group) -> None:
    folder = Path(group.devices[1].folder)
    fill(folder / "src", 150)
    shell(group, folder, "init; commit; git checkout -qb big; git add src; git commit -qm big")
    group.settle()
    shell(group, folder, "git checkout -q main")
    expect_deleted_without_question(group, "src")


def commit_received_files(group: Group, name: str, script: str, ending: str = "") -> None:
    """Has the first device write `src`, and the second run a script in which `init` puts the git directory outside the folder."""
    shell(group, group.paths(f"{name}/src")[0], f'for n in $(seq 130); do echo "{name} $n{ending}" > $n; done')
    group.settle()
    shell(group, group.paths(name)[1], script.replace("init;", f"G=$TMPDIR/{name}.git; init --separate-git-dir=$G;"))


def uncommitted_work_in_tracked_files_is_guarded(group: Group) -> None:
    commit_received_files(group, "app", "init; git add .; git commit -qm all")
    shell(group, group.paths("app/src")[0], "for file in *; do echo work >> $file; done")
    group.settle()
    run("rm", "-r", group.paths("app/src")[1])
    expect_held(group, "app/src", 130)


def contents_that_git_has_raise_no_question(group: Group) -> None:
    commit = "git add .; git commit -qm all"
    checkout = f"init; commit; git checkout -qb big; {commit}; git checkout -q main; commit"
    # What the clean filter of Git LFS does.
    lfs = """init; for file in src/*; do id=$(sha256sum < $file); id=${id::64}
install -D $file $G/lfs/objects/${id::2}/${id:2:2}/$id; mkdir -p $G/clean/src
printf 'version https://git-lfs.github.com/spec/v1\\noid sha256:%s\\n' $id > $G/clean/$file; done
git --work-tree=$G/clean add .; git commit -qm all"""
    for name, script, ending in [
        ("checkout", checkout, ""),
        ("expired", f"init; git config core.autocrlf true; {commit}; prune; rm -r src", "\r"),
        ("lfs", f"{lfs}; rm -r src", ""),
        ("reftable", REFTABLE + checkout, ""),
    ]:
        if name == "reftable":
            need_reftable(group)
        commit_received_files(group, name, script, ending)
        expect_deleted_without_question(group, f"{name}/src")


def a_slow_git_does_not_delay_commands(group: Group) -> None:
    commit_received_files(group, "app", "init; git add .; git commit -qm all")
    laptop, slow = group.devices[1], group.work / "git"
    # This git goes on only when the daemon has answered it. If it is killed instead, the deletions are held.
    ask = f"{laptop.bin_dir}/syncctl --socket {laptop.socket} journal > /dev/null"
    slow.write_text(f'#!/bin/sh\n{ask} && touch {group.work}/asked && exec {shutil.which("git")} "$@"\n')
    slow.chmod(0o755)
    laptop.stop()
    group.settings["PATH"] = f"{group.work}:{os.environ['PATH']}"
    group.settle()
    run("rm", "-r", group.paths("app/src")[1])
    expect_deleted_without_question(group, "app/src")
    expect((group.work / "asked").exists(), True, "the daemon ran this git")
    shell(group, group.paths("app")[1], "git restore .; commit")
    group.settle()
    slow.write_text("#!/bin/sh\nexec sleep 60\n")
    expect(laptop.ctl("lock", "app/src/1").returncode, 0, "locking")
    group.paths("app/src/1")[1].write_text("edited\n")
    expect(laptop.ctl("unlock", "app/src/1").returncode, 0, "unlocking beside a git that hangs")


def removing_a_virtual_environment_is_not_a_mass_deletion(group: Group) -> None:
    # Unlike `.venv`, this name is not exempt, so only pyvenv.cfg identifies the directory.
    environment = group.paths("tool/venv")[1]
    run(sys.executable, "-m", "venv", "--without-pip", environment)
    fill(environment / "lib/site-packages/package", 300)
    group.paths("tool/main.py")[1].write_text("import package\n")
    group.settle()
    run("rm", "-r", environment)
    expect_deleted_without_question(group, "tool/venv")
    expect(group.paths("tool/main.py")[0].read_text(), "import package\n", "the file beside the environment")


def a_move_that_the_role_forbids_deletes_nothing_and_is_reported(group: Group) -> None:
    owner, editor, _ = group.devices
    fill(group.paths("archive")[0], 3)
    fill(group.paths("mine/job")[0], 3)
    expect(owner.ctl("member", "role", "host1", "editor", "--scope", "mine").returncode, 0, "limiting the role")
    group.settle()
    before = tree(owner.folder)
    run("mv", group.paths("mine/job")[1], group.paths("archive")[1])
    eventually("the move to be rejected", lambda: warnings(editor, "CHANGES_REJECTED"))
    wait_until_published(editor)
    wait_for_later_work(group, "mine/marker")
    for device in group.devices[::2]:
        wait_until_published(device)
        after = tree(device.folder)
        del after["mine/marker"]
        expect(differences(before, after), [], f"changes on host{device.number}")
    expect(tree(group.paths("archive/job")[1]), tree(group.paths("mine/job")[0]), "the moved files")
    eventually("a warning that names the files", lambda: "archive/job/file-0" in "".join(warnings(editor, "LOCAL_ONLY")))
    waited = editor.ctl("wait", "--for", "others", "--timeout", "10s")
    expect((waited.returncode, "archive/job/file-0" in waited.stderr), (1, True), "wait --for others fails and names the files")


def a_write_to_a_replaced_file_is_kept_and_reported(group: Group) -> None:
    laptop = group.devices[1]
    source, replaced, _ = group.paths("notes.bin")
    source.write_text("old\n")
    group.settle()
    with replaced.open("a") as still_open:
        source.write_text("new\n")
        eventually("the open file to be replaced", lambda: replaced.read_text() == "new\n")
        still_open.write("late\n")
    copies = eventually("the displaced copy", lambda: list(replaced.parent.glob("notes (displaced *).bin")))
    expect([copy.read_text() for copy in copies], ["old\nlate\n"], "the displaced copies")
    messages = eventually("the FILE_DISPLACED warning", lambda: warnings(laptop, "FILE_DISPLACED"))
    expect([copies[0].name in message for message in messages], [True], f"one warning names the copy: {messages}")
    group.settle()
    expect(source.read_text(), "new\n", "the file that replaced it")
    copies[0].unlink()
    eventually("the warning to end", lambda: not warnings(laptop, "FILE_DISPLACED"))


# The slowest come first.
TESTS = [
    confirming_a_mass_deletion_does_not_cover_the_next,
    a_checkout_in_a_folder_that_is_a_repository_is_not_a_mass_deletion,
    uncommitted_work_in_tracked_files_is_guarded,
    contents_that_git_has_raise_no_question,
    a_slow_git_does_not_delay_commands,
    removing_a_virtual_environment_is_not_a_mass_deletion,
    a_move_that_the_role_forbids_deletes_nothing_and_is_reported,
    a_write_to_a_replaced_file_is_kept_and_reported,
]
