//! Handles the requests of a rewind.

use p2p_sync_core::engine::rewind::Reason;
use p2p_sync_core::engine::{Cause, Command, Fact, WhyReport};
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_folder::clock;
use p2p_sync_proto::words::escape;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::rewind::RewindAsk;
use crate::sync::api::waiting::WaitCommand;
use crate::sync::api::{ControlError, Obstacle};

/// A task that has gone needs no reply.
pub(super) fn answer(event_loop: &mut EventLoop, ask: RewindAsk) -> Result<(), LoopError> {
    match ask {
        RewindAsk::Unsettled(reply) => {
            let unsettled = || Ok(event_loop.engine.unsettled(clock::now().wall_ms));
            drop(reply.send(event_loop.may_not_restore().map_or_else(unsettled, Err)));
        }
        RewindAsk::IsPublishing(reply) => {
            let _ = reply.send(event_loop.has_unscanned_changes() || event_loop.engine.local_backlog() > 0);
        }
        RewindAsk::Refusals(_, reply) if let Some(error) = event_loop.may_not_restore() => {
            drop(reply.send(Err(error)));
        }
        RewindAsk::Refusals(paths, reply) => {
            let (paths, expected): (_, Vec<bool>) = paths.into_iter().unzip();
            let explain =
                |view: &StoreView| WhyReport::of_all(paths, &mut event_loop.engine, clock::now(), view);
            let reports = event_loop
                .services
                .view
                .together(explain)
                .into_iter()
                .zip(expected);
            let reasons = reports.map(|(report, is_expected)| refusal(event_loop, report, is_expected));
            drop(reply.send(Ok(reasons.collect())));
            event_loop.drain()?;
        }
        RewindAsk::SetRewinding(rewind) => event_loop.record(Fact::Rewinding(rewind)),
        RewindAsk::RestoreHeld(device, paths, reply) => {
            let (change, within) = ((device, None), Some(paths));
            event_loop.submit(Command::RestoreChanges { change, within }, Waiting::Undo(reply))?;
        }
        RewindAsk::Settle(reply) if event_loop.engine.is_paused() => drop(reply.send(Ok(None))),
        RewindAsk::Settle(reply) => {
            // The wait must cover the scans that the rewind asked for, which no watcher has to report.
            event_loop.begin_look();
            event_loop.wait_command(WaitCommand::Settle {
                until_synced: true,
                scan: false,
                reply,
            })?;
        }
    }
    Ok(())
}

fn refusal(event_loop: &EventLoop, why: WhyReport, is_expected: bool) -> Option<Reason> {
    let refused = |why: &str| Some(Reason::Refused(why.to_owned()));
    match event_loop.path_refusal(&why.path) {
        Some(ControlError::MayNotWrite { .. }) => {
            return refused("this device's role does not allow changing it");
        }
        // The caller applies the ignore rules: only it knows which paths are directories.
        Some(ControlError::Ignored { .. }) | None => {}
        // A file that is saved in an excluded directory syncs like any other.
        Some(_) if is_expected => {}
        Some(ControlError::LeftOutAbove { .. }) => return Some(Reason::Ignored),
        Some(error) => return refused(&error.to_string()),
    }
    // A write waits for a lease to end, so only durable locks are refused.
    if let Some(lock) = why.locks.iter().find(|lock| lock.durable && !lock.is_own) {
        return refused(&format!(
            "it is locked by {}",
            escape(event_loop.name_of(lock.holder).as_bytes())
        ));
    }
    if let Some(Obstacle::Unreadable(why)) = event_loop.scan_problems.obstacle(&why.path) {
        return refused(&why);
    }
    match why.cause {
        _ if event_loop.engine.is_withheld(&why.path) => Some(Reason::Withheld),
        _ if why.needs_lock && why.present => Some(Reason::NeedsLock),
        _ if is_expected => None,
        Cause::InSync | Cause::Deleted | Cause::Unknown => None,
        Cause::Publishing | Cause::Leased { .. } | Cause::NeedsLock | Cause::JoinHeld => {
            Some(Reason::Unpublished)
        }
        Cause::Parked {
            reason: Some(why), ..
        } if why == IN_USE => Some(Reason::InUse),
        Cause::Parked {
            reason: Some(why), ..
        } => refused(&why),
        _ => refused("its latest version has not arrived here; try again when it is in sync"),
    }
}
