"""The SQLite tests of suite-programs. Writers have no busy timeout, so any lock that the daemon takes makes them fail."""

import fcntl
import shutil
import subprocess
import threading
import time
from concurrent import futures
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from programs_group import Group, Skipped, expect, wait_until_published
from twohosts import Failed, eventually, run

IN_USE = "has it open or locked"
LOCKED = "has locked the database exclusively"
CREATE = "CREATE TABLE t(who, data); CREATE INDEX i ON t(data);"


class Session:
    """A sqlite3 process that keeps a database open."""

    def __init__(self, path: Path | str, sql: str, program: str = "sqlite3") -> None:
        self.process = subprocess.Popen([program, "-bail", path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.execute(sql)

    def execute(self, sql: str) -> None:
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        print(f"{sql}\n.print done", file=self.process.stdin, flush=True)
        if "done\n" not in self.process.stdout:
            raise Failed(f"sqlite3 failed at: {sql[:200]}")

    def close(self) -> None:
        self.process.communicate()
        expect(self.process.returncode, 0, "exit code of sqlite3")

    def crash(self) -> None:
        self.process.kill()
        self.process.communicate()


def insert(who: str, count: int = 100) -> str:
    return f"INSERT INTO t SELECT '{who}', randomblob(300) FROM generate_series(1, {count});"


def query(path: Path, sql: str) -> str:
    """Checks a database in place, as a reader on that device would, and runs a query."""
    health, _, answer = run("sqlite3", "-cmd", ".timeout 10000", path, f"PRAGMA integrity_check; {sql}").partition("\n")
    expect(health, "ok", f"integrity of {path}")
    return str(answer).strip()


def has_rows(path: Path, count: int, checked: set[int]) -> bool:
    """Opens each version only once, since a database that is opened all the time is never replaced."""
    if not path.exists() or (version := path.stat().st_ctime_ns) in checked:
        return False
    checked.add(version)
    exists = query(path, "SELECT name FROM sqlite_schema") != ""
    return exists and query(path, "SELECT count(*) FROM t") == str(count)


def wait_for_rows(paths: list[Path], count: int) -> None:
    for path in paths:
        eventually(f"{count} rows in {path}", partial(has_rows, path, count, set()))


def expect_databases(group: Group, stem: str, *writers: str) -> None:
    """Checks that each device has exactly these databases, each described by the writers of its rows."""
    group.settle()
    for folder in group.paths(""):
        found = [query(path, "SELECT DISTINCT who FROM t ORDER BY 1").replace("\n", " ") for path in folder.glob(f"{stem}*")]
        expect(sorted(found), sorted(writers), f"{stem} in {folder}")


def readers_get_wal_commits_and_never_harm_the_writer(group: Group) -> None:
    desk, *others = group.paths("notes")
    writer = Session(desk, f"PRAGMA journal_mode=wal; {CREATE} {insert('desk')}")
    wait_for_rows(others, 100)
    group.stop()
    writer.execute(insert("desk"))
    group.start()
    wait_for_rows(others, 200)
    writer.execute(insert("desk"))
    wait_for_rows(others, 300)
    writer.close()
    expect_databases(group, "notes", "desk")
    wait_for_rows([desk, *others], 300)
    log = group.devices[0].ctl("log", "--all").stdout
    expect(("notes" in log, "notes-" in log), (True, False), "the log names the database, and no sidecar")


def busy_writer(group: Group, mode: str) -> None:
    desk, *others = group.paths(f"busy-{mode}.db")
    writer = Session(desk, f"PRAGMA journal_mode={mode}; PRAGMA wal_autocheckpoint=200; {CREATE} {insert('0', 300)}")
    wait_for_rows(others, 300)
    done, seen = threading.Event(), set()

    def write() -> int:
        count = 0
        while not done.wait(0.1):
            writer.execute("PRAGMA cache_size=5; UPDATE t SET who = who + 1, data = randomblob(300);")
            count += 1
        return count

    def has_seen_enough() -> bool:
        state = query(others[0], "SELECT DISTINCT who FROM t")
        expect(len(state.split()), 1, f"generations of rows in {others[0]}")
        seen.add(state)
        return len(seen) > 3 or writing.done() or done.wait(1.3)

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            eventually(f"commits to arrive while the {mode} writer is busy", has_seen_enough, 180)
        finally:
            done.set()
    last = str(writing.result())
    writer.close()
    eventually("the last version", lambda: all(path.stat().st_mtime_ns == desk.stat().st_mtime_ns for path in others))
    eventually("the last commit", lambda: all(query(path, "SELECT DISTINCT who FROM t") == last for path in [desk, *others]))


def only_committed_states_arrive_from_busy_writers(group: Group) -> None:
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(busy_writer, group), ["wal", "delete", "memory"]))


def waiting_for_others_covers_earlier_commits_of_a_busy_writer(group: Group) -> None:
    desk, *others = group.paths("busy.db")
    writer, count = Session(desk, f"PRAGMA journal_mode=WAL; {CREATE}"), 0
    wait = partial(group.devices[0].ctl, "wait", "--for", "others", "--timeout", "90s", patience=120)
    with ThreadPoolExecutor() as pool:
        for pause in (0.2, 0.02):
            writer.execute(insert("before", 1))
            count += 1
            waiting = pool.submit(wait)
            while not futures.wait([waiting], pause).done:
                writer.execute(insert("during", 1))
            expect(waiting.result().returncode, 0, f"waiting: {waiting.result().stderr}")
            for path in others:
                expect(query(path, "SELECT count(*) FROM t WHERE who = 'before'"), str(count), f"earlier rows in {path}")
    writer.close()


def an_open_transaction_is_not_sent_and_commits(group: Group) -> None:
    desk, *others = group.paths("long.db")
    writer = Session(desk, CREATE + insert("desk"))
    wait_for_rows(others, 100)
    writer.execute(f"PRAGMA cache_size=5; BEGIN; {insert('desk', 2000)}")
    group.wait_for_status(0, "long.db")
    expect(group.devices[0].is_in_sync(), False, "in sync during the transaction")
    wait_for_rows(others, 100)
    writer.execute("COMMIT;")
    wait_for_rows(others, 2100)
    writer.close()


def two_writers_give_two_whole_databases(group: Group) -> None:
    for mode in ("wal", "delete"):
        desk, laptop, nas = group.paths(f"two-{mode}.db")
        query(desk, f"PRAGMA journal_mode={mode}; {CREATE} {insert('base')}")
        wait_for_rows([laptop, nas], 100)
        idle = Session(laptop, "SELECT count(*) FROM t;")
        query(desk, insert("desk"))
        group.wait_for_status(1, IN_USE)
        idle.execute(insert("laptop"))
        idle.close()
        expect_databases(group, f"two-{mode}", "base desk", "base laptop")


def the_log_of_a_crashed_writer_stays_with_its_own_version(group: Group) -> None:
    desk, laptop, _ = group.paths("crash.db")
    writer = Session(desk, f"PRAGMA journal_mode=wal; {CREATE} {insert('base')}")
    wait_for_rows([laptop], 100)
    with group.alone(0):
        writer.execute(insert("desk"))
        writer.crash()
    with group.alone(1):
        query(laptop, insert("laptop"))
    expect_databases(group, "crash", "base desk", "base laptop")


def an_orphaned_log_is_not_applied_to_a_new_database(group: Group) -> None:
    desk, laptop, _ = group.paths("orphan.db")
    Session(group.work / "orphan.db", f"PRAGMA journal_mode=wal; {CREATE} {insert('stale')}").crash()
    (group.work / "orphan.db-wal").rename(f"{laptop}-wal")
    query(desk, f"PRAGMA journal_mode=wal; {CREATE} {insert('desk')}")
    expect_databases(group, "orphan", "desk")


def an_open_database_follows_a_rename_when_it_is_closed(group: Group) -> None:
    desk, laptop, _ = group.paths("before/open.db")
    expect(group.devices[0].ctl("ignore", "add", "open.db-*").returncode, 0, "ignoring the sidecars")
    desk.parent.mkdir()
    writer = Session(desk, f"PRAGMA journal_mode=wal; {CREATE} {insert('base')}")
    wait_for_rows([laptop], 100)
    wait_until_published(group.devices[1])
    laptop.parent.rename(laptop.parent.with_name("after"))
    group.wait_for_status(0, IN_USE)
    writer.execute(insert("desk"))
    wait_for_rows([desk], 200)
    writer.execute(insert("last"))
    writer.close()
    expect_databases(group, "*/open", "base desk last")
    wait_for_rows(group.paths("after/open.db"), 300)


def a_locked_file_waits_and_names_alone_make_no_sidecar(group: Group) -> None:
    desk, laptop, _ = group.paths("travel-journal")
    desk.with_name("travel").write_text("plans")
    for lock in (fcntl.flock, fcntl.lockf):
        desk.write_text("Rome")
        group.settle()
        with laptop.open("r+") as held:
            lock(held, fcntl.LOCK_EX)
            desk.write_text("Paris")
            group.wait_for_status(1, IN_USE)
            expect(run("cat", laptop), "Rome", "the locked file")
        eventually("the update", lambda: laptop.read_text() == "Paris")


def a_large_database_arrives_while_it_is_written_faster_than_it_is_sent(group: Group) -> None:
    desk, laptop, _ = group.paths("large.db")
    group.devices[2].stop()
    writer = Session(desk, "PRAGMA journal_mode=wal; CREATE TABLE t AS SELECT 0 who, randomblob(4000) data FROM generate_series(1, 4096);")
    wait_for_rows([laptop], 4096)
    expect(group.devices[0].ctl("limit", "--up", "150kB/s").returncode, 0, "limiting the bandwidth")
    first = laptop.stat().st_ctime_ns

    def write() -> bool:
        writer.execute("UPDATE t SET who = who + 1, data = randomblob(4000) WHERE rowid <= 512;")
        return laptop.stat().st_ctime_ns != first

    eventually("a newer state while the writer is busy", write, 90)
    expect(query(laptop, "SELECT count(*), count(DISTINCT who) FROM t WHERE who > 0"), "512|1", "the rows of one transaction")
    writer.close()


def continuous_writers_do_not_add_a_database_per_commit(group: Group) -> None:
    """Each writer opens the database for one transaction, except those of `open.db`.

    A writer that a busy machine stalls for five seconds has paused, and rightly starts another database when it goes on. So
    the count is only bounded here; tests/simulation/file_sets.rs controls time and checks for exactly two.
    """
    modes, count = {"wal": "wal", "delete": "delete", "open": "wal"}, 24
    for name, mode in modes.items():
        query(group.paths(f"{name}.db")[0], f"PRAGMA journal_mode={mode}; {CREATE}")
    group.settle()
    sessions = [Session(path, "SELECT * FROM t;") for path in group.paths("open.db")[:2]]
    for turn in range(count):
        for number, session in enumerate(sessions):
            row = insert(f"{number}-{turn}", 1)
            session.execute(row)
            for name in ("wal.db", "delete.db"):
                query(group.paths(name)[number], row)
        time.sleep(0.8)
    for session in sessions:
        session.close()
    group.settle()
    rows = {name: [query(path, "SELECT who FROM t").split() for path in group.paths("")[2].glob(f"{name}*.db")] for name in modes}
    found = {name: (2 <= len(each) <= 5, len(set().union(*each))) for name, each in rows.items()}
    expect(found, dict.fromkeys(modes, (True, 2 * count)), f"few databases, and the distinct rows of {rows}")


def commands_explain_a_database_with_a_log(group: Group) -> None:
    def says(number: int, text: str, *command: object) -> None:
        done = group.devices[number].ctl(*map(str, command))
        output = " ".join((done.stdout + done.stderr).split())
        expect((done.returncode != 0, text in output), (bool(text), True), f"{command}: {output}")

    desk, laptop, nas = group.paths("data/live.db")
    desk.parent.mkdir()
    query(desk, f"PRAGMA journal_mode=wal; {CREATE} {insert('base')}")
    group.settle()
    for number, path in ((1, laptop), (0, desk)):
        with group.alone(number):
            query(path, insert(str(number)))
    group.settle()
    writer = Session(desk, insert("live"))
    wait_for_rows([laptop, nas], 300)
    commands = [("choose", "without", desk.parent), ("conflict", "keep", desk, "--version", "host1")]
    for command in [*commands, ("restore", desk)]:
        says(0, IN_USE, *command)
    group.devices[1].stop()
    says(2, "", "choose", "without", nas.parent)
    says(2, "excluded directory", "conflict", "keep", nas)
    writer.crash()
    for command in commands:
        says(0, "open and close it once", *command)
    group.start()
    eventually("the connection", group.devices[1].is_connected)
    says(0, "", "restore", desk)
    expect(query(desk, "SELECT count(*) FROM t"), "200", "rows after the restore")


def a_database_without_space_for_a_snapshot_is_not_in_sync(group: Group) -> None:
    desk, *others = group.paths("full.db")
    writer = Session(desk, f"PRAGMA journal_mode=wal; {CREATE} {insert('desk')}")
    wait_for_rows(others, 100)
    device = group.devices[0]
    device.stop()
    group.settings["P2P_SYNC_FOLDER__MIN_FREE"] = "1000000GiB"
    group.start()
    writer.execute(insert("desk"))
    group.wait_for_status(0, "snapshot")
    expect(device.status()["folder"]["state"], "syncing", "the state")
    for goal in ("in-sync", "others"):
        expect(device.ctl("wait", "--for", goal, "--timeout", "2s").returncode == 0, False, f"success of wait --for {goal}")
    expect("unpublished changes" in device.ctl("leave", "--yes", "--to", "host1").stderr, True, "a refusal to leave")
    writer.close()
    wait_for_rows(others, 200)
    wait_until_published(device)


def a_reader_of_an_encrypted_database_never_harms_its_writer(group: Group) -> None:
    if shutil.which("sqlcipher") is None:
        raise Skipped("needs sqlcipher")
    key = "PRAGMA key='secret';"
    add = "INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100) SELECT i, randomblob(300) FROM n;"

    def wait_for(path: Path, count: int) -> None:
        command = ["sqlcipher", str(path), f"{key} PRAGMA integrity_check; SELECT count(*) FROM t"]

        def has_them() -> bool:
            time.sleep(1.3)
            found = subprocess.run(command, capture_output=True, text=True, check=False).stdout if path.exists() else ""
            return found.split()[-2:] == ["ok", str(count)]

        eventually(f"{count} rows in {path}", has_them)

    desk, laptop, nas = group.paths("secret.db")
    writer = Session(desk, f"{key} PRAGMA journal_mode=wal; {CREATE} {add}", "sqlcipher")
    wait_for(laptop, 100)
    reader = Session(laptop, f"{key} SELECT count(*) FROM t;", "sqlcipher")
    writer.execute(add)
    group.wait_for_status(1, IN_USE)
    reader.close()
    wait_for(laptop, 200)
    writer.execute(add)
    wait_for(desk, 300)
    writer.crash()
    for path in (nas, laptop, desk):
        wait_for(path, 300)

    writer = Session(desk, f"{key} PRAGMA journal_mode=truncate; {add}", "sqlcipher")
    wait_for(nas, 400)
    writer.execute(f"PRAGMA journal_mode=memory; PRAGMA cache_size=5; BEGIN; {add} UPDATE t SET data = randomblob(300);")
    group.wait_for_status(0, LOCKED)
    wait_for(nas, 400)
    writer.execute("COMMIT;")
    writer.close()
    wait_for(nas, 500)
    group.settle()
    expect("secret.db-" in group.devices[0].ctl("log", "--all").stdout, False, "a sidecar in the log")


def a_leftover_journal_does_not_hide_a_transaction(group: Group) -> None:
    for old, new in (("truncate", "memory"), ("persist", "off")):
        desk, *others = group.paths(f"{old}.db")
        query(desk, f"PRAGMA journal_mode={old}; {CREATE} {insert('before', 3000)}")
        wait_for_rows(others, 3000)
        writer = Session(desk, f"PRAGMA journal_mode={new}; PRAGMA cache_size=20; BEGIN; UPDATE t SET who = 1, data = randomblob(300);")
        expect(Path(f"{desk}-journal").exists(), True, "the old journal")
        group.wait_for_status(0, desk.name)
        expect(group.devices[0].is_in_sync(), False, "in sync during the transaction")
        expect(query(others[0], "SELECT DISTINCT who FROM t"), "before", "the rows during the transaction")
        writer.execute(f"{insert('after')} COMMIT;")
        wait_for_rows(others, 3100)
        writer.close()


def exclusive_locking_is_reported_or_synced(group: Group) -> None:
    for mode in ("wal", "persist", "delete"):
        desk, *others = group.paths(f"{mode}.db")
        writer = Session(desk, f"PRAGMA locking_mode=exclusive; PRAGMA journal_mode={mode}; {CREATE} {insert('desk')}")
        wait_for_rows(others, 100)
        writer.close()
    for name, options, pragmas in (("vfs", "?vfs=unix-excl", ""), ("off", "", "PRAGMA locking_mode=exclusive; PRAGMA journal_mode=off;")):
        desk, *others = group.paths(f"{name}.db")
        writer = Session(f"file:{desk}{options}", f"{pragmas} {CREATE} {insert('desk')}")
        group.wait_for_status(0, desk.name)
        group.wait_for_status(0, LOCKED)
        expect("crashed" in group.devices[0].ctl("status").stdout, False, "a hint at a crash")
        writer.close()
        wait_for_rows(others, 100)


def each_snapshot_has_a_later_time(group: Group) -> None:
    desk, laptop, _ = group.paths("backup.db")
    writer = Session(desk, f"PRAGMA journal_mode=wal; {CREATE} {insert('desk', 1)}")
    wait_for_rows([laptop], 1)
    for count in (2, 3):
        before = laptop.stat()
        writer.execute(insert("desk", 1))
        wait_for_rows([laptop], count)
        after = laptop.stat()
        expect((after.st_size, after.st_mtime_ns > before.st_mtime_ns), (before.st_size, True), "the size, and a later time")
    device = group.devices[0]
    printed = subprocess.check_output([f"{device.bin_dir}/syncctl", "--socket", device.socket, "cat", desk.name])
    expect(printed == laptop.read_bytes(), True, "cat prints the snapshot")
    writer.close()


# The slowest come first.
TESTS = [
    continuous_writers_do_not_add_a_database_per_commit,
    a_large_database_arrives_while_it_is_written_faster_than_it_is_sent,
    a_reader_of_an_encrypted_database_never_harms_its_writer,
    exclusive_locking_is_reported_or_synced,
    a_leftover_journal_does_not_hide_a_transaction,
    each_snapshot_has_a_later_time,
    commands_explain_a_database_with_a_log,
    a_database_without_space_for_a_snapshot_is_not_in_sync,
    readers_get_wal_commits_and_never_harm_the_writer,
    only_committed_states_arrive_from_busy_writers,
    waiting_for_others_covers_earlier_commits_of_a_busy_writer,
    an_open_transaction_is_not_sent_and_commits,
    two_writers_give_two_whole_databases,
    the_log_of_a_crashed_writer_stays_with_its_own_version,
    an_orphaned_log_is_not_applied_to_a_new_database,
    a_locked_file_waits_and_names_alone_make_no_sidecar,
    an_open_database_follows_a_rename_when_it_is_closed,
]
