//! Warnings about mass changes that await confirmation.

use p2p_sync_core::engine::MassCounts;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::words::counted;

use crate::sync::api::{StatusSnapshot, Warning};

/// Returns a warning for each device that made mass changes.
pub(crate) fn warnings(snapshot: &StatusSnapshot, counts: impl Fn(&DeviceId) -> MassCounts) -> Vec<Warning> {
    snapshot.engine.mass_changes.iter().map(|change| {
        let known = snapshot.engine.peers.iter().find(|peer| peer.device == change.device);
        let name = known.map(|peer| peer.name.clone()).unwrap_or_default();
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let is_word = name.chars().all(is_plain) && name.starts_with(|c: char| c.is_ascii_alphanumeric());
        let typed = if is_word { name } else { change.device.short().to_hex() };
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

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use p2p_sync_core::engine::{MassChange, PeerStatus};

    use super::*;

    #[test]
    fn the_warning_has_a_command_that_is_safe_to_paste() {
        let mut snapshot = StatusSnapshot::starting("atlas".into(), "/srv".into(), SystemTime::UNIX_EPOCH);
        let [me, other] = [1, 2].map(|seed| DeviceId::new([seed; 32]));
        let change = |device| MassChange {
            device,
            count: 300,
            examples: Vec::new(),
        };
        snapshot.engine.device = Some(me);
        snapshot.engine.mass_changes = vec![change(other)];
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
    }
}
