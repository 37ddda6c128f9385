//! The check of the folder's vault.

use std::time::SystemTime;

use p2p_sync_proto::findings::{Code, of_warning};
use p2p_sync_proto::v1::{self, Finding};
use p2p_sync_proto::words::{counted, span};

use super::Check;
use crate::sync::health::{VaultReport, VaultState};

const CODES: [Code; 4] = [
    Code::VAULT_FAILED,
    Code::VAULT_STALE,
    Code::VAULT_DAMAGED,
    Code::VAULT_UNREADABLE,
];

/// Returns the vault's status warnings as findings of this check, or else the age of its last complete backup.
pub(super) fn check(vault: &VaultReport, warnings: &[v1::Warning], now: SystemTime) -> Vec<Finding> {
    let check = Check("vault");
    let own = warnings
        .iter()
        .filter(|warning| CODES.iter().any(|code| warning.code == *code));
    let problems = Vec::from_iter(own.map(|warning| Finding {
        check: check.0.to_owned(),
        ..of_warning(warning)
    }));
    if !problems.is_empty() {
        return problems;
    }
    let age = |time| span(now.duration_since(time).unwrap_or_default().as_secs());
    let location = &vault.location;
    let mut summary = match vault.complete_at {
        Some(time) => format!("The last complete backup to {location} was {} ago", age(time)),
        None => format!("No backup to {location} is complete yet"),
    };
    match (&vault.state, vault.missing.0) {
        (VaultState::Offline(since), _) => summary += &format!("; it has been offline for {}", age(*since)),
        (VaultState::Incomplete(Some(why)), _) => summary += &format!("; {why}"),
        (_, 0) => {}
        (_, count) => summary += &format!("; it lacks {}", counted(count, "file", "files")),
    }
    vec![match vault.complete_at {
        Some(_) => check.ok(summary),
        None => check.skipped(summary),
    }]
}
