//! The commands that an error suggests. The engine's messages name none, because it knows no client.

use p2p_sync_core::engine::merging::MergeError;
use p2p_sync_core::engine::scrub::ScrubError;
use p2p_sync_core::engine::{CommandError, LeaveError, NextStep};
use p2p_sync_proto::action::{elsewhere, here, see};
use p2p_sync_proto::v1::Action;

use crate::sync::api::ControlError;

pub(super) fn of(error: &ControlError) -> Vec<Action> {
    match error {
        ControlError::Advised(_, actions) => actions.clone(),
        ControlError::NotIgnored { path } => vec![see("ignore test PATH").fill("PATH", path.as_bytes())],
        ControlError::Command(CommandError::Blocked(_, step)) => of_step(*step),
        ControlError::Command(error) => of_command(error).into_iter().collect(),
        _ => Vec::new(),
    }
}

fn of_step(step: NextStep) -> Vec<Action> {
    match step {
        NextStep::Status => vec![see("status")],
        NextStep::Resume => vec![here("run", "resume")],
        NextStep::History => vec![see("history PATH")],
        NextStep::ShowRecovery => vec![here("back it up", "recovery show")],
        NextStep::Leave => vec![here("run", "leave")],
        NextStep::AddVault => vec![here("repeat", "vault add DIR")],
        NextStep::Override => vec![here("to undo changes of other devices, run", "override")],
        NextStep::AnswerThere => vec![
            elsewhere("If it is holding unpublished deletions, run there", "undo held"),
            elsewhere("or", "confirm-deletes"),
        ],
    }
}

fn of_command(error: &CommandError) -> Option<Action> {
    Some(match error {
        CommandError::NotAllowed => see("member list"),
        CommandError::Leave(error) => return of_departure(error),
        CommandError::Merge(MergeError::Locked) => see("locks"),
        CommandError::Scrub(ScrubError::NotReady) => see("status"),
        CommandError::Scrub(ScrubError::Paused) => here("run", "resume"),
        CommandError::Scrub(ScrubError::NotDamaged(_)) => see("scrub"),
        _ => return None,
    })
}

pub(super) fn of_departure(error: &LeaveError) -> Option<Action> {
    Some(match error {
        LeaveError::OnlyOwner { .. } => here("run", "leave --to DEVICE"),
        LeaveError::Alone(_) => see("peers"),
        LeaveError::Unpublished => see("status"),
        LeaveError::Paused => here("run", "resume"),
        LeaveError::StillVoter => here("First choose other voters as an owner", "voters set DEVICE..."),
        LeaveError::Unconfirmed => here("then run again", "leave"),
        _ => return None,
    })
}
