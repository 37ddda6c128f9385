//! Converts path explanations, stuck paths and a joining device's files to messages.

use std::time::Duration;

use p2p_sync_core::engine::{
    Cause, DAMAGED, JoinCounts, LEFTOVER, LOCAL_ONLY, MASS_HELD, NO_SOURCE, QUARANTINE_HELD,
    RECEIVE_ONLY_LOCAL, SEND_ONLY_DIFFERS,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::action::{self, advice, here, see};
use p2p_sync_proto::v1;

use super::device::named;
use crate::sync::api::{Obstacle, StatusSnapshot, WITHHELD_REASON, WhyAnswer};

/// Stuck paths in one status; at 4 KiB each they stay below tonic's message limit of 4 MiB.
const MAX_STUCK: usize = 100;

/// Returns stuck and unreadable paths as messages, each once, and how many there are.
pub(in crate::control) fn stuck(snapshot: &StatusSnapshot) -> (Vec<v1::StuckPath>, u64) {
    let engine = &snapshot.engine;
    let all = engine.stuck.iter().chain(&snapshot.unreadable);
    let list = all.take(MAX_STUCK).map(stuck_path);
    (list.collect(), engine.stuck_count + snapshot.unreadable_count)
}

pub(in crate::control) fn stuck_path((path, reason): &(RelPath, String)) -> v1::StuckPath {
    v1::StuckPath {
        path: path.as_bytes().to_vec(),
        reason: reason.clone(),
        has_no_source: reason == NO_SOURCE,
    }
}

/// Returns what a joiner's files turned out to be as a message.
pub(in crate::control) const fn join_counts(counts: JoinCounts) -> v1::JoinCounts {
    v1::JoinCounts {
        same: counts.same,
        old: counts.old,
        new: counts.new,
        differing: counts.differing,
    }
}

/// Returns what is known about a path as a message; `names` are the devices' names.
pub(in crate::control) fn why(answer: WhyAnswer, names: &StatusSnapshot) -> v1::WhyResponse {
    let WhyAnswer {
        report,
        obstacle,
        blockers,
    } = answer;
    let named = |device| named(device, names);
    let devices = |ids: Vec<DeviceId>| ids.into_iter().map(named).collect();
    let bytes = |paths: Vec<RelPath>| paths.iter().map(|path| path.as_bytes().to_vec()).collect();
    let locks = report.locks.into_iter().map(|lock| super::lock(lock, names));
    let is_offline = |device: &DeviceId| {
        names
            .engine
            .peers
            .iter()
            .any(|peer| peer.device == *device && !peer.connected)
    };
    let (offline, behind) = report.behind.into_iter().partition(is_offline);
    let mut response = v1::WhyResponse {
        locks: locks.collect(),
        needs_lock: report.needs_lock,
        path: report.path.as_bytes().to_vec(),
        removal: report.removal,
        present: report.present,
        paused: report.paused,
        failure: names.failure_text(),
        author: report.author.map(named),
        copies: bytes(report.copies),
        copy_of: report
            .copy_of
            .map(|path| path.as_bytes().to_vec())
            .unwrap_or_default(),
        blockers: bytes(blockers),
        behind: devices(behind),
        offline: if obstacle.is_none() {
            devices(offline)
        } else {
            Vec::new()
        },
        ..Default::default()
    };
    let cause = match (obstacle, report.cause) {
        (Some(Obstacle::Ignored), _) => {
            let mut dirs = names.left_out.iter();
            if let Some(dir) = dirs.find(|dir| report.path == **dir || report.path.is_below(dir)) {
                response.reason = if report.path == *dir {
                    format!("this device excludes {dir}")
                } else {
                    format!("this device excludes the directory {dir}")
                };
            }
            v1::PathCause::Ignored
        }
        (Some(Obstacle::Unreadable(why)), _) => {
            response.reason = why;
            v1::PathCause::Unreadable
        }
        (None, Cause::Unknown) => v1::PathCause::Unknown,
        (None, Cause::Deleted) => v1::PathCause::Deleted,
        (None, Cause::InSync) => v1::PathCause::InSync,
        (None, Cause::Starting) => v1::PathCause::Starting,
        (None, Cause::Publishing) => v1::PathCause::Publishing,
        (None, Cause::NeedsLock) => v1::PathCause::NeedsLock,
        (None, Cause::Leased { retry_in }) => {
            response.retry_in = duration(retry_in);
            v1::PathCause::Leased
        }
        (None, Cause::Waiting) => v1::PathCause::Waiting,
        (None, Cause::Fetching { size, from }) => {
            response.bytes_needed = size;
            response.from = devices(from);
            v1::PathCause::Fetching
        }
        (None, Cause::NoSource { size, retry_in }) => {
            response.bytes_needed = size;
            response.retry_in = retry_in.and_then(duration);
            v1::PathCause::NoSource
        }
        (None, Cause::Queued) => v1::PathCause::Queued,
        (None, Cause::Installing) => v1::PathCause::Installing,
        (
            None,
            Cause::Parked {
                reason: Some(reason), ..
            },
        ) if [LOCAL_ONLY, RECEIVE_ONLY_LOCAL, WITHHELD_REASON].contains(&reason.as_str()) => {
            response.reason = reason;
            response.present = true;
            v1::PathCause::LocalOnly
        }
        (None, Cause::Parked { reason, retry_in }) => {
            response.reason = reason.unwrap_or_default();
            response.retry_in = retry_in.and_then(duration);
            v1::PathCause::Parked
        }
        (None, Cause::DeletionHeld) => v1::PathCause::DeletionHeld,
        (None, Cause::JoinHeld) => v1::PathCause::JoinHeld,
    };
    response.cause = cause.into();
    with_actions(response)
}

fn duration(time: Duration) -> Option<prost_types::Duration> {
    time.try_into().ok()
}

/// Adds the actions for one of the engine's fixed reasons. Without any, the client's own hint applies.
fn with_actions(mut response: v1::WhyResponse) -> v1::WhyResponse {
    response.actions = match response.reason.as_str() {
        WITHHELD_REASON => vec![here("to publish it", "ignore release PATH")],
        SEND_ONLY_DIFFERS => vec![here("to undo the other devices' changes", "override")],
        RECEIVE_ONLY_LOCAL => vec![advice(
            "move it out of the folder, or change the mode to send-receive",
        )],
        LEFTOVER => vec![here("choose with", "leftovers")],
        QUARANTINE_HELD => vec![
            here("choose with", "quarantine accept PATH"),
            here("or", "quarantine drop PATH"),
        ],
        MASS_HELD => vec![here("choose with", "confirm-deletes")],
        reason if reason.starts_with(DAMAGED) => vec![see("scrub")],
        _ => Vec::new(),
    };
    response.hint = action::text("", &response.actions, None);
    response
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use p2p_sync_core::engine::WhyReport;

    use super::*;

    fn rel(text: &str) -> RelPath {
        RelPath::parse(text).unwrap()
    }

    fn answer(cause: Cause, obstacle: Option<Obstacle>) -> WhyAnswer {
        WhyAnswer {
            report: WhyReport {
                path: rel("a"),
                cause,
                removal: false,
                present: true,
                paused: false,
                author: Some(DeviceId::new([1; 32])),
                copies: vec![rel("a (conflict)")],
                copy_of: None,
                behind: Vec::new(),
                locks: Vec::new(),
                needs_lock: false,
            },
            obstacle,
            blockers: vec![rel("a/left")],
        }
    }

    fn snapshot() -> StatusSnapshot {
        StatusSnapshot::starting("atlas".into(), "/srv/sync".into(), SystemTime::UNIX_EPOCH)
    }

    #[test]
    fn why_reports_that_sync_has_stopped() {
        let mut snapshot = snapshot();
        snapshot.failure = Some("Sync stopped".to_owned());
        assert_eq!(
            why(answer(Cause::InSync, None), &snapshot).failure,
            "Sync stopped"
        );
    }

    #[test]
    fn a_path_that_waits_for_the_user_names_a_command() {
        for (reason, command) in [
            (MASS_HELD.to_owned(), "confirm-deletes"),
            (format!("{DAMAGED}: full"), "scrub"),
        ] {
            let response = with_actions(v1::WhyResponse {
                reason,
                ..Default::default()
            });
            assert!(
                response.hint.ends_with(&format!("syncctl {command}")),
                "{response:?}"
            );
        }
    }

    #[test]
    fn an_unreadable_path_takes_precedence_over_the_engines_report() {
        let unreadable = Some(Obstacle::Unreadable("Permission denied".into()));
        let response = why(answer(Cause::InSync, unreadable), &snapshot());
        assert_eq!(response.cause(), v1::PathCause::Unreadable);
        assert_eq!(response.reason, "Permission denied");
        let response = why(answer(Cause::InSync, None), &snapshot());
        assert_eq!(response.cause(), v1::PathCause::InSync);
        assert_eq!(response.blockers, [b"a/left".to_vec()]);
    }

    #[test]
    fn unreadable_paths_are_stuck_and_only_a_hundred_are_named() {
        let mut snapshot = snapshot();
        snapshot.engine.stuck = (0..90).map(|i| (rel(&format!("s{i}")), "why".into())).collect();
        snapshot.engine.stuck_count = 2_000;
        snapshot.unreadable = (0..20).map(|i| (rel(&format!("u{i}")), "no".into())).collect();
        snapshot.unreadable_count = 20;
        let (named, total) = stuck(&snapshot);
        assert_eq!((named.len(), total), (100, 2_020));
        assert_eq!(named[99].path, b"u9");
    }
}
