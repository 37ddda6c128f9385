//! The sync state of a path, from the same answer as `syncctl why`.

use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1::{self, PathCause};
use p2p_sync_proto::words::{device_text, listed};

use crate::sections::ignore_rules;
use crate::state::Site;
use crate::state::changes::Withdrawn;
use crate::ui::Mood;

/// A busy folder's files are shown without a state after this time.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);

/// The start of every label of an ignored path.
pub(super) const IGNORED: &str = "Ignored";
pub(super) const EXCLUDED: &str = "Excluded";
pub(super) const UNREADABLE: &str = "Unreadable";
const NOT_SYNCED: &str = "Not synced";
const UP_TO_DATE_HERE: &str = "Up to date here";

#[derive(Debug)]
pub(super) struct State {
    pub(super) mood: Mood,
    pub(super) label: &'static str,
    /// May be empty.
    pub(super) detail: String,
    /// The file whose conflict this path is part of.
    pub(super) conflict: Option<Vec<u8>>,
}

impl State {
    /// Returns whether it is expected to change by itself.
    pub(super) fn is_transient(&self) -> bool {
        self.mood == Mood::Busy
            || (self.mood == Mood::Idle && [NOT_SYNCED, UP_TO_DATE_HERE].contains(&self.label))
    }
}

/// Returns `None` if the state is unknown. A directory that is in sync has none either, because its contents may not be.
pub(super) async fn of(site: &Site, path: &RelPath, is_dir: bool) -> Option<State> {
    let why = site.path_state(path.clone());
    let why = tokio::time::timeout(PATIENCE, why).await.ok()?.ok()?;
    if why.cause() == PathCause::Ignored
        && why.failure.is_empty()
        && let Some(rule) = ignore_rules::rule_of(site, path.as_bytes(), is_dir).await
    {
        let (label, note) = exposure(site, path).await;
        return Some(State {
            label,
            detail: format!("The ignore rule {rule} matches it.{note}"),
            ..describe(why)
        });
    }
    if why.cause() == PathCause::Deleted
        && !is_dir
        && let Some(how) = withdrawal(site, path).await
    {
        let (label, detail) = match how {
            Withdrawn::Lost => ("Lost", "Its author lost it, and no device has a copy."),
            _ => ("Withdrawn", "Its author has ignored it, and no longer shares it."),
        };
        return Some(State {
            label,
            detail: detail.to_owned(),
            ..describe(why)
        });
    }
    let is_plain = matches!(why.cause(), PathCause::InSync | PathCause::Unknown) && why.copies.is_empty();
    (!(is_dir && is_plain)).then(|| describe(why))
}

async fn versions(site: &Site, path: &RelPath) -> Vec<v1::PathVersion> {
    let request = v1::GetHistoryRequest {
        path: path.as_bytes().to_vec(),
        ..Default::default()
    };
    let history = site.rpcs.control().get_history(request).await;
    history.map(|it| it.into_inner().versions).unwrap_or_default()
}

async fn withdrawal(site: &Site, path: &RelPath) -> Option<Withdrawn> {
    let versions = versions(site, path).await;
    Withdrawn::of_version(&site.rpcs, &versions.first()?.id).await
}

/// Returns the label of an ignored path, and what other devices have of it.
async fn exposure(site: &Site, path: &RelPath) -> (&'static str, &'static str) {
    let versions = versions(site, path).await;
    let (status, mut authors) = (site.status(), versions.iter().flat_map(|it| &it.author));
    if !versions
        .iter()
        .any(|it| it.current && it.kind() != v1::VersionKind::Deleted)
    {
        (IGNORED, "")
    } else if status.peers.is_none_or(|peers| peers.total == 0) {
        (
            "Ignored, name not hidden",
            " A device that joins would see its name; see Settings.",
        )
    } else if authors.any(|author| status.device.iter().any(|own| own.id == author.id)) {
        (
            "Ignored, others may have it",
            " This device does not send your changes. To take the file back from devices that have it, withdraw it in Settings.",
        )
    } else {
        (IGNORED, " Other devices keep their copies.")
    }
}

/// Asks the connected members to verify their copies of a file.
pub(super) async fn copies(site: &Site, path: &[u8]) -> Result<Markup, tonic::Status> {
    let request = v1::WhyRequest { path: path.to_vec() };
    let holders = site.rpcs.control().why(request).await?.into_inner().holders;
    let peers = site.peers().into_iter();
    let offline = peers.filter(|it| {
        it.role() != v1::Role::Unspecified
            && !matches!(it.state(), v1::PeerState::Connected | v1::PeerState::ThisDevice)
    });
    Ok(html! {
        @if holders.is_empty() { p { "No other device could be asked." } }
        @for device in offline.filter_map(|it| it.device) { p { (device_text(&device)) ": not checked, because it is not connected" } }
        @for copy in holders {
            p {
                (copy.device.as_ref().map(device_text).unwrap_or_default()) ": "
                @match copy.state() {
                    v1::CopyState::Verified => "has a verified copy",
                    v1::CopyState::Unverified => "has a copy, which was not verified",
                    v1::CopyState::Damaged => "its copy is damaged",
                    v1::CopyState::LeftOut => "no synced copy, because it ignores or excludes the file",
                    v1::CopyState::Unspecified => "no answer",
                    _ => "does not have this version",
                }
            }
        }
    })
}

fn describe(why: v1::WhyResponse) -> State {
    let conflict = match (why.copy_of.is_empty(), why.copies.is_empty()) {
        (false, _) => Some(why.copy_of.clone()),
        (true, false) => Some(why.path.clone()),
        (true, true) => None,
    };
    let lacking = listed(why.behind.iter().chain(&why.offline).map(device_text).collect());
    let lacking = lacking.map(|names| format!("This version may not have reached {names} yet."));
    let (mood, label, detail) = match why.cause() {
        _ if !why.failure.is_empty() => (Mood::Bad, "Not syncing", &*why.failure),
        PathCause::InSync if !why.copy_of.is_empty() => (Mood::Look, "Conflict copy", ""),
        PathCause::InSync if conflict.is_some() => (Mood::Look, "Conflict", ""),
        PathCause::InSync => match &lacking {
            Some(detail) => (Mood::Idle, UP_TO_DATE_HERE, &**detail),
            None => (
                Mood::Well,
                "Synced",
                "All devices that sync this file have this version.",
            ),
        },
        PathCause::Ignored => (Mood::Idle, EXCLUDED, ""),
        PathCause::LocalOnly => (Mood::Look, "Only here", ""),
        PathCause::Unreadable => (Mood::Bad, UNREADABLE, ""),
        PathCause::NeedsLock => (Mood::Look, "Needs a lock", "Lock it to send the change."),
        PathCause::DeletionHeld => (
            Mood::Look,
            "Deletion paused",
            "Confirm or undo it under Activity.",
        ),
        PathCause::JoinHeld => (Mood::Look, "Differs", "Choose a version under Activity."),
        PathCause::Deleted => (Mood::Idle, "Deleted", ""),
        _ if why.paused => (Mood::Idle, "Paused", ""),
        PathCause::Parked if why.reason.is_empty() => (Mood::Busy, "Retrying", ""),
        PathCause::Parked => (Mood::Look, "Not synced", ""),
        PathCause::NoSource => (Mood::Look, "Unavailable", "No connected device has this version."),
        PathCause::Unknown | PathCause::Starting | PathCause::Unspecified => (Mood::Idle, NOT_SYNCED, ""),
        PathCause::Publishing | PathCause::Leased => (Mood::Busy, "Sending", ""),
        _ if why.removal => (Mood::Busy, "Deleting", ""),
        PathCause::Waiting => (Mood::Busy, "Queued", ""),
        PathCause::Fetching | PathCause::Queued | PathCause::Installing => (Mood::Busy, "Downloading", ""),
    };
    State {
        mood,
        label,
        detail: if detail.is_empty() { &why.reason } else { detail }.to_owned(),
        conflict,
    }
}
