//! Handles the requests of a rewind.

use p2p_sync_core::engine::MassInput;
use p2p_sync_folder::clock;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::rewind::RewindAsk;
use crate::sync::api::waiting::WaitCommand;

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
        RewindAsk::SetRewinding(is_rewinding) => event_loop.apply(MassInput::Rewinding { is_rewinding }),
        RewindAsk::RestoreHeld(device, paths, reply) => {
            let id = event_loop.callers.await_reply(Waiting::Undo(reply));
            event_loop.input(MassInput::Restore {
                id,
                change: (device, None),
                within: Some(paths),
            })?;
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
