//! Puts uploaded files and new directories into the folder, as edits of this device's user.
//!
//! An upload is refused if it would not be published. That is checked before the first byte and again after the last. Like a
//! restore, it is written by the installer and published by the scanner. It replaces only the file that was there when it began,
//! which becomes an old version; any other collision gives it a numbered name.

use std::sync::Arc;

use p2p_sync_core::engine::{InstallAction, InstallJob, StateView as _, WhyReport};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint, Installed, Node};
use p2p_sync_folder::installer::RestoreOutcome;
use p2p_sync_platform::fs::FileType;
use tokio::sync::Semaphore;

use super::conflicts::free_name;
use super::source::Source;
use super::tree::Tree;
use crate::sync::api::files::{Upload, UploadError, UploadRequest, Uploaded};
use crate::sync::api::{ControlError, run_to_end};

const FILE_MODE: u32 = 0o644;
const DIR_MODE: u32 = 0o755;
/// How often the publication of an upload is awaited, and the bytes to hash that add one more time.
const PUBLISH_WAITS: u64 = 5;
const BYTES_PER_WAIT: u64 = 64 << 20;

/// Stores uploads and creates directories for the file browser.
#[derive(Debug, Clone)]
pub(crate) struct Uploads {
    source: Arc<Source>,
    tree: Tree,
    uploading: Arc<Semaphore>,
}

impl Uploads {
    pub(super) fn new(source: Arc<Source>, tree: Tree) -> Self {
        let uploading = Arc::new(Semaphore::new(1));
        Self {
            source,
            tree,
            uploading,
        }
    }

    pub(crate) async fn begin_upload(&self, request: UploadRequest) -> Result<Upload, UploadError> {
        let existing = self.existing(request.path.clone()).await?;
        let is_file = |found: &Fingerprint| FileType::from_raw_mode(found.mode) == FileType::RegularFile;
        let replaced = existing.filter(|found| request.replaces && is_file(found));
        let (target, _) = self.target(request.path.clone(), replaced).await?;
        self.check_writable(&request.path, &target).await?;
        let size = request.size;
        let incoming = self
            .source
            .blocking(move |source| Ok(source.installer.receive(size)))
            .await??;
        Ok(Upload {
            request,
            replaced,
            incoming,
        })
    }

    /// Puts a received upload into the folder.
    pub(crate) async fn finish_upload(&self, upload: Upload) -> Result<Uploaded, UploadError> {
        let this = self.clone();
        run_to_end(async move { this.store(upload).await }).await
    }

    async fn store(&self, upload: Upload) -> Result<Uploaded, UploadError> {
        let (request, replaced, incoming) = (upload.request, upload.replaced, upload.incoming);
        let incoming = self
            .source
            .blocking(|_| Ok(incoming.flush().map(|()| incoming)))
            .await??;
        let (content, size) = (incoming.content(), request.size);
        let node = Node::File { content, size };
        // Concurrent uploads must not pick the same name, or take each other's content.
        let _turn = self
            .uploading
            .acquire()
            .await
            .map_err(|_| ControlError::Stopping)?;
        let current = self.current(request.path.clone()).await?;
        if current.as_ref().is_some_and(|file| file.entry.node == node) {
            return Ok(Uploaded::Unchanged);
        }
        let (path, expect) = self.target(request.path.clone(), replaced).await?;
        if replaced.is_some() && expect.is_none() {
            // A lock that was taken meanwhile changes the file's mode, which must not turn the refusal into a copy.
            self.check_writable(&request.path, &request.path).await?;
        }
        self.check_writable(&request.path, &path).await?;
        self.source.blocking(|_| Ok(incoming.finish())).await??;
        let mode = match (expect, current) {
            (None, _) => FILE_MODE,
            (Some(_), Some(file)) => file.entry.mode,
            (Some(found), None) => found.mode & 0o777,
        };
        let mtime_ns = request.mtime_ns;
        let written = self.write(&path, expect, Entry { node, mode, mtime_ns }).await;
        if written.is_err() {
            self.source.handle.discard_content(content);
        }
        written?;
        Ok(expect.map_or(Uploaded::Created(path), |_| Uploaded::Replaced))
    }

    pub(crate) async fn wait_until_published(&self, path: RelPath, node: Node) -> Result<bool, ControlError> {
        for _ in 0..PUBLISH_WAITS + node.size() / BYTES_PER_WAIT {
            if !self
                .check_writable(&path, &path)
                .await
                .is_ok_and(|report| !report.paused)
            {
                break;
            }
            self.source.recorded(&path, &[], Some(node.clone())).await?;
            let current = self.tree.entry(path.clone(), None, false).await?.entry;
            if current.is_some_and(|entry| entry.node == node) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Creates an empty directory.
    pub(crate) async fn make_directory(&self, path: RelPath) -> Result<(), UploadError> {
        let this = self.clone();
        run_to_end(async move { this.create_directory(path).await }).await
    }

    async fn create_directory(&self, path: RelPath) -> Result<(), UploadError> {
        if self.existing(path.clone()).await?.is_some() {
            return Err(UploadError::Exists(path));
        }
        self.check_writable(&path, &path).await?;
        let entry = Entry {
            node: Node::Dir,
            mode: DIR_MODE,
            mtime_ns: 0,
        };
        Ok(self.write(&path, None, entry).await?)
    }

    /// Returns the entry at a path. Fails unless its parent is a directory that is reached without following a link.
    pub(super) async fn existing(&self, path: RelPath) -> Result<Option<Fingerprint>, ControlError> {
        self.source
            .blocking(move |source| {
                let found = source.installer.examine(&path);
                found.map_err(|_| ControlError::NoDirectory { path: path.parent() })
            })
            .await
    }

    /// Returns the record of a path if the disk still matches it.
    async fn current(&self, path: RelPath) -> Result<Option<Installed>, ControlError> {
        self.source
            .blocking(move |source| {
                let installed = source.read(|view| Ok(view.installed(&path)))?;
                Ok(installed.filter(|file| source.installer.stands(&path, &file.fingerprint)))
            })
            .await
    }

    /// Returns where an upload goes, and the file that it replaces there.
    async fn target(
        &self,
        path: RelPath,
        replaced: Option<Fingerprint>,
    ) -> Result<(RelPath, Option<Fingerprint>), ControlError> {
        self.source
            .blocking(move |source| match replaced {
                Some(file) if source.installer.stands(&path, &file) => Ok((path, replaced)),
                _ => Ok((
                    source.read(|view| free_name(view, &source.installer, &path, &[]))?,
                    None,
                )),
            })
            .await
    }

    /// Locks apply only to the `target`. A number must not get an ignored name published, so the `wanted` path is checked too.
    pub(super) async fn check_writable(
        &self,
        wanted: &RelPath,
        target: &RelPath,
    ) -> Result<WhyReport, UploadError> {
        let handle = &self.source.handle;
        if wanted != target {
            handle.may_write(wanted.clone()).await?;
        }
        handle.may_write(target.clone()).await?;
        let report = handle.why(target.clone()).await?.report;
        match report.locks.iter().find(|lock| !lock.is_own).cloned() {
            Some(lock) => Err(UploadError::Locked(report.path, Box::new(lock))),
            None if report.needs_lock && report.present => Err(UploadError::NeedsLock(report.path)),
            None => Ok(report),
        }
    }

    async fn write(
        &self,
        path: &RelPath,
        expect: Option<Fingerprint>,
        entry: Entry,
    ) -> Result<(), ControlError> {
        let job = InstallJob {
            path: path.clone(),
            expect,
            action: InstallAction::Put { entry, keep: false },
        };
        let why = match self.source.change(vec![job]).await?.pop() {
            Some((_, RestoreOutcome::Done)) => {
                self.source.handle.scan_paths(vec![path.clone()]);
                return Ok(());
            }
            Some((_, RestoreOutcome::Failed(why))) => why,
            _ => "the temporary file was removed; try again".to_owned(),
        };
        let path = path.clone();
        Err(ControlError::NotChanged { path, why })
    }
}
