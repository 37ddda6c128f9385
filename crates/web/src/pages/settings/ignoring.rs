//! Lists, adds and removes ignore rules.

pub(crate) mod editor;
mod preview;
pub(crate) mod recorded;
pub(crate) mod withdrawal;

use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_daemon_api::matches::{self, Matches};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::{self, IgnoreSource};
use p2p_sync_proto::words::{counted, device_text, escape, escape_line, listed};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::{EDIT_RULES, SETTINGS};
use crate::sections::ignore_rules::{FORM_SEARCH, NOT_WITHDRAWN};
use crate::sections::withheld;
use crate::state::{Site, empty};
use crate::{sections, ui};

/// How long the folder is searched for the settings page, and for a form.
const PAGE_SEARCH: Duration = Duration::from_millis(300);

pub(super) async fn section(site: &Site, visitor: &Visitor, entered: &Query) -> Result<Markup, Status> {
    let listed = site.rpcs.ignore().list_ignore_patterns(empty()).await?;
    let is_built_in = |pattern: &v1::IgnorePattern| pattern.source() == IgnoreSource::BuiltIn;
    let (built_in, own): (Vec<_>, Vec<_>) = listed.into_inner().patterns.into_iter().partition(is_built_in);
    let texts = own.iter().map(|it| it.text.clone()).collect();
    let counts = matches::count(site.root(), texts, PAGE_SEARCH).await;
    let fields = html! {
        label for="pattern" { "New rule" }
        div.acts {
            input id="pattern" name="pattern" type="text" placeholder="*.iso or node_modules/" required autocomplete="off"
                autocapitalize="none" spellcheck="false" value=(entered.text("pattern"));
            select name="group" aria-label="Applies to" {
                option value="0" { "This device" }
                @if site.may_write() { option value="1" selected[entered.number("group") == 1] { "All devices" } }
            }
            button.quiet { "Add rule" }
        }
    };
    Ok(html! {
        p.faint { "Matching files stop syncing, and are not deleted. Rules use .gitignore syntax. " (NOT_WITHDRAWN) }
        (recorded::notice(site, visitor).await)
        @for warning in site.status().warnings.iter().filter(|it| it.code == Code::BAD_PATTERN) {
            p.notice.look { span { (escape_line(warning.message.as_bytes())) } }
        }
        @if !own.is_empty() {
            table {
                thead { tr { th { "Rule" } th { "Applies to" } th { span.unseen { "Action" } } } }
                tbody { @for (pattern, found) in own.iter().zip(counts) { (row(visitor, pattern, found, site.may_write())) } }
            }
        }
        @if !own.is_empty() { (withdrawal::notice(site, visitor).await) }
        (visitor.form("/ignore", &fields))
        div.acts {
            a.button.quiet href=(visitor.at(EDIT_RULES)) { "Edit this device's rules as text" }
            @if site.may_write() { a.button.quiet href=(visitor.at(editor::GROUP_PATH)) { "Edit the rules of all devices" } }
        }
        (withheld::table(site, visitor).await?)
        @if !built_in.is_empty() {
            details {
                summary { (counted(built_in.len() as u64, "built-in rule", "built-in rules")) }
                p { @for pattern in &built_in { code { (pattern.text) } " " } }
            }
        }
    })
}

fn row(visitor: &Visitor, pattern: &v1::IgnorePattern, found: Matches, may_write: bool) -> Markup {
    let is_group = pattern.source() == IgnoreSource::Group;
    let is_in_file = pattern.source() == IgnoreSource::File;
    let text = escape_line(pattern.text.as_bytes());
    let action = link("/ignore/remove", "pattern", pattern.text.as_bytes());
    let action = link(&action, "group", if is_group { b"1" } else { b"0" });
    html! {
        tr {
            td { code { (text) } @if !is_in_file { br; span.faint { "matches " (found.text()) " here" } } }
            td.nowrap { @if is_in_file { "Its directory" } @else if is_group { "All devices" } @else { "This device" } }
            td.right {
                @if is_in_file {
                    span.faint { "in " (escape_line(pattern.file.as_bytes())) }
                } @else if pattern.source() == IgnoreSource::Configuration {
                    span.faint { "configured" }
                } @else if may_write || !is_group {
                    a.button.quiet href=(visitor.at(&action)) aria-label={ "Remove " (text) } { "Remove\u{2026}" }
                }
            }
        }
    }
}

pub(crate) async fn add(site: &Site, form: &Query) -> Result<String, Status> {
    let pattern = form.text("pattern");
    let text = escape_line(pattern.as_bytes());
    let doubt = sections::ignore_rules::doubt(&pattern, &site.root());
    let is_new = sections::ignore_rules::change(site, form, vec![pattern.clone()], Vec::new()).await?;
    let found = matches_of(site, pattern).await;
    let notice = match is_new {
        true if doubt.is_some() => ui::warning(&format!(
            "Added the rule {text}, but it may match nothing: {}.",
            doubt.unwrap_or_default()
        )),
        true if found.is_empty() && found.is_complete => ui::warning(&format!(
            "Added the rule {text}, but it matches nothing here yet ({}).",
            sections::ignore_rules::advice(&text, &site.root())
        )),
        true => format!("Added the rule {text}, which matches {} here.", found.text()),
        false => format!("The rule {text} already exists."),
    };
    let has_members = site.status().peers.is_some_and(|peers| peers.total > 0);
    let notice = match is_new && has_members && !found.is_empty() && !text.starts_with('!') {
        true => {
            format!("{notice} Members may still see the names of these files in the log.")
        }
        false => notice,
    };
    Ok(if is_new && sections::ignore_rules::of_group(site, form)? {
        with_unaware(site, notice)
    } else {
        notice
    })
}

pub(crate) async fn add_path(site: &Site, query: &Query) -> Result<String, Status> {
    let path = query.get("path").unwrap_or_default();
    sections::ignore_rules::change(
        site,
        &Query::default(),
        vec![sections::ignore_rules::rule_for(path)?],
        Vec::new(),
    )
    .await?;
    Ok(format!(
        "This device now ignores {}. To sync it again, remove the rule in Settings.",
        escape(path)
    ))
}

/// Adds a warning about the members that do not get a change of the group's rules now.
fn with_unaware(site: &Site, notice: String) -> String {
    let is_paused = site
        .status()
        .folder
        .is_some_and(|it| it.state() == v1::FolderState::Paused);
    let unaware = site.peers().into_iter().filter(|it| {
        it.health.is_some()
            && it.role() > v1::Role::Viewer
            && (is_paused || it.state() != v1::PeerState::Connected)
    });
    match listed(
        unaware
            .filter_map(|it| it.device.as_ref().map(device_text))
            .collect(),
    ) {
        Some(names) => ui::warning(&format!(
            "{notice}\nThis has not reached {names} yet, where matching files may still be shared."
        )),
        None => notice,
    }
}

async fn matches_of(site: &Site, pattern: String) -> Matches {
    matches::count(site.root(), vec![pattern], FORM_SEARCH)
        .await
        .pop()
        .unwrap_or_default()
}

/// Shows what removing a rule would share.
pub(crate) async fn removal(site: &Site, visitor: &Visitor, query: &Query) -> Markup {
    let pattern = query.get("pattern").unwrap_or_default();
    let found = matches_of(site, String::from_utf8_lossy(pattern).into_owned()).await;
    let fields = html! {
        ul.effects {
            li { "The rule " code { (escape_line(pattern)) } " matches " strong { (found.text()) } " on this device." }
            @if pattern.starts_with(b"!") {
                li { "Matching files stop syncing if another rule ignores them." }
            } @else {
                li { "Unless another rule ignores them, matching files sync again. " strong { "All members can then read them." } }
                li { "If another device has changed one of them too, both versions are kept as a conflict." }
                li { "Adding the rule again does not take them back." }
            }
        }
        (ui::confirm("Remove rule", &visitor.at(SETTINGS)))
    };
    let action = link(
        &link("/ignore/remove", "pattern", pattern),
        "group",
        query.text("group").as_bytes(),
    );
    ui::dialog("Remove an ignore rule", None, &visitor.form(&action, &fields))
}

pub(crate) async fn remove(site: &Site, query: &Query) -> Result<String, Status> {
    let pattern = query.get("pattern").unwrap_or_default();
    let text = escape_line(pattern);
    Ok(
        match sections::ignore_rules::change(
            site,
            query,
            Vec::new(),
            vec![String::from_utf8_lossy(pattern).into_owned()],
        )
        .await?
        {
            true => format!("Removed the rule {text}"),
            false => format!("The rule {text} was already removed."),
        },
    )
}
