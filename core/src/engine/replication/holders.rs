//! Confirms that another member has a file before this device evicts its own copy.
//!
//! [`Request::InSync`] is not sufficient: a device that ignores a file is in sync without having it. So each
//! file is queried by path and content, and the responder checks its disk first.
//!
//! Two devices that evict the same file concurrently must not rely on each other. Each excludes the path
//! before it asks, and never confirms an excluded path, so the later request is refused.

use std::collections::BTreeMap;

use crate::engine::replication::Asked;
use crate::engine::{
    Cause, CommandId, Context, FileAt, Folder, InboundId, Merge, Output, Parts, Reply, Request,
    RequestFailed, Response,
};
use crate::ids::DeviceId;
use crate::rel_path::RelPath;
use crate::tree::Fingerprint;

/// Which files are where, in the order of the question.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Holders {
    /// Whether a file is on this device as the group's current version is, with nothing to be published or installed there.
    pub here: Vec<bool>,
    /// Whether a connected member has it in its folder.
    pub elsewhere: Vec<bool>,
    /// The number of members that were asked.
    pub asked: usize,
}

/// The files that this device should have, to be looked at before a peer is answered with [`Response::Holds`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vouch {
    /// The peer's request.
    pub id: InboundId,
    /// Each file with the fingerprint that it must have; `None`: it is not here.
    pub files: Vec<Option<(RelPath, Fingerprint)>>,
}

/// Questions that members have not all answered, by the command that asked.
#[derive(Debug, Default)]
pub(super) struct Questions(BTreeMap<CommandId, Question>);

#[derive(Debug)]
struct Question {
    waiting: usize,
    known: Holders,
}

impl Folder {
    /// Returns the fingerprint of a file if it is here and stays as it is.
    fn held(&self, file: &FileAt, merge: &Merge, cx: &Context<'_>) -> Option<Fingerprint> {
        let have = cx.store().installed(&file.path)?;
        let is_it = have.entry.node.content() == Some(file.content) && !have.is_set_aside();
        let settled = || self.cause_of(&file.path, cx.now, merge, cx.store()) == Cause::InSync;
        let stays = !self.selection.excludes(&file.path) && !self.work.is_busy(&file.path);
        let holds = is_it && stays && !self.is_ignored(&file.path, None, Some(&have)) && settled();
        holds.then_some(have.fingerprint)
    }
}

impl Parts {
    /// Finds out who has these files; the reply follows when all connected members have answered.
    pub(in crate::engine) fn ask_holders(&mut self, id: CommandId, files: Vec<FileAt>, cx: &mut Context<'_>) {
        let here = files
            .iter()
            .map(|file| self.folder.held(file, &self.merge, cx).is_some());
        let here = here.collect();
        let connected = self.peers.map.keys().copied();
        let members: Vec<DeviceId> = connected
            .filter(|device| self.merge.replica.is_member(device))
            .collect();
        let known = Holders {
            here,
            elsewhere: vec![false; files.len()],
            asked: members.len(),
        };
        if members.is_empty() || files.is_empty() {
            self.holders_known(id, known, cx);
            return;
        }
        let waiting = members.len();
        self.peers.questions.0.insert(id, Question { waiting, known });
        let digest = self.peers.digest(&self.merge);
        for device in members {
            let files = files.clone();
            self.peers
                .ask(device, Asked::Holds(id), Request::Holds { digest, files }, cx);
        }
    }

    /// Takes a member's answer. One that failed, or that comes from a daemon that does not know the question, says nothing.
    pub(super) fn holders_answered(
        &mut self,
        id: CommandId,
        result: Result<Response, RequestFailed>,
        cx: &mut Context<'_>,
    ) {
        let questions = &mut self.peers.questions.0;
        let Some(question) = questions.get_mut(&id) else {
            return;
        };
        question.waiting -= 1;
        let elsewhere = &mut question.known.elsewhere;
        if let Ok(Response::Holds(held)) = result
            && held.len() == elsewhere.len()
        {
            elsewhere
                .iter_mut()
                .zip(held)
                .for_each(|(known, held)| *known |= held);
        }
        if question.waiting == 0
            && let Some(question) = questions.remove(&id)
        {
            self.holders_known(id, question.known, cx);
        }
    }

    fn holders_known(&mut self, id: CommandId, holders: Holders, cx: &mut Context<'_>) {
        if !self.folder.selection.take_holders(id, &holders) {
            let reply = Ok(Reply::Holders(holders));
            cx.emit(Output::Reply { id, reply });
        }
    }

    /// Answers a member which files are here.
    pub(super) fn vouch(&self, id: InboundId, files: &[FileAt], cx: &mut Context<'_>) {
        let held = |file: &FileAt| {
            let fingerprint = self.folder.held(file, &self.merge, cx)?;
            Some((file.path.clone(), fingerprint))
        };
        let files = files.iter().map(held).collect();
        cx.emit(Output::Vouch(Vouch { id, files }));
    }
}
