//! A vault as text and JSON.

use p2p_sync_proto::v1::{Vault, VaultState, VaultWriter};
use serde_json::{Value, json};

use crate::exit::{Exit, Failure};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, counted, escape, number, prose, size, when};

/// The missing files that an error names.
const MAX_NAMED: usize = 5;

pub(crate) fn why_missing() -> String {
    format!(
        "they are excluded, ignored, unreadable or not yet downloaded on this device; see: {SYNCCTL} why FILE"
    )
}

const fn state_name(state: VaultState) -> &'static str {
    match state {
        VaultState::Unspecified => "unknown",
        VaultState::Complete => "complete",
        VaultState::Pending => "pending",
        VaultState::Uploading => "uploading",
        VaultState::Checking => "checking",
        VaultState::Incomplete => "incomplete",
        VaultState::Offline => "offline",
        VaultState::Failed => "failed",
        VaultState::Waiting => "waiting",
    }
}

/// Returns the state with its progress or reason.
pub(crate) fn state(vault: &Vault) -> String {
    let detail = match vault.offline_since {
        Some(since) => format!(" since {}", when::local(since)),
        None if vault.bytes_total > 0 => {
            format!(" {} of {}", size(vault.bytes_done), size(vault.bytes_total))
        }
        None if !vault.reason.is_empty() => format!(": {}", prose(&vault.reason)),
        None => String::new(),
    };
    format!("{}{detail}", state_name(vault.state()))
}

pub(crate) fn last_complete(vault: &Vault) -> String {
    vault.complete_at.map_or_else(|| "never".to_owned(), when::local)
}

/// Returns the line in `syncctl status`. The reason of a failure is among the problems there.
pub(crate) fn summary(vault: &Vault) -> String {
    let (location, last) = (escape(&vault.location), last_complete(vault));
    let read = vault.read_at.zip(vault.writers.first());
    let read = read.map(|(time, latest)| format!("; read {}: {}", when::local(time), writer(latest)));
    let state = match vault.state() {
        VaultState::Complete => format!("{location}, complete as of {last}"),
        VaultState::Failed => format!("{location}, failed; last complete: {last}"),
        _ => format!("{location}, {}; last complete: {last}", state(vault)),
    };
    state + &read.unwrap_or_default()
}

pub(crate) fn writer(writer: &VaultWriter) -> String {
    let time = when::local(writer.uploaded_at.unwrap_or_default());
    format!("{} last uploaded {time}", escape(writer.name.as_bytes()))
}

/// Describes what the vault has and this device cannot apply.
pub(crate) fn unapplied(vault: &Vault) -> Option<String> {
    match (vault.locked_count, vault.waiting_count) {
        (0, 0) => None,
        (0, events) => Some(format!(
            "{} for earlier ones",
            counted(events, "event waits", "events wait")
        )),
        (objects, _) => Some(format!(
            "{} a key that this device lacks",
            counted(objects, "object needs", "objects need")
        )),
    }
}

/// Names the first missing files, and counts the rest.
pub(crate) fn missing(vault: &Vault, most: usize) -> Vec<String> {
    let mut names: Vec<_> = vault.missing.iter().take(most).map(|path| escape(path)).collect();
    let more = vault.missing_count.saturating_sub(names.len() as u64);
    names.extend((more > 0).then(|| format!("and {} more", number(more))));
    names
}

/// Fails unless the vault holds every current file.
pub(crate) fn require_complete(vault: &Vault) -> Result<(), Failure> {
    let (text, hint) = match vault.missing_count {
        _ if vault.state() == VaultState::Complete => return Ok(()),
        count if !vault.lack_of_space.is_empty() => {
            let (files, names) = (
                counted(count, "file", "files"),
                missing(vault, MAX_NAMED).join(", "),
            );
            (
                format!(
                    "The backup lacks {files}: {names}. {}",
                    prose(&vault.lack_of_space)
                ),
                format!("give the vault more space, or free some: {SYNCCTL} vault prune"),
            )
        }
        0 => (
            format!("The backup is {}", state(vault)),
            format!("see: {SYNCCTL} status"),
        ),
        count => {
            let (files, names) = (counted(count, "file", "files"), missing(vault, MAX_NAMED));
            let text = format!("The backup lacks {files} that no copy here can supply");
            let reason = Some(prose(&vault.reason)).filter(|it| !it.is_empty());
            let also = reason.map(|reason| format!("; {reason}")).unwrap_or_default();
            (format!("{text}: {}{also}", names.join(", ")), why_missing())
        }
    };
    Err(Failure::new(Exit::No, "VAULT_INCOMPLETE", text).hint(hint))
}

pub(crate) fn to_json(vault: &Vault) -> Value {
    let time = |time: Option<prost_types::Timestamp>| time.map(|time| time.to_string());
    let writer =
        |it: &VaultWriter| json!({ "id": it.id, "name": it.name, "uploaded_at": time(it.uploaded_at) });
    json!({
        "location": JsonPath::new(&vault.location),
        "endpoint": Some(&vault.endpoint).filter(|endpoint| !endpoint.is_empty()),
        "read_at": time(vault.read_at),
        "writers": vault.writers.iter().map(writer).collect::<Vec<_>>(),
        "waiting_count": vault.waiting_count,
        "locked_count": vault.locked_count,
        "state": state_name(vault.state()),
        "reason": Some(&vault.reason).filter(|reason| !reason.is_empty()),
        "added_at": time(vault.added_at),
        "complete_at": time(vault.complete_at),
        "stale": vault.stale,
        "offline_since": time(vault.offline_since),
        "size": vault.size,
        "prunable": vault.prunable,
        "prune_obstacle": Some(&vault.prune_obstacle).filter(|it| !it.is_empty()),
        "purge_obstacle": Some(&vault.purge_obstacle).filter(|it| !it.is_empty()),
        "lack_of_space": Some(&vault.lack_of_space).filter(|it| !it.is_empty()),
        "skipped": vault.skipped.iter().map(|path| JsonPath::new(path)).collect::<Vec<_>>(),
        "bytes_done": vault.bytes_done,
        "bytes_total": vault.bytes_total,
        "missing_count": vault.missing_count,
        "missing": vault.missing.iter().map(|path| JsonPath::new(path)).collect::<Vec<_>>(),
        "damaged_count": vault.damaged_count,
    })
}
