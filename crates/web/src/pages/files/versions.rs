//! The view of a file: its state, a preview and its versions.

use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::argument;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape, escape_line, role, size};
use p2p_sync_texts::is_text;
use tonic::{Code, Status};

use super::content::is_pdf;
use super::lineage::{self, Mark, number};
use super::location::Locations;
use super::locks::Locks;
use super::{state, steps, symbols};
use crate::auth::Visitor;
use crate::http::{Query, Refusal, link};
use crate::paths::OPEN_QUESTIONS;
use crate::sections::{differences, merges};
use crate::state::changes::Withdrawn;
use crate::state::content::Content;
use crate::state::thumbnails::{self, MAX_FILE};
use crate::state::{Site, group};
use crate::time;
use crate::ui::{self, Mood, icon, pictures};

/// Versions on one page.
pub(super) const VERSIONS: u32 = 50;
/// Bytes of a text that its preview shows.
const MAX_PREVIEW: u64 = 64 << 10;
/// How long a preview waits for a version that another device has.
const PATIENCE: Duration = Duration::from_secs(3);

pub(super) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let path = argument::path(query.get("path").unwrap_or_default().to_vec())?;
    let (bytes, skip) = (path.as_bytes(), query.number("skip"));
    let at = time::parse(&query.text("at"))?;
    let selector = ["version", "at"]
        .into_iter()
        .find_map(|name| Some((name, query.get(name)?)));
    let url = |view: &str| {
        let url = link(&visitor.at(view), "path", bytes);
        selector.map_or(url.clone(), |(name, value)| link(&url, name, value))
    };
    let content = tokio::time::timeout(PATIENCE, Content::of(site, query, MAX_FILE)).await;
    let content =
        content.unwrap_or_else(|_| Err(Status::unavailable("This version is still being retrieved.")));
    let (locks, state) = (Locks::held(site).await, state::of(site, &path, false).await);
    let found = match versions(site, &path, skip).await {
        // Ignored and unreadable files and conflict copies have no versions.
        Err(_) if content.is_ok() || state.as_ref().is_some_and(|it| it.label == state::UNREADABLE) => {
            v1::GetHistoryResponse::default()
        }
        found => found?,
    };
    let newest = if skip == 0 {
        Ok(found.clone())
    } else {
        versions(site, &path, 0).await
    };
    let current = newest
        .unwrap_or_default()
        .versions
        .into_iter()
        .find(|version| version.current);

    let is_ignored = state
        .as_ref()
        .is_some_and(|it| it.label.starts_with(state::IGNORED));
    let copies = match query.get("copies") {
        Some(_) => Some(state::copies(site, bytes).await?),
        None => None,
    };
    let can_download = match &content {
        Ok(_) => true,
        Err(status) => selector.is_some() && status.code() == Code::Unavailable,
    };
    let shown = match content {
        Ok((_, content)) => preview(&path, content, &url("/thumbnail")).await,
        Err(status) if selector.is_some() => Err(status.message().to_owned()),
        Err(_) => Err("This device has no readable file at this path.".to_owned()),
    };
    // Only texts and images have a preview, and only they can be compared.
    let comparable = current.as_ref().filter(|_| shown.is_ok());
    let marks = lineage::marks(site, &found).await;
    let shown_versions = &found.versions[..marks.len()];
    let locations = Locations::find(site, v1::LocateContentsRequest::of(shown_versions)).await;
    let here = link(&visitor.at("/file"), "path", bytes);
    Ok(html! {
        (locks.download(visitor, query))
        div.heading {
            (steps(visitor, bytes))
            div.acts {
                @if can_download && is_pdf(bytes) { a.button href={ (url("/download")) "&inline=1" } { "Open PDF" } }
                @if can_download { a.button.quiet[is_pdf(bytes)] href=(url("/download")) { (icon("download")) "Download" } }
                a.button.quiet href=(link(&visitor.at("/log"), "path", bytes)) { (icon("log")) "Show in the log" }
            }
        }
        @if selector.is_some() {
            div.notice.look.past {
                (icon("clock"))
                p {
                    @if let Some(at) = at { "You are viewing this file as of " strong.nowrap { (time::exact(at)) } "." }
                    @else { "You are viewing a version from the history." }
                }
                div.acts { a.button.quiet href=(here) { "Back to now" } }
            }
        }
        div.columns[shown.is_ok()] {
            @if let Ok(shown) = &shown { section { h2 { "Preview" } (shown) } }
            div {
                section {
                    h2 { "Status" }
                    @if let Some(state) = &state {
                        p { (ui::badge(state.mood, state.label)) @if copies.is_none() || state.mood != Mood::Idle { " " span.faint { (state.detail) } } }
                        @if state.conflict.is_some() { p { a href=(visitor.at(OPEN_QUESTIONS)) { "Resolve the conflict" } } }
                    }
                    @if let Some(copies) = copies { (copies) }
                    @else if can_download && selector.is_none() && !is_ignored { p { a href={ (here) "&copies=1" } { "Check which devices have it" } } }
                    p { (locks.on(bytes)) }
                    @if site.may_write() { (locks.button(visitor, bytes, current.as_ref())) }
                }
                section #versions {
                    h2 { "Versions" }
                    @if found.versions.is_empty() { p.faint { "This file has no synced versions." } }
                    @else if is_ignored { p.hint { "These versions are from before the rule, or from other devices; your copy may differ. While it is ignored, restoring changes only your copy." } }
                    @else { p.hint { "Restoring a version syncs it to all devices. The current file is kept as an old version." } }
                    ul.rows {
                        @for (index, mark) in marks.into_iter().enumerate() {
                            (row(visitor, bytes, (&found, &locations), (index, mark), comparable, site.may_write(), is_ignored))
                        }
                    }
                    @if found.more || found.versions.len() > VERSIONS as usize {
                        p { a href={ (here) "&skip=" (skip.saturating_add(VERSIONS)) } { "Older versions" } }
                    }
                }
                @if let Some(why) = shown.as_ref().err().filter(|_| !(can_download && is_pdf(bytes))) { p.faint { "No preview. " (why) } }
            }
        }
    })
}

async fn versions(site: &Site, path: &RelPath, skip: u32) -> Result<v1::GetHistoryResponse, Status> {
    let request = v1::GetHistoryRequest {
        path: path.as_bytes().to_vec(),
        skip,
        // Versions are numbered from the oldest.
        limit: u32::MAX,
    };
    let mut history = site.rpcs.control().get_history(request).await?.into_inner();
    group::name_former(
        site,
        history
            .versions
            .iter_mut()
            .flat_map(|it| &mut it.author)
            .collect(),
    )
    .await;
    Ok(history)
}

/// The error is the reason why there is no preview.
async fn preview(path: &RelPath, content: Content, thumbnail: &str) -> Result<Markup, String> {
    let length = content.size;
    if thumbnails::is_offered(path.as_bytes(), length) {
        return Ok(pictures::large(thumbnail, &escape(path.file_name())));
    }
    let bytes = match content.start(MAX_PREVIEW).await {
        Ok(bytes) if bytes.is_empty() => {
            return Ok(ui::empty("file", "Empty file", "This file has no contents."));
        }
        Ok(bytes) if is_text(&bytes) && !bytes.starts_with(b"%PDF-") => bytes,
        Ok(_) => return Err(format!("Download this file ({}) to open it.", size(length))),
        Err(status) => return Err(status.message().to_owned()),
    };
    let lines = bytes.split(|byte| *byte == b'\n');
    Ok(html! {
        pre.text-preview tabindex="0" role="group" aria-label="Contents" {
            @for line in lines { (escape_line(line.strip_suffix(b"\r").unwrap_or(line))) "\n" }
        }
        @if length > MAX_PREVIEW { p.faint { "Showing the first " (size(MAX_PREVIEW)) " of " (size(length)) "." } }
    })
}

fn row(
    visitor: &Visitor,
    path: &[u8],
    (history, locations): (&v1::GetHistoryResponse, &Locations),
    (index, mark): (usize, Mark),
    current: Option<&v1::PathVersion>,
    may_write: bool,
    is_ignored: bool,
) -> Markup {
    let version = &history.versions[index];
    let kind = version.kind();
    let (symbol, what) = match kind {
        v1::VersionKind::File => (symbols::of(path), size(version.size)),
        v1::VersionKind::Link => ("link", format!("Link to {}", escape(&version.target))),
        v1::VersionKind::Directory => ("folder", "Directory".to_owned()),
        v1::VersionKind::Deleted if mark == Mark::Withdrawal(Withdrawn::Lost) => {
            ("file", "Cancelled".to_owned())
        }
        v1::VersionKind::Deleted if matches!(mark, Mark::Withdrawal(_)) => {
            ("file", "Ignored and withdrawn".to_owned())
        }
        v1::VersionKind::Deleted => ("trash", "Deleted".to_owned()),
        v1::VersionKind::Unspecified => ("file", "Unknown".to_owned()),
    };
    let who = match (&version.author, role(version.role_then())) {
        (None, _) => "replaced on this device before it was synced".to_owned(),
        (Some(author), Some(role)) => format!("by {} ({role})", device_text(author)),
        (Some(author), None) => format!("by {}", device_text(author)),
    };
    let is_elsewhere = version.at_hand() == v1::AtHand::No;
    let is_lost = is_elsewhere && matches!(mark, Mark::Withdrawn(Withdrawn::Undelivered | Withdrawn::Lost));
    let badge = match version {
        _ if mark == Mark::Withdrawn(Withdrawn::Lost) => Some((Mood::Look, "Lost")),
        _ if matches!(mark, Mark::Withdrawn(_)) => Some((Mood::Idle, "Withdrawn")),
        _ if matches!(mark, Mark::Withdrawal(_)) && kind == v1::VersionKind::Deleted => None,
        v1::PathVersion { current: true, .. } if is_ignored => Some((Mood::Idle, "Last recorded")),
        v1::PathVersion { current: true, .. } if is_elsewhere => Some((Mood::Idle, "Latest")),
        v1::PathVersion { current: true, .. } => Some((Mood::Well, "Current")),
        v1::PathVersion { void: true, .. } => Some((Mood::Bad, "Rejected: no permission")),
        v1::PathVersion { conflict: true, .. } => Some((Mood::Look, "Conflict copy")),
        _ => None,
    };
    let content = html! {
        div.title {
            @if let Some(number) = number(history, index) { strong { "Version " (number) } }
            span { (version.time.map(time::local).unwrap_or_default()) }
            @if let Some((mood, text)) = badge { (ui::badge(mood, text)) }
        }
        p { (what) ", " (who) }
        @if let Some(text) = lineage::explanation(history, index, mark) { p { (text) } }
        @if !is_lost { (locations.sentence(&version.content)) }
        @if let Some(merge) = &version.merge { p { (merge.summary()) } }
    };
    if is_lost || locations.is_gone(&version.content) {
        return ui::row(&ui::tile(Mood::Idle, symbol), &content, &html! {});
    }
    let at = |to: &str| link(&link(to, "path", path), "version", version.id.as_bytes());
    let can_compare = |version: &&v1::PathVersion| differences::can_compare(path, version);
    let other = current.filter(|current| current.content != version.content);
    let other = other.filter(|_| can_compare(&version)).filter(can_compare);
    let actions = html! {
        @if kind == v1::VersionKind::File {
            a href=(visitor.at(&if is_pdf(path) { at("/download") + "&inline=1" } else { at("/file") })) { "View" }
            a href=(visitor.at(&at("/download"))) { "Download" }
        }
        @if let Some(other) = other {
            a href=(visitor.at(&differences::address(path, &version.id, &other.id))) { "Compare" }
        }
        @if may_write {
            @if let Some(merge) = &version.merge { (merges::undo_button(visitor, merge)) }
            @if !version.current && kind != v1::VersionKind::Deleted {
                (visitor.form(&at("/restore"), &html! { button.quiet { (icon("restore")) "Restore" } }))
            }
        }
    };
    ui::row(&ui::tile(Mood::Idle, symbol), &content, &actions)
}
