//! Presents a folder's findings, each with a button that leads to its remedy.

use maud::{Markup, html};
use p2p_sync_proto::findings::{Kind, is_about_absence, sentence};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape_line};

use super::manual;
use crate::auth::Visitor;
use crate::paths::{
    DEVICE, FORGET, IGNORE_RULES, LOCKING, LOCKS, MEMBERS, MOVE, OLD_VERSIONS, QUESTIONS, REVERTED, WITHDRAW,
};
use crate::state::Now;
use crate::state::failure::RESTORED;
use crate::ui::{self, Mood};

/// Returns the view in which a finding can be resolved, and the label of its button.
fn remedy(code: &str) -> Option<(&'static str, &'static str)> {
    Some(match code {
        "JOIN_REQUESTED"
        | "DELETIONS_HELD"
        | "MASS_CHANGES"
        | "MASS_CHANGE_APPLIED"
        | "JOIN_HELD"
        | "FILES_WITHHELD"
        | "CONFLICTS" => (QUESTIONS, "Review"),
        "SEND_ONLY_DIFFERS" => ("/override", "Review"),
        "RECOVERY_UNREAD" => ("/recovery", "Back up"),
        "LONE_OWNER" | "ALL_PEERS_OFFLINE" | "DEVICE_ABSENT" | "PAUSED_ELSEWHERE" | "BLOCKED_ELSEWHERE"
        | "RELAY_DOWN" => (MEMBERS, "Members"),
        "PORT_UNAVAILABLE" | "NOT_LISTENING" | "WEB_UNAVAILABLE" => (DEVICE, "Device settings"),
        "DEVICE_PAUSED" => (MEMBERS, "Resume\u{2026}"),
        "BAD_PATTERN" | "PATTERN_MOVED" => (IGNORE_RULES, "Edit rules"),
        // Its conflict is what Pending counts.
        "SAVED_UNDER_LOCK" => ("/questions#", "Compare"),
        "RECOVERY_MISSING" => ("/recovery/new", "Create one"),
        "CHANGES_LOST" => ("/log", "Show the log"),
        "FILES_REMOVED" => ("/deleted", "Show deleted files"),
        "FILES_REVERTED" => ("/questions#", "Review"),
        "EDIT_REVERTED" => (REVERTED, "Get it back"),
        "PATH_STUCK" => ("/#stuck", "Show why"),
        "FOLDER_FAILED" | "DEVICE_REMOVED" | "JOIN_QUEUED" | "FOLDER_PAUSED" => ("/", "Overview"),
        "DISK_FULL" | "DISK_LOW" => (OLD_VERSIONS, "Free space"),
        "SAVES_NOT_KEPT" | "SHORT_RETENTION" => (OLD_VERSIONS, "Change"),
        "LOCK_BROKEN" | "LOCKS_UNAVAILABLE" => (LOCKS, "Locks"),
        "LOCKS_BLOCKED" | "VOTER_REMOVED" => (LOCKING, "Lock settings"),
        "IGNORED_BUT_RECORDED" => (FORGET, "Keep private\u{2026}"),
        "IGNORED_BUT_QUEUED" => (WITHDRAW, "Withdraw\u{2026}"),
        "LOCAL_ONLY" => ("/files", "Show files"),
        "LEAVE_UNFINISHED" => ("/leave-group", "Finish"),
        _ => return None,
    })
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

/// Returns whether a finding is answered in the Pending view.
pub(super) fn is_question(code: &str) -> bool {
    remedy(code).is_some_and(|(to, _)| to == QUESTIONS)
}

/// Returns a finding's row. A button replaces the commands of its fix.
pub(crate) fn finding(visitor: &Visitor, title: Option<&str>, finding: &v1::Finding) -> Markup {
    let remedy = match finding.fix.contains("syncctl folder move") {
        true if finding.message.contains(RESTORED) => Some((MOVE, "Finish restore")),
        true => Some((MOVE, "Locate folder")),
        // A row without a title is on the overview already.
        false => remedy(&finding.code).filter(|(to, _)| *to != "/" || title.is_some()),
    };
    let mood = mood(finding);
    let text = match remedy {
        // The daemon counts attempts, so one new file can be several changes.
        _ if finding.code == "CHANGES_REJECTED"
            && let Some((_, why)) = finding.message.split_once(": ") =>
        {
            format!("Changes made here are not sent, because {why}")
        }
        _ if finding.code == "LOCKS_UNAVAILABLE" => {
            format!("{}. You can still edit files that need no lock.", finding.message)
        }
        Some((to, _)) if to == DEVICE || finding.fix.contains("syncctl ") => finding.message.clone(),
        // Such a message ends with its own advice.
        _ if finding.code == "FOLDER_FAILED" && finding.message.contains(" resumes ") => {
            finding.message.clone()
        }
        _ => sentence(finding),
    };
    let button = html! {
        @if let Some((to, label)) = remedy {
            a.button.quiet[mood != Mood::Look] href=(if to == DEVICE { to.to_owned() } else { visitor.at(to) }) { (label) }
        } @else if !finding.code.is_empty() {
            a.button.quiet href=(manual::link(visitor, "troubleshooting.md#status-warnings")) { "Help" }
        }
    };
    row(title, mood, &escape_line(text.as_bytes()), &button)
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

fn row(folder: Option<&str>, mood: Mood, text: &str, button: &Markup) -> Markup {
    let content = html! {
        @if let Some(folder) = folder { strong { (folder) } }
        p.text { (ui::message(text)) }
    };
    ui::row(&ui::tile(mood, mood.icon()), &content, button)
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
            let warning = v1::Warning {
                code: code.to_owned(),
                message: "2 conflicts; to resolve, run: syncctl conflict".to_owned(),
            };
            finding(
                &Visitor::default(),
                None,
                &p2p_sync_proto::findings::of_warning(&warning),
            )
            .0
        };
        assert!(shown("CONFLICTS").contains(">2 conflicts</p>"));
        assert!(shown("UNKNOWN").contains("syncctl conflict"));
    }
}
