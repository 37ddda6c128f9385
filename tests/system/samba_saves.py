"""The tests of suite-samba about outdated files and about programs' saves."""

import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import smbclient  # type: ignore[import-not-found]
from programs_group import expect
from samba_sites import CLIENTS, NORTH, SOUTH, Client, create, try_open
from smbprotocol.file_info import FileAttributes, FileBasicInformation  # type: ignore[import-not-found]
from twohosts import eventually


def clear_read_only(client: Client, name: str) -> None:
    information = FileBasicInformation()
    information["file_attributes"] = FileAttributes.FILE_ATTRIBUTE_NORMAL
    write_attributes = 0x100
    with client.open(name, "rb", "rwd", desired_access=write_attributes) as file:
        transaction = smbclient._io.SMBFileTransaction(file)
        smbclient._io.set_info(transaction, information)
        transaction.commit()


def an_outdated_file_is_read_only_until_it_is_unlocked() -> None:
    names = ["slow.psd", "waived.psd"]
    anna, ben = create(*names)
    contents = {name: b"\0" + os.urandom(3 << 20) for name in names}
    SOUTH.shell("systemctl stop p2p-sync.socket p2p-sync")
    for name, content in contents.items():
        anna.write(name, content)
    eventually("Anna's saves", lambda: all(len(NORTH.ctl(f"history {name}")["versions"]) > 1 for name in names))
    NORTH.shell("syncctl limit --up 100kB/s")
    try:
        SOUTH.shell("systemctl start p2p-sync")
        eventually("status to name the files", lambda: all(name in SOUTH.warning("FILES_OUTDATED") for name in names))
        NORTH.shell("systemctl stop p2p-sync.socket p2p-sync")
        expect(try_open(ben, "slow.psd"), None, "a writer of the old content")
        SOUTH.shell("syncctl unlock --outdated waived.psd; systemctl restart p2p-sync")
        clear_read_only(ben, "slow.psd")
        SOUTH.wait_until_writable("slow.psd", False)
        ben.save_as_word("waived.psd", ben.open("waived.psd"), b"\0ben")
    finally:
        NORTH.shell("systemctl start p2p-sync; syncctl limit --reset")
    SOUTH.wait_for("slow.psd", contents["slow.psd"])
    SOUTH.wait_until_writable("slow.psd")
    for site in NORTH, SOUTH:
        eventually("both saves", lambda: set(site.contents("waived*").values()) == {b"\0ben", contents["waived.psd"]})  # noqa: B023
        site.wait_until_writable("waived.psd")
    eventually("the warning to end", lambda: not SOUTH.warning("FILES_OUTDATED"))


def a_file_is_read_only_while_a_reader_delays_its_update() -> None:
    anna, ben = create("viewed.pdf")
    with ben.open("viewed.pdf", "rb"):
        anna.write("viewed.pdf", b"new")
        SOUTH.wait_until_deferred("viewed.pdf")
        eventually("the lock to end", lambda: "viewed.pdf" not in SOUTH.locks())
        expect((SOUTH.folder / "viewed.pdf").stat().st_mode & 0o222, 0, "the write bits")
    SOUTH.wait_for("viewed.pdf", b"new")
    SOUTH.wait_until_writable("viewed.pdf")


def clearing_the_attribute_does_not_last() -> None:
    anna, ben = create("cleared.docx")
    with anna.open("cleared.docx"):
        SOUTH.wait_until_writable("cleared.docx", False)
        for _ in range(2):
            before = (SOUTH.folder / "cleared.docx").stat().st_ctime_ns
            clear_read_only(ben, "cleared.docx")
            expect((SOUTH.folder / "cleared.docx").stat().st_ctime_ns > before, True, "a change of the mode")
            SOUTH.wait_until_writable("cleared.docx", False)
    SOUTH.wait_until_writable("cleared.docx")
    expect(len(NORTH.ctl("history cleared.docx")["versions"]), 1, "the number of versions")


def a_polling_reader_does_not_keep_an_update_out() -> None:
    anna, _ = create("polled.csv")
    reader = Client(SOUTH, "anna")
    anna.write("polled.csv", b"new")
    # Much faster than a listing, so that each install meets a read.
    deadline, content = time.monotonic() + 60, b""
    while content != b"new" and time.monotonic() < deadline:
        with reader.open("polled.csv", "rb", "rwd") as file:
            content = file.read()
        time.sleep(0.005)
    expect(content, b"new", "the content")


def expect_one_version(name: str, save: Callable[[], None]) -> None:
    """Checks that the other site never sees more or less than the document in its directory."""
    directory, seen = (NORTH.folder / name).parent, set()
    with ThreadPoolExecutor(1) as pool:
        saving = pool.submit(save)
        while not saving.done():
            seen.add(tuple(os.listdir(directory)))
            expect(SOUTH.warning("FILE_NOW_IGNORED"), "", "a warning")
        saving.result()
    NORTH.wait_for(name, b"\0saved")
    expect(seen, {(os.path.basename(name),)}, "the names at the other site")
    eventually("the lock to end", lambda: name not in NORTH.locks())
    authors = [version["author"]["name"] for version in NORTH.ctl(f"history {name}")["versions"]]
    expect(authors, ["ben@south", "north"], "the authors")
    expect(os.listdir(directory), [os.path.basename(name)], "the files")


def in_own_directory(name: str) -> Client:
    CLIENTS[NORTH, "anna"].call("mkdir", os.path.dirname(name))
    return create(name)[1]


def a_slow_save_is_one_version() -> None:
    ben = in_own_directory("word/slow.docx")

    def save() -> None:
        with ben.open("word/~$slow.docx", "wb"):
            ben.write("word/.smbdeleteAAA1b2c3", b"deleted on a Mac while it was open")
            handle = ben.open("word/slow.docx")
            NORTH.wait_until_writable("word/slow.docx", False)
            ben.save_as_word("word/slow.docx", handle, b"\0saved", pause=5)

    expect_one_version("word/slow.docx", save)


def a_save_with_unknown_scratch_names_is_one_version() -> None:
    ben = in_own_directory("other/book.bin")
    handle = ben.open("other/book.bin")
    NORTH.wait_until_writable("other/book.bin", False)
    expect_one_version("other/book.bin", lambda: ben.save_as_word("other/book.bin", handle, b"\0saved", 0.5, "{}"))


def an_owner_file_and_a_reader_take_a_lock() -> None:
    _, ben = create("owned.docx", "plain.docx")
    with ben.open("owned.docx", "rb"), ben.open("plain.docx", "rb"):
        # Long enough for both to be listed without an owner file.
        time.sleep(2)
        ben.write("~$owned.docx", b"ben")
        NORTH.wait_until_writable("owned.docx", False)
        expect(NORTH.locks()["owned.docx"], "[opened through Samba by ben]", "the lock")
        expect("plain.docx" in NORTH.locks(), False, "a lock for a mere reader")
    NORTH.wait_until_writable("owned.docx")
