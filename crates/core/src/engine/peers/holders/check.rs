//! The state of one check for copies: which files are left, which members were asked, and what they said.

use std::collections::{BTreeMap, BTreeSet};

use super::wire;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::io::{CopyDepth, CopyReport, CopyState, FileAt};
use crate::engine::timers;
use crate::ids::{ContentHash, DeviceId};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// A question takes no more files once it has this many bytes, so that progress shows and a cancelled check wastes little.
const QUESTION_BYTES: u64 = 256 << 20;
/// The most rows that one step reads, so that a large folder delays no other input.
const STEP_ROWS: usize = 2048;

/// A file and its size.
pub(in crate::engine) type SizedFile = (FileAt, u64);

/// The files that an earlier check has verified.
#[derive(Debug, Default)]
pub(in crate::engine) struct VerifiedFiles(BTreeSet<ContentHash>);

fn key(file: &FileAt) -> ContentHash {
    ContentHash::of(&[file.content.as_bytes().as_slice(), file.path.as_bytes()].concat())
}

/// What a check covers.
#[derive(Debug)]
pub(in crate::engine) enum Scope {
    /// All synced files of this device, except those that are verified already. Members are asked in turn until one has verified
    /// a file. Unverified copies count.
    Folder(Option<VerifiedFiles>),
    /// Files that are about to be removed. Members are asked in turn, and only verified copies count.
    Removal(Vec<SizedFile>),
    /// Files about which all members are asked at once, one time.
    Poll(Vec<SizedFile>),
    /// Files about which members are asked in turn, one time. Unverified copies count.
    Saves(Vec<SizedFile>),
}

/// A file of the current batch.
#[derive(Debug)]
struct CheckedFile {
    file: FileAt,
    size: u64,
    best: CopyState,
    /// The member that gave the best answer.
    by: Option<DeviceId>,
}

/// A question that a member has not answered.
#[derive(Debug)]
pub(super) struct SentQuestion {
    pub(super) digest: [u8; 32],
    pub(super) files: Vec<FileAt>,
}

/// A check in progress.
#[derive(Debug)]
pub(super) struct RunningCheck {
    pub(super) scope: Scope,
    pub(super) depth: CopyDepth,
    /// The position in the folder; `None` once all rows are read.
    walk: Option<Walk>,
    queue: Vec<SizedFile>,
    batch: Vec<CheckedFile>,
    /// The members that have not been asked about the batch, the most promising last.
    unasked: Vec<DeviceId>,
    pub(super) questions: BTreeMap<DeviceId, SentQuestion>,
    /// The members that failed to answer in this round, and are asked last.
    silent: BTreeSet<DeviceId>,
    /// The files to ask about again in the next round, because they may be on their way or under repair.
    deferred: Vec<SizedFile>,
    /// The number of files that the last round deferred, and when to give up unless that shrinks.
    stalled: Option<(usize, BootInstant)>,
    pub(super) wake_at: Option<BootInstant>,
    pub(super) report: CopyReport,
    pub(super) is_done: bool,
}

#[derive(Debug)]
struct Walk {
    cursor: Option<RelPath>,
    /// Paths whose rows were not durable at the start, which the store may not list.
    recent: BTreeSet<RelPath>,
}

impl RunningCheck {
    pub(super) fn new(mut scope: Scope, depth: CopyDepth, folder: &Folder, cx: &Context<'_>) -> Self {
        let (mut walk, mut queue, mut report) = (None, Vec::new(), CopyReport::default());
        match &mut scope {
            Scope::Folder(_) => {
                let unpublished = folder.unpublished_files();
                report.lacking = unpublished
                    .map(|path| (path.clone(), CopyState::Unpublished))
                    .collect();
                walk = report.lacking.is_empty().then(|| Walk {
                    cursor: None,
                    recent: cx.store().installed_below(None).into_iter().collect(),
                });
            }
            Scope::Removal(files) | Scope::Poll(files) | Scope::Saves(files) => queue = std::mem::take(files),
        }
        Self {
            scope,
            depth,
            walk,
            queue,
            batch: Vec::new(),
            unasked: Vec::new(),
            questions: BTreeMap::new(),
            silent: BTreeSet::new(),
            deferred: Vec::new(),
            stalled: None,
            wake_at: None,
            report,
            is_done: false,
        }
    }

    /// Returns the members to whom the new [`Self::questions`] must be sent. `members` lists the connected ones, the most
    /// promising last.
    pub(super) fn advance(
        &mut self,
        members: &dyn Fn() -> Vec<DeviceId>,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) -> Vec<DeviceId> {
        self.wake_at.take_if(|at| *at <= cx.now.boot);
        let mut rows = STEP_ROWS;
        while !self.is_done && self.wake_at.is_none() && self.questions.is_empty() {
            let asked = self.ask_next(cx);
            if !asked.is_empty() {
                return asked;
            }
            self.close_batch();
            self.fill_batch(&mut rows, folder, cx);
            if !self.batch.is_empty() {
                self.unasked = members();
                self.unasked.sort_by_key(|device| !self.silent.contains(device));
            } else if self.walk.is_some() {
                self.wake_at = Some(cx.now.boot.after(timers::COPIES_BATCH_INTERVAL));
            } else {
                self.end_round(cx.now.boot);
            }
        }
        Vec::new()
    }

    fn ask_next(&mut self, cx: &mut Context<'_>) -> Vec<DeviceId> {
        let enough = match self.depth {
            CopyDepth::Records => CopyState::Unverified,
            CopyDepth::Bytes => CopyState::Verified,
        };
        let open = self.batch.iter().filter(|asked| asked.best < enough);
        let files: Vec<FileAt> = open.map(|asked| asked.file.clone()).collect();
        let devices = match self.scope {
            _ if files.is_empty() => Vec::new(),
            Scope::Poll(_) => std::mem::take(&mut self.unasked),
            _ => self.unasked.pop().into_iter().collect(),
        };
        for device in &devices {
            let (digest, files) = (wire::question(self.depth, cx.random.bytes32()), files.clone());
            self.questions.insert(*device, SentQuestion { digest, files });
            if matches!(self.scope, Scope::Poll(_)) {
                self.report.devices.insert(*device, CopyState::NoAnswer);
            }
        }
        devices
    }

    /// Records a member's answer about each file of its question.
    pub(super) fn answered(&mut self, device: DeviceId, files: &[FileAt], states: &[CopyState]) {
        if states.contains(&CopyState::NoAnswer) {
            self.silent.insert(device);
        }
        let mut answers = files.iter().zip(states).peekable();
        for asked in &mut self.batch {
            if let Some((_, state)) = answers.next_if(|(file, _)| **file == asked.file)
                && *state > asked.best
            {
                (asked.best, asked.by) = (*state, Some(device));
            }
        }
        if let (Some(known), Some(worst)) = (self.report.devices.get_mut(&device), states.iter().min()) {
            *known = *worst;
        }
    }

    fn close_batch(&mut self) {
        let report = &mut self.report;
        for CheckedFile { file, size, best, by } in self.batch.drain(..) {
            let counts = best == CopyState::Verified
                || best == CopyState::Unverified && !matches!(self.scope, Scope::Removal(_));
            if !counts {
                report.lacking.insert(file.path.clone(), best);
                if best.is_transient() && best != CopyState::NobodyOnline {
                    self.deferred.push((file, size));
                }
                continue;
            }
            report.files += 1;
            report.bytes = report.bytes.saturating_add(size);
            if best == CopyState::Unverified {
                report.unverified += 1;
                report.unverified_on.extend(by);
            } else if let Scope::Folder(Some(verified)) = &mut self.scope {
                verified.0.insert(key(&file));
            }
        }
    }

    fn fill_batch(&mut self, rows: &mut usize, folder: &Folder, cx: &Context<'_>) {
        let mut bytes = 0_u64;
        while self.batch.len() < wire::MAX_FILES && bytes < QUESTION_BYTES {
            let Some((file, size)) = self.next_file(rows, folder, cx) else {
                return;
            };
            bytes = bytes.saturating_add(size);
            self.batch.push(CheckedFile {
                file,
                size,
                best: CopyState::NobodyOnline,
                by: None,
            });
        }
    }

    fn next_file(&mut self, rows: &mut usize, folder: &Folder, cx: &Context<'_>) -> Option<SizedFile> {
        while let Some((file, size)) = self.queue.pop() {
            self.report.lacking.remove(&file.path);
            // A version that was replaced since the check began needs no copy.
            let is_current =
                || (folder.file_to_keep(&file.path, cx.store())).is_some_and(|(now, _)| now == file);
            if !matches!(self.scope, Scope::Folder(_)) || is_current() {
                return Some((file, size));
            }
        }
        loop {
            let walk = self.walk.as_mut()?;
            *rows = rows.checked_sub(1)?;
            let stored = cx
                .store()
                .ask(|view| view.next_installed_below(None, walk.cursor.as_ref()));
            let Some(path) = stored.into_iter().chain(walk.recent.first().cloned()).min() else {
                self.walk = None;
                return None;
            };
            walk.recent.remove(&path);
            let is_known = |file: &FileAt| matches!(&self.scope, Scope::Folder(Some(known)) if known.0.contains(&key(file)));
            let file = folder
                .file_to_keep(&path, cx.store())
                .filter(|(file, _)| !is_known(file));
            walk.cursor = Some(path);
            if file.is_some() {
                return file;
            }
        }
    }

    /// Ends the check, or schedules another round if that can still make it succeed.
    fn end_round(&mut self, now: BootInstant) {
        let count = self.deferred.len();
        let is_patient = !matches!(self.scope, Scope::Poll(_) | Scope::Saves(_));
        let stalled = self.stalled.filter(|(before, _)| count >= *before);
        let (_, until) = *self
            .stalled
            .insert(stalled.unwrap_or((count, now.after(timers::COPIES_TIMEOUT))));
        if count == 0 || count < self.report.lacking.len() || !is_patient || until <= now {
            self.is_done = true;
            return;
        }
        self.queue = std::mem::take(&mut self.deferred);
        self.silent.clear();
        self.wake_at = Some(now.after(timers::COPIES_RETRY));
    }
}
