//! Entries that ignore rules have kept back: their warning, their release, and a copy of their record in the folder, which
//! outlasts a lost or rebuilt database.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::PathBuf;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::word_file;
use p2p_sync_proto::words::counted;
use tokio::sync::watch;
use tracing::debug;

use super::{EventLoop, LoopError};
use crate::sync::api::{FILES_WITHHELD, Warning};

const COPY: &str = ".p2p-sync/kept-back";
/// The number of entries that the warning names.
const MAX_LISTED: usize = 10;

impl EventLoop {
    pub(super) fn withheld_warning(&self) -> Option<Warning> {
        let count = Some(self.engine.withheld().count()).filter(|count| *count > 0)?;
        let listed = self.engine.withheld().take(MAX_LISTED);
        let mut names: Vec<String> = listed.map(ToString::to_string).collect();
        names.extend((count > MAX_LISTED).then(|| format!("and {} more", count - MAX_LISTED)));
        Some(Warning {
            code: FILES_WITHHELD,
            message: format!(
                "{} withheld because an ignore rule applied earlier: {}. To publish: syncctl ignore release PATH. To keep \
                 private: syncctl ignore add PATTERN",
                counted(count as u64, "entry is", "entries are"),
                names.join(", ")
            ),
        })
    }

    /// Releases the entries at and below these paths, or all; returns the outermost of them.
    pub(super) fn release_withheld(
        &mut self,
        paths: Option<Vec<RelPath>>,
    ) -> Result<Vec<RelPath>, LoopError> {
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
        self.with_engine(|engine, now, view| {
            engine.release_withheld(&released, now, view);
        })?;
        Ok(released.into_iter().collect())
    }

    pub(super) fn restore_kept_back(&mut self) {
        match std::fs::read(self.copy_path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            // An unreadable copy counts as damaged.
            copy => self.engine.restore_kept_back(&copy.unwrap_or_default()),
        }
    }

    pub(super) fn copy_kept_back(&mut self) {
        let Some(record) = self.engine.poll_kept_back() else {
            return;
        };
        let path = self.copy_path();
        let start = || {
            let (sender, mut newest) = watch::channel(Vec::new());
            tokio::spawn(async move {
                while newest.changed().await.is_ok() {
                    let (path, record) = (path.clone(), newest.borrow_and_update().clone());
                    let written = tokio::task::spawn_blocking(move || word_file::write(&path, record)).await;
                    if let Ok(Err(error)) = written {
                        // The store has the record, and the next change or start copies it again.
                        debug!(%error, "Cannot copy the record of kept-back entries");
                    }
                }
            });
            sender
        };
        self.rule_feed
            .record
            .get_or_insert_with(start)
            .send_replace(record);
    }

    fn copy_path(&self) -> PathBuf {
        self.services.status.borrow().folder.join(COPY)
    }
}
