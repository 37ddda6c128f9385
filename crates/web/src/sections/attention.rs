//! Presents a folder's findings, each with a button that leads to its remedy.

use maud::{Markup, html};
use p2p_sync_proto::findings::{Code, Entry, Kind, is_about_absence};
use p2p_sync_proto::v1::{self, FailureKind};
use p2p_sync_proto::words::{counted, escape_line};

use super::manual;
use crate::auth::Visitor;
use crate::paths::{DEVICE, MOVE, OPEN_QUESTIONS, REVERTED};
use crate::state::Now;
use crate::ui::{self, Mood};

/// The part of Activity that has the prompts.
pub(crate) enum Questions {
    /// They could not be loaded, so their findings stand in for them.
    Unknown,
    /// The browser has them already. Comparing the versions of conflicts is expensive.
    Unchanged,
    Changed(Markup),
}

fn mood(finding: &v1::Finding) -> Mood {
    match (Kind::of(finding), finding.severity()) {
        _ if is_about_absence(finding) => Mood::Idle,
        (Kind::Problem, v1::Severity::Error) if !is_question(&finding.code) => Mood::Bad,
        (Kind::Problem, _) => Mood::Look,
        (_, v1::Severity::Ok) => Mood::Well,
        _ => Mood::Idle,
    }
}

/// Returns whether a finding is answered by a prompt in the Activity view.
pub(crate) fn is_question(code: &str) -> bool {
    Entry::of(code).button.is_some_and(|(to, _)| to == OPEN_QUESTIONS)
}

/// Returns a finding's row. A button replaces the commands of its fix.
pub(crate) fn finding(
    visitor: &Visitor,
    title: Option<&str>,
    finding: &v1::Finding,
    failure: FailureKind,
) -> Markup {
    let failure = (finding.code == Code::FOLDER_FAILED).then_some(failure);
    let remedy = match failure {
        Some(FailureKind::Restored) => Some((MOVE, "Finish restore")),
        Some(FailureKind::Gone | FailureKind::Replaced) => Some((MOVE, "Locate folder")),
        // A row without a title is in the Activity view already.
        _ => Entry::of(&finding.code)
            .button
            .filter(|(to, _)| *to != "/" || title.is_some()),
    };
    let mood = mood(finding);
    let text = match finding.code == Code::LOCKS_UNAVAILABLE {
        true => format!("{}. You can still edit files that need no lock.", finding.message),
        false => finding.message.clone(),
    };
    // The device's settings explain themselves, and a temporary failure ends with its own advice.
    let needs_advice = remedy.is_none_or(|(to, _)| to != DEVICE) && failure != Some(FailureKind::Temporary);
    let has_view = Entry::of(&finding.code).button.is_some();
    let actions = finding
        .actions
        .iter()
        .filter(|it| needs_advice && (it.arguments.is_empty() || !has_view));
    let button = html! {
        @if let Some((to, label)) = remedy {
            a.button.quiet[mood != Mood::Look] href=(if to == DEVICE { to.to_owned() } else { visitor.at(to) }) { (label) }
        } @else if !finding.code.is_empty() {
            a.button.quiet href=(manual::link(visitor, "troubleshooting.md#status-warnings")) { "Help" }
        }
    };
    let content = html! {
        @if let Some(title) = title { strong { (title) } }
        p.text { (escape_line(text.as_bytes())) (ui::actions(actions, visitor.name.as_deref())) }
    };
    ui::row(&ui::tile(mood, mood.icon()), &content, &button)
}

/// Returns a banner about undone edits. Sync works, but the user may still think that they were saved.
pub(crate) fn reverted(visitor: &Visitor, folder: Option<&str>, now: &Now) -> Markup {
    let count = now.overview.reverted_edits.len() as u64;
    html! {
        @if count > 0 {
            p.notice.look {
                a href=(visitor.at(REVERTED)) {
                    (counted(count, "edit of yours was undone", "edits of yours were undone"))
                    @if let Some(folder) = folder { " in " (folder) }
                }
            }
        }
    }
}

/// Returns the section with these rows; nothing if there are none. Those about offline devices are not urgent.
pub(crate) fn section(rows: &[Markup], is_urgent: bool) -> Markup {
    html! {
        @if !rows.is_empty() {
            section.attention[is_urgent] {
                h2 { @if is_urgent { "Needs attention" } @else { "While devices are offline" } } ul.rows { @for row in rows { (row) } } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_dropped_only_if_a_button_replaces_it() {
        let shown = |code: &str| {
            let conflicts = v1::Finding {
                code: code.to_owned(),
                message: "2 conflicts".to_owned(),
                actions: Code::CONFLICTS.actions(),
                ..v1::Finding::default()
            };
            finding(&Visitor::default(), None, &conflicts, FailureKind::Unspecified).0
        };
        assert!(shown("CONFLICTS").contains(">2 conflicts</p>"));
        assert!(shown("UNKNOWN").contains("syncctl conflict"));
    }
}
