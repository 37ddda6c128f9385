//! Warnings about mass changes: those that await confirmation, unexpected ones that were applied, and reverts.

use p2p_sync_core::engine::MassReport;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::{counted, escape, typed_device, undo_id};

use crate::sync::api::{StatusSnapshot, Warning, warning};

/// Returns a warning for each mass change that needs attention.
pub(crate) fn warnings(snapshot: &StatusSnapshot, reports: &[MassReport]) -> Vec<Warning> {
    let urgent = reports
        .iter()
        .filter(|it| it.listed.is_none() || it.is_unexpected);
    let files = urgent.map(|it| (it.device, (it.counts.deletions, it.counts.rewrites), it.listed));
    files
        .map(|(device, counts, listed)| warning(snapshot, device, counts, listed.map(|(id, _)| id)))
        .chain(reports.iter().find_map(|it| reverted(snapshot, it)))
        .collect()
}

fn reverted(snapshot: &StatusSnapshot, report: &MassReport) -> Option<Warning> {
    let files = counted(report.reverts.filter(|_| !report.is_unexpected)?, "file", "files");
    let (named, typed) = names(snapshot, report.device);
    let undo = undo_id(&typed, report.listed.map(|(id, _)| id));
    let warning = warning!(
        FILES_REVERTED,
        "{named} returned {files} to earlier contents, as copying a backup over them does"
    );
    Some(warning.fill("CHANGE", &undo).fill("DEVICE", &typed))
}

/// Returns the name of a device for reading, and the one for typing.
fn names(snapshot: &StatusSnapshot, device: DeviceId) -> (String, String) {
    let known = snapshot.engine.peers.iter().find(|peer| peer.device == device);
    let typed = typed_device(known.map_or("", |peer| &peer.name), &device.short().to_hex());
    let named = match known.filter(|peer| !peer.name.is_empty()) {
        Some(peer) => escape(peer.name.as_bytes()),
        None => typed.clone(),
    };
    (named, typed)
}

fn warning(snapshot: &StatusSnapshot, device: DeviceId, counts: (u64, u64), listed: Option<u64>) -> Warning {
    let (named, typed) = names(snapshot, device);
    let deletions = counted(counts.0, "deletion", "deletions");
    let rewrites = counted(counts.1, "rewrite", "rewrites");
    let changes = match counts {
        (_, 0) => deletions,
        (0, _) => rewrites,
        _ => format!("{deletions} and {rewrites}"),
    };
    let (code, state) = match listed {
        Some(_) => (Code::MASS_CHANGE_APPLIED, "were applied"),
        None if counts.0 + counts.1 == 1 => (Code::MASS_CHANGES, "awaits confirmation"),
        None => (Code::MASS_CHANGES, "await confirmation"),
    };
    Warning::new(code, format!("{changes} from {named} {state}"))
        .fill("CHANGE", &undo_id(&typed, listed))
        .fill("DEVICE", &typed)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use p2p_sync_core::engine::PeerStatus;

    use super::*;

    #[test]
    fn the_warning_has_a_command_that_is_safe_to_paste() {
        let mut snapshot = StatusSnapshot::starting("atlas".into(), "/srv".into(), SystemTime::UNIX_EPOCH);
        let [me, other] = [1, 2].map(|seed| DeviceId::new([seed; 32]));
        let text = |snapshot: &StatusSnapshot| warning(snapshot, other, (300, 0), None).text();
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
        snapshot.engine.peers[0].name = "my laptop".into();
        let spaced = text(&snapshot);
        assert!(
            spaced.starts_with("300 deletions from my laptop") && spaced.contains("confirm-deletes 02020202")
        );
        let own = warning(&snapshot, me, (300, 0), Some(7)).text();
        assert!(
            own.starts_with("300 deletions from 01010101") && own.contains("undo 0101010101010101@7"),
            "{own}"
        );
    }
}
