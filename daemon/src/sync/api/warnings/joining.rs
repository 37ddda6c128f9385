//! Warnings about joining: requests to approve, and a device that is alone though it should be in another group.

use p2p_sync_core::engine::{CommandError, JoinRequest, Status};
use p2p_sync_proto::findings::Code;

use crate::sync::api::{ControlError, Warning, error_text, warning};

/// The hint for joining the group again.
const NEW_TICKET: &str =
    "create a ticket on a member (syncctl invite create), then run here: syncctl join TICKET";
/// The hint for staying alone.
const STAY: &str = "to stop sharing this folder instead, run: syncctl leave --yes";

/// Returns the warnings for a device that should be in another group.
pub(super) fn warnings(engine: &Status) -> impl Iterator<Item = Warning> {
    let refused = engine.refused.as_ref().map(refused);
    let former = engine.former_group.map(|group| {
        warning!(
            STATE_LOST,
            "This folder belonged to group {}, but this device's key and database are missing, so it is no \
         longer a member. To rejoin, {NEW_TICKET}; {STAY}",
            group.to_hex().get(..8).unwrap_or_default()
        )
    });
    let lost = is_lost(engine).then(|| {
        warning!(
            STATE_LOST,
            "This device lacks the group's history, and will download it from a member. If none connects, \
         run: syncctl peers connect ADDRESS; or {NEW_TICKET}; {STAY}"
        )
    });
    refused.into_iter().chain(former).chain(lost)
}

/// Returns whether nothing at all is known of the group yet in which this device made events.
pub(super) const fn is_lost(engine: &Status) -> bool {
    engine.own_events_missing > 0 && engine.events == 0
}

fn refused(error: &CommandError) -> Warning {
    match error {
        error if error.is_passing() => warning!(
            JOIN_WAITING,
            "Cannot reach the device that created the --join ticket; still trying. Check that it is \
             online; {STAY}"
        ),
        CommandError::AlreadyInGroup => Warning::new(
            Code::JOIN_FAILED,
            "The --join ticket is for another group. To switch groups, run: syncctl leave --yes; \
                then: syncctl join TICKET. To stay, start the daemon without --join",
        ),
        error => warning!(
            JOIN_FAILED,
            "Cannot use the --join ticket. {}. To join, {NEW_TICKET}; {STAY}",
            error_text(&ControlError::from(error.clone()))
        ),
    }
}

/// Returns what a person should do about devices that ask to be let in. The digits are left out: they prove something only
/// if they are read from the joining device.
pub(super) fn requests(requests: &[JoinRequest]) -> impl Iterator<Item = Warning> {
    requests.iter().map(|JoinRequest { device, name, .. }| {
        let id = device.short().label();
        warning!(
            JOIN_REQUESTED,
            "Device {name} ({id}) wants to join; approve it with the six digits on its screen: syncctl \
             approve {id} DIGITS"
        )
    })
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::engine::{PairCode, RefuseReason};
    use p2p_sync_core::ids::DeviceId;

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

    #[test]
    fn a_join_request_is_a_warning_with_the_command_to_approve_it() {
        let pending = [JoinRequest {
            device: DeviceId::new([0x1a; 32]),
            name: "ben".into(),
            code: PairCode::parse("012345").unwrap(),
        }];
        let warning = requests(&pending).next().unwrap();
        assert_eq!(warning.code, "JOIN_REQUESTED");
        assert!(
            warning.message.ends_with("syncctl approve 1a1a1a1a DIGITS")
                && !warning.message.contains("012345"),
            "{}",
            warning.message
        );
    }
}
