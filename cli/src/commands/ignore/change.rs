//! `syncctl ignore add` and `syncctl ignore remove`.

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::ignore_match_service_client::IgnoreMatchServiceClient;
use p2p_sync_proto::v1::ignore_service_client::IgnoreServiceClient;
use p2p_sync_proto::words::counted;
use serde::Serialize;

use super::resolve::{Resolver, Rule, select_folder};
use super::withdraw;
use crate::args::Patterns;
use crate::client::{CALL_TIMEOUT, Channel, Daemon, queries};
use crate::exit::Stop;
use crate::text::program::{self, SYNCCTL};
use crate::text::prose;
use crate::ui::Ui;
use crate::workflows::recorded;

const SCHEMA: &str = "p2psync.ignore_change/1";

#[derive(Debug, Serialize)]
struct PatternChangeJson<'a> {
    schema: &'static str,
    changed: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    patterns: Vec<AddedJson<'a>>,
}

#[derive(Debug, Serialize)]
struct AddedJson<'a> {
    text: &'a str,
    /// `None` if not all files were counted.
    files: Option<u64>,
}

pub(super) async fn add(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    Patterns { patterns, group }: Patterns,
) -> Result<(), Stop> {
    let daemon = &select_folder(daemon, &patterns);
    let resolver = Resolver::new(daemon).await?;
    let rules: Vec<Rule> = patterns
        .iter()
        .map(|typed| resolver.rule(typed))
        .collect::<Result<_, _>>()?;
    let patterns: Vec<String> = rules.iter().map(|rule| rule.text.clone()).collect();
    let request = v1::ChangeIgnorePatternsRequest {
        of_group: group,
        add: patterns.clone(),
        remove: Vec::new(),
    };
    let changed = send(daemon, ui, request).await?;
    if changed {
        recorded::warn(daemon, ui).await;
        withdraw::warn(daemon, ui).await;
    }
    let call = async |channel: Channel| {
        IgnoreMatchServiceClient::new(channel)
            .count_matches(v1::CountMatchesRequest {
                patterns,
                with_unignored: false,
            })
            .await
    };
    // The rules are stored, so a failed count must not fail the command.
    let found = daemon
        .call_on(CALL_TIMEOUT, call)
        .await
        .unwrap_or_default()
        .matches;
    let added = rules
        .iter()
        .enumerate()
        .map(|(at, rule)| (rule, found.get(at).copied().unwrap_or_default()));
    let patterns = added.clone().map(|(rule, found)| AddedJson {
        text: &rule.text,
        files: found.complete.then_some(found.files),
    });
    let json = PatternChangeJson {
        schema: SCHEMA,
        changed,
        patterns: patterns.collect(),
    };
    ui.answer(&json, || {
        let mut lines = vec![match changed {
            true => "Added to the ignore list; rescanning the folder".to_owned(),
            false => format!("Nothing to do: already in {}'s ignore list", whose(group)),
        }];
        lines.extend(added.map(|(rule, found)| format!("  {}", prose(&describe(rule, found)))));
        lines.join("\n")
    })
}

pub(super) async fn remove(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    Patterns { patterns, group }: Patterns,
) -> Result<(), Stop> {
    let daemon = &select_folder(daemon, &patterns);
    let resolver = Resolver::new(daemon).await?;
    let listed = super::patterns(daemon).await?;
    let source = if group {
        v1::IgnoreSource::Group
    } else {
        v1::IgnoreSource::Device
    };
    // A line that is listed as typed is the one meant, even if the rule that corrects it exists too.
    let line = |typed: String| match resolver.rule(&typed) {
        Ok(rule) if !listed.iter().any(|it| it.source() == source && it.text == typed) => rule.text,
        _ => typed,
    };
    let request = v1::ChangeIgnorePatternsRequest {
        of_group: group,
        add: Vec::new(),
        remove: patterns.into_iter().map(line).collect(),
    };
    let changed = send(daemon, ui, request).await?;
    let json = PatternChangeJson {
        schema: SCHEMA,
        changed,
        patterns: Vec::new(),
    };
    ui.answer(&json, || match changed {
        true => "Removed from the ignore list; rescanning the folder".to_owned(),
        false => format!(
            "Nothing to do: {} has no such pattern; see: {SYNCCTL} ignore list",
            whose(group)
        ),
    })
}

const fn whose(group: bool) -> &'static str {
    if group { "the group" } else { "this device" }
}

/// Changes the rules and warns about the bad ones; returns whether anything changed.
async fn send(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    request: v1::ChangeIgnorePatternsRequest,
) -> Result<bool, Stop> {
    let call = async |channel: Channel| {
        IgnoreServiceClient::new(channel)
            .change_ignore_patterns(request)
            .await
    };
    let changed = daemon.call_on(CALL_TIMEOUT, call).await?.changed;
    let warnings = queries::status(daemon).await.unwrap_or_default().warnings;
    for warning in warnings.iter().filter(|it| it.code == Code::BAD_PATTERN) {
        ui.warn(&program::explain(&warning.parts()));
    }
    Ok(changed)
}

fn describe(Rule { text, reading }: &Rule, found: v1::PatternMatches) -> String {
    let files = counted(found.files, "file", "files");
    let what = match (found.files, found.complete) {
        (0, true) if found.has_directory => "a directory with no files yet".to_owned(),
        (0, true) => "nothing yet".to_owned(),
        (0, false) => "an unknown number of files".to_owned(),
        (_, true) => files,
        (_, false) => format!("at least {files}"),
    };
    let reading = reading.as_ref().map(|it| format!(" ({it})"));
    format!("{text} matches {what}{}", reading.unwrap_or_default())
}
