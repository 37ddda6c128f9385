//! Keeps `wait` and `leave` from succeeding while files could not be read. The engine does not know of those files.

use p2p_sync_core::engine::LeaveError;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::scanner::is_unread;
use p2p_sync_proto::words::{counted, escape};

use super::{EventLoop, Waiting};

/// The number of paths that an error names.
const MAX_NAMED: usize = 5;

impl EventLoop {
    /// Describes the paths that this device would publish if it could read them; `None` if there are none.
    pub(super) fn unread(&self) -> Option<String> {
        let would_publish = |path: &RelPath| {
            !path.is_own()
                && self.engine.may_write(path)
                && !self.engine.withheld().any(|it| path == it || path.is_below(it))
        };
        let problems = self.scan_problems.iter();
        let unread: Vec<_> = problems
            .filter(|(path, why)| is_unread(why) && would_publish(path))
            .collect();
        let mut names: Vec<_> = unread
            .iter()
            .take(MAX_NAMED)
            .map(|(path, _)| escape(path.as_bytes()))
            .collect();
        names.extend((unread.len() > MAX_NAMED).then(|| "\u{2026}".to_owned()));
        let paths = counted(unread.len() as u64, "path", "paths");
        (!unread.is_empty()).then(|| format!("{paths} could not be read and sent: {}", names.join(", ")))
    }

    /// Fails a leave in progress if there are such paths. Must run before the engine learns that the leave's scan has ended.
    pub(super) fn refuse_leave_if_unread(&mut self) {
        let mut waiting = self.waiting.iter();
        if let Some((&id, _)) = waiting.find(|(_, it)| matches!(it, Waiting::Departure(_)))
            && let Some(unread) = self.unread()
            && let Some(Waiting::Departure(reply)) = self.cancel_leave(id)
        {
            let _ = reply.send(Err(LeaveError::Unread(unread)));
        }
    }
}
