//! Renames entries that are not synced. This needs no journal: the rename is atomic, replaces nothing, and is not recorded.

use std::io;

use p2p_sync_core::engine::{InstallAction, InstallJob, InstallOutcome, InstallResult};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint, Node};

use super::session::{Missing, Session, movable, writable};
use super::{InstallBatch, Installer, slots};

impl Installer {
    /// Runs jobs that have an [`InstallJob::untracked_source`].
    pub(super) fn move_untracked(&self, jobs: &[InstallJob], batch: &mut InstallBatch) {
        let mut session = Session::new(self);
        let is_intact = self.check_root().is_ok() && !self.root.is_read_only();
        for job in jobs {
            let source = job.untracked_source().filter(|_| is_intact);
            let outcome = match source.map(|from| {
                let _guard = self.guard_untracked(from)?;
                rename(from, &job.path, &mut session)
            }) {
                Some(Ok(())) => InstallOutcome::Done(None),
                Some(Err(error)) => InstallOutcome::Failed(format!("Cannot move the entry: {error}")),
                None => InstallOutcome::Changed,
            };
            batch.results.push(InstallResult {
                path: job.path.clone(),
                outcome,
                made: Vec::new(),
                date_ns: 0,
            });
        }
        // If this fails, a power cut leaves each entry at one of its two paths.
        session.make_durable();
    }
}

/// Returns the job for one atomic rename that replaces nothing: the form of [`InstallJob::untracked_source`].
#[must_use]
pub fn untracked_move(from: RelPath, to: RelPath) -> InstallJob {
    let entry = Entry {
        node: Node::Dir,
        mode: 0,
        mtime_ns: 0,
    };
    InstallJob {
        path: to,
        expect: None,
        action: InstallAction::Move {
            from,
            from_expect: Fingerprint::default(),
            entry,
        },
    }
}

fn rename(from: &RelPath, to: &RelPath, session: &mut Session<'_>) -> io::Result<()> {
    let source = session.parent(from, Missing::Fail)?;
    let target = session.parent(to, Missing::Fail)?;
    session.check_name(to)?;
    movable(&source, from.file_name(), || {
        writable(&target, || {
            slots::rename_new(&source, from.file_name(), &target, to.file_name())
        })
    })?;
    session.touch(from);
    session.touch(to);
    Ok(())
}
