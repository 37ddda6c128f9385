//! `syncctl conflict show`.

use std::collections::BTreeMap;
use std::ffi::OsString;

use p2p_sync_proto::conflict::{Comparison, comparisons};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape_line;
use p2p_sync_texts::{diff, is_text};
use serde::Serialize;

use super::{ConflictJson, Named, render, who};
use crate::client::Daemon;
use crate::exit::Stop;
use crate::text::layout::wrap;
use crate::text::program::SYNCCTL;
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct ShownConflictJson {
    schema: &'static str,
    #[serde(flatten)]
    conflict: ConflictJson,
    differences: Vec<DifferenceJson>,
}

/// How two versions differ.
#[derive(Debug, Serialize)]
struct DifferenceJson {
    /// The id of the version before.
    from: String,
    /// The id of the version after.
    to: String,
    /// Whether `from` is the version that both came from.
    from_ancestor: bool,
    /// The lines, as a unified diff; `null` if they are no texts, or not at hand.
    diff: Option<String>,
}

struct Difference {
    comparison: Comparison,
    diff: Option<Vec<u8>>,
}

pub(super) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, path: OsString) -> Result<(), Stop> {
    let named = Named::find(daemon, &path).await?;
    let differences = differences(daemon, &named).await?;
    let json = ShownConflictJson {
        schema: "p2psync.conflict/1",
        conflict: ConflictJson::of(&named.conflict),
        differences: differences
            .iter()
            .map(|each| DifferenceJson {
                from: each.comparison.from.id.clone(),
                to: each.comparison.to.id.clone(),
                from_ancestor: each.comparison.from_ancestor,
                diff: each
                    .diff
                    .as_ref()
                    .map(|diff| String::from_utf8_lossy(diff).into_owned()),
            })
            .collect(),
    };
    if ui.json {
        return ui.answer(&json, String::new);
    }
    let mut text = wrap(&render(std::slice::from_ref(&named.conflict)), ui.width()).into_bytes();
    for each in &differences {
        text.push(b'\n');
        text.extend(describe(each, ui.is_terminal));
    }
    ui.bytes(&text)
}

/// Compares the file with each copy: both with what they came from, if that can be had.
async fn differences(daemon: &Daemon, named: &Named) -> Result<Vec<Difference>, Stop> {
    let mut texts = BTreeMap::new();
    let versions = named.conflict.versions.iter();
    for version in versions.flat_map(|each| each.version.iter().chain(&each.ancestor)) {
        if !texts.contains_key(&version.id) {
            texts.insert(version.id.clone(), named.read(daemon, version).await?);
        }
    }
    let text = |version: &v1::PathVersion| texts.get(&version.id).and_then(Option::as_deref);
    let found = comparisons(&named.conflict, |ancestor| text(ancestor).is_some());
    let differences = found.into_iter().map(|comparison| {
        let Comparison { from, to, .. } = &comparison;
        let both = text(from).zip(text(to));
        let both = both.filter(|(before, after)| is_text(before) && is_text(after));
        let diff = both.map(|(before, after)| diff(&who(from), &who(to), before, after));
        Difference { comparison, diff }
    });
    Ok(differences.collect())
}

fn describe(difference: &Difference, is_terminal: bool) -> Vec<u8> {
    let Difference { comparison, diff } = difference;
    let Comparison {
        from,
        to,
        from_ancestor,
    } = comparison;
    let (before, after) = (who(from), who(to));
    let mut text = if *from_ancestor {
        format!("Changes by {after}\nsince the common ancestor by {before}:\n")
    } else {
        format!(
            "The common ancestor is unavailable.\nComparing the file by {before}\nwith the copy by {after}:\n"
        )
    }
    .into_bytes();
    match diff {
        None => text.extend(format!("No diff: a version is binary, too large or unavailable.\nTo inspect it: {SYNCCTL} restore PATH --version V -o FILE\n").bytes()),
        Some(diff) if diff.is_empty() => text.extend(b"No differences\n"),
        Some(diff) if is_terminal => {
            // What another device wrote must not steer this terminal.
            for line in diff.split_inclusive(|byte| *byte == b'\n') {
                let line = line.strip_suffix(b"\n").unwrap_or(line);
                text.extend(escape_line(line).as_bytes());
                text.push(b'\n');
            }
        }
        Some(diff) => text.extend(diff),
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_of_another_device_does_not_steer_the_terminal() {
        let difference = Difference {
            comparison: Comparison {
                from: v1::PathVersion::default(),
                to: v1::PathVersion::default(),
                from_ancestor: true,
            },
            diff: Some(b"+a\\b\t\x1b[31m\n".to_vec()),
        };
        let shown = |is_terminal| String::from_utf8(describe(&difference, is_terminal)).unwrap();
        assert!(shown(true).ends_with("+a\\b\t\\x1b[31m\n"), "{}", shown(true));
        assert!(
            shown(false).ends_with("+a\\b\t\x1b[31m\n"),
            "a file gets the bytes"
        );
    }
}
