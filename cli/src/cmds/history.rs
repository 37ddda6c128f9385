//! `syncctl history`.

use std::ffi::OsString;

use p2p_sync_proto::{reason, v1};
use serde::Serialize;

use crate::cmds::conflict::MergeJson;
use crate::cmds::place;
use crate::output::{JsonPath, Stop, escape, hex, or_null, size, table};
use crate::view::{DeviceJson, device_text, role};
use crate::{CALL_TIMEOUT, Client, Session, when};

#[derive(Debug, Serialize)]
struct Json {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    versions: Vec<VersionJson>,
    more: bool,
}

/// One version as JSON.
#[derive(Debug, Serialize)]
pub(crate) struct VersionJson {
    id: String,
    author: Option<DeviceJson>,
    author_role: Option<&'static str>,
    role_then: Option<&'static str>,
    void: bool,
    time: Option<String>,
    kind: &'static str,
    size: u64,
    #[serde(serialize_with = "null_if_empty")]
    content: String,
    target: Option<JsonPath>,
    mode: String,
    mtime_ns: i64,
    current: bool,
    conflict: bool,
    moved: Option<JsonPath>,
    at_hand: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    merge: Option<MergeJson>,
}

fn null_if_empty<S: serde::Serializer>(text: &str, to: S) -> Result<S::Ok, S::Error> {
    or_null(text, to)
}

impl VersionJson {
    pub(crate) fn of(version: &v1::PathVersion) -> Self {
        let bytes = |bytes: &[u8]| Some(JsonPath::new(bytes)).filter(|_| !bytes.is_empty());
        Self {
            id: version.id.clone(),
            author: version.author.clone().map(DeviceJson::from),
            author_role: role(version.author_role()),
            role_then: role(version.role_then()),
            void: version.void,
            time: version.time.map(|time| time.to_string()),
            kind: kind(version.kind()),
            size: version.size,
            content: hex(&version.content),
            target: bytes(&version.target),
            mode: format!("{:04o}", version.mode),
            mtime_ns: version.mtime_ns,
            current: version.current,
            conflict: version.conflict,
            moved: bytes(&version.moved),
            at_hand: at_hand(version.at_hand()),
            merge: version.merge.as_ref().map(MergeJson::of),
        }
    }
}

pub(crate) async fn run(
    session: &mut Session<'_>,
    path: OsString,
    skip: u32,
    limit: u32,
) -> Result<(), Stop> {
    let path = place::of(session, &path).await?;
    let request = v1::GetHistoryRequest {
        path: path.clone(),
        skip,
        limit,
    };
    let call = async |mut client: Client| client.get_history(request).await;
    let page = session
        .call(CALL_TIMEOUT, call)
        .await
        .map_err(|failure| match failure.reason.as_str() {
            reason::NO_SUCH_VERSION => failure.hint("check the path, or list recent changes: syncctl log"),
            _ => failure,
        })?;
    let json = Json {
        schema: "p2psync.history/1",
        path: JsonPath::new(&path),
        versions: page.versions.iter().map(VersionJson::of).collect(),
        more: page.more,
    };
    session.out.answer(&json, || render(&page, skip))
}

fn render(page: &v1::GetHistoryResponse, skip: u32) -> String {
    let heading = ["VERSION", "TIME", "AUTHOR", "ROLE", "SIZE", "STORED", ""];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(page.versions.iter().map(row));
    let mut text = table(&rows);
    if page.more {
        let next = usize::try_from(skip)
            .unwrap_or(usize::MAX)
            .saturating_add(page.versions.len());
        text.push_str(&format!("For older versions, add --skip {next}\n"));
    }
    text
}

fn row(version: &v1::PathVersion) -> Vec<String> {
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
        stored(version).to_owned(),
        notes(version),
    ]
}

/// Returns the size of a file, or the type of any other version.
pub(crate) fn size_or_kind(version: &v1::PathVersion) -> String {
    match version.kind() {
        v1::VersionKind::File => size(version.size),
        other => kind(other).to_owned(),
    }
}

/// Returns whether this device has the contents of a version.
pub(crate) fn stored(version: &v1::PathVersion) -> &'static str {
    match version.at_hand() {
        v1::AtHand::Unspecified => "-",
        v1::AtHand::Folder | v1::AtHand::Versions => "yes",
        v1::AtHand::No => "no",
    }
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
    notes.extend(version.merge.as_ref().map(v1::Merge::sentence));
    notes.join(", ")
}

/// Returns when a version was written.
pub(crate) fn time(version: &v1::PathVersion) -> String {
    version.time.map(when::local).unwrap_or_default()
}

/// Returns who wrote a version.
pub(crate) fn author(version: &v1::PathVersion) -> String {
    match &version.author {
        None => "-".to_owned(),
        Some(device) => device_text(device),
    }
}

pub(crate) const fn kind(kind: v1::VersionKind) -> &'static str {
    match kind {
        v1::VersionKind::Unspecified => "unknown",
        v1::VersionKind::File => "file",
        v1::VersionKind::Directory => "directory",
        v1::VersionKind::Link => "link",
        v1::VersionKind::Deleted => "deleted",
    }
}

const fn at_hand(at_hand: v1::AtHand) -> Option<&'static str> {
    match at_hand {
        v1::AtHand::Unspecified => None,
        v1::AtHand::Folder => Some("folder"),
        v1::AtHand::Versions => Some("versions"),
        v1::AtHand::No => Some("no"),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_example_chooses_the_versions_whose_bytes_are_here() {
        let mut command = crate::args::Cli::command();
        let history = command.find_subcommand_mut("history").unwrap();
        let help = history.get_after_help().unwrap().to_string();
        for (place, is_here) in [
            (v1::AtHand::Folder, true),
            (v1::AtHand::Versions, true),
            (v1::AtHand::No, false),
        ] {
            let chosen = format!(".at_hand == {:?}", at_hand(place).unwrap());
            assert_eq!(help.contains(&chosen), is_here, "{chosen}");
        }
    }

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
            render(&page, 3),
            "VERSION        TIME              AUTHOR         ROLE    SIZE     STORED\n\
             3f2a0b0c-17-0  1970-01-01 00:00  lap\\x1b[0mtop  editor  2.0 KiB  yes     \
             current, moved from a\\x0ab\n\
             3f2a0b0c-17-0  1970-01-01 00:00  lap\\x1b[0mtop  none    2.0 KiB  yes     \
             unauthorized\n\
             For older versions, add --skip 5\n"
        );
    }
}
