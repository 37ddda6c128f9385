//! Resolves a command's time, device or burst to events of the ledger.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::rewind::{Changes, Plan, Request, Timeline};
use p2p_sync_core::ids::{DeviceId, ShortId};
use p2p_sync_core::ledger::Item;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::bursts::Activity;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;

use crate::store::StoreView;
use crate::sync::api::ControlError;
use crate::sync::api::rewind::{RewindCommand, Rewound, Selection};
use crate::sync::history::lookup::path_then;

/// Returns what a command changes, and its result so far. `missing` has the held deletions.
pub(super) fn changes(
    view: &StoreView,
    timeline: &Timeline,
    command: &RewindCommand,
    missing: BTreeSet<RelPath>,
) -> Result<(Changes, Rewound), ControlError> {
    let mut request = Request::default();
    (request.path, request.keep_new) = (command.path.clone(), command.keep_new);
    let logs_of = |device: DeviceId| {
        view.log_ends()
            .into_iter()
            .filter(move |(_, end)| end.author == device)
    };
    let no_burst = |why: &str| ControlError::NoVersion(why.to_owned());
    let burst = match command.selection {
        Selection::Since(time_ms, device) => {
            request.since = timeline.before(time_ms);
            if let Some(device) = device {
                let later = logs_of(device)
                    .filter_map(|(log, _)| Some((log, request.since.later_events().get(&log)?.clone())));
                request.events = Some(later.collect());
            } else {
                let former = command
                    .path
                    .as_ref()
                    .map(|path| path_then(view, path, &request.since));
                (request.former_path, request.missing) =
                    (former.filter(|it| Some(it) != command.path.as_ref()), missing);
            }
            Err(time_ms)
        }
        Selection::Burst(log, seq) => Ok((
            log,
            burst_of(view, log, seq).ok_or_else(|| no_burst("That event changed no files"))?,
        )),
        Selection::LatestBurst(device) => {
            let end = logs_of(device).max_by_key(|(_, end)| end.hlc);
            let latest = end.and_then(|(log, end)| {
                let seq = (0..=end.seq)
                    .rev()
                    .find(|seq| activity(view, log, *seq).is_some())?;
                Some((log, burst_of(view, log, seq)?))
            });
            Ok(latest.ok_or_else(|| no_burst("That device has not changed any files"))?)
        }
    };
    let (time_ms, burst) = match burst {
        Err(time_ms) => (time_ms, None),
        Ok((log, events)) => {
            let time_ms = timeline.date(log, events.start).unwrap_or_default();
            let last = view
                .event(log, events.end - 1)
                .map(|event| (event.author, event.id));
            (request.since, request.events) =
                (timeline.before(time_ms), Some(BTreeMap::from([(log, events)])));
            (time_ms, last)
        }
    };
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
    Ok((Changes::of(view, request), result))
}

/// Returns the events of the burst at an event. One without file changes stands for the burst before it, as in a row of the log.
fn burst_of(view: &StoreView, log: ShortId, seq: u64) -> Option<Range<u64>> {
    let time_of = |seq| Some(view.event(log, seq)?.event.read_stored().ok()?.header.wall_ms);
    let (seq, _) = (0..=seq)
        .rev()
        .map(|at| (at, activity(view, log, at)))
        .find(|(_, it)| it.is_some())
        .filter(|(at, _)| {
            time_of(*at)
                .zip(time_of(seq))
                .is_some_and(|(a, b)| a.abs_diff(b) <= p2p_sync_proto::bursts::MAX_GAP_MS)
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
    Some(end(&mut (0..seq).rev())?..end(&mut later)? + 1)
}

fn activity(view: &StoreView, log: ShortId, seq: u64) -> Option<Activity> {
    let event = view.event(log, seq)?.event.read_stored().ok()?;
    let items = event.body.items.iter().map(|item| v1::EventItem {
        what: match *item {
            Item::Unknown { tag } => Some(What::Other(v1::OtherItem {
                tag,
                ..Default::default()
            })),
            _ => p2p_sync_item_messages::what(item, |_, _, _| v1::Device::default()),
        },
        ..Default::default()
    });
    Activity::of(seq, event.header.wall_ms, &items.collect::<Vec<_>>())
}
