//! The components that views are built from. `assets/style.css` has their styles.

pub(crate) mod assets;
pub(crate) mod forms;
mod icons;

pub(crate) mod pictures;
pub(crate) mod plain;
pub(crate) mod setting;

use maud::{Markup, html};

use p2p_sync_proto::v1::Action;
use p2p_sync_proto::words::{escape, escape_line};
use tonic::Status;

pub(crate) use self::forms::{beside, both, invalid, is_edited, original, remembered};
pub(crate) use self::icons::icon;
use crate::http::Reply;
use crate::http::response::error_text;

/// Marks a notice as a failure.
const FAILURE: &str = "Error: ";
const WARNING: &str = "Warning: ";

/// The colour and icon of a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mood {
    Well,
    Busy,
    /// Neither good nor bad, such as offline.
    Idle,
    /// Needs attention.
    Look,
    Bad,
}

impl Mood {
    pub(crate) const fn class(self) -> &'static str {
        match self {
            Self::Well => "well",
            Self::Busy => "busy",
            Self::Idle => "idle",
            Self::Look => "look",
            Self::Bad => "bad",
        }
    }

    pub(crate) const fn icon(self) -> &'static str {
        match self {
            Self::Well => "check",
            Self::Busy => "sync",
            Self::Idle => "info",
            Self::Look => "alert",
            Self::Bad => "error",
        }
    }
}

/// Returns a short state in its colour.
pub(crate) fn badge(mood: Mood, text: &str) -> Markup {
    html! { span class={ "badge " (mood.class()) } { (text) } }
}

/// Returns an icon on a coloured square.
pub(crate) fn tile(mood: Mood, name: &str) -> Markup {
    html! { span class={ "tile " (mood.class()) } { (icon(name)) } }
}

/// Returns a page's title, with a line below it unless `about` is empty, and its main buttons.
pub(crate) fn heading(title: &str, about: &str, actions: &Markup) -> Markup {
    html! {
        div.heading {
            div { h1 { (title) } @if !about.is_empty() { p { (about) } } }
            (acts(actions))
        }
    }
}

/// Returns an entry of a `ul.rows`.
pub(crate) fn row(tile: &Markup, content: &Markup, actions: &Markup) -> Markup {
    html! { li { (tile) div.row { div { (content) } (acts(actions)) } } }
}

/// Like [`row`], with details across its whole width.
pub(crate) fn detailed_row(tile: &Markup, title: &Markup, actions: &Markup, details: &Markup) -> Markup {
    html! { li { (tile) div.row { div { (title) } (acts(actions)) div.below { (details) } } } }
}

/// Returns an entry of a `ul.rows` with its name, state and menu on one line. The script finds the menu again by its `id`.
pub(crate) fn compact_row(id: &str, name: &str, to: &str, [tile, badge, menu, below]: [Markup; 4]) -> Markup {
    html! {
        li.compact {
            (tile)
            div.title { h3 { a href=(to) { (name) } } (badge) }
            details.file-menu name="file-menu" {
                summary.tool id={ "menu-" (id) } aria-label={ "Actions for " (name) } title="Pause, settings and more" { (icon("dots")) }
                div { (menu) }
            }
            div.below { (below) }
        }
    }
}

fn acts(actions: &Markup) -> Markup {
    html! { @if !actions.0.is_empty() { div.acts { (actions) } } }
}

/// Returns an entry of a `dl.stats`.
pub(crate) fn stat(name: &str, value: &str) -> Markup {
    html! { div { dt { (name) } dd { (value) } } }
}

/// Returns a page with one task, below the reason why its last attempt failed.
pub(crate) fn dialog(title: &str, error: Option<&Status>, content: &Markup) -> Markup {
    html! {
        div.narrow {
            @if let Some(error) = error { (notice(&failure(error))) }
            section { h1 { (title) } (content) }
        }
    }
}

/// Returns a [`dialog`] as a page with the same title.
pub(crate) fn dialog_page(
    title: &str,
    place: &'static str,
    error: Option<&Status>,
    content: &Markup,
) -> Reply {
    Reply::view(title, place, dialog(title, error, content))
}

/// Returns the buttons at the end of a dialog's form.
pub(crate) fn submit(label: &str, back: &str) -> Markup {
    html! { div.acts { button { (label) } a.button.quiet href=(back) { "Cancel" } } }
}

/// Like [`submit`], for a destructive action.
pub(crate) fn confirm(label: &str, back: &str) -> Markup {
    html! { div.acts { button.danger { (label) } a.button.quiet href=(back) { "Cancel" } } }
}

pub(crate) fn radio(name: &str, value: i32, is_checked: bool, label: &str, about: &str) -> Markup {
    html! {
        label.check {
            input type="radio" name=(name) value=(value) checked[is_checked];
            span { (label) " " span.hint { (about) } }
        }
    }
}

/// Returns the placeholder for an empty list.
pub(crate) fn empty(name: &str, title: &str, about: &str) -> Markup {
    html! { div.empty { (icon(name)) strong { (title) } p { (about) } } }
}

/// Returns the text of the notice about a failed action.
pub(crate) fn failure(status: &Status) -> String {
    let lines: Vec<String> = error_text(status)
        .lines()
        .map(|line| escape_line(line.as_bytes()))
        .collect();
    format!("{FAILURE}{}", lines.join("\n"))
}

pub(crate) fn warning(text: &str) -> String {
    format!("{WARNING}{}", text.trim_start_matches(WARNING))
}

/// Returns the banner with an action's result, which is a success unless it comes from [`failure`] or [`warning`].
pub(crate) fn notice(text: &str) -> Markup {
    let (mood, role, text) = match (text.strip_prefix(FAILURE), text.strip_prefix(WARNING)) {
        (Some(text), _) => (Mood::Bad, "alert", text),
        (_, Some(text)) => (Mood::Look, "alert", text),
        _ => (Mood::Well, "status", text),
    };
    html! {
        div class={ "notice " (mood.class()) } role=(role) {
            (icon(mood.icon()))
            div { @for line in text.lines() { p { (line) } } }
        }
    }
}

/// Returns actions that follow a sentence, with their commands set as code. The views show what a reference would.
pub(crate) fn actions<'a>(actions: impl IntoIterator<Item = &'a Action>, folder: Option<&str>) -> Markup {
    html! {
        @for action in actions.into_iter().filter(|it| !it.is_reference) {
            (action.separator()) (action.text)
            @if let Some(command) = action.command(folder) { ": " code { (command) } }
        }
    }
}

/// Returns one notice for the results of several changes.
pub(crate) fn summary(results: Vec<Result<String, Status>>) -> String {
    let failed = results.iter().filter(|it| it.is_err()).count();
    let lines: Vec<_> = results
        .into_iter()
        .map(|it| it.unwrap_or_else(|error| error_text(&error)))
        .collect();
    match failed {
        _ if lines.is_empty() => "Nothing was changed.".to_owned(),
        0 => lines.join("\n"),
        _ if failed < lines.len() => warning(&lines.join("\n")),
        _ => failure(&Status::aborted(lines.join("\n"))),
    }
}

fn anchor(title: &str) -> String {
    format!("section-{}", title.to_lowercase().replace(' ', "-"))
}

/// A section that cannot be loaded says why, so that the others stay usable in a failed folder.
pub(crate) fn section(title: &str, manual: &str, content: Result<Markup, Status>) -> Markup {
    let content =
        content.unwrap_or_else(|status| html! { p.faint { (escape(error_text(&status).as_bytes())) } });
    html! {
        section id=(anchor(title)) { div.heading { h2 { (title) } a href=(manual) aria-label={ "Help: " (title) } { "Help" } } (content) }
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_proto::action;

    use super::*;

    #[test]
    fn commands_are_code_and_everything_is_escaped() {
        let why = action::here("Run <b>", "why PATH").fill("PATH", "<a>");
        assert_eq!(
            actions(&[why, action::see("peers")], Some("work")).0,
            ". Run &lt;b&gt;: <code>syncctl --folder work why '&lt;a&gt;'</code>"
        );
    }
}
