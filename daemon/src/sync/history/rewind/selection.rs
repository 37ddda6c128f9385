//! Resolves a command's time, device or burst to events of the ledger.

use std::collections::BTreeSet;
use std::ops::Range;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::rewind::{Plan, Reversal, RewindRequest, Timeline};
use p2p_sync_core::ids::{DeviceId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::bursts::{Activity, MAX_GAP_MS};

use crate::sync::api::ControlError;
use crate::sync::api::rewind::{RewindCommand, Rewound, Selection};
use crate::sync::history::lookup::path_then;
use p2p_sync_daemon_store::StoreView;

/// Returns what a command changes, and its result so far. `missing` has the held deletions.
pub(super) fn changes(
    view: &StoreView,
    timeline: &Timeline,
    command: &RewindCommand,
    missing: BTreeSet<RelPath>,
) -> Result<(Reversal, Rewound), ControlError> {
    let mut request = RewindRequest::default();
    (request.path, request.keep_new) = (command.path.clone(), command.keep_new);
    let (time_ms, burst) = match command.selection {
        Selection::Since(time_ms, _) => (time_ms, None),
        Selection::Burst(log, seq) => {
            dated(timeline, burst_of(view, log, seq), "That event changed no files")?
        }
        Selection::LatestBurst(device) => dated(
            timeline,
            latest_burst(view, device),
            "That device has not changed any files",
        )?,
    };
    request.since = timeline.before(time_ms);
    match command.selection {
        // The files of the first scan are older than the ledger, so their absence says nothing about that time.
        Selection::Since(_, None) if !command.keep_new && request.since.is_start() => {
            let why = "The folder's history begins after that time, so a rewind would delete everything";
            return Err(ControlError::NoVersion(why.to_owned()));
        }
        Selection::Since(_, None) => {
            let former = command
                .path
                .as_ref()
                .map(|path| path_then(view, path, &request.since));
            request.former_path = former.filter(|it| Some(it) != command.path.as_ref());
            request.missing = missing;
        }
        Selection::Since(_, Some(device)) => {
            let logs = view
                .log_ends()
                .into_iter()
                .filter(|(_, end)| end.author == device);
            request.events = Some(logs.map(|(log, end)| (log, 0..end.seq + 1)).collect());
        }
        Selection::Burst(..) | Selection::LatestBurst(_) => {
            request.events = Some(burst.clone().into_iter().collect());
        }
    }
    let last = burst.and_then(|(log, events)| view.event(log, events.end - 1));
    let burst = last.map(|event| (event.author, event.id));
    if let Some(path) = &command.path
        && request.former_path.is_none()
        && !view.has_history(path)
        && view.next_with_history(Some(path), None).is_none()
    {
        return Err(ControlError::NoVersion(format!("No versions of {path} found")));
    }
    let result = Rewound {
        plan: Plan::default(),
        digest: String::new(),
        burst,
        time_ms,
        former_path: request.former_path.clone(),
    };
    Ok((Reversal::of(view, request), result))
}

/// A log, and a range of its events.
type Burst = (ShortId, Range<u64>);

/// Returns when a burst began, and the burst.
fn dated(
    timeline: &Timeline,
    burst: Option<Burst>,
    missing: &str,
) -> Result<(u64, Option<Burst>), ControlError> {
    let (log, events) = burst
        .as_ref()
        .ok_or_else(|| ControlError::NoVersion(missing.to_owned()))?;
    Ok((timeline.date(*log, events.start).unwrap_or_default(), burst))
}

fn latest_burst(view: &StoreView, device: DeviceId) -> Option<Burst> {
    let logs = view
        .log_ends()
        .into_iter()
        .filter(|(_, end)| end.author == device);
    let (log, end) = logs.max_by_key(|(_, end)| end.hlc)?;
    let seq = (0..=end.seq)
        .rev()
        .find(|seq| activity(view, log, *seq).is_some())?;
    burst_of(view, log, seq)
}

/// Returns the burst at an event. One without file changes stands for the burst before it, as in a row of the log.
fn burst_of(view: &StoreView, log: ShortId, seq: u64) -> Option<Burst> {
    let time_of = |seq| Some(view.event(log, seq)?.event.read_stored().ok()?.header.wall_ms);
    let (seq, _) = (0..=seq)
        .rev()
        .map(|at| (at, activity(view, log, at)))
        .find(|(_, it)| it.is_some())
        .filter(|(at, _)| {
            time_of(*at)
                .zip(time_of(seq))
                .is_some_and(|(a, b)| a.abs_diff(b) <= MAX_GAP_MS)
        })?;
    let end = |events: &mut dyn Iterator<Item = u64>| {
        let mut last = (seq, activity(view, log, seq)?);
        for next in events.filter_map(|at| Some((at, activity(view, log, at)?))) {
            if !last.1.joins(&next.1) {
                break;
            }
            last = next;
        }
        Some(last.0)
    };
    let mut later = (seq + 1..u64::MAX).take_while(|at| view.event(log, *at).is_some());
    Some((log, end(&mut (0..seq).rev())?..end(&mut later)? + 1))
}

fn activity(view: &StoreView, log: ShortId, seq: u64) -> Option<Activity> {
    let event = view.event(log, seq)?.event.read_stored().ok()?;
    p2p_sync_item_messages::activity(&event)
}
