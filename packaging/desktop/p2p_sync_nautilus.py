"""The menu entries and emblems of p2p-sync in Nautilus. Other processes talk to the daemon, so nothing here blocks."""

from __future__ import annotations

import contextlib
import json
import os
from pathlib import Path
from typing import Any

from gi.repository import Gio, GLib, GObject, Nautilus  # type: ignore[import-not-found]

HELPERS = "/usr/lib/p2p-sync"
# These emblems describe one entry. The others also cover everything below it.
PLACES = ("pinned", "here", "elsewhere")


def path_of(file: Any) -> Path:
    return Path(file.get_location().get_path())


def root_of(file: Any) -> Path | None:
    """Returns the synced folder that contains a file."""
    if file.get_uri_scheme() != "file" or ".p2p-sync" in path_of(file).parts:
        return None
    return next((parent for parent in path_of(file).parents if os.path.isdir(parent / ".p2p-sync")), None)


class Folder:
    """The emblems in one synced folder."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.paths: dict[str, set[Path]] = {}
        # The emblems that Nautilus has got.
        self.shown: dict[Path, list[str]] = {}
        self.directory: Path | None = None
        flags = Gio.SubprocessFlags.STDIN_PIPE | Gio.SubprocessFlags.STDOUT_PIPE | Gio.SubprocessFlags.STDERR_SILENCE
        self.helper = Gio.Subprocess.new(["python3", f"{HELPERS}/emblems.py", str(root)], flags)
        self.read(Gio.DataInputStream.new(self.helper.get_stdout_pipe()))

    def emblems(self, path: Path) -> list[str]:
        above = [path, *path.parents]
        found = [name for name, paths in self.paths.items() if not paths.isdisjoint(above[:1] if name in PLACES else above)]
        return [f"p2p-sync-{name}" for name in found]

    def show(self, directory: Path) -> None:
        """Asks for the places of the entries in a directory."""
        if directory != self.directory:
            self.directory = directory
            line = os.fsencode(directory).hex().encode() + b"\n"
            with contextlib.suppress(GLib.Error):
                self.helper.get_stdin_pipe().write_all(line, None)

    def read(self, stream: Any) -> None:
        stream.read_line_async(GLib.PRIORITY_LOW, None, self.update)

    def update(self, stream: Any, result: Any) -> None:
        line, _ = stream.read_line_finish_utf8(result)
        self.paths = {name: {self.root / path for path in paths} for name, paths in json.loads(line or "{}").items()}
        for path, emblems in list(self.shown.items()):
            file = Nautilus.FileInfo.lookup(Gio.File.new_for_path(str(path)))
            if file is None:
                del self.shown[path]
            elif emblems != self.emblems(path):
                file.invalidate_extension_info()
        if line:
            self.read(stream)


class P2pSync(GObject.GObject, Nautilus.MenuProvider, Nautilus.InfoProvider):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__()
        self.folders: dict[Path, Folder] = {}

    def get_file_items(self, *arguments: Any) -> list[Any]:
        # Before version 43, Nautilus passes the window first.
        files = arguments[-1]
        if not files or not all(map(root_of, files)):
            return []
        entries = {"lock": "Lock", "unlock": "Unlock"}
        if len(files) == 1:
            entries |= {} if files[0].is_directory() else {"edit": "Lock and Open"}
            entries["history"] = "History"
        entries |= {"download": "Download"} if all(file.is_directory() for file in files) else {}
        entries |= {"keep": "Keep on This Device", "free": "Free Up Space"}
        items = []
        for action, label in entries.items():
            command = [f"{HELPERS}/action", action, *(str(path_of(file)) for file in files)]
            items.append(Nautilus.MenuItem(name=f"P2pSync::{action}", label=label))
            items[-1].connect("activate", lambda _, command=command: Gio.Subprocess.new(command, Gio.SubprocessFlags.NONE))
        return items

    def update_file_info(self, file: Any) -> None:
        if (root := root_of(file)) is None:
            return
        if root not in self.folders:
            self.folders[root] = Folder(root)
        folder, path = self.folders[root], path_of(file)
        folder.show(path.parent)
        folder.shown[path] = folder.emblems(path)
        for emblem in folder.shown[path]:
            file.add_emblem(emblem)
