//! Versions of a path, as text and JSON.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::text::{JsonPath, hex, or_null, size, when};
use crate::view::{DeviceJson, device_text, role};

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
        let bytes = |bytes: &[u8]| (!bytes.is_empty()).then(|| JsonPath::new(bytes));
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

/// Returns the size of a file, or the type of any other version.
pub(crate) fn size_or_kind(version: &v1::PathVersion) -> String {
    match version.kind() {
        v1::VersionKind::File => size(version.size),
        v1::VersionKind::Deleted if !version.moved.is_empty() => "moved".to_owned(),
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

/// A merge in the JSON of `status`, `log`, `history` and `why`.
#[derive(Debug, Serialize)]
pub(crate) struct MergeJson {
    #[serde(flatten)]
    path: JsonPath,
    version: String,
    kind: &'static str,
    authors: Vec<DeviceJson>,
    parents: Vec<String>,
    device: Option<DeviceJson>,
    time: Option<String>,
    undo: Option<String>,
}

impl MergeJson {
    pub(crate) fn of(merge: &v1::Merge) -> Self {
        Self {
            path: JsonPath::new(&merge.path),
            version: merge.version.clone(),
            kind: match merge.kind() {
                v1::MergeKind::Unspecified => "unknown",
                v1::MergeKind::Lines => "lines",
                v1::MergeKind::Program => "program",
                v1::MergeKind::Manual => "manual",
                v1::MergeKind::Undo => "undo",
            },
            authors: merge.authors.iter().cloned().map(DeviceJson::from).collect(),
            parents: merge.parents.clone(),
            device: merge.device.clone().map(DeviceJson::from),
            time: merge.time.map(|time| time.to_string()),
            undo: merge.undo().and_then(|it| it.command(None)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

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
}
