//! `syncctl ignore`.

mod forget;
mod withdraw;
mod withheld;

use std::path::Path;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::ignore_service_client::IgnoreServiceClient;
use serde::Serialize;

use crate::args::{IgnoreCommand, Patterns};
use crate::client::{Channel, MAX_RESPONSE};
use crate::exit::{Exit, Failure};
use crate::output::{JsonPath, Stop, escape, prose, shell, table};
use crate::{CALL_TIMEOUT, Session, place, queries, recorded};

#[derive(Debug, Serialize)]
struct ListJson {
    schema: &'static str,
    patterns: Vec<PatternJson>,
}

#[derive(Debug, Serialize)]
struct PatternJson {
    text: String,
    source: &'static str,
    line: Option<u64>,
}

#[derive(Debug, Serialize)]
struct TestJson {
    schema: &'static str,
    paths: Vec<VerdictJson>,
}

#[derive(Debug, Serialize)]
struct VerdictJson {
    #[serde(flatten)]
    path: JsonPath,
    ignored: bool,
    pattern: Option<PatternJson>,
}

#[derive(Debug, Serialize)]
struct ChangeJson {
    schema: &'static str,
    changed: bool,
}

pub(crate) async fn run(session: &mut Session<'_>, command: Option<IgnoreCommand>) -> Result<(), Stop> {
    match command.unwrap_or(IgnoreCommand::List) {
        IgnoreCommand::List => {
            let request = v1::ListIgnorePatternsRequest {};
            let call = async |channel: Channel| {
                IgnoreServiceClient::new(channel)
                    .list_ignore_patterns(request)
                    .await
            };
            let patterns = session.call_on(CALL_TIMEOUT, call).await?.patterns;
            let json = ListJson {
                schema: "p2psync.ignore/1",
                patterns: patterns.iter().map(PatternJson::from).collect(),
            };
            session.out.answer(&json, || list(&patterns))
        }
        IgnoreCommand::Test { paths } => {
            let mut request = v1::TestIgnoredRequest::default();
            for path in &paths {
                request.paths.push(place::of(session, path).await?);
            }
            let call = async |channel: Channel| {
                IgnoreServiceClient::new(channel)
                    .max_decoding_message_size(MAX_RESPONSE)
                    .test_ignored(request)
                    .await
            };
            let verdicts = session.call_on(CALL_TIMEOUT, call).await?.verdicts;
            let json = TestJson {
                schema: "p2psync.ignore_test/1",
                paths: verdicts.iter().map(VerdictJson::from).collect(),
            };
            session.out.answer(&json, || {
                verdicts.iter().map(sentence).collect::<Vec<_>>().join("\n")
            })
        }
        IgnoreCommand::Forget { yes } => forget::run(session, yes).await,
        IgnoreCommand::Withdraw { paths, missing, yes } => withdraw::run(session, &paths, missing, yes).await,
        IgnoreCommand::Withheld => withheld::list(session).await,
        IgnoreCommand::Release { paths, .. } => withheld::release(session, &paths).await,
        IgnoreCommand::Add(Patterns { patterns, group }) => {
            let mut synced = Vec::new();
            if patterns.iter().any(|pattern| pattern.starts_with('/')) {
                synced = crate::folders::fetch(session, true)
                    .await
                    .unwrap_or_default()
                    .folders;
            }
            patterns
                .iter()
                .try_for_each(|pattern| refuse_full_path(pattern, &synced))?;
            let request = v1::ChangeIgnorePatternsRequest {
                of_group: group,
                add: patterns,
                remove: Vec::new(),
            };
            change(
                session,
                request,
                "Added to the ignore list; rescanning the folder",
            )
            .await
        }
        IgnoreCommand::Remove(Patterns { patterns, group }) => {
            let request = v1::ChangeIgnorePatternsRequest {
                of_group: group,
                add: Vec::new(),
                remove: patterns,
            };
            change(
                session,
                request,
                "Removed from the ignore list; rescanning the folder",
            )
            .await
        }
    }
}

/// A leading slash anchors a pattern at the folder's root, so the full path of a synced file would match nothing.
fn refuse_full_path(pattern: &str, synced: &[v1::Folder]) -> Result<(), Failure> {
    let path = Path::new(pattern);
    // A read-only folder has no marker.
    let is_listed = |dir: &Path| {
        synced
            .iter()
            .any(|folder| folder.path == dir.as_os_str().as_encoded_bytes())
    };
    let is_folder = |dir: &&Path| {
        dir.is_absolute() && dir.parent().is_some() && (dir.join(".p2p-sync").is_dir() || is_listed(dir))
    };
    let Some(folder) = path.ancestors().skip(1).find(is_folder) else {
        return Ok(());
    };
    let below = Path::new("/").join(path.strip_prefix(folder).unwrap_or(path));
    let quoted = |path: &Path| shell(path.as_os_str().as_encoded_bytes());
    let text = format!("{pattern} is a full path, but patterns are relative to the folder");
    let hint = format!(
        "use: syncctl --sync-dir {} ignore add {}",
        quoted(folder),
        quoted(&below)
    );
    Err(Failure::new(Exit::Usage, "BAD_PATH", text).hint(hint))
}

async fn change(
    session: &mut Session<'_>,
    request: v1::ChangeIgnorePatternsRequest,
    done: &str,
) -> Result<(), Stop> {
    let (of_group, removes) = (request.of_group, !request.remove.is_empty());
    let call = async |channel: Channel| {
        IgnoreServiceClient::new(channel)
            .change_ignore_patterns(request)
            .await
    };
    let changed = session.call_on(CALL_TIMEOUT, call).await?.changed;
    let warnings = queries::status(session).await.unwrap_or_default().warnings;
    for warning in warnings.iter().filter(|it| it.code == "BAD_PATTERN") {
        session.warn(&prose(&warning.message));
    }
    if changed && !removes {
        recorded::warn(session).await;
        withdraw::warn(session).await;
    }
    let schema = "p2psync.ignore_change/1";
    session.out.answer(&ChangeJson { schema, changed }, || {
        let whose = if of_group { "the group" } else { "this device" };
        match (changed, removes) {
            (true, _) => done.to_owned(),
            (false, false) => format!("Nothing to do: already in {whose}'s ignore list"),
            (false, true) => format!("Nothing to do: {whose} has no such pattern; see: syncctl ignore list"),
        }
    })
}

impl From<&v1::IgnorePattern> for PatternJson {
    fn from(pattern: &v1::IgnorePattern) -> Self {
        Self {
            text: pattern.text.clone(),
            source: match pattern.source() {
                v1::IgnoreSource::Unspecified => "unknown",
                v1::IgnoreSource::BuiltIn => "built_in",
                v1::IgnoreSource::Configuration => "configuration",
                v1::IgnoreSource::Group => "group",
                v1::IgnoreSource::Device => "device",
            },
            line: (pattern.line > 0).then_some(pattern.line),
        }
    }
}

impl From<&v1::IgnoreVerdict> for VerdictJson {
    fn from(verdict: &v1::IgnoreVerdict) -> Self {
        Self {
            path: JsonPath::new(&verdict.path),
            ignored: verdict.ignored,
            pattern: verdict.pattern.as_ref().map(PatternJson::from),
        }
    }
}

/// Returns where a pattern can be changed.
fn source(pattern: &v1::IgnorePattern) -> String {
    match pattern.source() {
        v1::IgnoreSource::Unspecified => "unknown".to_owned(),
        v1::IgnoreSource::BuiltIn => "built in".to_owned(),
        v1::IgnoreSource::Configuration => "configuration, [folder] ignore".to_owned(),
        v1::IgnoreSource::Group => format!("the group, .p2psyncignore:{}", pattern.line),
        v1::IgnoreSource::Device => format!("this device, .p2p-sync/ignore:{}", pattern.line),
    }
}

fn list(patterns: &[v1::IgnorePattern]) -> String {
    let heading = vec!["PATTERN".to_owned(), "SOURCE".to_owned()];
    let rows = patterns
        .iter()
        .map(|pattern| vec![escape(pattern.text.as_bytes()), source(pattern)]);
    table(&std::iter::once(heading).chain(rows).collect::<Vec<_>>())
}

fn sentence(verdict: &v1::IgnoreVerdict) -> String {
    let path = escape(&verdict.path);
    let by = verdict
        .pattern
        .as_ref()
        .map(|pattern| format!("{} ({})", escape(pattern.text.as_bytes()), source(pattern)));
    match (verdict.ignored, by) {
        (true, Some(by)) => format!("{path} is ignored: {by}"),
        (true, None) => format!("{path} is ignored"),
        (false, Some(by)) => format!("{path} is not ignored: {by}"),
        (false, None) => format!("{path} is not ignored: no pattern matches"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pattern_that_decides_is_named_with_its_place() {
        let mut verdict = v1::IgnoreVerdict {
            path: b"build/a.o".to_vec(),
            ignored: true,
            pattern: Some(v1::IgnorePattern {
                text: "build/".to_owned(),
                source: v1::IgnoreSource::Group.into(),
                line: 3,
            }),
        };
        let text = "build/a.o is ignored: build/ (the group, .p2psyncignore:3)";
        assert_eq!(sentence(&verdict), text);
        assert_eq!(
            serde_json::to_string(&VerdictJson::from(&verdict)).unwrap(),
            r#"{"path":"build/a.o","path_hex":null,"ignored":true,"pattern":{"text":"build/","source":"group","line":3}}"#
        );
        verdict.pattern = None;
        verdict.ignored = false;
        assert_eq!(sentence(&verdict), "build/a.o is not ignored: no pattern matches");
    }
}
