//! Warnings for a device that is alone though it should be in another group.

use p2p_sync_core::engine::{CommandError, Status};

use super::status::error_text;
use super::{ControlError, Warning};

/// The hint for joining the group again.
const NEW_TICKET: &str =
    "create a ticket on a member (syncctl invite create), then run here: syncctl join TICKET";
/// The hint for staying alone.
const STAY: &str = "to stop sharing this folder instead, run: syncctl leave --yes";

/// Returns the warnings for it.
pub(super) fn warnings(engine: &Status) -> impl Iterator<Item = Warning> {
    let refused = engine.refused.as_ref().map(refused);
    let former = engine.former_group.map(|group| Warning {
        code: "STATE_LOST",
        message: format!(
            "This folder belonged to group {}, but this device's key and database are missing, so it is no \
             longer a member. To rejoin, {NEW_TICKET}; {STAY}",
            group.to_hex().get(..8).unwrap_or_default()
        ),
    });
    let lost = is_lost(engine).then(|| Warning {
        code: "STATE_LOST",
        message: format!(
            "This device's database is missing and will be rebuilt when a member connects. If none does, \
             run: syncctl peers connect ADDRESS; or {NEW_TICKET}; {STAY}"
        ),
    });
    refused.into_iter().chain(former).chain(lost)
}

/// Returns whether nothing at all is known of the group yet in which this device made events.
pub(super) const fn is_lost(engine: &Status) -> bool {
    engine.own_events_missing > 0 && engine.events == 0
}

fn refused(error: &CommandError) -> Warning {
    match error {
        error if error.is_passing() => Warning {
            code: "JOIN_WAITING",
            message: format!(
                "Cannot reach the device that created the --join ticket; still trying. Check that it is \
                 online; {STAY}"
            ),
        },
        CommandError::AlreadyInGroup => Warning {
            code: "JOIN_FAILED",
            message: "The --join ticket is for another group. To switch groups, run: syncctl leave --yes; \
                then: syncctl join TICKET. To stay, start the daemon without --join"
                .to_owned(),
        },
        error => Warning {
            code: "JOIN_FAILED",
            message: format!(
                "Cannot use the --join ticket. {}. To join, {NEW_TICKET}; {STAY}",
                error_text(&ControlError::from(error.clone()))
            ),
        },
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::engine::RefuseReason;

    use super::*;

    #[test]
    fn a_refusal_has_the_reason_and_the_next_command() {
        let of = |error| {
            let engine = Status {
                refused: Some(error),
                ..Status::default()
            };
            let mut all = warnings(&engine);
            let warning = all.next().unwrap();
            assert!(all.next().is_none());
            warning
        };
        let over = of(CommandError::Refused(RefuseReason::Expired));
        assert_eq!(over.code, "JOIN_FAILED");
        assert!(
            over.message.contains("the invite has expired") && over.message.contains("syncctl join TICKET")
        );
        assert_eq!(of(CommandError::Unreachable).code, "JOIN_WAITING");
        assert_eq!(warnings(&Status::default()).count(), 0);
    }
}
