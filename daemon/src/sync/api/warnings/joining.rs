//! Warnings about joining: requests to approve, and a device that is alone though it should be in another group.

use p2p_sync_core::engine::{CommandError, JoinRequest, Status};
use p2p_sync_proto::action::{advice, here};

use crate::sync::api::{ControlError, Warning, error_text, warning};

/// Returns the warnings for a device that should be in another group.
pub(super) fn warnings(engine: &Status) -> impl Iterator<Item = Warning> {
    let refused = engine.refused.as_ref().map(refused);
    let former = engine.former_group.map(|group| {
        warning!(
            STATE_LOST,
            "This folder belonged to group {}, but this device's key and database are missing, so it is no \
         longer a member",
            group.to_hex().get(..8).unwrap_or_default()
        )
    });
    let lost = is_lost(engine).then(|| {
        let mut warning = warning!(
            STATE_LOST,
            "This device lacks the folder's history, and will download it from a member"
        );
        warning
            .actions
            .insert(0, here("If none connects, run", "peers connect ADDRESS"));
        warning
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
             online"
        ),
        CommandError::AlreadyInGroup => warning!(JOIN_FAILED, "The --join ticket is for another group")
            .instead([
                here("To switch groups, run", "leave --yes"),
                here("then", "join TICKET"),
                advice("To stay, start the daemon without --join"),
            ]),
        error => warning!(
            JOIN_FAILED,
            "Cannot use the --join ticket. {}",
            error_text(&ControlError::from(error.clone()))
        ),
    }
}

/// Returns what a person should do about devices that ask to be let in. The digits are left out: they prove something only
/// if they are read from the joining device.
pub(super) fn requests(requests: &[JoinRequest]) -> impl Iterator<Item = Warning> {
    requests.iter().map(|JoinRequest { device, name, .. }| {
        let id = device.short().label();
        warning!(JOIN_REQUESTED, "Device {name} ({id}) wants to join").fill("DEVICE", &id)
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
            over.text().contains("the invite has expired") && over.text().contains("syncctl join TICKET")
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
            warning.text().ends_with("syncctl approve 1a1a1a1a DIGITS") && !warning.text().contains("012345"),
            "{}",
            warning.text()
        );
    }
}
