"""The tests of suite-programs for reftable and shallow repositories, linked worktrees and unknown extensions."""

import subprocess
import threading
from contextlib import suppress
from dataclasses import replace

from programs_git import CASES, DELETE, SECRET, TOPIC, Case, both_orders, shell, verify, work_apart
from programs_group import Group, Skipped, expect
from twohosts import eventually

# Makes `init` create reftable repositories.
REFTABLE = "export GIT_DEFAULT_REF_FORMAT=reftable; "
# Three branches of three commits each, outside the folder.
UPSTREAM = """(mkdir -p "$TMPDIR/upstream"; cd "$TMPDIR/upstream"; MADE=/dev/null; [ -d .git ] && exit; init
for branch in x y main; do git checkout -q --orphan $branch; commit; commit; commit; done); """
SHALLOW = UPSTREAM + 'git clone -q --template= --depth=1 "file://$TMPDIR/upstream" .; git rev-parse HEAD >> "$MADE"'
WORKTREE = "init; commit; git worktree add -q -b side tree"
# Works in the linked worktree on any device, although its `.git` file has the first one's path.
IN_TREE = "export GIT_DIR=$PWD/.git/worktrees/tree GIT_WORK_TREE=$PWD/tree; cd tree; "


def need_reftable(group: Group) -> None:
    init = ["git", "init", "--ref-format=reftable", str(group.work / "probe")]
    if subprocess.run(init, capture_output=True, check=False).returncode:
        raise Skipped("git is too old for reftable, which needs 2.45")


def in_reftable(cases: list[Case]) -> list[Case]:
    check = '[ "$(git rev-parse --show-ref-format)" = reftable ]; '
    return [replace(case, setup=REFTABLE + case.setup, check=check + case.check) for case in cases]


def work_in_reftable_repositories_keeps_every_commit(group: Group) -> None:
    need_reftable(group)
    work_apart(group, in_reftable(both_orders(*CASES)))
    group.wait_for_status(2, "refs/heads/main-conflict-")
    # git can add to the daemon's table, and compact it.
    shell(group, group.paths("commits")[2], "commit; git gc -q; git reflog exists refs/heads/main")
    group.settle()
    verify(group, "commits", 1)


def changes_to_different_refs_of_a_reftable_are_all_kept(group: Group) -> None:
    need_reftable(group)
    expect(group.devices[0].ctl("ignore", "add", "*.list", "*.ref").returncode, 0, "adding patterns for the work tree")
    many = "seq -f 'create refs/tags/t%g HEAD' 400 | git update-ref --create-reflog --stdin"
    cases = both_orders(
        Case("compacted", "commit; git gc -q", "git tag -am one v1", 0, check="git describe; git show-ref -d v1 | grep '{}'"),
        Case("dropped", "git reset -q --hard HEAD~", "git tag v1 HEAD~", 0, SECRET, "[ -z \"$(git log --all --grep=oops)\" ]"),
        Case("deleted", "git branch -d old", "commit", 0, "init; commit; git branch old", '[ -z "$(git branch -l old)" ]'),
        Case("switched", "git checkout -q topic", "git tag v1", 0, TOPIC, '[ "$(git branch --show-current)" = topic ]'),
        Case("large", many, "commit", 0, check='[ "$(git tag | wc -l)" = 400 ]; git rev-parse t1 t399 "t250@{0}"'),
        Case("removed", DELETE, "commit", 0, TOPIC, "git rev-parse main topic"),
        Case("removed-packed", DELETE, "commit; git gc -q", 0, TOPIC, "git rev-parse main topic"),
        Case("tree", IN_TREE + "git checkout -q --detach; commit", IN_TREE + "git checkout -q --detach; commit", 1, WORKTREE),
    )
    work_apart(group, in_reftable(cases))


def a_restore_that_fails_for_one_file_is_resumed(group: Group) -> None:
    need_reftable(group)
    shell(group, group.paths("app")[0], REFTABLE + TOPIC)
    group.settle()
    config, has_settled = group.paths("app/.git/config")[0].read_bytes(), threading.Event()
    for number, script in enumerate((DELETE, "commit; git gc -q")):
        with group.alone(number) as folder:
            shell(group, folder / "app", script)

    def take_config() -> None:
        """Removes the fetched content once on each device, as the install of an equal file does."""
        left = set(group.paths(".p2p-sync/tmp"))
        while left and not has_settled.wait(0.001):
            for file in [file for directory in left for file in directory.glob("?" * 64)]:
                with suppress(OSError):
                    if file.read_bytes() == config:
                        file.unlink()
                        left.discard(file.parent)

    threading.Thread(target=take_config).start()
    try:
        group.settle()
    finally:
        has_settled.set()
    verify(group, "app", 0)


def stashes_that_any_device_drops_from_a_reftable_stay_dropped(group: Group) -> None:
    need_reftable(group)
    setup = "init; commit; for name in a b c; do edit; git stash -qm $name; done"
    drop = "git stash drop -q {}".format

    def left(names: str) -> str:
        listed = "[ \"$(git stash list --format=%s | cut -d' ' -f3 | xargs)\" = " + f"'{names}' ]"
        return listed + '; [ "$(git rev-parse -q --verify refs/stash)" = "$(git stash list -1 --format=%H)" ]'

    cases = both_orders(
        Case("different", drop(0), drop(1), 0, setup, left("a")),
        Case("all", drop(0), f"{drop(1)}; {drop(1)}", 0, setup, left("")),
        Case("pushed", drop(0), "edit; git stash -qm d", 0, setup, left("d b a")),
    )
    work_apart(group, in_reftable(cases))


def names_of_refs_need_not_be_utf8(group: Group) -> None:
    # As bytes this name sorts after `cafz`.
    name = r"$'caf\351'"
    tags, branch = f"init; commit; git tag {name}; git tag cafz", f"init; commit; git checkout -qb {name}"
    cases = [
        Case("tag", "commit; git gc -q", "git tag v1; commit; git gc -q", 1, tags, f"git rev-parse {name} cafz v1"),
        Case("branch", "commit", "commit", 1, branch, f"git rev-parse $(git branch -l {name}-conflict-*) HEAD"),
    ]
    work_apart(group, cases)
    need_reftable(group)
    work_apart(group, in_reftable([replace(case, name=f"{case.name}-reftable") for case in cases]))


def worktrees_that_two_devices_add_under_one_name_are_reported(group: Group) -> None:
    shell(group, group.paths("app")[0], f"init; commit; git worktree add -q {group.work}/single")
    group.settle()
    for number in range(2):
        with group.alone(number) as folder:
            shell(group, folder / "app", f"git worktree add -qb side{number} {group.work}/home{number}/review")
    group.settle()
    for number in range(3):
        group.wait_for_status(number, "Two devices added a worktree named review")
    # The steps that the warning gives.
    for number, repository in enumerate(group.paths("app")[:2]):
        home = group.work / f"home{number}"
        shell(group, repository, f"mv {home}/review {home}/old; git worktree prune; git worktree add -qf {home}/r{number} side{number}")
        group.settle()
    eventually("the warning to end", lambda: "GIT_WORKTREE_SHARED" not in group.devices[2].ctl("status", "--json").stdout)
    verify(group, "app", 0)


def shallow_clones_keep_every_boundary(group: Group) -> None:
    fetch = "git fetch -q --depth=1 origin {0}:{0}".format
    advance = '(cd "$TMPDIR/upstream"; MADE=/dev/null; git checkout -q main; commit); git fetch -q --depth=1; git reset -q --hard @{u}'
    cases = both_orders(
        Case("fetched", fetch("x"), fetch("y"), 0, SHALLOW, "git log x y; git gc -q --no-prune"),
        Case("deepened", "git fetch -q --unshallow", fetch("y"), 0, SHALLOW, "git log y"),
        Case("advanced", f"{advance}; prune", "git checkout -qb work; commit", 0, SHALLOW, "git log work"),
    )
    work_apart(group, cases)


def work_in_a_linked_worktree_keeps_every_commit(group: Group) -> None:
    clean = IN_TREE + '[ -z "$(git diff --cached)" ]'
    detach = IN_TREE + "git checkout -q --detach; commit"
    cases = both_orders(
        Case("commits", IN_TREE + "commit", IN_TREE + "commit", 1, WORKTREE, clean),
        Case("status", IN_TREE + "commit", IN_TREE + "refresh", 0, WORKTREE, clean),
        Case("detached", detach, detach, 1, WORKTREE, clean),
        Case("pruned", "git branch -D topic; prune", IN_TREE + "git checkout -q --detach topic", 0, f"{TOPIC}; git worktree add -q tree"),
    )
    work_apart(group, cases)


def a_worktree_that_another_device_prunes_stays_registered(group: Group) -> None:
    desk, laptop, nas = group.paths("app")
    outside, hidden = group.work / "outside", group.work / "hidden"
    shell(group, desk, f"init; commit; git worktree add -q --detach {outside}; cd {outside}; commit; edit")
    group.settle()
    with group.alone(1):
        # The worktree does not exist on this device.
        outside.rename(hidden)
        shell(group, laptop, "git worktree prune; prune")
    group.stop()
    hidden.rename(outside)
    group.start()
    eventually("the worktree to come back", (laptop / ".git/worktrees/outside/gitdir").exists)
    group.settle()
    verify(group, "app", 0)
    expect(shell(group, outside, "git fsck --no-dangling; git status --porcelain")[:3], "A  ", "the worktree's status")
    shell(group, desk, f"git worktree remove --force {outside}")
    group.settle()
    expect((nas / ".git/worktrees/outside").exists(), False, "a worktree that its user removed")


def a_repository_with_an_unknown_extension_is_reported_and_not_repaired(group: Group) -> None:
    config = "git config -f .git/config core.repositoryformatversion 1; git config -f .git/config extensions.future on"
    shell(group, group.paths("app")[0], "init; commit")
    group.settle()
    for number, script in enumerate(("commit", f"commit; {config}")):
        with group.alone(number) as folder:
            shell(group, folder / "app", script, f"side{number}")
    group.settle()
    for number in range(3):
        group.wait_for_status(number, "extensions.future")
    nas = group.paths("app")[2]
    expect([path.name for path in (nas / ".git/refs/heads").iterdir()], ["main"], "the branches")
    expect("app/.git/refs/heads/main" in group.devices[2].ctl("conflict").stdout, True, "the losing branch is a conflict")
    shell(group, nas, "git config -f .git/config --unset extensions.future")
    group.wait_for_status(2, "refs/heads/main-conflict-")
    group.settle()
    verify(group, "app", 1)


def a_commit_beside_a_migration_to_reftable_is_reported(group: Group) -> None:
    need_reftable(group)
    shell(group, group.paths("app")[0], "init --bare; push")
    group.settle()
    with group.alone(0) as folder:
        shell(group, folder / "app", "git tag v1")
    with group.alone(1) as folder:
        # `git refs migrate` needs a newer git than the format does.
        shell(group, folder, f'{REFTABLE} git clone -q --template= --bare app "$TMPDIR/new"; rm -r app/refs')
        shell(group, folder, 'cp -r "$TMPDIR"/new/{HEAD,config,refs,reftable} app')
    group.settle()
    group.wait_for_status(2, "both in files and in the reftable format")


TESTS = [
    work_in_reftable_repositories_keeps_every_commit,
    changes_to_different_refs_of_a_reftable_are_all_kept,
    a_restore_that_fails_for_one_file_is_resumed,
    stashes_that_any_device_drops_from_a_reftable_stay_dropped,
    names_of_refs_need_not_be_utf8,
    worktrees_that_two_devices_add_under_one_name_are_reported,
    shallow_clones_keep_every_boundary,
    work_in_a_linked_worktree_keeps_every_commit,
    a_worktree_that_another_device_prunes_stays_registered,
    a_repository_with_an_unknown_extension_is_reported_and_not_repaired,
    a_commit_beside_a_migration_to_reftable_is_reported,
]
