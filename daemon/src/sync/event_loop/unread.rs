//! Tracks the paths that cannot be scanned, and keeps `wait` and `leave` from succeeding while there are any.
//! The engine does not know of those files.

use p2p_sync_core::engine::{LeaveError, SyncEngine};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::file_set::is_unsent_database;
use p2p_sync_folder::scanner::is_unread;
use p2p_sync_proto::words::{counted, escape};

use super::{EventLoop, Waiting};
use crate::sync::api::Obstacle;

/// The number of paths that an error names.
const MAX_NAMED: usize = 5;

/// The paths that the scanner could not read, each with the reason.
#[derive(Debug, Default)]
pub(super) struct ScanProblems(pub(super) Vec<(RelPath, String)>);

impl ScanProblems {
    /// Returns the paths that this device would publish if it could read them.
    pub(super) fn unread_paths(&self, engine: &SyncEngine) -> Vec<&RelPath> {
        let would_publish = |path: &&RelPath| {
            !path.is_own()
                && engine.may_write(path)
                && !engine.withheld().any(|it| *path == it || path.is_below(it))
        };
        let problems = self.0.iter().filter(|(_, why)| is_unread(why));
        problems.map(|(path, _)| path).filter(would_publish).collect()
    }

    /// Describes those paths; `None` if there are none.
    pub(super) fn unread(&self, engine: &SyncEngine) -> Option<String> {
        let unread = self.unread_paths(engine);
        let mut names: Vec<_> = unread
            .iter()
            .take(MAX_NAMED)
            .map(|path| escape(path.as_bytes()))
            .collect();
        names.extend((unread.len() > MAX_NAMED).then(|| "\u{2026}".to_owned()));
        let paths = counted(unread.len() as u64, "path", "paths");
        (!unread.is_empty()).then(|| format!("{paths} could not be read and sent: {}", names.join(", ")))
    }

    /// Returns why a path cannot be scanned; the reason of a directory applies to everything below it.
    pub(super) fn obstacle(&self, path: &RelPath) -> Option<Obstacle> {
        let problem = |at: &RelPath| {
            let mut problems = self.0.iter();
            problems
                .find(|(problem, _)| problem == at)
                .map(|(_, why)| why.clone())
        };
        std::iter::once(path.clone())
            .chain(path.ancestors())
            .find_map(|at| problem(&at).map(Obstacle::Unreadable))
    }

    /// Returns the number of databases that may have commits which cannot be published now.
    pub(super) fn unsent_databases(&self) -> usize {
        let problems = self.0.iter();
        problems.filter(|(_, why)| is_unsent_database(why)).count()
    }

    /// Returns whether a database has commits that the scanner cannot read, so that the engine does not know of them.
    pub(super) fn has_unsent_database(&self) -> bool {
        self.unsent_databases() > 0
    }
}

impl EventLoop {
    /// Fails a leave in progress if there are such paths. Must run before the engine learns that the leave's scan has ended.
    pub(super) fn refuse_leave_if_unread(&mut self) {
        if let [id, ..] = self.callers.find(|it| matches!(it, Waiting::Departure(_)))[..]
            && let Some(unread) = self.scan_problems.unread(&self.engine)
            && let Some(Waiting::Departure(reply)) = self.cancel_leave(id)
        {
            let _ = reply.send(Err(LeaveError::Unread(unread)));
        }
    }
}
