//! Version history: lists, reads and restores the versions of a path.
//!
//! Each query runs in its own task, which reads the store and the old versions directly. It sends actions to
//! the event loop ([`Ask`]), which alone drives the fetcher and the installer. Content is fetched into the
//! temporary directory from local files, old versions or peers, and stays there until the task releases it.
//! The installer then writes the restored file, and the scanner reports it like an edit.
//!
//! Submodules handle unauthorized writes that await the user's decision ([`quarantine`]), conflict resolution
//! ([`conflicts`]), selective sync ([`choice`]), the file browser ([`browsing`], [`uploads`],
//! [`file_actions`]), and files on demand ([`tree`]).
//!
//! A crash interrupts a restore between two files. Restored files stay, and the files they replaced are kept.

pub(crate) mod ancestors;
mod availability;
mod browsing;
pub(crate) mod choice;
mod conflicts;
mod dates;
mod events;
mod file_actions;
pub(crate) mod git;
pub(crate) mod group_rules;
mod locked;
mod lookup;
mod merge_program;
mod merging;
mod parts;
mod quarantine;
mod renames;
mod rewind;
mod settling;
mod sizes;
pub(crate) mod tree;
mod unmerge;
mod uploads;
mod withdrawal;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::merging::MergeRecord;
use p2p_sync_core::engine::purging::{PurgeJob, PurgeOutcome};
use p2p_sync_core::engine::{Cause, FetchFailure, InstallJob, PeerStatus};
use p2p_sync_core::ids::{ContentHash, DeviceId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::{Installer, Kept, RestoreJob, RestoreOutcome};
use tokio::sync::{Semaphore, mpsc, oneshot};

pub(crate) use self::ancestors::AncestorCache;
pub(crate) use self::availability::local_time;
use self::choice::SelectionAsk;
pub(crate) use self::merge_program::Mergers;
pub(crate) use self::merging::MergeAsk;
pub(crate) use self::quarantine::HeldDecision;
pub(crate) use self::sizes::installed_size;
use crate::sync::api::history::{AtHand, Content, HistoryPage, PathVersion, Pick, VersionPart};
use crate::sync::api::rewind::RewindAsk;
use crate::sync::api::{ControlError, PurgeCommand, ReplyTo, WhyAnswer};
use p2p_sync_daemon_store::{StoreView, StoreWriter};
use p2p_sync_daemon_transfer::Holdings;

/// Versions that are read at once; more wait.
const MAX_READING: usize = 4;
/// Bytes of a version handed over at once.
const PART: usize = 256 << 10;
/// The number of attempts to get a content that was taken from the temporary directory before it was used.
const TRIES: u32 = 3;

type Answers = oneshot::Receiver<BTreeMap<DeviceId, Holdings>>;

/// A task's request to the event loop.
#[derive(Debug)]
pub(crate) enum Ask {
    /// Get a content into the temporary directory and hold it there.
    Get {
        content: ContentHash,
        size: u64,
        reply: oneshot::Sender<Result<(), FetchFailure>>,
    },
    /// Hold it no longer.
    Release(ContentHash),
    /// Ask the members which of these contents they have. The reply has all other members, and their answers within `limit`.
    Survey {
        contents: BTreeSet<Content>,
        limit: Duration,
        reply: oneshot::Sender<(Vec<PeerStatus>, Answers)>,
    },
    Rewind(RewindAsk),
    /// Take a step of a merge.
    Merge(Box<MergeAsk>),
    /// Pass on a request about purges.
    Purge(PurgeCommand),
    /// Report the result of a purge.
    Purged(Box<PurgeJob>, PurgeOutcome),
    /// Remove a content that the task itself provided, unless it is needed.
    Drop(ContentHash),
    /// Put versions at their paths.
    Restore {
        jobs: Vec<RestoreJob>,
        reply: oneshot::Sender<Result<Vec<RestoreOutcome>, String>>,
    },
    /// Make changes in the folder as its user.
    Change {
        jobs: Vec<InstallJob>,
        reply: oneshot::Sender<Result<Vec<RestoreOutcome>, String>>,
    },
    /// Decide about the held entries of removed devices, and return their paths.
    DecideHeld(HeldDecision, ReplyTo<Vec<RelPath>>),
    /// Have these paths looked at.
    Rescan(Vec<RelPath>),
    /// Act on selective sync or the ignore rules.
    Selection(SelectionAsk),
    /// Return the role in which each event was made; an event is named by its log and its number in it.
    Roles {
        events: Vec<(ShortId, u64)>,
        reply: oneshot::Sender<Vec<Option<Role>>>,
    },
    /// Explain a path; fail if a change of it would not be published.
    Writable {
        path: RelPath,
        reply: ReplyTo<WhyAnswer>,
    },
    /// Return the ignore rules, if they have been read.
    Rules(oneshot::Sender<Option<Arc<Rules>>>),
    /// Return whether old versions are kept at all.
    KeepsVersions(oneshot::Sender<bool>),
    /// Explain a path.
    Why {
        path: RelPath,
        reply: ReplyTo<WhyAnswer>,
    },
    /// Return the name of another device, or its short id.
    Name {
        device: DeviceId,
        reply: oneshot::Sender<String>,
    },
    /// Return what stands between a path and what the group wants there.
    Cause {
        path: RelPath,
        reply: oneshot::Sender<Cause>,
    },
}

/// See the module.
#[derive(Debug)]
pub(crate) struct History {
    view: Mutex<StoreView>,
    /// Locked after `view`.
    dates: Mutex<dates::Dates>,
    installer: Arc<Installer>,
    old_versions: Arc<Kept>,
    ancestors: AncestorCache,
    mergers: Arc<Mergers>,
    recent_merges: Mutex<Vec<MergeRecord>>,
    writer: Arc<StoreWriter>,
    asks: mpsc::UnboundedSender<Ask>,
    reading: Semaphore,
    restoring: Semaphore,
    choosing: Semaphore,
    uploading: Semaphore,
}

impl History {
    pub(crate) fn new(
        view: StoreView,
        writer: Arc<StoreWriter>,
        installer: Arc<Installer>,
        ancestors: AncestorCache,
        mergers: Arc<Mergers>,
        asks: mpsc::UnboundedSender<Ask>,
    ) -> Self {
        Self {
            view: Mutex::new(view),
            dates: Mutex::default(),
            writer,
            old_versions: installer.kept(),
            installer,
            ancestors,
            mergers,
            recent_merges: Mutex::default(),
            asks,
            reading: Semaphore::new(MAX_READING),
            restoring: Semaphore::new(1),
            choosing: Semaphore::new(1),
            uploading: Semaphore::new(1),
        }
    }

    /// Answers which versions of a path are known.
    pub(crate) fn list(
        self: &Arc<Self>,
        path: RelPath,
        skip: usize,
        limit: usize,
        reply: ReplyTo<HistoryPage>,
    ) {
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let page = this.page(path, skip, limit).await;
            let _ = reply.send(page);
        });
    }

    async fn page(
        self: &Arc<Self>,
        path: RelPath,
        skip: usize,
        limit: usize,
    ) -> Result<HistoryPage, ControlError> {
        let mut page = self
            .blocking(move |this| {
                this.read(|view| {
                    let mut page = lookup::page(
                        view,
                        &this.dates(view).timeline,
                        &this.old_versions,
                        &path,
                        skip,
                        limit,
                    )?;
                    for version in page
                        .versions
                        .iter_mut()
                        .filter(|it| it.at_hand != AtHand::NotNeeded)
                    {
                        let content = version.entry.as_ref().and_then(|entry| entry.node.content());
                        version.at_hand = content.map_or(version.at_hand, |it| this.stored(view, &it));
                    }
                    Ok(page)
                })
            })
            .await?;
        self.add_roles(page.versions.iter_mut()).await?;
        Ok(page)
    }

    /// Fills in the roles in which versions that count were written.
    async fn add_roles<'v>(
        &self,
        versions: impl Iterator<Item = &'v mut PathVersion> + Send,
    ) -> Result<(), ControlError> {
        let counting: Vec<&mut PathVersion> = versions.filter(|version| !version.void).collect();
        let (mut events, mut authored) = (Vec::new(), Vec::new());
        for version in counting {
            if let (Some(author), Some(seq)) = (version.author, version.seq) {
                events.push((author, seq));
                authored.push(version);
            }
        }
        let (reply, answer) = oneshot::channel();
        self.ask(Ask::Roles { events, reply })?;
        let roles = answer.await.map_err(|_| ControlError::Stopping)?;
        for (version, role) in authored.into_iter().zip(roles) {
            version.role_then = role;
        }
        Ok(())
    }

    /// Hands over a version, first what it is, then its bytes.
    pub(crate) fn read_version(
        self: &Arc<Self>,
        path: RelPath,
        pick: Pick,
        parts: mpsc::Sender<Result<VersionPart, ControlError>>,
    ) {
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let result = tokio::select! {
                () = parts.closed() => return,
                result = this.hand_over(path, pick, &parts) => result,
            };
            if let Err(error) = result {
                let _ = parts.send(Err(error)).await;
            }
        });
    }

    async fn hand_over(
        self: &Arc<Self>,
        path: RelPath,
        pick: Pick,
        parts: &mpsc::Sender<Result<VersionPart, ControlError>>,
    ) -> Result<(), ControlError> {
        let _permit = self.reading.acquire().await.map_err(|_| ControlError::Stopping)?;
        let version = self.picked(path, pick).await?;
        let file = match version.entry.as_ref().map(|entry| entry.node.clone()) {
            Some(Node::File {
                content,
                size: size @ 1..,
            }) => Some(self.open(content, size).await?),
            _ => None,
        };
        let first = VersionPart::Version(Box::new(version));
        let mut rest = file.map(|(file, size, held)| (Arc::new(Mutex::new(file)), size, held));
        if parts.send(Ok(first)).await.is_err() {
            return Ok(());
        }
        while let Some((file, left, _held)) = rest.as_mut().filter(|(_, left, _)| *left > 0) {
            let (file, len) = (Arc::clone(file), PART.min(usize::try_from(*left).unwrap_or(PART)));
            let bytes = tokio::task::spawn_blocking(move || read_part(&file, len))
                .await
                .map_err(|_| ControlError::Stopping)?
                .map_err(|e| ControlError::Read(e.to_string()))?;
            *left -= bytes.len() as u64;
            if parts.send(Ok(VersionPart::Data(bytes))).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Gets a content and opens it.
    async fn open(
        self: &Arc<Self>,
        content: ContentHash,
        size: u64,
    ) -> Result<(File, u64, PinnedContent), ControlError> {
        for _ in 0..TRIES {
            let held = self.get(content, size).await?;
            match self.installer.open_content(&content) {
                Ok(file) => return Ok((file, size, held)),
                // An install took it, so it can be had again from there.
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => {}
                Err(e) => return Err(ControlError::Read(e.to_string())),
            }
        }
        Err(ControlError::TakenAway)
    }

    async fn picked(self: &Arc<Self>, path: RelPath, pick: Pick) -> Result<PathVersion, ControlError> {
        let mut version = self
            .blocking(move |this| {
                this.read(|view| {
                    lookup::pick(view, &this.dates(view).timeline, &this.old_versions, &path, &pick)
                })
            })
            .await?;
        self.add_roles(std::iter::once(&mut version)).await?;
        Ok(version)
    }

    /// Has a content brought to the temporary directory.
    async fn get(self: &Arc<Self>, content: ContentHash, size: u64) -> Result<PinnedContent, ControlError> {
        self.blocking(move |this| {
            if let Some(text) = this.cached(&content) {
                // If the disk is full, other devices are asked, which fails for the same reason.
                let _ = this.installer.provide(&text);
            }
            Ok(())
        })
        .await?;
        match self.get_once(content, size).await {
            Err(ControlError::NotAtHand) if self.was_moving(content).await? => {
                self.get_once(content, size).await
            }
            result => result,
        }
    }

    async fn get_once(&self, content: ContentHash, size: u64) -> Result<PinnedContent, ControlError> {
        let (reply, answer) = oneshot::channel();
        let held = PinnedContent {
            content,
            asks: self.asks.clone(),
        };
        self.ask(Ask::Get { content, size, reply })?;
        match answer.await.map_err(|_| ControlError::Stopping)? {
            Ok(()) => Ok(held),
            Err(FetchFailure::NoSource) => Err(ControlError::NotAtHand),
            Err(FetchFailure::Disk(why)) => Err(ControlError::Read(why)),
        }
    }

    fn ask(&self, ask: Ask) -> Result<(), ControlError> {
        self.asks.send(ask).map_err(|_| ControlError::Stopping)
    }

    fn read<T>(&self, read: impl FnOnce(&StoreView) -> Result<T, ControlError>) -> Result<T, ControlError> {
        // A reader that panicked leaves nothing half done behind.
        let view = self.view.lock().unwrap_or_else(PoisonError::into_inner);
        let result = read(&view)?;
        if view.failed() {
            return Err(ControlError::Read("the database cannot be read".to_owned()));
        }
        Ok(result)
    }

    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, ControlError> + Send + 'static,
    ) -> Result<T, ControlError> {
        let this = Arc::clone(self);
        let done = tokio::task::spawn_blocking(move || work(&this)).await;
        done.unwrap_or(Err(ControlError::Stopping))
    }
}

/// A content in the temporary directory that is not removed while this is there.
#[derive(Debug)]
struct PinnedContent {
    content: ContentHash,
    asks: mpsc::UnboundedSender<Ask>,
}

impl Drop for PinnedContent {
    fn drop(&mut self) {
        // The loop is gone only at shutdown; the next start sweeps.
        let _ = self.asks.send(Ask::Release(self.content));
    }
}

fn read_part(file: &Mutex<File>, len: usize) -> std::io::Result<Vec<u8>> {
    let mut bytes = vec![0; len];
    let mut file = file.lock().unwrap_or_else(PoisonError::into_inner);
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Contents that tasks hold or wait for, as the event loop sees them.
#[derive(Debug, Default)]
pub(crate) struct ContentRequests {
    contents: BTreeMap<ContentHash, Want>,
}

#[derive(Debug, Default)]
struct Want {
    holders: usize,
    waiting: Vec<oneshot::Sender<Result<(), FetchFailure>>>,
}

impl ContentRequests {
    /// Records a task that waits for a content.
    pub(crate) fn add(&mut self, content: ContentHash, reply: oneshot::Sender<Result<(), FetchFailure>>) {
        let want = self.contents.entry(content).or_default();
        want.holders += 1;
        want.waiting.push(reply);
    }

    /// Returns whether a task holds a content or waits for it.
    pub(crate) fn contains(&self, content: &ContentHash) -> bool {
        self.contents.contains_key(content)
    }

    /// Returns whether a content is still being fetched for a task.
    pub(crate) fn is_awaited(&self, content: &ContentHash) -> bool {
        self.contents
            .get(content)
            .is_some_and(|want| !want.waiting.is_empty())
    }

    /// Sends the outcome of a content to the tasks that wait for it.
    pub(crate) fn answer(&mut self, content: &ContentHash, result: &Result<(), FetchFailure>) {
        let want = self.contents.get_mut(content);
        for reply in want
            .map(|want| std::mem::take(&mut want.waiting))
            .unwrap_or_default()
        {
            // A task that went away lets go of it by itself.
            let _ = reply.send(result.clone());
        }
    }

    /// Records that a task lets go of a content; returns whether it was the last.
    pub(crate) fn release(&mut self, content: &ContentHash) -> bool {
        let Some(want) = self.contents.get_mut(content) else {
            return false;
        };
        want.holders = want.holders.saturating_sub(1);
        if want.holders > 0 {
            return false;
        }
        self.contents.remove(content);
        true
    }
}
