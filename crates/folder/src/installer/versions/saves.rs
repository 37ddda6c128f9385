//! Own saves: copies of the files that were written on this device (docs/internals/old-versions.md#own-saves).
//!
//! **A scanned save keeps its copy at least until a member holds it, or [`Saves::unkept`] names it.** Its record is durable before the save
//! is published, so a copy that a crash interrupts is made again.
//!
//! `.p2p-sync/versions/saves` contains:
//!
//! | name | content |
//! |---|---|
//! | `index` | the records (`table`) |
//! | `<hash>` | a plain copy, named after its content |
//! | `<hash>+` | the recipe of a packed copy, whose chunks are in `chunks/` |
//! | `<number>.bundle` | the copies of many small saves (`bundle`) |
//! | `*.new` | a copy that is not durable yet |
//! | `since` | nothing; files that are older than it were found by a first scan |

mod bundle;
mod copy;
mod eviction;
mod large;
mod order;
mod store;
mod table;
mod upkeep;

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use p2p_sync_core::engine::{FoundBy, LocalChange, Observed};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::{OWN_DIR, RelPath};
use p2p_sync_core::tree::Node;
use p2p_sync_platform::ext::FileExt;
use p2p_sync_platform::fs::OFlags;

use self::bundle::BundledFile;
pub(super) use self::eviction::Expendable;
use self::store::Store;
use self::table::{Form, Reach, Save, Table};
use super::chunks::{CHUNKS, ChunkStore, PackedFile, Recipe};
use super::inventory::if_present;
use super::{KeptFile, lock, millis};
use crate::free_space::SharedReserve;
use crate::installer::Installer;
use crate::vfs::{Handle, PathError, Root};
use crate::work_dir::{WorkDir, make_dir};

const DIR: &str = "saves";
const SINCE: &str = "since";

/// The copies of one folder's own saves. Internal.
#[derive(Debug)]
pub struct Saves {
    root: Root,
    versions: Arc<WorkDir>,
    budget: u64,
    reserve: SharedReserve,
    /// The modification time of [`SINCE`].
    since_ns: i64,
    is_shared: AtomicBool,
    is_frozen: AtomicBool,
    /// Never locked during disk access.
    table: Mutex<Table>,
    /// Locked before `table`, to add or remove a save or a file of the directory. A large copy is filled and synced without it.
    store: Mutex<Store>,
}

/// The ledger's knowledge of the folder's files. Internal.
pub trait SavedFiles {
    /// Returns the recorded content of a file.
    fn content_at(&self, path: &RelPath) -> Option<ContentHash>;
    /// Returns whether a file with this content and inode is recorded under any name.
    fn has_file(&self, content: &ContentHash, ino: u64) -> bool;
    /// Returns whether a path has a version with this node.
    fn was_published(&self, path: &RelPath, node: &Node) -> bool;
}

impl Saves {
    /// Starts to keep the saves of a folder, in at most `budget` bytes. With `is_first_scan`, its present files are not saves.
    ///
    /// # Errors
    /// If the folder cannot be opened. A failure to read or write copies is reported by [`Self::unkept`].
    pub fn open(installer: &Installer, budget: u64, is_first_scan: bool) -> Result<Arc<Self>, PathError> {
        Ok(Self::on(
            Root::open(installer.folder())?,
            installer,
            budget,
            is_first_scan,
        ))
    }

    /// Like [`Self::open`], on another disk.
    pub fn on(root: Root, installer: &Installer, budget: u64, is_first_scan: bool) -> Arc<Self> {
        let (kept, root) = (&installer.own.kept, root.with_volume(installer.volume()));
        let mut saves = Self::read(root, Arc::clone(&kept.dir));
        (saves.budget, saves.reserve) = (budget, installer.reserve.clone());
        let now_ns = (saves.now_ms() * 1_000_000).cast_signed();
        saves.since_ns = saves.start_time(is_first_scan).unwrap_or(now_ns);
        Arc::clone(kept.saves.get_or_init(|| Arc::new(saves)))
    }

    /// Reads the saves without writing anything.
    pub(super) fn read(root: Root, versions: Arc<WorkDir>) -> Self {
        let dir = if_present(versions.get().open_dir(DIR));
        let table = dir.and_then(|dir| dir.as_ref().map(Table::read).transpose());
        let table = table.inspect_err(|error| tracing::warn!(%error, "Cannot read the copies of own saves"));
        Self {
            root,
            versions,
            budget: 0,
            reserve: crate::free_space::Reserve::Default.into(),
            since_ns: 0,
            is_shared: AtomicBool::new(false),
            is_frozen: AtomicBool::new(false),
            table: Mutex::new(table.ok().flatten().unwrap_or_default()),
            store: Mutex::default(),
        }
    }

    /// Returns the time from which new files are saves, by the clock of the folder's file system.
    fn start_time(&self, is_now: bool) -> io::Result<i64> {
        let dir = make_dir(&self.versions.get(), DIR.as_bytes())?;
        if is_now || self.budget == 0 {
            if_present(dir.remove(SINCE))?;
        }
        Ok(dir.open(SINCE, OFlags::RDONLY | OFlags::CREATE)?.stat()?.mtime_ns)
    }

    /// Records whether the folder has other members, and returns whether they are its first.
    pub fn set_shared(&self, is_shared: bool) -> bool {
        !self.is_shared.swap(is_shared, Ordering::Relaxed) && is_shared
    }

    /// While set, only copies that a member holds are removed.
    pub fn set_frozen(&self, is_frozen: bool) {
        self.is_frozen.store(is_frozen, Ordering::Relaxed);
    }

    /// Returns whether the folder has other members.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Relaxed)
    }

    /// Durably records the saves among the changes of a scan, and returns the contents to pass to [`Self::copy`].
    /// `is_unfinished` names the new files that a program is still writing.
    pub fn record<'c>(
        &self,
        changes: impl Iterator<Item = &'c LocalChange>,
        files: &dyn SavedFiles,
        is_unfinished: &dyn Fn(&RelPath) -> bool,
    ) -> Vec<ContentHash> {
        let changes: Vec<_> = changes
            .filter(|it| self.budget > 0 && !it.path.is_own())
            .collect();
        let (mut due, mut store) = (Vec::new(), lock(&self.store));
        for change in &changes {
            if let Some(after) = change.after.as_ref().filter(|it| it.entry.node.size() > 0) {
                due.extend(self.record_one(&mut store, change, after, files, is_unfinished));
            }
        }
        let (now_ms, mut table) = (self.now_ms(), self.table());
        for change in changes {
            if change.after.is_none() {
                table.take_back(&change.path);
            }
            let content = change.after.as_ref().and_then(|it| it.entry.node.content());
            table.note_replaced(&change.path, content, now_ms);
        }
        drop((table, store));
        self.flush();
        due
    }

    fn record_one(
        &self,
        store: &mut Store,
        change: &LocalChange,
        after: &Observed,
        files: &dyn SavedFiles,
        is_unfinished: &dyn Fn(&RelPath) -> bool,
    ) -> Option<ContentHash> {
        let (path, content) = (&change.path, after.entry.node.content()?);
        if let Some(running) = store.running.get_mut(&content) {
            running.other_source = Some(path.clone());
        }
        let before = files.content_at(path);
        let is_edit = before.is_some_and(|before| before != content);
        let known = self.table().get(&content).filter(|it| !it.is_obsolete()).cloned();
        let stat = after.fingerprint;
        // 0 stands for an unknown change time.
        let changed_ns = if stat.ctime_ns == 0 {
            stat.mtime_ns
        } else {
            stat.ctime_ns
        };
        let is_old = change.found_by != FoundBy::Watcher && changed_ns <= self.since_ns;
        // A new name, date or mode is no save.
        if known.is_none() && !is_edit && (is_old || before.is_some() || files.has_file(&content, stat.ino)) {
            return None;
        }
        let mut save = Save {
            path: path.clone(),
            saved_ms: self.now_ms(),
            size: after.entry.node.size(),
            mtime_ns: stat.mtime_ns,
            mode: stat.mode,
            is_edit,
            is_held: false,
            reach: match &known {
                Some(known) if known.path == *path && known.reach != Reach::Ignored => known.reach,
                _ if files.was_published(path, &after.entry.node) => Reach::Withheld,
                _ if self.is_shared() => Reach::Shared,
                _ => Reach::Private,
            },
            gone_ms: None,
            form: Form::Due {
                is_changing: is_edit || is_unfinished(path),
            },
        };
        if let Some(known) = known {
            let is_settled =
                known.gone_ms.is_none() && known.form != Form::Outdated && known.reach != Reach::Ignored;
            if is_settled && (!is_edit || known.path == *path) && self.is_in_place(&known) {
                return None;
            }
            save.is_edit |= known.is_edit;
            if !is_edit && known.path != *path {
                save.saved_ms = known.saved_ms;
            }
        }
        self.table().renew(content, save).then_some(content)
    }

    /// Returns whether the file at a save's path seems to be that save still.
    fn is_in_place(&self, save: &Save) -> bool {
        let stat = self.root.lstat(&save.path).ok().flatten();
        stat.is_some_and(|stat| (stat.size, stat.mtime_ns) == (save.size, save.mtime_ns))
    }

    /// Returns whether this is a save that no member is known to hold.
    #[must_use]
    pub fn is_unheld(&self, content: &ContentHash) -> bool {
        self.table().get(content).is_some_and(|save| !save.is_held)
    }

    /// Returns the paths of those saves, except the ones that are known to have left the folder.
    #[must_use]
    pub fn unheld_paths(&self) -> Vec<RelPath> {
        let table = self.table();
        let unheld = table.iter().filter(|(_, it)| !it.is_held && it.gone_ms.is_none());
        unheld.map(|(_, save)| save.path.clone()).collect()
    }

    /// Notes that a member holds these contents, without disk access.
    pub fn note_held(&self, contents: impl Iterator<Item = ContentHash>) {
        let mut table = self.table();
        for content in contents {
            table.update(&content, |save| {
                (save.is_held, save.reach) = (true, Reach::Shared);
            });
        }
    }

    /// Keeps ignored saves from being copied or sent, without disk access. Returns the paths of those that were not ignored before.
    pub fn note_ignored(&self, is_ignored: &dyn Fn(&ContentHash, &RelPath) -> bool) -> BTreeSet<RelPath> {
        let mut table = self.table();
        let ignored =
            table.select(|content, save| save.reach != Reach::Ignored && is_ignored(content, &save.path));
        for (content, _) in &ignored {
            table.update(content, |save| save.reach = Reach::Ignored);
        }
        ignored.into_iter().map(|(_, save)| save.path).collect()
    }

    /// Returns the number of saves that have no copy and that no member is known to hold, and the path of one.
    #[must_use]
    pub fn unkept(&self) -> Option<(u64, RelPath)> {
        self.table().unkept()
    }

    /// Returns the place of a content's copy. `filter` gets the save's path and size, and whether it must be kept back. With
    /// `allows_private`, it is not enough for that to have been saved before the folder was shared.
    pub fn place_of(
        &self,
        content: &ContentHash,
        allows_private: bool,
        filter: impl Fn(&RelPath, u64, bool) -> bool,
    ) -> Option<RelPath> {
        let save = self.table().get(content).cloned()?;
        let name = save.form.name(content)?;
        let exists = || self.dir().is_ok_and(|dir| dir.stat_at(name.as_bytes()).is_ok());
        // The scanner may not have reported a deletion yet.
        let is_there = || save.is_held || matches!(self.root.lstat(&save.path), Ok(Some(_)));
        let may_leave = match save.reach {
            Reach::Shared => is_there(),
            Reach::Private => allows_private && is_there(),
            Reach::Ignored | Reach::Withheld => false,
        };
        (filter(&save.path, save.size, !may_leave) && exists()).then(|| place(content))?
    }

    /// Returns the copies of the saves that are no longer at their path.
    pub(super) fn replaced(&self, path: Option<&RelPath>) -> Vec<KeptFile> {
        let saves = self
            .table()
            .select(|_, save| save.form.is_complete() && path.is_none_or(|path| *path == save.path));
        let file = |(content, save): (ContentHash, Save)| {
            Some(KeptFile {
                place: place(&content)?,
                tx: content.to_hex()[..16].to_owned(),
                path: Some(save.path),
                kept_at_ms: save.saved_ms,
                size: save.size,
                mtime_ns: save.mtime_ns,
                mode: save.mode,
                content: Some(content),
            })
        };
        let replaced = saves.into_iter().filter(|(_, save)| !self.is_in_place(save));
        replaced.filter_map(file).collect()
    }

    pub(super) fn open_copy(
        &self,
        content: &ContentHash,
    ) -> io::Result<(Box<dyn FileExt + Send + Sync>, u64)> {
        let (dir, form) = (self.dir()?, self.table().get(content).map(|save| save.form));
        if let Some(Form::Bundled(span)) = form {
            let file = dir.open_file(bundle::name(span.bundle))?;
            return Ok((Box::new(BundledFile(file, span)), span.len.into()));
        }
        if let Some(file) = if_present(dir.open_file(content.to_hex()))? {
            let size = file.stat()?.size;
            return Ok((Box::new(file), size));
        }
        let recipe = Recipe::read(&dir.open_file(table::recipe_name(content))?)?;
        let file = PackedFile::new(ChunkStore(dir.open_dir(CHUNKS)?), recipe);
        let size = file.size;
        Ok((Box::new(file), size))
    }

    fn dir(&self) -> io::Result<Handle> {
        Ok(self.versions.get().open_dir(DIR)?)
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        lock(&self.table)
    }

    fn now_ms(&self) -> u64 {
        millis(self.root.dir().wall())
    }
}

fn place(content: &ContentHash) -> Option<RelPath> {
    RelPath::parse(
        [
            OWN_DIR,
            format!("/versions/{DIR}/{}", content.to_hex()).as_bytes(),
        ]
        .concat(),
    )
    .ok()
}

/// Returns the content of the copy at a place; `None` for any other kind of version.
pub(super) fn content_at(place: &RelPath) -> Option<ContentHash> {
    place.components().nth(2).filter(|dir| *dir == DIR.as_bytes())?;
    ContentHash::from_hex(str::from_utf8(place.file_name()).ok()?).ok()
}

#[cfg(test)]
mod tests;
