"""The test of suite-programs for programs that write through temporary files or directories, which are ignored."""

import shutil
from functools import partial
from pathlib import Path

from programs_git import shell
from programs_group import Group, expect
from twohosts import eventually, say

# Each case has a program, the patterns for its own directory, a command and its result. The command finds its input in
# $SOURCE/data, and runs twice: to create the result and to replace it. Slow ones let the daemon see their temporary entries.
CASES = [
    ("rsync", ".*", "rsync -I --bwlimit=100 $SOURCE/data out", "out"),
    ("rsync", ".~tmp~/", "rsync -rI --delay-updates $SOURCE/ .", "data"),
    ("rsync", "tmp/", "mkdir -p tmp; rsync -I --bwlimit=100 --temp-dir=$PWD/tmp $SOURCE/data out", "out"),
    (
        "make",
        "build/",
        "echo 'out: ; mkdir -p build; cp $(SOURCE)/data build/$@; sleep 1; mv build/$@ $@' | make -Bf -",
        "out",
    ),
    (
        "npm",
        "node_modules/ cache/ *.json.*",
        "echo {} > package.json; npm install --offline --no-audit --cache cache --install-links $SOURCE",
        "package-lock.json",
    ),
    ("vim", "*~ 4913", 'vim -u NONE -es "+set backup backupcopy=no" "+r $SOURCE/data" "+sleep 1" +wq out', "out"),
    ("curl", "*.part", "curl -so out.part file://$SOURCE/data; sleep 1; mv out.part out", "out"),
    ("curl", "incomplete/*", "curl -s --create-dirs -o incomplete/out file://$SOURCE/data; sleep 1; mv incomplete/out .", "out"),
    ("sed", "sed??????", "test -e out || cp $SOURCE/data out; sleep 2; sed -i s/0/00/ out", "out"),
    ("tar", "*.tmp", "mkdir site.tmp; tar -cC $SOURCE . | tar -xC site.tmp; sleep 1; rm -rf site; mv site.tmp site", "site/data"),
    ("git", "tmp_*", "git init -q; cp $SOURCE/data .; git add data; git commit -qm data; git repack -qd", ".git/index"),
    ("sqlite3", "*.new", "sqlite3 db.new 'create table t as select random()'; sleep 1; mv db.new db", "db"),
    ("zip", "zi??????", "zip -qj out.zip $SOURCE/data", "out.zip"),
    ("mktemp", "tmp.*", 'name=$(mktemp -p .); cp $SOURCE/data "$name"; sleep 1; mv "$name" out', "out"),
]


def is_everywhere(group: Group, name: str) -> bool:
    first, *others = group.paths(name)
    return all(other.exists() and other.read_bytes() == first.read_bytes() for other in others)


def results_of_programs_with_ignored_temporaries_sync(group: Group) -> None:
    device, source = group.devices[0], group.work / "source"
    cases = {f"{number}-{case[0]}": case for number, case in enumerate(CASES) if shutil.which(case[0])}
    for program in sorted({case[0] for case in CASES if case not in cases.values()}):
        say(f"skipped the temporary files of {program}: it is not installed")
    patterns = [f"/{name}/**/{pattern}" for name, case in cases.items() for pattern in case[1].split()]
    expect(device.ctl("ignore", "add", *patterns).returncode, 0, "adding patterns")
    for directory in [source, *(Path(device.folder, name) for name in cases)]:
        directory.mkdir()
    group.settle()
    for version in (1, 2):
        (source / "data").write_text(f"{version}.0\n" * 30_000)
        (source / "package.json").write_text(f'{{"name": "data{version}", "version": "1.0.0"}}')
        for name, (_, _, command, _) in cases.items():
            shell(group, Path(device.folder, name), f"export SOURCE={source} HOME={group.work}; {command}")
        for name, (*_, result) in cases.items():
            eventually(f"version {version} of {name}/{result}", partial(is_everywhere, group, f"{name}/{result}"))
    expect([it["message"] for it in device.status()["warnings"] if it["code"] == "FILES_WITHHELD"], [], "withheld entries")


TESTS = [results_of_programs_with_ignored_temporaries_sync]
