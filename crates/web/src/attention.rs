//! Presents a folder's warnings, each with a button that leads to its remedy.

use maud::{Markup, html};
use p2p_sync_daemon_api::status::split_advice;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;

use super::admin::{HEALTH, LOCKS, MEMBERS, SETTINGS};
use super::frame::QUESTIONS;
use super::sessions::Visitor;
use super::ui::{self, Mood};

/// Returns the view in which a warning can be resolved, and the label of its button.
pub(super) fn remedy(code: &str) -> Option<(&'static str, &'static str)> {
    Some(match code {
        "JOIN_REQUESTED"
        | "DELETIONS_HELD"
        | "MASS_CHANGES"
        | "MASS_CHANGE_APPLIED"
        | "JOIN_HELD"
        | "CONFLICTS" => (QUESTIONS, "Review"),
        "SEND_ONLY_DIFFERS" => ("/override", "Review"),
        "RECOVERY_UNREAD" => ("/recovery", "Back up"),
        "LONE_OWNER" | "ALL_PEERS_OFFLINE" | "DEVICE_ABSENT" | "RELAY_DOWN" => (MEMBERS, "Members"),
        "FILES_WITHHELD" => (SETTINGS, "Review"),
        "LOCK_BROKEN" => (LOCKS, "Locks"),
        "LEAVE_UNFINISHED" => ("/leave-group", "Finish"),
        _ => return None,
    })
}

/// Returns a warning's message, without the commands if a button replaces them.
pub(super) fn text(warning: &v1::Warning) -> String {
    let message = match remedy(&warning.code) {
        Some(_) => split_advice(&warning.code, &warning.message).0,
        None => warning.message.clone(),
    };
    escape(message.as_bytes())
}

/// Returns a warning's row. `folder` names its folder among others.
pub(super) fn warning(visitor: &Visitor, folder: Option<&str>, mood: Mood, warning: &v1::Warning) -> Markup {
    let button = match remedy(&warning.code) {
        Some((to, label)) => html! { a.button.quiet[mood != Mood::Look] href=(visitor.at(to)) { (label) } },
        None => html! { a.button.quiet href=(visitor.at(HEALTH)) { "Details" } },
    };
    row(folder, mood, &text(warning), &button)
}

pub(super) fn row(folder: Option<&str>, mood: Mood, text: &str, button: &Markup) -> Markup {
    let content = html! {
        @if let Some(folder) = folder { strong { (folder) } }
        p.text { (ui::message(text)) }
    };
    ui::row(&ui::tile(mood, mood.icon()), &content, button)
}

/// Returns the section with these rows; nothing if there are none.
pub(super) fn section(rows: &[Markup]) -> Markup {
    html! {
        @if !rows.is_empty() {
            section.attention { h2 { "Needs attention" } ul.rows { @for row in rows { (row) } } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_dropped_only_if_a_button_replaces_it() {
        let shown = |code: &str| {
            text(&v1::Warning {
                code: code.to_owned(),
                message: "2 conflicts; to resolve, run: syncctl conflict".to_owned(),
            })
        };
        assert_eq!(shown("CONFLICTS"), "2 conflicts");
        assert!(shown("UNKNOWN").ends_with("syncctl conflict"));
    }
}
