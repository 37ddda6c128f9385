"""The git tests of suite-programs. Each case has its own repository, and runs in both orders, since the later side wins."""

import os
import random
import subprocess
from dataclasses import dataclass
from pathlib import Path

from programs_group import Group, expect, wait_until_published
from twohosts import Failed, eventually

# `commit` and `stash` record their commits in $MADE. `push` commits to the bare repository that is the working directory.
PRELUDE = """
edit() { file=$(mktemp -p . "$SIDE-XXXXXX"); echo "$file" > "$file"; git add "$file"; }
commit() { edit; git commit -qm "$file"; git rev-parse HEAD >> "$MADE"; }
stash() { edit; git stash -q; git rev-parse stash >> "$MADE"; }
refresh() { touch -d '1 hour ago' base-*; GIT_OPTIONAL_LOCKS=1 git status; }
prune() { git reflog expire --expire=now --all; git gc -q --prune=now; }
init() { git init -q --template= -b main "$@"; }
push() { clone=$(mktemp -d); git clone -q . "$clone"; (cd "$clone"; commit; git push -q origin HEAD:main); }
"""
COMMANDS = ["commit", "commit", "stash", "refresh", "git gc -q", "git repack -qad", "git pack-refs --all", "git checkout -q main"]
COMMANDS += ["git checkout -q topic", "git checkout -qb b$RANDOM$RANDOM; commit"]
TOPIC = "init; commit; git checkout -qb topic; commit; git checkout -q main"
SECRET = "init; commit; SIDE=secret edit; git commit -qm oops"
DELETE = 'rm -rf "$PWD"'


@dataclass(frozen=True)
class Case:
    name: str
    one: str
    other: str
    # The number of refs that must be made for losing work; None if it may be any.
    rescued: int | None
    setup: str = "init; commit"
    check: str = "true"


CASES = [
    Case("status", "commit", "refresh", 0),
    Case("reset", "git reset -q --hard HEAD~", "refresh", 0, SECRET),
    Case("commits", "commit; commit", "commit", 1),
    Case("same-file", "echo 1 | tee base-*; git add .; commit", "echo 2 | tee base-*; git add .; commit", 1),
    Case("branches", "git checkout -qb x; commit; git gc -q", "git checkout -qb y; commit; git gc -q", 0),
    Case("bare", "push", "push", 1, "init --bare; push"),
    Case("hidden", "push; git gc -q", "push", 1, "init --bare; push; git gc -q"),
    Case("forward", "commit; git gc -q", "git gc -q", 0),
    Case("pruned", "git branch -D topic; prune", "git checkout -qb x topic; commit", 0, TOPIC),
    Case("detached", "git checkout -q --detach; commit", "git checkout -q --detach; commit", 1),
    Case("stash", "stash; stash", "stash", 1, check='[ "$(git stash list | wc -l)" = 3 ]'),
    Case("nested", "git checkout -qb x; commit; git checkout -q main", "git checkout -qb x/y; commit", 1),
    Case("nested-packed", "git branch x; git gc -q", "git checkout -qb x/y; commit; git gc -q", 1),
    Case("sha256", "commit; git repack -qad --write-midx", "commit; git gc -q", 1, "init --object-format=sha256; commit"),
]


def shell(group: Group, repository: Path, script: str, side: str = "base") -> str:
    env = {"PATH": os.environ["PATH"], "TMPDIR": str(group.work), "GIT_CONFIG_NOSYSTEM": "1", "GIT_OPTIONAL_LOCKS": "0"}
    env |= {"GIT_AUTHOR_NAME": side, "GIT_COMMITTER_NAME": side, "EMAIL": "user@example.org"}
    env |= {"SIDE": side, "MADE": str(group.work / f"{repository.name}.made")}
    repository.mkdir(parents=True, exist_ok=True)
    command = ["bash", "-ec", PRELUDE + script]
    done = subprocess.run(command, cwd=repository, env=env, capture_output=True, errors="replace", check=False)
    if done.returncode:
        raise Failed(f"in {repository}: {script}: {done.stdout}{done.stderr}")
    return done.stdout


def verify(group: Group, name: str, rescued: int | None, check: str = "true") -> None:
    """Checks a repository on the third device; the group has settled, so the others have the same bytes."""
    repository = group.paths(name)[2]
    shell(group, repository, f'git fsck --strict; git clone -q --no-local . "$(mktemp -d)"; {check}')
    reachable = shell(group, repository, "git rev-list --all; git rev-list -g stash -- || true").split()
    made = (group.work / f"{repository.name}.made").read_text().split()
    expect(set(made) - set(reachable), set(), f"unreachable commits of {name}")
    if (repository / ".git").exists():
        expect(shell(group, repository, "git diff --cached --name-status"), "", f"staged changes of {name}")
    if rescued is not None:
        expect(shell(group, repository, "git for-each-ref").count("-conflict-"), rescued, f"rescue refs of {name}")


def wait_for_mode(file: Path, is_writable: bool) -> None:
    eventually(f"the mode of {file}", lambda: bool(file.stat().st_mode & 0o200) == is_writable)


def work_in_turns_needs_no_repair(group: Group) -> None:
    steps = ["init; commit; git commit -q --allow-empty -m typo; git gc -q", "git commit -q --allow-empty --amend -m ok", "commit; prune"]
    for repository, step in zip(group.paths("turns"), steps, strict=True):
        shell(group, repository, step)
        group.settle()
        for verb in ("lock", "unlock"):
            expect(group.devices[0].ctl(verb, "turns/").returncode, 0, verb)
            wait_for_mode(group.paths("turns/.git/HEAD")[1], is_writable=verb == "unlock")
        group.settle()
    verify(group, "turns", 0)


def gc_in_a_bare_repository_is_not_a_mass_deletion(group: Group) -> None:
    blobs = "for n in $(seq 150); do echo $n | git hash-object -w --stdin; done"
    for step in (f"init --bare; push; {blobs}", "git gc -q"):
        shell(group, group.paths("hub")[0], step)
        group.settle()
    verify(group, "hub", 0)


def both_orders(*cases: Case) -> list[Case]:
    return [*cases, *(Case(f"{c.name}-2", c.other, c.one, c.rescued, c.setup, c.check) for c in cases if c.one != c.other)]


def work_apart(group: Group, cases: list[Case]) -> None:
    for case in cases:
        shell(group, group.paths(case.name)[0], case.setup)
    group.settle()
    with group.alone(0) as folder:
        for case in cases:
            shell(group, folder / case.name, case.one, "desk")
    with group.alone(1) as folder:
        for case in cases:
            shell(group, folder / case.name, case.other, "laptop")
    group.settle()
    failures = []
    for case in cases:
        try:
            verify(group, case.name, case.rescued, case.check)
        except Failed as failure:
            failures.append(f"{case}: {failure}")
    if failures:
        raise Failed("\n".join(failures))
    for copies in group.paths(".p2p-sync/conflicts"):
        expect([path for path in copies.rglob("*") if path.is_file()], [], "unresolved copies of git's files")


def work_on_disconnected_devices_keeps_every_commit(group: Group) -> None:
    draw, cases = random.Random(int(os.environ.get("SEED", "1"))), both_orders(*CASES)
    for number in range(4):
        one, other = ("; ".join(draw.choices(COMMANDS, k=5)) for _ in range(2))
        cases.append(Case(f"random-{number}", one, other, None, TOPIC))
    work_apart(group, cases)
    for number in range(3):
        group.wait_for_status(number, "refs/heads/main-conflict-")


def work_just_before_a_start_keeps_every_commit(group: Group) -> None:
    cases = both_orders(
        Case("bare", "push", "push; git gc -q", 1, "init --bare; push; git gc -q"),
        Case("branch", "git checkout -qb x; commit", "git checkout -qb x; commit; git gc -q", 1),
    )
    for case in cases:
        shell(group, group.paths(case.name)[0], case.setup)
    group.settle()
    group.devices[1].stop()
    for case in cases:
        shell(group, group.paths(case.name)[0], case.one, "desk")
    wait_until_published(group.devices[0])
    # Reading this file first lets the other device's events arrive before the repositories are published.
    (Path(group.devices[1].folder) / "0-large").write_bytes(bytes(64 << 20))
    for case in cases:
        shell(group, group.paths(case.name)[1], case.other, "laptop")
    group.settle()
    for case in cases:
        verify(group, case.name, case.rescued)


def a_dropped_commit_is_not_staged_again(group: Group) -> None:
    # The check unstages the new file, which must still be staged.
    staged = Case("staged", "refresh", "SIDE=new edit", 0, check="git rm -q --cached new-*")
    cases = both_orders(
        Case("expired", "git reset -q --hard HEAD~; git reflog expire --expire=now --all", "refresh", 0, SECRET),
        Case("packed", "git reset -q HEAD~; prune", "refresh", 0, f"{SECRET}; git gc -q"),
    )
    work_apart(group, [*cases, staged])


def a_commit_brings_its_deleted_repository_back(group: Group) -> None:
    whole = "git rev-parse main topic; git config --local core.bare"
    cases = [
        Case("plain", DELETE, "commit", 0, TOPIC, whole),
        Case("branch", "git checkout -qb x; commit", DELETE, 0, f"{TOPIC}; git gc -q", whole),
        Case("packed", DELETE, "commit; git gc -q", 0, TOPIC, whole),
        Case("bare", "push", DELETE, 0, "init --bare; push; git gc -q"),
    ]
    work_apart(group, cases)
    for number, case in enumerate(cases):
        shell(group, group.paths(case.name)[number % 3], DELETE)
    group.settle()
    expect([case.name for case in cases if group.paths(case.name)[0].exists()], [], "repositories after a plain deletion")


def a_deletion_that_arrives_in_parts_restores_no_objects(group: Group) -> None:
    repository = group.paths("parts")[0]
    shell(group, repository, "init; commit")
    group.settle()
    shell(group, repository, "rm -rf .git/objects/*")
    # The warning follows several checks.
    group.wait_for_status(1, "GIT_UNCHECKED")
    expect([pack for copy in group.paths("parts") for pack in copy.rglob("*.pack")], [], "restored objects")
    shell(group, repository, DELETE)
    group.settle()
    expect([copy for copy in group.paths("parts") if copy.exists()], [], "repositories after the deletion")


def a_commit_under_a_lock_is_rescued(group: Group) -> None:
    holder = group.devices[0]
    cases = [Case("both", "commit", "commit", 1), Case("ahead", "true", "commit", 1)]
    cases.append(Case("packed", "commit", "commit; git gc -q", 1))
    for case in cases:
        shell(group, group.paths(f"locked/{case.name}")[0], case.setup)
    group.settle()
    with group.alone(0) as folder:
        expect(holder.ctl("lock", "locked/").returncode, 0, "locking")
        for case in cases:
            shell(group, folder / "locked" / case.name, case.one, "desk")
    with group.alone(1) as folder:
        for case in cases:
            shell(group, folder / "locked" / case.name, case.other, "laptop")
    group.start()
    eventually("the conflict copies", lambda: "both/.git/refs/heads/main" in holder.ctl("conflict").stdout)
    # A save that is still in place when the lock ends becomes the file, unless the holder changed that too.
    held, saved, _ = group.paths("locked/ahead/.git/refs/heads/main")
    eventually("the holder's branch to be reinstalled", lambda: saved.read_bytes() == held.read_bytes())
    expect(holder.ctl("unlock", "locked/").returncode, 0, "unlocking")
    eventually("the repair", lambda: "/.git/" not in holder.ctl("conflict").stdout, 120)
    group.settle()
    for case in cases:
        verify(group, f"locked/{case.name}", case.rescued, "! git log --format=%an main | grep laptop")
    for device in group.devices:
        expect("Cannot check git repository locked/" in device.ctl("status").stdout, False, "a warning after the repair")


def a_commit_follows_the_rename_of_its_repository(group: Group) -> None:
    shell(group, group.paths("draft/app")[0], "init; commit")
    group.settle()
    with group.alone(1) as folder:
        shell(group, folder / "draft/app", "commit", "laptop")
    with group.alone(0) as folder:
        (folder / "draft").rename(folder / "final")
    group.settle()
    verify(group, "final/app", 0, '[ -z "$(git status --porcelain)" ]')


def a_commit_brings_back_a_renamed_repository_that_was_deleted_offline(group: Group) -> None:
    shell(group, group.paths("draft/app")[0], TOPIC)
    group.settle()
    with group.alone(0) as folder:
        (folder / "draft").rename(folder / "final")
        wait_until_published(group.devices[0])
        shell(group, folder / "final/app", "commit", "desk")
    with group.alone(1) as folder:
        shell(group, folder / "draft/app", DELETE, "laptop")
    group.settle()
    verify(group, "final/app", 0, "git rev-parse main topic")


def work_during_a_pause_survives_a_rename_with_gc_or_deletion(group: Group) -> None:
    cases = [
        *both_orders(Case("packed", "commit; git gc -q", "commit", 1)),
        Case("pruned", "git branch -D topic; prune", "git checkout -qb x topic; commit", 0, TOPIC),
        Case("deleted", DELETE, "commit", 0, TOPIC, "git rev-parse main topic"),
    ]
    for case in cases:
        shell(group, group.paths(f"draft/{case.name}")[0], case.setup)
    group.settle()
    # A restart ends the leases from the setup, which would delay the paused device's work by half a minute.
    group.stop()
    group.settle()
    expect(group.devices[1].ctl("pause").returncode, 0, "pausing")
    group.paths("draft")[0].rename(group.paths("final")[0])
    wait_until_published(group.devices[0])
    for case in cases:
        shell(group, group.paths(f"final/{case.name}")[0], case.one, "desk")
    wait_until_published(group.devices[0])
    for case in cases:
        shell(group, group.paths(f"draft/{case.name}")[1], case.other, "laptop")
    expect(group.devices[1].ctl("resume").returncode, 0, "resuming")
    eventually("the old directory to go", lambda: not any(path.exists() for path in group.paths("draft")), 120)
    group.settle()
    for case in cases:
        verify(group, f"final/{case.name}", case.rescued, case.check)


def verify_move_and_clone(group: Group) -> None:
    """Checks that the other device's commit is whole in the moved repository, and that the clone is untouched."""
    (group.work / "app.made").rename(group.work / "old.made")
    verify(group, "old", 0, '[ -z "$(git status --porcelain)" ]')
    clone = shell(group, group.paths("app")[2], "git fsck --strict --no-dangling; git status --porcelain; git log -g --format=%an")
    expect(clone.split(), ["base"], "the clone's status and reflog")


def a_clone_at_the_old_path_is_not_mixed_with_the_moved_repository(group: Group) -> None:
    shell(group, group.paths("app")[0], "init; commit")
    group.settle()
    with group.alone(1) as folder:
        shell(group, folder / "app", "commit", "laptop")
    with group.alone(0) as folder:
        shell(group, folder, "mv app old; git clone -q --no-hardlinks old app")
    # The author meets the move while the device that would carry its commit is away.
    group.start(2)
    wait_until_published(group.devices[2])
    eventually("the move to reach host2", (group.paths("old")[2] / ".git/HEAD").exists)
    wait_until_published(group.devices[2])
    group.devices[0].stop()
    group.start(1)
    eventually("the move to reach host1", (group.paths("old")[1] / ".git/HEAD").exists)
    wait_until_published(group.devices[1])
    group.settle()
    verify_move_and_clone(group)


def a_move_and_clone_that_are_found_at_the_start_leave_two_sound_repositories(group: Group) -> None:
    shell(group, group.paths("app")[0], "init; commit")
    group.settle()
    group.devices[0].stop()
    shell(group, group.paths("app")[1], "commit", "laptop")
    wait_until_published(group.devices[1])
    shell(group, Path(group.devices[0].folder), "mv app old; git clone -q --no-hardlinks old app")
    group.settle()
    verify_move_and_clone(group)


def work_tree_patterns_do_not_apply_in_git(group: Group) -> None:
    device, patterns = group.devices[0], ["build/", "logs/", "*.pack", "/notes/**", "!/notes/**/"]
    expect(device.ctl("ignore", "add", *patterns).returncode, 0, "adding patterns")
    shell(group, group.paths("patterns")[0], "init; commit; git gc -q; git checkout -qb build/fix; commit")
    for name in ("hub", "app.git"):
        shell(group, group.paths(name)[0], "init --bare; push; git gc -q; push; git branch -m build/fix")
    group.settle()
    for name in ("hub", "app.git"):
        verify(group, name, 0)
    verify(group, "patterns", 0, "git reflog exists refs/heads/build/fix")
    for path, pattern in (("patterns/a.pack", "*.pack"), ("notes/.git/index", "/notes/**")):
        expect(pattern in device.ctl("ignore", "test", path).stdout, True, f"{pattern} ignores {path}")
    expect(device.ctl("ignore", "remove", *patterns).returncode, 0, "removing patterns")


def an_ignored_branch_is_reported(group: Group) -> None:
    expect(group.devices[0].ctl("ignore", "add", "**/.git/refs/heads/local/").returncode, 0, "adding a pattern")
    shell(group, group.paths("app")[0], "init; commit; git checkout -qb local/fix; commit")
    group.wait_for_status(0, "local/fix is not synced")


# The slowest come first.
TESTS = [
    work_on_disconnected_devices_keeps_every_commit,
    a_commit_under_a_lock_is_rescued,
    a_commit_brings_its_deleted_repository_back,
    a_deletion_that_arrives_in_parts_restores_no_objects,
    a_dropped_commit_is_not_staged_again,
    work_just_before_a_start_keeps_every_commit,
    work_during_a_pause_survives_a_rename_with_gc_or_deletion,
    a_commit_follows_the_rename_of_its_repository,
    a_commit_brings_back_a_renamed_repository_that_was_deleted_offline,
    a_clone_at_the_old_path_is_not_mixed_with_the_moved_repository,
    a_move_and_clone_that_are_found_at_the_start_leave_two_sound_repositories,
    work_in_turns_needs_no_repair,
    work_tree_patterns_do_not_apply_in_git,
    an_ignored_branch_is_reported,
    gc_in_a_bare_repository_is_not_a_mass_deletion,
]
