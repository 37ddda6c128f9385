//! Answers a member's question about copies, after a scrub job has hashed the files.
//!
//! Hashing may take longer than a request may. So a request that is still open after [`timers::COPIES_LONG_POLL`] is refused as
//! busy; the member repeats it, and the job continues meanwhile.

use super::wire;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::scrub::{Check, ScrubId, ScrubJob};
use crate::engine::io::{CopyDepth, CopyState, FileAt, InboundId, RefuseReason, Response};
use crate::engine::peers::Peers;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Fingerprint;

/// The most questions that are kept for one member; a further one replaces the oldest.
const MAX_QUESTIONS: usize = 8;
/// The most jobs that run at a time.
const MAX_JOBS: usize = 4;

/// The members' questions, oldest first.
#[derive(Debug, Default)]
pub(in crate::engine::peers) struct Answers {
    questions: Vec<ReceivedQuestion>,
    /// The running jobs, including those whose question was dropped.
    jobs: Vec<ScrubId>,
}

#[derive(Debug)]
struct ReceivedQuestion {
    from: DeviceId,
    digest: [u8; 32],
    files: Vec<FileAt>,
    /// The open request, and when it is refused as busy.
    request: Option<(InboundId, BootInstant)>,
    job: Option<ScrubId>,
    /// The files that the job found intact; `None` until it has ended.
    intact: Option<Vec<(RelPath, Fingerprint)>>,
}

impl ReceivedQuestion {
    fn release(&mut self, cx: &mut Context<'_>) {
        if let Some((id, _)) = self.request.take() {
            cx.respond(id, Response::Refused(RefuseReason::Busy));
        }
    }

    /// Responds if the files are hashed and a request is open; returns whether it did. A file that was excluded, ignored or
    /// changed while the job ran does not count.
    fn respond(&self, global: &GlobalState, folder: &Folder, cx: &mut Context<'_>) -> bool {
        let (Some((id, _)), Some(intact)) = (self.request, &self.intact) else {
            return false;
        };
        let state = |file: &FileAt| match folder.own_copy(file, global, cx) {
            Ok(row) if intact.contains(&(file.path.clone(), row.fingerprint)) => CopyState::Verified,
            Ok(_) => CopyState::Missing,
            Err(state) => state,
        };
        let response = wire::answer(self.files.iter().map(state));
        cx.respond(id, response);
        true
    }
}

impl Answers {
    pub(in crate::engine::peers) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let open = self.questions.iter().filter_map(|question| question.request);
        Some((
            open.map(|(_, until)| until).min()?,
            "say that files are still being hashed",
        ))
    }

    pub(in crate::engine::peers) fn disconnected(&mut self, device: &DeviceId, cx: &mut Context<'_>) {
        for mut question in self.questions.extract_if(.., |question| question.from == *device) {
            question.release(cx);
        }
    }

    /// Starts the jobs that may run, and sends the responses that are due.
    pub(super) fn settle(&mut self, global: &GlobalState, folder: &mut Folder, cx: &mut Context<'_>) {
        for question in &mut self.questions {
            if question.job.is_none() && question.intact.is_none() && self.jobs.len() < MAX_JOBS {
                question.job = folder.hash_own_copies(&question.files, global, cx);
                question.intact = question.job.is_none().then(Vec::new);
                self.jobs.extend(question.job);
            }
        }
        self.questions
            .retain(|question| !question.respond(global, folder, cx));
        for question in &mut self.questions {
            if question.request.is_some_and(|(_, until)| until <= cx.now.boot) {
                question.release(cx);
            }
        }
    }
}

impl Peers {
    /// Handles a member's [`Request::Holds`](crate::engine::Request::Holds).
    pub(in crate::engine) fn copies_asked(
        &mut self,
        (from, id): (DeviceId, InboundId),
        digest: [u8; 32],
        files: Vec<FileAt>,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) {
        let Some(depth) = wire::depth_of(&digest).filter(|_| files.len() <= wire::MAX_FILES) else {
            // An answer without information, so that the member relies on no copy here.
            return cx.respond(id, Response::Ack);
        };
        if depth == CopyDepth::Records {
            let state = |file| {
                folder
                    .own_copy(file, global, cx)
                    .err()
                    .unwrap_or(CopyState::Unverified)
            };
            let response = wire::answer(files.iter().map(state));
            return cx.respond(id, response);
        }
        let request = Some((id, cx.now.boot.after(timers::COPIES_LONG_POLL)));
        let questions = &mut self.answers.questions;
        let is_repeated =
            |it: &&mut ReceivedQuestion| it.from == from && it.digest == digest && it.files == files;
        if let Some(question) = questions.iter_mut().find(is_repeated) {
            question.release(cx);
            question.request = request;
            return;
        }
        let is_full = questions.iter().filter(|it| it.from == from).count() >= MAX_QUESTIONS;
        if is_full && let Some(oldest) = questions.iter().position(|it| it.from == from) {
            let dropped = questions.remove(oldest);
            // An answer without information: a refusal as busy would bring the question back at once.
            if let Some((id, _)) = dropped.request {
                cx.respond(id, Response::Ack);
            }
        }
        questions.push(ReceivedQuestion {
            from,
            digest,
            files,
            request,
            job: None,
            intact: None,
        });
    }

    /// Takes the results of a scrub job if it was started for a member's question; returns whether it was.
    pub(in crate::engine) fn copies_hashed(&mut self, job: &ScrubJob, checks: &[Check]) -> bool {
        let Answers { questions, jobs } = &mut self.answers;
        if let Some(question) = questions.iter_mut().find(|it| it.job == Some(job.id)) {
            let intact = (job.files.iter().zip(checks)).filter(|(_, check)| **check == Check::Intact);
            question.intact = Some(
                intact
                    .map(|((path, row), _)| (path.clone(), row.fingerprint))
                    .collect(),
            );
        }
        jobs.extract_if(.., |id| *id == job.id).count() > 0
    }
}
