//! `syncctl wait --for in-sync` and `--for connected`, which need only the status stream.

use std::cell::RefCell;

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::watch_response::Change;

use crate::client::{Channel, Client};
use crate::exit::{Exit, Failure};
use crate::text::program::{self, SYNCCTL};
use crate::view::is_ejected;
use crate::workflows::part::too_large;

/// What is waited for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    /// See [`crate::args::Awaited::InSync`].
    InSync,
    /// See [`crate::args::Awaited::Connected`].
    Connected,
}

/// Returns the answer for people when it is so; `None` if the daemon ends the stream before.
pub(super) async fn watch(
    channel: Channel,
    condition: Condition,
    missing: &RefCell<String>,
) -> Result<Option<String>, Failure> {
    let mut stream = Client::new(channel)
        .watch(v1::WatchRequest {})
        .await?
        .into_inner();
    while let Some(message) = stream.message().await? {
        let Some(Change::Status(status)) = message.change else {
            continue;
        };
        if let Some(failure) = hopeless(condition, &status) {
            return Err(failure);
        }
        if is_met(condition, &status) {
            let answer = match condition {
                Condition::InSync => "in-sync",
                Condition::Connected => "connected",
            };
            return Ok(Some(answer.to_owned()));
        }
        missing.replace(what_is_missing(condition, &status).to_owned());
    }
    Ok(None)
}

/// Returns why waiting is pointless: the state is not reached without an action of the user.
pub(super) fn hopeless(condition: Condition, status: &v1::Status) -> Option<Failure> {
    let folder = status.folder.as_ref()?;
    let refused = status.warning(Code::JOIN_FAILED);
    let (reason, text, hint) = match (folder.state(), condition) {
        (v1::FolderState::Starting, Condition::InSync) => {
            let text = refused?.parts().text(program::selected().as_deref());
            ("JOIN_FAILED", text, format!("see: {SYNCCTL} status"))
        }
        (v1::FolderState::Syncing, Condition::InSync) => return too_large(status),
        (v1::FolderState::Failed, _) => {
            let text = format!("Sync has stopped: {}", folder.failure);
            ("FOLDER_FAILED", text, format!("see: {SYNCCTL} status"))
        }
        (v1::FolderState::Removed, _) => {
            let text = "This device is no longer a member of the group".to_owned();
            (
                "REMOVED",
                text,
                format!("ask for a new ticket, then: {SYNCCTL} join TICKET"),
            )
        }
        (v1::FolderState::Paused, Condition::InSync) if is_ejected(status) => (
            "PAUSED",
            "The folder is ejected".to_owned(),
            format!("mount its disk again, or if it is still mounted: {SYNCCTL} resume"),
        ),
        (v1::FolderState::Paused, Condition::InSync) => (
            "PAUSED",
            "Sync is paused".to_owned(),
            format!("to continue: {SYNCCTL} resume"),
        ),
        _ => return None,
    };
    Some(Failure::new(Exit::No, reason, text).hint(hint))
}

/// Returns the condition that is missing for a state.
fn what_is_missing(condition: Condition, status: &v1::Status) -> &'static str {
    let state = status.folder.as_ref().map(v1::FolderStatus::state);
    match (condition, state) {
        (Condition::Connected, _) => "no other device is connected",
        (Condition::InSync, _) if is_queued(status) => "the device that offered the folder is offline",
        (Condition::InSync, Some(v1::FolderState::Starting)) => "the group's file list has not arrived yet",
        (Condition::InSync, Some(v1::FolderState::Scanning)) => "the folder is being scanned",
        (Condition::InSync, _) => "changes are still being synced",
    }
}

fn is_queued(status: &v1::Status) -> bool {
    status.has_warning(Code::JOIN_QUEUED)
}

fn is_met(condition: Condition, status: &v1::Status) -> bool {
    match condition {
        Condition::InSync if is_queued(status) => false,
        Condition::InSync => status
            .folder
            .as_ref()
            .is_some_and(|f| f.state() == v1::FolderState::InSync && f.files_needed == 0),
        Condition::Connected => status.peers.is_some_and(|p| p.connected > 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_sync_means_that_nothing_is_needed() {
        let status = |state: v1::FolderState, files_needed, connected| v1::Status {
            folder: Some(v1::FolderStatus {
                state: state.into(),
                files_needed,
                ..Default::default()
            }),
            peers: Some(v1::PeerCounts { total: 3, connected }),
            ..Default::default()
        };
        assert!(is_met(Condition::InSync, &status(v1::FolderState::InSync, 0, 0)));
        assert!(!is_met(Condition::InSync, &status(v1::FolderState::InSync, 1, 0)));
        assert!(!is_met(
            Condition::InSync,
            &status(v1::FolderState::Syncing, 0, 0)
        ));
        assert!(!is_met(Condition::InSync, &v1::Status::default()));
        assert!(is_met(
            Condition::Connected,
            &status(v1::FolderState::Syncing, 0, 1)
        ));
        assert!(!is_met(
            Condition::Connected,
            &status(v1::FolderState::InSync, 0, 0)
        ));
    }

    #[test]
    fn what_never_comes_is_not_waited_for() {
        let reason = |condition, state: v1::FolderState| {
            let folder = v1::FolderStatus {
                state: state.into(),
                ..Default::default()
            };
            let status = v1::Status {
                folder: Some(folder),
                ..Default::default()
            };
            hopeless(condition, &status).map(|failure| failure.reason)
        };
        let removed = Some("REMOVED".to_owned());
        assert_eq!(reason(Condition::InSync, v1::FolderState::Removed), removed);
        assert_eq!(reason(Condition::Connected, v1::FolderState::Removed), removed);
        let paused = Some("PAUSED".to_owned());
        assert_eq!(reason(Condition::InSync, v1::FolderState::Paused), paused);
        assert_eq!(reason(Condition::Connected, v1::FolderState::Paused), None);
        assert_eq!(reason(Condition::InSync, v1::FolderState::Syncing), None);
    }
}
