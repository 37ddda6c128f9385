//! The contents that the jobs of `history` have pinned in the temporary directory, or wait for.

use std::collections::BTreeMap;

use p2p_sync_core::engine::FetchFailure;
use p2p_sync_core::ids::ContentHash;
use tokio::sync::oneshot;

use super::EventLoop;
use crate::sync::handle::LoopHandle;

impl EventLoop {
    /// Removes a content, or cancels its fetch, when its last pin ends and the engine does not use it.
    pub(super) fn unpin(&mut self, content: ContentHash) {
        let is_awaited = self.transfers.wanted.is_awaited(&content);
        if self.transfers.wanted.release(&content) && !self.engine.uses_content(&content) {
            if is_awaited {
                self.transfers.cancel_for_task(content);
            } else {
                self.drop_content(vec![content]);
            }
        }
    }
}

impl LoopHandle {
    /// Removes a content that a job has provided itself, unless it is needed.
    pub(crate) fn discard_content(&self, content: ContentHash) {
        self.post(move |this| {
            if !this.engine.uses_content(&content) {
                this.drop_content(vec![content]);
            }
            Ok(())
        });
    }
}

/// The pins and the waiting jobs of each content.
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
    pub(super) fn add(&mut self, content: ContentHash, reply: oneshot::Sender<Result<(), FetchFailure>>) {
        let want = self.contents.entry(content).or_default();
        want.holders += 1;
        want.waiting.push(reply);
    }

    /// Returns whether a task holds a content or waits for it.
    pub(super) fn contains(&self, content: &ContentHash) -> bool {
        self.contents.contains_key(content)
    }

    /// Returns whether a content is still being fetched for a task.
    pub(super) fn is_awaited(&self, content: &ContentHash) -> bool {
        self.contents
            .get(content)
            .is_some_and(|want| !want.waiting.is_empty())
    }

    /// Sends the outcome of a content to the tasks that wait for it.
    pub(super) fn answer(&mut self, content: &ContentHash, result: &Result<(), FetchFailure>) {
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
    pub(super) fn release(&mut self, content: &ContentHash) -> bool {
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
