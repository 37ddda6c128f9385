//! `syncctl ignore`.

mod change;
mod forget;
mod resolve;
mod withdraw;
mod withheld;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::ignore_service_client::IgnoreServiceClient;
use serde::Serialize;

use crate::args::IgnoreCommand;
use crate::client::{CALL_TIMEOUT, Channel, Daemon, MAX_RESPONSE, place};
use crate::exit::Stop;
use crate::text::layout::table;
use crate::text::{JsonPath, escape, prose};
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct PatternsJson {
    schema: &'static str,
    patterns: Vec<PatternJson>,
}

#[derive(Debug, Serialize)]
struct PatternJson {
    text: String,
    source: &'static str,
    line: Option<u64>,
    #[serde(skip_serializing_if = "String::is_empty")]
    file: String,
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

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    command: Option<IgnoreCommand>,
) -> Result<(), Stop> {
    match command.unwrap_or(IgnoreCommand::List) {
        IgnoreCommand::List => {
            let patterns = patterns(daemon).await?;
            let json = PatternsJson {
                schema: "p2psync.ignore/1",
                patterns: patterns.iter().map(PatternJson::from).collect(),
            };
            ui.answer(&json, || list(&patterns))
        }
        IgnoreCommand::Test { paths } => {
            let mut request = v1::TestIgnoredRequest::default();
            for path in &paths {
                request.paths.push(place::of(daemon, path).await?);
            }
            let call = async |channel: Channel| {
                IgnoreServiceClient::new(channel)
                    .max_decoding_message_size(MAX_RESPONSE)
                    .test_ignored(request)
                    .await
            };
            let verdicts = daemon.call_on(CALL_TIMEOUT, call).await?.verdicts;
            let json = TestJson {
                schema: "p2psync.ignore_test/1",
                paths: verdicts.iter().map(VerdictJson::from).collect(),
            };
            ui.answer(&json, || {
                verdicts.iter().map(sentence).collect::<Vec<_>>().join("\n")
            })
        }
        IgnoreCommand::Forget { yes } => forget::run(daemon, ui, yes).await,
        IgnoreCommand::Withdraw { paths, missing, yes } => {
            withdraw::run(daemon, ui, &paths, missing, yes).await
        }
        IgnoreCommand::Withheld => withheld::list(daemon, ui).await,
        IgnoreCommand::Release { paths, .. } => withheld::release(daemon, ui, &paths).await,
        IgnoreCommand::Add(patterns) => change::add(daemon, ui, patterns).await,
        IgnoreCommand::Remove(patterns) => change::remove(daemon, ui, patterns).await,
    }
}

async fn patterns(daemon: &Daemon) -> Result<Vec<v1::IgnorePattern>, Stop> {
    let call = async |channel: Channel| {
        IgnoreServiceClient::new(channel)
            .list_ignore_patterns(v1::ListIgnorePatternsRequest {})
            .await
    };
    Ok(daemon.call_on(CALL_TIMEOUT, call).await?.patterns)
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
                v1::IgnoreSource::File => "file",
            },
            line: (pattern.line > 0).then_some(pattern.line),
            file: pattern.file.clone(),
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
        v1::IgnoreSource::File if pattern.line == 0 => prose(&pattern.file),
        v1::IgnoreSource::File => prose(&format!("{}:{}", pattern.file, pattern.line)),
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
                file: String::new(),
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
