//! Resolves a command's time, device or burst to events of the ledger.

use std::collections::BTreeSet;
use std::ops::Range;

use p2p_sync_core::engine::rewind::{Plan, Reversal, Timeline};
use p2p_sync_core::engine::{StateView as _, Unsettled};
use p2p_sync_core::ids::{DeviceId, EventId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::action::here;

use super::bursts::{Burst, Log};
use crate::sync::api::ControlError;
use crate::sync::api::rewind::{RewindCommand, Rewound, Selection};
use crate::sync::history::lookup::path_then;
use p2p_sync_daemon_store::StoreView;

/// Fails if a command asks for this device's latest changes while the ledger lacks them. It would take back earlier work instead.
pub(super) fn check_recorded(command: &RewindCommand, unsettled: &Unsettled) -> Result<(), ControlError> {
    if !matches!(command.selection, Selection::LatestBurst(it) if Some(it.short()) == unsettled.device) {
        return Ok(());
    }
    let is_requested = |path: &&RelPath| command.request.path.iter().all(|top| path.is_within(top));
    let (why, action) = if let Some(path) = unsettled.missing.iter().find(is_requested) {
        (
            format!("The deletion of {path} is held"),
            here("to get the files back", "undo held"),
        )
    } else if let Some(path) = unsettled.paused.iter().find(is_requested) {
        (
            format!("The folder is paused, so the latest change of {path} is not recorded yet"),
            here(
                "Resume it first, name an earlier event, or get files back with",
                "restore --before TIME PATH",
            ),
        )
    } else {
        return Ok(());
    };
    Err(ControlError::NoVersion(why).suggest(action))
}

/// Returns what a command changes, and its result so far. `missing` has the held deletions.
pub(super) fn changes(
    view: &StoreView,
    timeline: &Timeline,
    command: &RewindCommand,
    missing: BTreeSet<RelPath>,
) -> Result<(Reversal, Rewound), ControlError> {
    let (mut request, path) = (command.request.clone(), command.request.path.as_ref());
    if let Selection::Since(time_ms, _) = command.selection {
        request.time_ms = Some(time_ms);
    }
    let mut earlier_bursts = Vec::new();
    let burst = burst(view, timeline, command, &mut earlier_bursts)?;
    let began_ms = burst
        .as_ref()
        .and_then(|(log, events)| timeline.date(*log, events.start));
    let time_ms = request.time_ms.or(began_ms).unwrap_or_default();
    request.since = timeline.before(time_ms);
    match command.selection {
        // The files of the first scan are older than the ledger, so their absence says nothing about that time.
        Selection::Since(_, None) if !request.keep_new && request.since.is_start() => {
            let why = "The folder's history begins after that time, so a rewind would delete everything";
            return Err(ControlError::NoVersion(why.to_owned()));
        }
        Selection::Since(_, None) => {
            let former = path.map(|path| path_then(view, path, &request.since));
            request.former_path = former.filter(|it| Some(it) != path);
            request.missing = missing;
        }
        Selection::Since(_, Some(device)) => {
            let logs = view
                .log_ends()
                .into_iter()
                .filter(|(_, end)| end.author == device);
            request.events = Some(logs.map(|(log, end)| (log, 0..end.seq + 1)).collect());
        }
        Selection::Burst(..) | Selection::Events(..) | Selection::LatestBurst(_) => {
            request.events = Some(burst.clone().into_iter().collect());
        }
    }
    let last = burst.and_then(|(log, events)| view.event(log, events.end - 1));
    let burst = last.map(|event| (event.author, event.id));
    if let Some(path) = path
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
        earlier_bursts,
    };
    Ok((Reversal::of(view, request), result))
}

/// Returns the events of the burst that a command names, if any. For the latest one, it also lists those before it.
fn burst(
    view: &StoreView,
    timeline: &Timeline,
    command: &RewindCommand,
    earlier_bursts: &mut Vec<(EventId, u64, String)>,
) -> Result<Option<(ShortId, Range<u64>)>, ControlError> {
    let path = command.request.path.as_ref();
    Ok(match command.selection {
        Selection::Since(..) => None,
        Selection::Events(log, ref events) => Some((log, events.clone())),
        Selection::Burst(log, seq) => {
            let why = "That event is no user's change of files";
            let burst = Log::new(view, log).at(seq);
            Some((
                log,
                burst
                    .ok_or_else(|| ControlError::NoVersion(why.to_owned()))?
                    .events,
            ))
        }
        Selection::LatestBurst(device) => {
            let (log, burst) = latest(view, device, path).ok_or_else(|| nothing_to_undo(view, path))?;
            let describe = |Burst { events, changes }| {
                let id = view.event(log.name, events.end - 1)?.id;
                Some((id, timeline.date(log.name, events.start)?, changes.summary()))
            };
            earlier_bursts.extend(log.before(&burst, path).into_iter().filter_map(describe));
            Some((log.name, burst.events))
        }
    })
}

fn latest<'v>(view: &'v StoreView, device: DeviceId, path: Option<&RelPath>) -> Option<(Log<'v>, Burst)> {
    let (log, size) = Log::of(view, device)?;
    let burst = log.latest(0..size, path)?;
    Some((log, burst))
}

/// Returns the error for a device without changes. It names the latest change of any other.
fn nothing_to_undo(view: &StoreView, path: Option<&RelPath>) -> ControlError {
    let others = view.log_ends().into_iter().filter_map(|(_, end)| {
        let (log, burst) = latest(view, end.author, path)?;
        let event = view
            .event(log.name, burst.events.end - 1)?
            .event
            .read_stored()
            .ok()?;
        Some((event.header.hlc, event.id.to_hex(), burst.changes.summary()))
    });
    let place = path.map(|path| format!(" in {path}")).unwrap_or_default();
    let none = format!("That device has not changed any files{place} since its first scan");
    match others.max() {
        Some((_, id, summary)) => ControlError::NoVersion(format!("{none}. Another one has ({summary})"))
            .suggest(here("to take that back", "undo EVENT").fill("EVENT", &id[..12])),
        None => ControlError::NoVersion(none),
    }
}
