//! `syncctl conflict keep`.

use std::ffi::OsStr;
use std::path::Path;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::conflict::own_file;
use p2p_sync_proto::v1::settle_conflict_request::File;
use p2p_sync_proto::{reason, v1};
use serde::Serialize;

use super::{Named, is_copy, version, who};
use crate::args::KeepArgs;
use crate::client::Daemon;
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, unescape};
use crate::ui::Ui;
use crate::view::version::VersionJson;

/// Digits of an id that name a device.
const MIN_ID: usize = 4;

#[derive(Debug, Serialize)]
struct KeepJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    /// The version that is the file now.
    file: Option<VersionJson>,
    given_up: Vec<VersionJson>,
    own: Vec<OwnJson>,
}

#[derive(Debug, Serialize)]
struct OwnJson {
    #[serde(flatten)]
    path: JsonPath,
    version: VersionJson,
}

pub(super) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, wanted: KeepArgs) -> Result<(), Stop> {
    let named = Named::find(daemon, &wanted.path).await?;
    let chosen = match &wanted.version {
        Some(text) => Some(choose(&named, text)?),
        None => named.copies().find(|each| each.copy == named.path),
    };
    let chosen = chosen.filter(|each| is_copy(each));
    let file = chosen.filter(|_| !wanted.both);
    let is_own = |each: &v1::ConflictVersion| wanted.both && chosen.is_none_or(|chosen| chosen == each);
    let (own, rest): (Vec<_>, Vec<_>) = named.copies().partition(|each| is_own(each));
    let given_up: Vec<v1::PathVersion> = rest
        .into_iter()
        .filter(|each| file != Some(*each))
        .map(version)
        .collect();
    let request = v1::SettleConflictRequest {
        file: file.map(|each| File::Version(version(each).id)),
        give_up: given_up.iter().map(|version| version.id.clone()).collect(),
        own: own
            .iter()
            .map(|each| own_file(&named.conflict.path, &version(each)))
            .collect(),
        ..named.request()
    };
    let done = named.settle(daemon, request).await?;
    let path_of = |id: &str| {
        let made = done.own.iter().find(|made| made.version == id);
        made.map(|made| made.path.clone()).unwrap_or_default()
    };
    let own: Vec<(v1::PathVersion, Vec<u8>)> = own
        .into_iter()
        .map(version)
        .map(|version| (version.clone(), path_of(&version.id)))
        .collect();
    let now = file.or_else(|| named.file()).map(version);
    let replaced = file.and_then(|_| named.file()).map(version);
    let given_up: Vec<v1::PathVersion> = replaced.into_iter().chain(given_up).collect();
    let json = KeepJson {
        schema: "p2psync.conflict-keep/1",
        path: JsonPath::new(&named.conflict.path),
        file: now.as_ref().map(VersionJson::of),
        given_up: given_up.iter().map(VersionJson::of).collect(),
        own: own
            .iter()
            .map(|(version, path)| OwnJson {
                path: JsonPath::new(path),
                version: VersionJson::of(version),
            })
            .collect(),
    };
    ui.answer(&json, || render(&named, now.as_ref(), &own, &given_up))
}

fn render(
    named: &Named,
    now: Option<&v1::PathVersion>,
    own: &[(v1::PathVersion, Vec<u8>)],
    given_up: &[v1::PathVersion],
) -> String {
    let path = escape(&named.conflict.path);
    let mut lines = Vec::new();
    lines.extend(now.map(|now| format!("{path}: kept the version by {}", who(now))));
    for (version, path) in own {
        lines.push(format!("{}: kept the version by {}", escape(path), who(version)));
    }
    for version in given_up {
        lines.push(format!(
            "Discarded the version by {}\nTo restore it: {SYNCCTL} restore {} --version {}",
            who(version),
            named.file_again(),
            version.id
        ));
    }
    lines.join("\n")
}

/// Finds the version that is meant by its device, its person, its id, or the name of its copy.
fn choose<'n>(named: &'n Named, text: &OsStr) -> Result<&'n v1::ConflictVersion, Failure> {
    let typed = unescape(text.as_bytes());
    let file_name = Path::new(OsStr::from_bytes(&typed)).file_name();
    let is_it = |each: &&v1::ConflictVersion| {
        let version = version(each);
        let device = version.author.unwrap_or_default();
        let begins = |id: &str| typed.len() >= MIN_ID && id.as_bytes().starts_with(&typed);
        let copy = Path::new(OsStr::from_bytes(&each.copy)).file_name();
        // The copy of an SMB user's save is named after USER@DEVICE.
        let byline = format!("(conflict {},", String::from_utf8_lossy(&typed));
        (is_copy(each) && copy == file_name)
            || (typed.contains(&b'@') && copy.is_some_and(|copy| copy.to_string_lossy().contains(&byline)))
            || begins(&device.id)
            || begins(&version.id)
            || [device.name, device.person]
                .iter()
                .any(|name| !name.is_empty() && name.as_bytes() == typed)
    };
    let mut found = named.conflict.versions.iter().filter(is_it);
    let text = escape(&typed);
    let authors = named
        .conflict
        .versions
        .iter()
        .filter_map(|each| version(each).author);
    let similar = authors
        .flat_map(|device| [device.name, device.person])
        .map(|name| escape(name.as_bytes()))
        .find(|name| !name.is_empty() && name.to_lowercase() == text.to_lowercase());
    let suggestion = similar.map_or_else(String::new, |name| format!(". Did you mean '{name}'?"));
    let failure = match (found.next(), found.next()) {
        (Some(found), None) => return Ok(found),
        (None, _) => Failure::new(
            Exit::No,
            reason::NO_SUCH_VERSION,
            format!("No version by '{text}'{suggestion}"),
        ),
        (Some(_), Some(_)) => Failure::new(
            Exit::Usage,
            reason::AMBIGUOUS,
            format!("'{text}' matches several versions; give the name of the conflict copy"),
        ),
    };
    Err(failure.hint(format!(
        "list the versions: {SYNCCTL} conflict show {}",
        named.again
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_named_by_device_person_id_or_copy() {
        let copy = |id: &str, device: &str, copy: &str| v1::ConflictVersion {
            version: Some(v1::PathVersion {
                id: id.into(),
                author: Some(v1::Device {
                    id: "0b0b0b0b0b0b".into(),
                    name: device.into(),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            copy: copy.into(),
            ancestor: None,
        };
        let mut versions = vec![
            copy("0a0a0a0a-1-0", "anna", ""),
            copy("0b0b0b0b-2-0", "ben", "d/a (conflict 0b0b0b0b-2)"),
            copy("0c0c0c0c-3-0", "ben", "d/a (conflict 0c0c0c0c-3)"),
        ];
        let device = versions[0]
            .version
            .as_mut()
            .and_then(|version| version.author.as_mut());
        *device.unwrap() = v1::Device {
            id: "0a0a0a0a0a0a".into(),
            name: "anna".into(),
            person: "Anna B".into(),
            ..Default::default()
        };
        let named = Named {
            conflict: v1::Conflict {
                path: b"d/a".to_vec(),
                versions,
            },
            path: b"d/a".to_vec(),
            again: "a".into(),
        };
        let chosen = |text: &str| choose(&named, OsStr::new(text)).map(|each| version(each).id);
        for text in ["anna", "Anna B", "0a0a", "0a0a0a0a-1"] {
            assert_eq!(chosen(text).unwrap(), "0a0a0a0a-1-0", "{text}");
        }
        for text in [
            "a (conflict 0c0c0c0c-3)",
            "./d/a (conflict 0c0c0c0c-3)",
            "0c0c0c0c",
        ] {
            assert_eq!(chosen(text).unwrap(), "0c0c0c0c-3-0", "{text}");
        }
        assert_eq!(chosen("ben").unwrap_err().reason, reason::AMBIGUOUS);
        assert_eq!(
            chosen("Ben").unwrap_err().message,
            "No version by 'Ben'. Did you mean 'ben'?"
        );
        assert_eq!(chosen("cleo").unwrap_err().exit, Exit::No);
        assert_eq!(chosen("0a0").unwrap_err().exit, Exit::No);
    }
}
