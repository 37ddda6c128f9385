"""The file actions of the web UI, for suite-web: first on a device without peers, then with a second one."""

import json
import time
from urllib.parse import quote

from programs_group import expect
from twohosts import eventually, say
from web_browser import DESKTOP, ESCAPE, LEFT, PHONE, RIGHT, Browser
from web_devices import Device, picture

# Sends a form with the page's token, as a page that is out of date would.
POST = """
const [action, fields, done] = arguments;
const body = new URLSearchParams({ ...Object.fromEntries(new FormData(document.querySelector("form[method=post]"))), ...fields });
fetch(action, { method: "POST", body }).then(async (it) => {
  const page = new DOMParser().parseFromString(await it.text(), "text/html");
  done(`${it.status} ${(page.querySelector(".notice") ?? page.body).textContent}`);
});
"""
# Enough deletions to count as a mass change.
SCANS = 150


class FileActions:
    def __init__(self, browser: Browser, cleo: Device, dan: Device) -> None:
        self.web, self.cleo, self.dan = browser, cleo, dan
        self.downloads = browser.work / "downloads"

    def start(self, device: Device, **settings: str) -> None:
        device.start(**settings)
        device.ctl("device", "rename", device.name)
        link = device.ctl("open", "--print").strip()
        device.url = "/".join(link.split("/")[:3])
        self.web.open(link)

    def publish(self, files: dict[str, str | bytes]) -> None:
        for path, content in files.items():
            self.cleo.write(path, content)
        self.cleo.ctl("rescan")
        self.cleo.ctl("wait", "--for", "in-sync", "--timeout", "60s")

    def menu(self, name: str, directory: str = "") -> None:
        self.web.open(f"{self.cleo.url}/files?path={quote(directory)}")
        self.web.toggle(f"Actions for {name}")

    def act(self, name: str, action: str, directory: str = "") -> None:
        self.menu(name, directory)
        self.web.click(action)

    def refused(self, action: str, why: str, **fields: str) -> None:
        answer = self.web.call("POST", "/execute/async", {"script": POST, "args": [action, fields]})
        expect(why in answer, True, f"{why!r} in the answer to {action}, {answer!r}")

    def protected(self, path: str, why: str) -> None:
        self.refused(f"/files/delete?path={path}", why)
        self.refused(f"/files/rename?path={path}", why, name="other")

    def list_files(self) -> None:
        web = self.web
        self.start(self.cleo)
        for rule in "*.own", "/site/secret", "build/":
            self.cleo.ctl("ignore", "add", rule)
        names = "a.txt", "b.txt", "plan.odt", "film.mp4", "song.mp3", "backup.zip", "docs/c.txt", "site/index", "site/secret"
        self.publish({name: name for name in (*names, "docs/x.own")} | {"budget.ods": b"\0one"})
        self.publish({f"photos/{number}.png": picture(number) for number in (1, 2, 10)} | {"photos/3.txt": "text"})
        self.publish({f"scans/{number}.txt": f"scan {number}" for number in range(SCANS)})
        web.open(f"{self.cleo.url}/files")
        web.emulate(PHONE, "light")
        top = web.script("const y = (it) => document.querySelector(it).getBoundingClientRect().y; return y('tbody') - y('main')")
        web.emulate(DESKTOP, "light")
        expect(top < 250, True, f"the first row at {top} px")
        web.toggle("More")
        web.audit("files-menu")

    def delete_without_peers(self) -> None:
        web, cleo = self.web, self.cleo
        self.act("a.txt", "Delete…")
        web.audit("delete")
        self.publish({"a.txt": "newer"})
        web.click("Delete")
        web.see("changed since")
        cleo.has("a.txt", "newer")
        self.act("a.txt", "Delete…")
        web.click("Delete")
        expect((cleo.folder / "a.txt").exists(), False, "the deleted file")
        web.click("Deleted")
        web.click("Restore a.txt")
        cleo.has("a.txt", "newer")

        self.act("scans/", "Delete…")
        self.publish({"scans/late/new.txt": "new"})
        web.click("Delete")
        web.see("changed since")
        self.act("scans/", "Delete…")
        web.see(f"{SCANS + 1} files")
        web.click("Delete")
        expect((cleo.folder / "scans").exists(), False, "the deleted directory")
        web.open(f"{cleo.url}/deleted?q=scans")
        web.click("Restore scans/")
        web.click("Restore")
        cleo.has("scans/late/new.txt", "new")
        expect(cleo.count("scans"), SCANS + 1, "restored entries")

    def keep_unsynced_files(self) -> None:
        web, cleo = self.web, self.cleo
        outside = cleo.home / "outside"
        outside.mkdir()
        (outside / "file").write_text("outside")
        (cleo.folder / "link").symlink_to(outside)
        self.publish({})
        self.protected("docs/x.own", "ignored")
        self.protected(".p2p-sync/root-id", "internal")
        self.protected("link/file", "directory")
        self.refused("/files/delete?path=docs", "docs/x.own")
        self.refused("/files/delete?path=b.txt", "changed since")
        self.refused("/files/rename?path=b.txt", "403", name="other", form="wrong")
        self.act("link", "Delete…")
        web.click("Delete")
        expect(((cleo.folder / "link").is_symlink(), (outside / "file").read_text()), (False, "outside"), "link and target")
        cleo.ctl("pause")
        cleo.write("b.txt", "unpublished")
        self.protected("b.txt", "not synced")
        self.protected("a.txt", "paused")
        cleo.ctl("resume")
        self.publish({})
        expect(cleo.count("docs"), 2, "files in docs")

    def rename(self) -> None:
        web, cleo = self.web, self.cleo
        for name, why in ("b.txt", "exists"), ("docs", "exists"), ("a.own", "ignored"), ("../a", "slash"), (".p2p-sync", "internal"):
            self.refused("/files/rename?path=a.txt", why, name=name)
        self.refused("/files/rename?path=docs", "ignored", name="build")
        self.refused("/files/rename?path=site", "site/secret", name="shop")
        cleo.has("b.txt", "unpublished")
        for old, new in ("a.txt", "d.txt"), ("docs/", "papers"):
            self.act(old, "Rename…")
            web.fill("New name", new)
            web.click("Rename")
            web.see("Renamed")
        cleo.has("d.txt", "newer")
        cleo.has("papers/x.own", "docs/x.own")
        cleo.says("moved from a.txt", "log", "d.txt")
        cleo.says("move docs/ to papers/", "log")

    def select(self) -> None:
        web, cleo = self.web, self.cleo
        names = "100%25 ü.txt", "x+y&z.txt"
        self.publish({f"inbox/{name}": name for name in names})
        self.publish({"done/old.txt": "old"})
        web.open(f"{cleo.url}/files?path=inbox")
        web.toggle(f"Select {names[0]}")
        web.toggle("Select page")
        web.audit("selection")
        web.click("Move selected…")
        web.fill("To directory", "done")
        web.audit("move")
        web.click("Move")
        web.see("Moved 2 items")
        web.open(f"{cleo.url}/files?path=done")
        for name in names:
            cleo.has(f"done/{name}", name)
            web.toggle(f"Select {name}")
        web.click("Delete selected…")
        web.click("Delete")
        expect((cleo.count("inbox"), cleo.count("done")), (0, 1), "the files that are left")

    def view_photos(self) -> None:
        web = self.web
        web.open(f"{self.cleo.url}/files?path=photos&view=grid")
        web.click("1.png")
        for key, place in (RIGHT, "2 of 3"), (RIGHT, "3 of 3"), (LEFT, "2 of 3"):
            web.press(key)
            web.see(place)
            web.until("the photo", "return document.readyState === 'complete' && document.images[0].naturalWidth > 0")
        web.audit("viewer")
        web.press(ESCAPE)
        web.toggle("Actions for 2.png")
        web.audit("gallery-menu")
        web.click("Delete…")
        web.click("Delete")
        web.until("the gallery", "return document.querySelector('.gallery')")
        web.click("Deleted")
        web.until("a thumbnail", "return document.images[0].naturalWidth > 0")

    def open_a_pdf(self) -> None:
        web, path = self.web, "projects/residential/2026/riverside house/second floor/electrical/plan.pdf"
        (self.cleo.folder / path).parent.mkdir(parents=True)
        pages = "2 0 obj<</Type/Pages/Count 1/Kids[3 0 R]>>endobj\n3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 200 100]>>endobj"
        self.publish({path: f"%PDF-1.4\n1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj\n{pages}\ntrailer<</Root 1 0 R>>\n%%EOF\n"})
        web.open(f"{self.cleo.url}/file?path={quote(path)}")
        web.see("Files / … / electrical / plan.pdf")
        web.audit("pdf")
        web.click("Open PDF")
        expect(web.script("return document.contentType"), "application/pdf", "the document that the browser shows")

    def read_bursts(self) -> None:
        web, cleo = self.web, self.cleo
        web.open(f"{cleo.url}/log")
        expect([it in web.text() for it in ("capabilities", "scans/10.txt")], [False, False], "details in the log")
        web.audit("bursts")
        web.script("document.querySelectorAll('.log summary').forEach((it) => it.click())")
        web.see("scans/10.txt")
        web.open(f"{cleo.url}/log?kind=all")
        web.see("capabilities")
        short, full = cleo.ctl("log"), cleo.ctl("log", "--all")
        expect(len(short.splitlines()) < 30, True, f"a short log: {short}")
        expect(all(f"delete scans/{number}.txt" in full for number in range(SCANS)), True, "every change with --all")

    def rewind_and_undo(self) -> None:
        web, cleo = self.web, self.cleo
        self.publish({"thesis/draft.txt": "good"})
        time.sleep(1.1)
        then = time.strftime("%Y-%m-%dT%H:%M:%S")
        self.publish({"thesis/draft.txt": "bad", "thesis/junk.txt": "junk"})
        web.open(f"{cleo.url}/files?path=thesis")
        web.toggle("More")
        web.click("Rewind…")
        web.script("document.querySelector('#at').value = arguments[0]", then)
        web.click("Preview")
        web.see("1 to revert, 1 to delete", "thesis/junk.txt")
        web.audit("rewind")
        cleo.has("thesis/draft.txt", "bad")
        web.toggle("Keep files that were added since")
        web.click("Rewind")
        web.see("Nothing was changed yet", "1 to revert")
        web.toggle("Keep files that were added since")
        web.toggle("Leave out thesis/draft.txt")
        web.click("Preview")
        web.see("1 to delete", "you left it out")
        cleo.has("thesis/draft.txt", "bad")
        web.toggle("Leave out thesis/draft.txt")
        web.click("Preview")
        web.see("1 to revert, 1 to delete")
        web.click("Rewind")
        web.see("1 reverted, 1 deleted")
        cleo.has("thesis/draft.txt", "good")
        web.open(f"{cleo.url}/log")
        web.click("Undo")
        web.see("1 to restore, 1 to revert")
        web.click("Undo")
        cleo.has("thesis/junk.txt", "junk")
        # The second row is the rewind.
        web.open(web.script("return [...document.querySelectorAll('.log a')].filter((it) => it.text === 'Rewind to here')[1].href"))
        web.click("Preview")
        web.see("1 to revert, 1 to delete")
        web.click("Rewind")
        cleo.has("thesis/draft.txt", "good")
        expect(cleo.count("thesis"), 1, "files after the rewind")

    def upload_and_unlock(self) -> None:
        web, cleo = self.web, self.cleo
        web.open(f"{cleo.url}/locks/new")
        web.fill("File or directory", "c.t")
        web.until("a suggestion", "return document.querySelector('datalist option')?.value === 'papers/c.txt'")
        edited = cleo.home / "budget (1).ods"
        edited.write_text("\0two")
        self.act("budget.ods", "Lock")
        web.toggle("Actions for budget.ods")
        web.audit("row-menu")
        web.click("Upload and unlock…")
        cleo.ctl("pause")
        web.send("Choose the edited file", str(edited))
        web.see("stays locked")
        web.audit("upload-and-unlock")
        cleo.ctl("resume")
        self.publish({})
        cleo.says("budget.ods", "locks")
        edited.write_text("\0three")
        web.send("Choose the edited file", str(edited))
        web.see("Unlocked budget.ods")
        log = cleo.ctl("log", "--all", "--oldest-first")
        expect("unlock" in log.split("write budget.ods (6 B)")[1], True, f"the release after the upload: {log}")
        edited.write_text("\0four")
        web.send("Choose the edited file", str(edited))
        web.see("lock has ended")
        cleo.has("budget.ods", "\0three")
        self.act("budget.ods", "History")
        web.click("Restore", "Version 1")
        web.reload_until("Restored from cleo's version 1")
        expect("Compare" in web.text(), False, "Compare for a spreadsheet")
        web.audit("versions")

    def lock_and_download(self) -> None:
        web, cleo, dan = self.web, self.cleo, self.dan
        web.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(self.downloads))
        self.start(dan)
        dan.ctl("join", json.loads(cleo.ctl("invite", "create", "--json"))["ticket"])
        dan.has("plan.odt", "plan.odt")
        dan.ctl("wait", "--for", "in-sync")
        self.menu("plan.odt")
        for path in "plan.odt", "scans/late/new.txt", "photos/reserved":
            dan.ctl("lock", path)
        cleo.says("photos/reserved", "locks")
        web.click("Lock and download")
        web.until("the refusal", "return document.querySelector('[role=alert]')")
        for path in "plan.odt", "scans", "photos":
            self.protected(path, "locked by dan")
        self.refused("/files/rename?path=photos/3.txt", "locked by dan", name="reserved")
        dan.ctl("unlock", "plan.odt")
        eventually("the release", lambda: "plan.odt" not in cleo.ctl("locks"))
        self.menu("plan.odt")
        dan.ctl("lock", "plan.odt")
        dan.write("plan.odt", "dan's")
        dan.ctl("unlock", "plan.odt")
        web.click("Lock and download")
        web.see("Locked plan.odt")
        eventually("one download", lambda: [it.name for it in self.downloads.glob("*")] == ["plan.odt"])
        expect((self.downloads / "plan.odt").read_text(), "dan's", "the download")

    def reach_the_peer(self) -> None:
        self.act("d.txt", "Rename…")
        self.web.fill("New name", "e.txt")
        self.web.click("Rename")
        self.dan.has("e.txt", "newer")
        self.act("e.txt", "Delete…")
        self.web.click("Delete")
        eventually("the deletion", lambda: not list(self.dan.folder.glob("[de].txt")))

    def keep_the_last_copy(self) -> None:
        self.cleo.host.stop()
        self.start(self.cleo, P2P_SYNC_VERSIONS__KEEP="0d")
        self.publish({})
        self.act("b.txt", "Delete…")
        self.web.see("keeps no old versions")

    def respect_roles(self) -> None:
        self.cleo.ctl("member", "role", "dan", "editor", "--scope", "papers/")
        self.dan.says("papers", "member", "list")
        self.web.open(f"{self.dan.url}/files")
        self.protected("b.txt", "other paths only")
        self.refused("/files/rename?path=papers", "other paths only", name="other")
        self.cleo.ctl("member", "role", "dan", "viewer")
        eventually("dan to be a viewer", lambda: self.dan.host.status()["role"] == "viewer")
        self.web.open(f"{self.dan.url}/files")
        self.web.toggle("Actions for b.txt")
        expect("Rename" in self.web.text(), False, "Rename for a viewer")
        self.protected("b.txt", "editor role")

    def run(self) -> None:
        for step in (
            self.list_files,
            self.delete_without_peers,
            self.keep_unsynced_files,
            self.rename,
            self.view_photos,
            self.open_a_pdf,
            self.read_bursts,
            self.select,
            self.rewind_and_undo,
            self.upload_and_unlock,
            self.lock_and_download,
            self.reach_the_peer,
            self.respect_roles,
            self.keep_the_last_copy,
        ):
            began = time.monotonic()
            step()
            say(f"{step.__name__.replace('_', ' ')}: ok in {time.monotonic() - began:.1f} s")
        for device in self.cleo, self.dan:
            device.host.stop()
