//! Entries that ignore rules have kept back: their warning, their release, and a copy of their record in the folder, which
//! outlasts a lost or rebuilt database.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use p2p_sync_core::engine::{Input, SyncEngine};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::{own_dir, word_file};
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::words::counted;
use tokio::sync::mpsc;
use tracing::debug;

use super::{EventLoop, IgnoreState, LoopError, Services};
use crate::sync::api::{ControlError, Warning, warning};
use crate::sync::handle::LoopHandle;
use crate::sync::tasks::scan::ScanCommand;

/// The first page of the copy, and the directory of the others.
const FIRST_PAGE: &str = ".p2p-sync/kept-back";
const PAGES: &str = ".p2p-sync/kept-back.d";
/// The number of entries that the warning names.
const MAX_LISTED: usize = 10;

impl LoopHandle {
    pub(crate) async fn withheld(&self) -> Result<Vec<RelPath>, ControlError> {
        self.read(|this| this.engine.withheld().cloned().collect()).await
    }

    /// Releases the entries at and below these paths, or all; returns the outermost of them.
    pub(crate) async fn release_withheld(
        &self,
        paths: Option<Vec<RelPath>>,
    ) -> Result<Vec<RelPath>, ControlError> {
        self.run(|this| this.release_withheld(paths)).await
    }
}

impl IgnoreState {
    pub(super) fn withheld_warning(engine: &SyncEngine) -> Option<Warning> {
        let count = Some(engine.withheld().count()).filter(|count| *count > 0)?;
        let listed = engine.withheld().take(MAX_LISTED);
        let mut names: Vec<String> = listed.map(ToString::to_string).collect();
        names.extend((count > MAX_LISTED).then(|| format!("and {} more", count - MAX_LISTED)));
        Some(warning!(
            FILES_WITHHELD,
            "{} withheld until you decide: {}",
            counted(
                count as u64,
                "item may be private, and is",
                "items may be private, and are"
            ),
            names.join(", ")
        ))
    }

    pub(super) fn hidden_warnings(&self, engine: &SyncEngine) -> impl Iterator<Item = Warning> {
        // The scanner does not report the deletion of an ignored file.
        let exists = |path: &&RelPath| self.folder.join(OsStr::from_bytes(path.as_bytes())).exists();
        let hidden = engine.hidden_by_built_in().take(MAX_LISTED);
        hidden.filter(exists).map(|path| warning!(
            FILE_NOW_IGNORED,
            "A synced file was renamed to {path}, which a built-in pattern ignores, so other devices delete it. To sync \
             it, rename it again"
        ))
    }

    /// Reads the pages of the copy.
    pub(super) fn read_kept_back(&self) -> Vec<Vec<u8>> {
        let last = if own_dir::resolve(&self.folder, PAGES).exists() {
            u8::MAX
        } else {
            0
        };
        let pages = (0..=last).filter_map(|page| {
            // Damage withholds every new file until the user releases it, so one failed read is not enough.
            let read = || std::fs::read(page_path(&self.folder, page));
            match read().or_else(|_| read()) {
                Err(error) if error.kind() == ErrorKind::NotFound => None,
                // An unreadable page counts as damaged.
                copy => Some(copy.unwrap_or_default()),
            }
        });
        pages.collect()
    }

    pub(super) fn copy_kept_back(
        &mut self,
        pages: BTreeMap<u8, Vec<u8>>,
        engine: &SyncEngine,
        services: &Services,
    ) {
        send_private_files(engine, services);
        let folder = self.folder.clone();
        let start = || {
            let (sender, receiver) = mpsc::unbounded_channel();
            tokio::spawn(copy_pages(folder, receiver));
            sender
        };
        // The task ends only at shutdown.
        let _ = self.record.get_or_insert_with(start).send(pages);
    }
}

impl EventLoop {
    fn release_withheld(&mut self, paths: Option<Vec<RelPath>>) -> Result<Vec<RelPath>, LoopError> {
        let is_named = |entry: &&RelPath| {
            paths
                .as_ref()
                .is_none_or(|paths| paths.iter().any(|dir| entry.is_below(dir)))
        };
        let mut released: BTreeSet<RelPath> = self.engine.withheld().filter(is_named).cloned().collect();
        released.extend(
            paths
                .into_iter()
                .flatten()
                .filter(|path| self.engine.is_withheld(path)),
        );
        self.input(Input::ReleaseWithheld(released.clone()))?;
        Ok(released.into_iter().collect())
    }
}

/// Tells the scanner with which files to compare new ones.
pub(super) fn send_private_files(engine: &SyncEngine, services: &Services) {
    services.to_scan(ScanCommand::Private(engine.private_files().cloned().collect()));
}

async fn copy_pages(folder: PathBuf, mut changes: mpsc::UnboundedReceiver<BTreeMap<u8, Vec<u8>>>) {
    while let Some(mut pages) = changes.recv().await {
        pages.extend(std::iter::from_fn(|| changes.try_recv().ok()).flatten());
        let folder = folder.clone();
        // The first page goes last, since in version 1 it holds the whole record.
        let write = move || {
            pages
                .iter()
                .rev()
                .try_for_each(|(page, bytes)| write_page(&folder, *page, bytes))
        };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            // The store has the record, and the next start copies it again.
            debug!(%error, "Cannot copy the record of kept-back entries");
        }
    }
}

fn write_page(folder: &Path, page: u8, bytes: &[u8]) -> io::Result<()> {
    let path = page_path(folder, page);
    if bytes.is_empty() {
        return if path.exists() {
            std::fs::remove_file(path)
        } else {
            Ok(())
        };
    }
    if std::fs::read(&path).is_ok_and(|old| old == bytes) {
        return Ok(());
    }
    if page > 0 && !own_dir::resolve(folder, PAGES).exists() {
        std::fs::create_dir(own_dir::resolve(folder, PAGES))?;
    }
    word_file::write(&path, bytes)
}

fn page_path(folder: &Path, page: u8) -> PathBuf {
    match page {
        0 => own_dir::resolve(folder, FIRST_PAGE),
        _ => own_dir::resolve(folder, PAGES).join(page.to_string()),
    }
}
