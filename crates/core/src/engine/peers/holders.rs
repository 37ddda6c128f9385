//! Confirms that another member has a file before this device evicts its own copy.
//!
//! [`Request::InSync`] is not sufficient: a device that ignores a file is in sync without having it. So each
//! file is queried by path and content, and the responder checks its disk first.
//!
//! Two devices that evict the same file concurrently must not rely on each other. Each excludes the path
//! before it asks, and never confirms an excluded path, so the later request is refused.

use std::collections::BTreeMap;

use super::{Asked, Peers};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::io::{CommandId, FileAt, Holders, Output, Reply, Request, RequestFailed, Response};
use crate::engine::merge::Merge;
use crate::ids::DeviceId;

/// Questions that members have not all answered, by the command that asked.
#[derive(Debug, Default)]
pub(super) struct Questions(BTreeMap<CommandId, Question>);

#[derive(Debug)]
struct Question {
    waiting: usize,
    known: Holders,
}

impl Peers {
    /// Finds out who has these files; the reply follows when all connected members have answered.
    pub(in crate::engine) fn ask_holders(
        &mut self,
        id: CommandId,
        files: Vec<FileAt>,
        merge: &Merge,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let here = files.iter().map(|file| folder.held(file, merge, cx).is_some());
        let here = here.collect();
        let connected = self.map.keys().copied();
        let members: Vec<DeviceId> = connected
            .filter(|device| merge.replica.is_member(device))
            .collect();
        let known = Holders {
            here,
            elsewhere: vec![false; files.len()],
            asked: members.len(),
        };
        if members.is_empty() || files.is_empty() {
            folder.holders_known(id, known, cx);
            return;
        }
        let waiting = members.len();
        self.questions.0.insert(id, Question { waiting, known });
        let digest = self.digest(merge);
        for device in members {
            let files = files.clone();
            self.ask(device, Asked::Holds(id), Request::Holds { digest, files }, cx);
        }
    }

    /// Takes a member's answer. One that failed, or that comes from a daemon that does not know the question, says nothing.
    pub(in crate::engine) fn holders_answered(
        &mut self,
        id: CommandId,
        result: Result<Response, RequestFailed>,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let questions = &mut self.questions.0;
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
            folder.holders_known(id, question.known, cx);
        }
    }

    /// Advances the eviction in progress. It runs between two groups of installs, so that it sees every downloaded file.
    pub(in crate::engine) fn evict(&mut self, merge: &Merge, folder: &mut Folder, cx: &mut Context<'_>) {
        while !folder.work.is_installing()
            && !folder.stopping
            && let Some(mut eviction) = folder.selection.eviction.take_if(|it| it.asking.is_empty())
        {
            folder.check_evictable(&mut eviction, merge, cx);
            let (id, files) = (eviction.id, eviction.asking.clone());
            let is_refused = !folder.selection.report.obstacles.is_empty();
            if !files.is_empty() {
                folder.selection.eviction = Some(eviction);
                self.ask_holders(id, files, merge, folder, cx);
            } else if !is_refused && folder.evict_batch(&mut eviction, cx) {
                folder.selection.eviction = Some(eviction);
            } else {
                if is_refused {
                    folder.remove_exclusions(&eviction.added, cx);
                }
                cx.emit(Output::Reply {
                    id,
                    reply: Ok(Reply::Done),
                });
            }
        }
    }
}
