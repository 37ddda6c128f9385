//! Completes the engine's explanation of a path: whether it is scanned, and a directory's entries.

use std::ffi::OsStr;
use std::path::Path;

use p2p_sync_core::engine::{Cause, Command, CommandError, Reply, StateView as _};
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::vfs::Root;
use p2p_sync_platform::ext::OsStrExt as _;

use super::commands::answer;
use super::{EventLoop, Waiting};
use crate::sync::api::{ControlError, Obstacle, ReplyTo, WITHHELD_REASON, WhyAnswer};
use crate::sync::handle::LoopHandle;

/// Names listed of a directory whose content blocks its removal.
const MAX_BLOCKERS: usize = 20;

impl LoopHandle {
    /// Reports what blocks or delays a path.
    pub(crate) async fn why(&self, path: RelPath) -> Result<WhyAnswer, ControlError> {
        self.call(|this, reply| this.submit(Command::Why { path }, Waiting::Why(reply)))
            .await?
    }
}

impl EventLoop {
    /// Completes the engine's report about a path. The directory is read by another thread: its disk may be slow.
    pub(super) fn answer_why(&self, to: ReplyTo<WhyAnswer>, reply: Result<Reply, CommandError>) {
        let report = answer(reply, |reply| match reply {
            Reply::Why(report) => Some(*report),
            _ => None,
        });
        let mut report = match report {
            Ok(report) => report,
            Err(error) => return drop(to.send(Err(error))),
        };
        if self.engine.is_withheld(&report.path) {
            report.cause = Cause::Parked {
                reason: Some(WITHHELD_REASON.to_owned()),
                retry_in: None,
            };
        }
        let offline = self
            .services
            .monitor
            .offline_without(&self.engine, &self.services.view, &report);
        report.behind.extend(offline);
        let unreadable = self.scan_problems.obstacle(&report.path);
        let is_excluded =
            report.cause == Cause::InSync && !report.present && self.engine.is_excluded(&report.path);
        let rules = self.ignore.rules.clone();
        let is_absent_dir = !report.present
            && self
                .services
                .view
                .next_live_below(Some(&report.path), None)
                .is_some();
        let folder = self.services.status.borrow().folder.clone();
        tokio::task::spawn_blocking(move || {
            let obstacle = match rules {
                Some(rules)
                    if rules.is_ignored(&report.path, is_absent_dir || is_dir(&folder, &report.path)) =>
                {
                    Some(Obstacle::Ignored)
                }
                _ if is_excluded => Some(Obstacle::Ignored),
                _ => unreadable,
            };
            let blockers = if report.removal {
                names_in(&folder, &report.path)
            } else {
                Vec::new()
            };
            let answer = WhyAnswer {
                report,
                obstacle,
                blockers,
            };
            // The caller may have gone.
            let _ = to.send(Ok(answer));
        });
    }
}

fn is_dir(folder: &Path, path: &RelPath) -> bool {
    let path = folder.join(OsStr::from_bytes(path.as_bytes()));
    path.symlink_metadata().is_ok_and(|meta| meta.is_dir())
}

/// Returns what lies in a directory of the folder; nothing if it is none, or cannot be read.
fn names_in(folder: &Path, dir: &RelPath) -> Vec<RelPath> {
    let names = Root::open(folder)
        .ok()
        .and_then(|root| root.open_dir(Some(dir)).ok()?.names().ok());
    let names = names.unwrap_or_default().into_iter();
    let mut paths: Vec<RelPath> = names
        .filter_map(|name| dir.join(&name).ok())
        .take(MAX_BLOCKERS)
        .collect();
    paths.sort();
    paths
}
