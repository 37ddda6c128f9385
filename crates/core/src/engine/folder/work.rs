//! The paths that differ from the wanted tree. Their needs become fetches, and fetches become installs.
//!
//! A path with a need is in exactly one stage. The wanted entry is looked up again at each step, so a need never acts on an
//! outdated one. One group of installs is in progress at a time; fetching goes on meanwhile.

mod backlog;
pub(super) mod busy_writers;
mod by_content;
pub(super) mod dates;
pub(in crate::engine) mod explain;
pub(in crate::engine) mod fetching;
pub(super) mod file_sets;
pub(super) mod installs;
pub(super) mod origins;
mod overtaken;
mod packed;
pub(super) mod prefetch;
mod progress;
pub(super) mod ready;
mod removals;
mod resume;
mod schedule;
pub(super) mod similar;
pub(super) mod successors;
mod temp_files;
pub(in crate::engine) mod urgent;
pub(super) mod waiting;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::backlog::Backlog;
use self::by_content::ByContent;
use self::fetching::Fetching;
use self::installs::Installs;
use self::overtaken::Overtaken;
use self::ready::ReadyPuts;
use self::temp_files::TempFiles;
use crate::engine::replica::versions::Want;
use crate::engine::timers;
use crate::file_set::IN_USE;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};

/// The number of installs in one group: large enough to spread the cost of making them durable, small enough to show progress.
pub(super) const INSTALL_GROUP: usize = 512;
/// The number of paths that wait for an install group from which on nothing more is fetched; bounds the contents in the temporary
/// directory.
const MAX_QUEUED: usize = 2 * INSTALL_GROUP;

/// Each retry verifies the fetched content, so that delay grows by a second for this many bytes.
const IN_USE_BYTES: u64 = 4 << 20;
/// The number of attempts after which a path counts as stuck.
const STUCK_AFTER: u32 = 3;

/// What a path needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// An entry is to be installed, and this many bytes of content fetched.
    Put {
        bytes: u64,
        /// The content, if it has to be fetched.
        content: Option<ContentHash>,
    },
    /// The entry is to be removed; a file's content may serve as the source of a move.
    Remove { content: Option<ContentHash> },
}

impl Need {
    /// Returns the need of a path that takes no part in fetches and moves.
    pub(super) const fn without_content(self) -> Self {
        match self {
            Self::Put { .. } => Self::Put {
                bytes: 0,
                content: None,
            },
            Self::Remove { .. } => Self::Remove { content: None },
        }
    }
}

/// A queued path whose current file must stay because other paths need its content.
#[derive(Debug)]
struct Blocked {
    /// The content of the current file.
    content: ContentHash,
    queued: Queued,
    /// The need of the path when it was blocked. If that changes, the fetched content is no longer the wanted one.
    need: Option<Need>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum NeedStage {
    Ready,
    Fetching,
    Queued,
    Installing,
    /// Waits for a retry, a source or a scan.
    Parked,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NeedState {
    need: Need,
    stage: NeedStage,
    attempts: u32,
    /// How often no peer had the content.
    unsourced: u32,
    /// Whether somebody is waiting for the path.
    is_urgent: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Queued {
    pub(super) path: RelPath,
    /// The content of the temporary file that it retains.
    pub(super) fetched: Option<ContentHash>,
    pub(super) move_from: Option<RelPath>,
}

impl Queued {
    /// Returns an entry that needs neither a temporary file nor a move.
    pub(super) const fn new(path: RelPath) -> Self {
        Self {
            path,
            fetched: None,
            move_from: None,
        }
    }
}

/// The paths that need something, and the fetches and installs for them.
#[derive(Debug, Default)]
pub(in crate::engine) struct Work {
    /// The paths outside the backlog. Boxed, because paths arrive in order, which leaves the map's nodes half empty.
    needs: BTreeMap<RelPath, Box<NeedState>>,
    backlog: Backlog,
    bytes: u64,
    ready_puts: ReadyPuts,
    ready_removes: BTreeSet<RelPath>,
    /// Ready removals that wait until no put is ready, because one needs their content.
    deferred_removes: BTreeSet<RelPath>,
    removable: BTreeMap<ContentHash, BTreeSet<RelPath>>,
    /// Paths that lack a content, by content.
    wanted: ByContent,
    /// Paths with a file whose content others lack; they wait until that is in the temporary directory.
    blocked: Vec<Blocked>,
    /// Paths whose installed content changed since `blocked` was last checked.
    replaced: BTreeSet<RelPath>,
    /// Conflict copies that are removed once the file at another path has its new content, by that path.
    resolved_copies: BTreeMap<RelPath, BTreeSet<RelPath>>,
    fetching: Fetching,
    /// The bytes already fetched of incomplete contents.
    parts: BTreeMap<ContentHash, u64>,
    temp_files: TempFiles,
    installs: Installs,
    /// Contents that no peer had and that are now in the folder, or were and may be among the old versions.
    appeared: BTreeSet<ContentHash>,
    /// The content being fetched for each path, and the one fetched before a newer version was wanted: most chunks may be the
    /// same.
    overtaken: Overtaken,
    /// Paths that are not retried until the folder changes.
    given_up: BTreeSet<RelPath>,
    /// Directories whose only need is a removal that fails because they are not empty.
    lingering: BTreeSet<RelPath>,
    retry: BTreeSet<(BootInstant, RelPath)>,
    unsourced: BTreeSet<RelPath>,
    reasons: BTreeMap<RelPath, Cow<'static, str>>,
}

impl Work {
    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.needs.is_empty() && self.backlog.len() == 0
    }

    /// Returns whether a path needs anything.
    pub(super) fn needs(&self, path: &RelPath) -> bool {
        self.state(path).is_some()
    }

    pub(in crate::engine) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.retry.first().map(|(at, _)| (*at, "try a path again"))
    }

    pub(in crate::engine) fn is_fetching(&self, content: &ContentHash) -> bool {
        self.fetching.contains(content)
    }

    pub(super) const fn ready_puts_mut(&mut self) -> &mut ReadyPuts {
        &mut self.ready_puts
    }

    pub(in crate::engine) const fn fetching_mut(&mut self) -> &mut Fetching {
        &mut self.fetching
    }

    pub(in crate::engine) const fn installs(&self) -> &Installs {
        &self.installs
    }

    pub(in crate::engine) const fn installs_mut(&mut self) -> &mut Installs {
        &mut self.installs
    }

    pub(in crate::engine) const fn temp_files(&self) -> &TempFiles {
        &self.temp_files
    }

    pub(super) const fn temp_files_mut(&mut self) -> &mut TempFiles {
        &mut self.temp_files
    }

    /// Returns whether an install is changing a path now.
    pub(in crate::engine) fn is_busy(&self, path: &RelPath) -> bool {
        self.installs.is_busy(path)
    }

    /// Sets the need of a path; returns whether it had one before.
    pub(super) fn set(&mut self, path: &RelPath, need: Option<Need>) -> bool {
        self.installs.note_need_changed();
        self.release_copies_of(path);
        self.unpack(path);
        let old = self.needs.get(path).map(|state| (state.need, state.stage));
        if old.map(|(was, _)| was) != need {
            self.lingering.remove(path);
            self.fetching.needs_review |= old.is_some_and(|(was, stage)| match was {
                Need::Put {
                    content: Some(content),
                    ..
                } if self.is_fetching(&content) => true,
                _ => stage == NeedStage::Fetching,
            });
            if let Some(need) = need {
                self.ready_puts.note_new(path, need);
            }
        }
        if let Some((was, _)) = old {
            self.bytes -= bytes_of(was);
            match was {
                Need::Remove {
                    content: Some(content),
                } => remove_from(&mut self.removable, &content, path),
                Need::Put {
                    content: Some(content),
                    ..
                } => self.wanted.remove(&content, path),
                Need::Remove { content: None } | Need::Put { content: None, .. } => {}
            }
            self.ready_puts.remove(path);
            self.ready_removes.remove(path);
            self.deferred_removes.remove(path);
            self.unsourced.remove(path);
        }
        let Some(need) = need else {
            self.needs.remove(path);
            self.reasons.remove(path);
            self.temp_files.discard(self.overtaken.forget(path));
            if self.is_empty() {
                self.backlog = Backlog::default();
            }
            return old.is_some();
        };
        self.bytes += bytes_of(need);
        if let Need::Remove {
            content: Some(content),
        } = need
            && !self.removable.contains_key(&content)
        {
            self.note_move_source(&content);
        }
        match need {
            Need::Remove {
                content: Some(content),
            } => {
                self.removable.entry(content).or_default().insert(path.clone());
            }
            Need::Put {
                content: Some(content),
                ..
            } => self.wanted.insert(&content, path),
            Need::Remove { content: None } | Need::Put { content: None, .. } => {}
        }
        let state = self
            .needs
            .entry(path.clone())
            .or_insert_with(|| Box::new(NeedState::new(need)));
        // A report about the same entry as before changes nothing for a path that was given up.
        let is_given_up = old.is_some_and(|(was, _)| was == need) && self.given_up.contains(path);
        state.need = need;
        if matches!(state.stage, NeedStage::Ready | NeedStage::Parked) && !is_given_up {
            self.make_ready(path);
            self.pack(path);
        }
        old.is_some()
    }

    pub(super) fn make_ready(&mut self, path: &RelPath) {
        let Some(state) = self.state_mut(path) else {
            return;
        };
        state.stage = NeedStage::Ready;
        let need = state.need;
        self.unsourced.remove(path);
        self.given_up.remove(path);
        match need {
            Need::Put { bytes, content } => {
                let class = self.ready_class(path, bytes, content);
                self.ready_puts.insert(class, path.clone());
            }
            Need::Remove { .. } => {
                self.deferred_removes.remove(path);
                self.ready_removes.insert(path.clone());
            }
        }
    }

    pub(super) fn set_stage(&mut self, path: &RelPath, stage: NeedStage) {
        if let Some(state) = self.state_mut(path) {
            state.stage = stage;
        }
    }

    pub(in crate::engine) fn removes(&self, path: &RelPath) -> bool {
        let need = self.needs.get(path).map(|state| state.need);
        matches!(need, Some(Need::Remove { .. }))
    }

    pub(in crate::engine) fn stage(&self, path: &RelPath) -> Option<NeedStage> {
        self.state(path).map(|state| state.stage)
    }

    /// Schedules a retry of a path, with a longer delay each time.
    pub(super) fn park(&mut self, path: &RelPath, reason: Option<String>, now: Now) {
        let Some(state) = self.state_mut(path) else {
            return;
        };
        state.stage = NeedStage::Parked;
        let wait = timers::INSTALL_RETRY_MIN
            .saturating_mul(1 << state.attempts.min(10))
            .min(timers::INSTALL_RETRY_MAX);
        let in_use = timers::IN_USE_RETRY + Duration::from_secs(bytes_of(state.need) / IN_USE_BYTES);
        let wait = if reason.as_deref() == Some(IN_USE) {
            wait.min(in_use)
        } else {
            wait
        };
        state.attempts += 1;
        if let Some(reason) = reason
            && state.attempts >= STUCK_AFTER
        {
            self.reasons.insert(path.clone(), reason.into());
        }
        self.retry.insert((now.boot.after(wait), path.clone()));
    }

    /// Makes the paths ready whose retry is due. A path without a source is retried only while a device is connected.
    pub(super) fn retry_due(&mut self, now: BootInstant, is_connected: bool) {
        while self.retry.first().is_some_and(|(at, _)| *at <= now)
            && let Some((_, path)) = self.retry.pop_first()
        {
            // The retry may have been scheduled for another reason, before the path was suspended.
            if (is_connected || !self.unsourced.contains(&path)) && !self.given_up.contains(&path) {
                self.resume(&path);
            }
        }
    }

    /// Suspends a path until something changes.
    pub(super) fn give_up_for_now(&mut self, path: &RelPath, reason: &'static str) {
        if let Some(state) = self.state_mut(path) {
            state.attempts = state.attempts.max(STUCK_AFTER);
            self.reasons.insert(path.clone(), reason.into());
            self.given_up.insert(path.clone());
        }
    }

    /// Retries the paths that were suspended until something changes.
    pub(super) fn retry_given_up(&mut self) {
        for path in std::mem::take(&mut self.given_up) {
            if self.stage(&path) == Some(NeedStage::Parked) {
                self.make_ready(&path);
            }
        }
    }

    /// Makes all parked paths ready.
    pub(super) fn wake(&mut self) {
        let parked = self
            .needs
            .iter()
            .filter(|(_, state)| state.stage == NeedStage::Parked);
        let parked: Vec<RelPath> = parked.map(|(path, _)| path.clone()).collect();
        parked.iter().for_each(|path| self.make_ready(path));
    }

    /// Drops all needs, because the group was left.
    pub(super) fn forget(&mut self) {
        let installs = std::mem::take(&mut self.installs).forget();
        let mut fetching = std::mem::take(&mut self.fetching);
        fetching.cancel_all();
        *self = Self {
            fetching,
            installs,
            ..Self::default()
        };
    }

    /// Queues a path for an install. A fetched content ends any reason for being stuck, except that the file is in use.
    pub(super) fn enqueue(&mut self, queued: Queued) {
        let path = &queued.path;
        if queued.fetched.is_some() && self.reasons.get(path).is_some_and(|reason| reason != IN_USE) {
            self.reasons.remove(path);
        }
        self.set_stage(path, NeedStage::Queued);
        self.installs.push(queued);
    }

    /// Adds the job for a path, and for the source of its move, to the group that is about to start.
    pub(super) fn begin_install(&mut self, path: RelPath, want: Option<Want>, move_from: Option<RelPath>) {
        for path in std::iter::once(&path).chain(&move_from) {
            self.set_stage(path, NeedStage::Installing);
        }
        self.installs.begin(path, want, move_from);
    }

    /// Returns the path that lacks this content and may be given the file at `from`. If several paths lack it, none may: the user
    /// could delete the moved file, not knowing of the others, before they have copied it.
    pub(super) fn in_want_of(&self, content: &ContentHash, from: &RelPath) -> Option<RelPath> {
        let mut takers = self.paths_lacking(content).filter(|path| *path != from);
        let taker = takers.next().filter(|path| {
            !path.is_below(from) && !self.is_busy(path) && !self.blocks_own_move(from, path)
        })?;
        takers.next().is_none().then(|| taker.clone())
    }

    /// Returns whether a path has failed so often that it counts as stuck.
    pub(super) fn is_stuck(&self, path: &RelPath) -> bool {
        let state = self.needs.get(path);
        state.is_some_and(|state| state.attempts >= STUCK_AFTER)
    }

    /// Returns whether a move is stuck between two directories whose names differ only in case. Where the file system ignores
    /// case, the new one cannot be created until the old one is empty, so the file is removed and fetched again instead.
    fn blocks_own_move(&self, from: &RelPath, to: &RelPath) -> bool {
        let folded = |path: &RelPath| String::from_utf8_lossy(path.as_bytes()).to_lowercase();
        let is_respelled = |old: RelPath| {
            to.ancestors()
                .any(|new| new != old && folded(&new) == folded(&old))
        };
        self.is_stuck(to) && from.ancestors().any(is_respelled)
    }

    /// Returns whether another path lacks the content of the file at `from`, with no other copy available yet. Stuck paths do not
    /// count, since they would keep the file at `from` in place for as long as they are stuck.
    pub(super) fn must_stay(&self, content: &ContentHash, from: &RelPath) -> bool {
        let mut takers = self.paths_lacking(content).filter(|path| *path != from);
        let mut removals = self.removals_of(content).filter(|path| *path != from);
        takers.any(|path| !self.is_stuck(path))
            && !removals.any(|path| !self.is_busy(path))
            && !self.temp_files.has_users(content)
    }

    /// Records that the installed content of a path changed or was removed.
    pub(super) fn note_replaced(&mut self, path: &RelPath) {
        if !self.blocked.is_empty() {
            self.replaced.insert(path.clone());
        }
    }

    /// Queues the blocked paths whose content is safe elsewhere, or no longer there.
    pub(super) fn unblock(&mut self) {
        let replaced = std::mem::take(&mut self.replaced);
        for blocked in std::mem::take(&mut self.blocked) {
            let Blocked {
                content,
                queued,
                need,
            } = &blocked;
            let waits = self.stage(&queued.path) == Some(NeedStage::Queued)
                && self.need(&queued.path) == *need
                && !replaced.contains(&queued.path);
            if waits && self.must_stay(content, &queued.path) {
                self.blocked.push(blocked);
            } else {
                self.installs.push(blocked.queued);
            }
        }
    }

    /// Blocks a path until the content of its current file is safe elsewhere, or the path needs something else.
    pub(super) fn block(&mut self, content: ContentHash, queued: Queued) {
        let need = self.need(&queued.path);
        self.blocked.push(Blocked {
            content,
            queued,
            need,
        });
    }

    fn need(&self, path: &RelPath) -> Option<Need> {
        self.state(path).map(|state| state.need)
    }

    /// Returns the paths that are to be removed and have this content.
    pub(super) fn removals_of(&self, content: &ContentHash) -> impl Iterator<Item = &RelPath> + use<'_> {
        self.removable.get(content).into_iter().flatten()
    }

    /// Takes a path that is to be removed and has this content, as the source of a move to `to`.
    pub(super) fn move_source(&mut self, content: &ContentHash, to: &RelPath) -> Option<RelPath> {
        let path = self
            .removals_of(content)
            .filter(|path| !self.blocks_own_move(path, to))
            .find(|path| self.ready_removes.contains(*path) || self.deferred_removes.contains(*path))?
            .clone();
        self.deferred_removes.remove(&path);
        self.ready_removes.remove(&path);
        self.set_stage(&path, NeedStage::Queued);
        Some(path)
    }
}

fn bytes_of(need: Need) -> u64 {
    match need {
        Need::Put { bytes, .. } => bytes,
        Need::Remove { .. } => 0,
    }
}

fn remove_from(map: &mut BTreeMap<ContentHash, BTreeSet<RelPath>>, content: &ContentHash, path: &RelPath) {
    if let Some(paths) = map.get_mut(content) {
        paths.remove(path);
        if paths.is_empty() {
            map.remove(content);
        }
    }
}

pub(super) fn content_of(want: &Option<Want>) -> Option<ContentHash> {
    want.as_ref().and_then(Want::content)
}
