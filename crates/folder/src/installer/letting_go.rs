//! Evicts files that other devices have, to free disk space.
//!
//! [`Installer::survey`] compares a directory with the store, and separates evictable files from local-only
//! ones. Evictable files are removed as for a user's command ([`Installer::change_for_user`]): only if
//! unchanged, and a file saved at that instant goes back to its path. They become old versions, which
//! [`Installer::free`] deletes after a delay long enough to detect programs that still write to them.
//!
//! A crash leaves files at their paths or among the old versions. The next survey finds the former, and [`Installer::free`] both.

use std::collections::BTreeMap;
use std::io;

use p2p_sync_core::engine::{InstallAction, InstallJob};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Fingerprint, Installed, Node};
use p2p_sync_platform::fs::FileType;

use super::versions::hash;
use super::{Installer, KeptFile, Purged, meta};
use crate::vfs::{Handle, Stat};

/// The bytes of evicted files that are checked together for being open. They stay as old versions if one of them is.
const SHARED_SIZE: u64 = 8 << 20;

/// What lies below a directory, compared with what the store knows of it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// Files and links that are as the store knows them.
    pub known: Vec<KnownFile>,
    /// Directories that the store knows, each before what lies in it; the directory itself comes first.
    pub dirs: Vec<(RelPath, Fingerprint)>,
    /// Files that the store does not know, or that changed while they were ignored.
    pub strange: Vec<RelPath>,
    /// Paths that changed, or where something is missing, which the store does not know yet.
    pub changed: Vec<RelPath>,
    /// Files that are missing because they were ignored: an earlier run may have let go of them.
    pub gone: Vec<KnownFile>,
}

/// A file or link as the store knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownFile {
    /// Its path.
    pub path: RelPath,
    /// What is in it; `None` for a link, whose target is in the ledger.
    pub content: Option<ContentHash>,
    /// The result of `lstat`. Of a file that is gone, only size and time are known.
    pub fingerprint: Fingerprint,
}

impl KnownFile {
    /// Returns the job that removes it, if it still is this file.
    #[must_use]
    pub fn removal(&self) -> InstallJob {
        removal(&self.path, self.fingerprint)
    }

    /// Returns whether an old version of its path is this very file.
    fn is(&self, kept: &KeptFile) -> bool {
        let same_content = kept
            .content
            .is_none_or(|content| self.content.is_none_or(|known| known == content));
        (kept.size, kept.mtime_ns) == (self.fingerprint.size, self.fingerprint.mtime_ns) && same_content
    }
}

/// Returns the job that removes an entry, if it still has this fingerprint.
#[must_use]
pub fn removal(path: &RelPath, fingerprint: Fingerprint) -> InstallJob {
    InstallJob {
        path: path.clone(),
        expect: Some(fingerprint),
        action: InstallAction::Remove,
    }
}

impl Installer {
    /// Compares a directory with `rows`, the entries that the store has for it and all paths below. Reads files that were ignored.
    ///
    /// # Errors
    /// If a directory or file cannot be read.
    pub fn survey(&self, dir: &RelPath, mut rows: BTreeMap<RelPath, Installed>) -> io::Result<Survey> {
        let mut survey = Survey::default();
        let top = self.root.lstat(dir)?;
        let mut dirs = Vec::new();
        if let Some(stat) = &top {
            self.look_at(dir, stat, None, rows.remove(dir), &mut survey, &mut dirs)?;
        }
        while let Some(dir) = dirs.pop() {
            let handle = self.root.open_dir(Some(&dir))?;
            for name in handle.names()? {
                // A name that no path can have is not synced.
                let Ok(path) = dir.join(&name) else { continue };
                if let Some(stat) = self.root.look_in(&handle, &name)? {
                    let row = rows.remove(&path);
                    self.look_at(&path, &stat, Some(&handle), row, &mut survey, &mut dirs)?;
                }
            }
        }
        for (path, row) in rows {
            match &row.entry.node {
                _ if !row.is_set_aside() => survey.changed.push(path),
                Node::File { content, size } => survey.gone.push(KnownFile {
                    path,
                    content: Some(*content),
                    fingerprint: Fingerprint {
                        size: *size,
                        mtime_ns: row.entry.mtime_ns,
                        ..Fingerprint::default()
                    },
                }),
                Node::Dir | Node::Link { .. } => {}
            }
        }
        Ok(survey)
    }

    fn look_at(
        &self,
        path: &RelPath,
        stat: &Stat,
        within: Option<&Handle>,
        row: Option<Installed>,
        survey: &mut Survey,
        dirs: &mut Vec<RelPath>,
    ) -> io::Result<()> {
        let fingerprint = stat.fingerprint();
        if stat.is_dir() {
            if row.is_some_and(|row| row.entry.node.is_dir()) {
                survey.dirs.push((path.clone(), fingerprint));
            }
            // Another file system is not synced, and stays.
            if self.root.same_device(stat) {
                dirs.push(path.clone());
            } else {
                survey.strange.push(path.clone());
            }
            return Ok(());
        }
        let Some(row) = row else {
            survey.strange.push(path.clone());
            return Ok(());
        };
        let is_known = if row.is_set_aside() {
            within.map_or(Ok(false), |dir| is_same(dir, path, stat, &row.entry.node))?
        } else {
            meta::is_expected(Some(&row.fingerprint), Some(&fingerprint))
        };
        if is_known {
            survey.known.push(KnownFile {
                path: path.clone(),
                content: row.entry.node.content(),
                fingerprint,
            });
        } else if row.is_set_aside() {
            survey.strange.push(path.clone());
        } else {
            survey.changed.push(path.clone());
        }
        Ok(())
    }

    /// Removes the old versions that these files became when they were removed. One that a program has written to since stays.
    ///
    /// # Errors
    /// If the old versions cannot be read, or one cannot be removed.
    pub fn free(&self, files: &[KnownFile]) -> io::Result<Purged> {
        let mut wanted: BTreeMap<&RelPath, &KnownFile> =
            files.iter().map(|file| (&file.path, file)).collect();
        let newest_first = self.own.kept.all()?.into_iter();
        let theirs = newest_first.filter(|kept| {
            let file = kept.path.as_ref().and_then(|path| wanted.remove(path));
            file.is_some_and(|file| file.is(kept))
        });
        let theirs: Vec<KeptFile> = theirs.collect();
        self.own.kept.forget_together(&theirs, SHARED_SIZE)
    }
}

/// Returns whether an entry, whose fingerprint the store has not got, is this one.
fn is_same(dir: &Handle, path: &RelPath, stat: &Stat, node: &Node) -> io::Result<bool> {
    let name = path.file_name();
    Ok(match node {
        Node::File { content, size } if stat.file_type() == FileType::RegularFile => {
            stat.size == *size && hash(dir, name, &|| false)? == *content
        }
        Node::Link { target } if stat.file_type() == FileType::Symlink => dir.read_link(name)? == *target,
        _ => false,
    })
}
