//! Converts mass changes to messages and warnings, and finds the mass change that an answer refers to.

use p2p_sync_core::engine::{MassCounts, Status as Engine};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::words::counted;
use p2p_sync_proto::{reason, v1};
use tonic::Status;

use super::locks::named;
use super::status::invalid;
use super::{StatusSnapshot, Warning, naming};

/// Returns the devices that made mass changes.
pub(super) fn to_proto(snapshot: &StatusSnapshot) -> Vec<v1::MassChange> {
    let changes = snapshot.engine.mass_changes.iter();
    let message = changes.map(|change| v1::MassChange {
        device: Some(named(change.device, snapshot)),
        count: change.count,
        examples: change
            .examples
            .iter()
            .map(|path| path.as_bytes().to_vec())
            .collect(),
    });
    message.collect()
}

/// Returns a warning for each device that made mass changes.
pub(crate) fn warnings(snapshot: &StatusSnapshot, counts: impl Fn(&DeviceId) -> MassCounts) -> Vec<Warning> {
    snapshot.engine.mass_changes.iter().map(|change| {
        let name = named(change.device, snapshot).name;
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let is_word = name.chars().all(is_plain) && name.starts_with(|c: char| c.is_ascii_alphanumeric());
        let typed = if is_word { name } else { naming::beginning(&change.device) };
        let counts = counts(&change.device);
        let deletions = counted(counts.deletions, "deletion", "deletions");
        let rewrites = counted(counts.rewrites, "rewrite", "rewrites");
        let changes = match (counts.deletions, counts.rewrites) {
            (_, 0) => deletions,
            (0, _) => rewrites,
            _ => format!("{deletions} and {rewrites}"),
        };
        let verb = if change.count == 1 { "awaits" } else { "await" };
        Warning {
            code: "MASS_CHANGES",
            message: format!(
                "{changes} from {typed} {verb} confirmation. To restore the files: syncctl confirm-deletes \
                 {typed} --restore (preview with --dry-run). To apply the changes everywhere: syncctl \
                 confirm-deletes {typed}"
            ),
        }
    }).collect()
}

/// Returns the device whose mass changes an answer without a name is about; `None` if it is about held deletions.
///
/// # Errors
/// `INVALID_ARGUMENT` if there are several answers to give.
pub(super) fn only_device(engine: &Engine) -> Result<Option<DeviceId>, Status> {
    match &engine.mass_changes[..] {
        [one] if engine.deletions_held == 0 => Ok(Some(one.device)),
        [_, _, ..] if engine.deletions_held == 0 => Err(invalid(
            reason::INVALID_ARGUMENT,
            "Several devices deleted or rewrote many files; specify which device",
        )),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use p2p_sync_core::engine::{MassChange, PeerStatus};

    use super::*;

    #[test]
    fn whoever_is_asked_is_told_what_to_type() {
        let mut snapshot = StatusSnapshot::starting("atlas".into(), "/srv".into(), SystemTime::UNIX_EPOCH);
        let [me, other] = [1, 2].map(|seed| DeviceId::new([seed; 32]));
        let change = |device| MassChange {
            device,
            count: 300,
            examples: Vec::new(),
        };
        snapshot.engine.device = Some(me);
        assert_eq!(only_device(&snapshot.engine).unwrap(), None);
        snapshot.engine.mass_changes = vec![change(other)];
        assert_eq!(only_device(&snapshot.engine).unwrap(), Some(other));
        let mut counts = MassCounts::default();
        counts.deletions = 300;
        let text = |snapshot: &StatusSnapshot| {
            warnings(snapshot, |_| counts)
                .into_iter()
                .map(|it| it.message)
                .collect::<String>()
        };
        // A name that a shell would take apart is not typed.
        assert!(
            text(&snapshot).contains("confirm-deletes 02020202"),
            "{}",
            text(&snapshot)
        );
        snapshot.engine.peers = vec![PeerStatus {
            device: other,
            name: "laptop".into(),
            person: None,
            role: None,
            connected: true,
            address: None,
            near: false,
            in_sync: true,
            leaves_out: false,
        }];
        assert!(text(&snapshot).starts_with("300 deletions from laptop await confirmation. To restore"));
        snapshot.engine.mass_changes.push(change(me));
        assert!(text(&snapshot).contains("300 deletions from 01010101"));
        assert!(only_device(&snapshot.engine).is_err());
        snapshot.engine.deletions_held = 1;
        assert_eq!(only_device(&snapshot.engine).unwrap(), None);
    }
}
