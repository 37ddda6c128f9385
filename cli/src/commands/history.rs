//! `syncctl history`.

use std::ffi::OsString;

use p2p_sync_proto::v1::availability_service_client::AvailabilityServiceClient;
use p2p_sync_proto::{reason, v1};
use serde::Serialize;

use crate::client::{CALL_TIMEOUT, Client, Daemon, place};
use crate::exit::Stop;
use crate::text::layout::table;
use crate::text::program::{self, SYNCCTL};
use crate::text::{JsonPath, escape};
use crate::ui::Ui;
use crate::view::version::{VersionJson, author, size_or_kind, time};
use crate::view::{DeviceJson, role};

const UNKNOWN: &str = "unknown";

#[derive(Debug, Serialize)]
struct HistoryJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    versions: Vec<LocatedJson>,
    more: bool,
    unanswered: Vec<DeviceJson>,
}

#[derive(Debug, Serialize)]
struct LocatedJson {
    #[serde(flatten)]
    version: VersionJson,
    location: Option<&'static str>,
    held_by: Vec<DeviceJson>,
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    path: OsString,
    skip: u32,
    limit: u32,
) -> Result<(), Stop> {
    let path = place::of(daemon, &path).await?;
    let request = v1::GetHistoryRequest {
        path: path.clone(),
        skip,
        limit,
    };
    let call = async |mut client: Client| client.get_history(request).await;
    let page = daemon
        .call(CALL_TIMEOUT, call)
        .await
        .map_err(|failure| match failure.reason.as_str() {
            reason::NO_SUCH_VERSION => {
                failure.hint(format!("check the path, or list recent changes: {SYNCCTL} log"))
            }
            _ => failure,
        })?;
    let request = v1::LocateContentsRequest::of(&page.versions);
    let call = async |channel| {
        AvailabilityServiceClient::new(channel)
            .locate_contents(request)
            .await
    };
    // A caller who may only read is not allowed to ask the members.
    let found = daemon.call_on(CALL_TIMEOUT, call).await.unwrap_or_default();
    let versions = page.versions.iter().map(|version| {
        let holders = found.of(&version.content).into_iter().flat_map(|it| &it.holders);
        LocatedJson {
            version: VersionJson::of(version),
            location: location(version, &found),
            held_by: holders
                .filter_map(|it| it.device.clone().filter(is_member))
                .map(DeviceJson::from)
                .collect(),
        }
    });
    let json = HistoryJson {
        schema: "p2psync.history/1",
        path: JsonPath::new(&path),
        versions: versions.collect(),
        more: page.more,
        unanswered: found
            .unanswered
            .iter()
            .filter(|it| is_member(it))
            .cloned()
            .map(DeviceJson::from)
            .collect(),
    };
    ui.answer(&json, || render(&page, &found, skip))
}

/// The vault is a holder without an id.
const fn is_member(holder: &v1::Device) -> bool {
    !holder.id.is_empty()
}

/// Returns `None` for a version that has no content.
fn location(version: &v1::PathVersion, found: &v1::LocateContentsResponse) -> Option<&'static str> {
    let availability = found.of(&version.content).map(v1::ContentLocation::availability);
    let holders = found.of(&version.content).into_iter().flat_map(|it| &it.holders);
    Some(match (availability, version.at_hand()) {
        (None, v1::AtHand::Unspecified) => return None,
        (Some(v1::Availability::Here), _) | (None, v1::AtHand::Folder | v1::AtHand::Versions) => "here",
        (Some(v1::Availability::Elsewhere), _)
            if holders.filter_map(|it| it.device.as_ref()).any(is_member) =>
        {
            "elsewhere"
        }
        (Some(v1::Availability::Elsewhere), _) => "vault",
        (Some(v1::Availability::Gone), _) => "gone",
        _ => UNKNOWN,
    })
}

fn render(page: &v1::GetHistoryResponse, found: &v1::LocateContentsResponse, skip: u32) -> String {
    let heading = ["VERSION", "TIME", "AUTHOR", "ROLE", "SIZE", "STORED", ""];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(page.versions.iter().map(|version| row(version, found)));
    let mut text = table(&rows);
    if let Some(names) = found.unanswered_names()
        && page
            .versions
            .iter()
            .any(|it| location(it, found) == Some(UNKNOWN))
    {
        text.push_str(&format!(
            "{names} may have the unknown versions; see: {SYNCCTL} peers\n"
        ));
    }
    if page.more {
        let next = usize::try_from(skip)
            .unwrap_or(usize::MAX)
            .saturating_add(page.versions.len());
        text.push_str(&format!("For older versions, add --skip {next}\n"));
    }
    text
}

fn row(version: &v1::PathVersion, found: &v1::LocateContentsResponse) -> Vec<String> {
    let dash = || "-".to_owned();
    vec![
        version.id.clone(),
        time(version),
        author(version),
        match (&version.author, role(version.role_then())) {
            (None, _) => dash(),
            (Some(_), role) => role.unwrap_or("none").to_owned(),
        },
        size_or_kind(version),
        match found.of(&version.content).filter(|it| !it.holders.is_empty()) {
            Some(_) if location(version, found) == Some("vault") => "in the vault".to_owned(),
            Some(location) => format!("on {}", location.holder_names()),
            None => location(version, found).unwrap_or("-").to_owned(),
        },
        notes(version),
    ]
}

fn notes(version: &v1::PathVersion) -> String {
    let mut notes = Vec::new();
    if version.current {
        notes.push("current".to_owned());
    }
    if version.conflict {
        notes.push("conflict copy".to_owned());
    }
    if version.void {
        notes.push("unauthorized".to_owned());
    }
    if version.author.is_none() {
        notes.push("local version, never synced".to_owned());
    }
    if !version.moved.is_empty() {
        let to = version.kind() == v1::VersionKind::Deleted;
        notes.push(format!(
            "moved {} {}",
            if to { "to" } else { "from" },
            escape(&version.moved)
        ));
    }
    notes.extend(
        version
            .merge
            .as_ref()
            .map(|it| it.sentence(program::selected().as_deref())),
    );
    notes.join(", ")
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_version_is_one_line_whatever_its_author_and_path_are_called() {
        let version = v1::PathVersion {
            id: "3f2a0b0c-17-0".into(),
            author: Some(v1::Device {
                name: "lap\x1b[0mtop".into(),
                ..Default::default()
            }),
            time: Some(prost_types::Timestamp { seconds: 5, nanos: 7 }),
            kind: v1::VersionKind::File.into(),
            size: 2048,
            content: vec![0xab; 32],
            current: true,
            moved: b"a\nb".to_vec(),
            at_hand: v1::AtHand::Versions.into(),
            author_role: v1::Role::Viewer.into(),
            role_then: v1::Role::Editor.into(),
            ..Default::default()
        };
        let void = v1::PathVersion {
            role_then: v1::Role::Unspecified.into(),
            current: false,
            moved: Vec::new(),
            void: true,
            ..version.clone()
        };
        let page = v1::GetHistoryResponse {
            versions: vec![version, void],
            more: true,
        };
        assert_eq!(
            render(&page, &v1::LocateContentsResponse::default(), 3),
            "VERSION        TIME              AUTHOR         ROLE    SIZE     STORED\n\
             3f2a0b0c-17-0  1970-01-01 00:00  lap\\x1b[0mtop  editor  2.0 KiB  here    \
             current, moved from a\\x0ab\n\
             3f2a0b0c-17-0  1970-01-01 00:00  lap\\x1b[0mtop  none    2.0 KiB  here    \
             unauthorized\n\
             For older versions, add --skip 5\n"
        );
    }
}
