//! The state of the folder's vault.

use maud::{Markup, html};
use p2p_sync_proto::v1::{self, VaultState};
use p2p_sync_proto::words::{counted, escape, size};

use crate::time;

const MAX_NAMED: usize = 5;

pub(crate) fn section(vault: &v1::Vault) -> Markup {
    html! {
        section {
            h2 { "Vault" }
            (facts(vault))
        }
    }
}

pub(crate) fn facts(vault: &v1::Vault) -> Markup {
    let why = match vault.lack_of_space.as_str() {
        "" => "They are excluded, ignored, unreadable or not yet downloaded on this device.".to_owned(),
        cause => format!("{}. Give the vault more space.", escape(cause.as_bytes())),
    };
    let names =
        |paths: &[Vec<u8>]| Vec::from_iter(paths.iter().take(MAX_NAMED).map(|it| escape(it))).join(", ");
    html! {
        dl.facts {
            dt { "Location" } dd { (escape(&vault.location)) }
            dt { "State" } dd { (state(vault)) }
            dt { "Last complete backup" } dd { (vault.complete_at.map_or_else(|| "None yet".to_owned(), time::local)) }
            @if let Some(read) = vault.read_at { dt { "Last read" } dd { (time::recent(read)) } }
            @for writer in &vault.writers {
                dt { "Last upload by " (escape(writer.name.as_bytes())) } dd { (time::recent(writer.uploaded_at.unwrap_or_default())) }
            }
            @if vault.size > 0 { dt { "Size" } dd { (size(vault.size)) } }
            @if !vault.missing.is_empty() { dt { "Missing" } dd { (names(&vault.missing)) @if vault.missing.len() > MAX_NAMED { " and more" } ". " (why) } }
            @if !vault.skipped.is_empty() { dt { "Old versions that did not fit" } dd { (names(&vault.skipped)) } }
        }
    }
}

fn state(vault: &v1::Vault) -> String {
    let name = match vault.state() {
        VaultState::Complete => "Up to date",
        VaultState::Pending => "An upload will start shortly",
        VaultState::Uploading => "Uploading",
        VaultState::Checking => "Checking",
        VaultState::Incomplete => "Incomplete",
        VaultState::Offline => "Offline",
        VaultState::Failed => "Failed",
        VaultState::Waiting => "Waiting",
        VaultState::Unspecified => "Unknown",
    };
    if let Some(since) = vault.offline_since {
        format!("{name} since {}", time::recent(since))
    } else if vault.bytes_total > 0 {
        format!(
            "{name}: {} of {}",
            size(vault.bytes_done),
            size(vault.bytes_total)
        )
    } else if vault.state() == VaultState::Incomplete && vault.missing_count > 0 {
        format!(
            "{name}: {} missing",
            counted(vault.missing_count, "file is", "files are")
        )
    } else if vault.reason.is_empty() {
        name.to_owned()
    } else {
        format!("{name}: {}", escape(vault.reason.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vault(state: VaultState) -> v1::Vault {
        v1::Vault {
            state: state.into(),
            missing_count: 2,
            ..Default::default()
        }
    }

    #[test]
    fn a_state_is_followed_by_its_own_details() {
        assert_eq!(
            state(&vault(VaultState::Incomplete)),
            "Incomplete: 2 files are missing"
        );
        let mut uploading = vault(VaultState::Uploading);
        assert_eq!(state(&uploading), "Uploading");
        (uploading.bytes_done, uploading.bytes_total) = (1, 2);
        assert_eq!(
            state(&uploading),
            format!("Uploading: {} of {}", size(1), size(2))
        );
        let (mut offline, since) = (vault(VaultState::Offline), prost_types::Timestamp::default());
        offline.offline_since = Some(since);
        assert_eq!(state(&offline), format!("Offline since {}", time::local(since)));
    }

    #[test]
    fn missing_files_are_named_with_their_cause_and_its_remedy() {
        let mut full = vault(VaultState::Incomplete);
        (full.missing, full.lack_of_space) = (vec!["film".into(), "talk".into()], "No space left".into());
        let page = facts(&full).0;
        assert!(
            page.contains("film, talk. No space left. Give the vault more space."),
            "{page}"
        );
    }

    #[test]
    fn a_location_and_a_reason_made_of_html_are_text() {
        let mut failed = vault(VaultState::Failed);
        (failed.location, failed.reason) = ("<script>".into(), "<script>".into());
        let page = section(&failed).0;
        assert_eq!(page.matches("&lt;script&gt;").count(), 2, "{page}");
        assert!(page.contains("None yet"), "{page}");
    }
}
