//! The view of a file: its state, a preview and its versions.

use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::argument;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape, escape_line, role, size};
use p2p_sync_texts::is_text;
use tonic::{Code, Request, Status};

use super::content::Content;
use super::{may_write, state, steps, thumbnails};
use crate::frame::QUESTIONS;
use crate::guard::Refusal;
use crate::locks::Locks;
use crate::query::{Query, link};
use crate::sessions::Visitor;
use crate::ui::{self, Mood, icon};
use crate::{Site, differences, merges, time};

/// Versions on one page.
const VERSIONS: u32 = 50;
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
    let content = tokio::time::timeout(PATIENCE, Content::of(site, query, thumbnails::MAX_FILE)).await;
    let content =
        content.unwrap_or_else(|_| Err(Status::unavailable("This version is still being retrieved.")));
    let found = match versions(site, &path, skip).await {
        // Ignored files and conflict copies have no versions.
        Err(_) if content.is_ok() => v1::GetHistoryResponse::default(),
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
    let (locks, state) = (Locks::held(site).await, state::of(site, &path, false).await);
    let can_download = match &content {
        Ok(_) => true,
        Err(status) => selector.is_some() && status.code() == Code::Unavailable,
    };
    let shown = match content {
        Ok((_, content)) => preview(&path, content, &url("/thumbnail")).await,
        Err(status) if selector.is_some() => ui::empty("file", "No preview", status.message()),
        Err(_) => ui::empty(
            "file",
            "No preview",
            "This device has no readable file at this path.",
        ),
    };
    let here = link(&visitor.at("/file"), "path", bytes);
    Ok(html! {
        div.heading {
            (steps(visitor, bytes))
            div.acts {
                @if can_download { a.button href=(url("/download")) { (icon("download")) "Download" } }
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
        div.columns {
            section { h2 { "Preview" } (shown) }
            div {
                section {
                    h2 { "Status" }
                    @if let Some(state) = &state {
                        p { (ui::badge(state.mood, state.label)) " " span.faint { (ui::message(&state.detail)) } }
                        @if state.conflict.is_some() { p { a href=(visitor.at(QUESTIONS)) { "Resolve the conflict" } } }
                    }
                    p { (locks.on(bytes)) }
                    @if may_write(site) { (locks.button(visitor, bytes, current.as_ref())) }
                }
                section {
                    h2 { "Versions" }
                    @if found.versions.is_empty() { p.faint { "This file has no synced versions." } }
                    @else { p.hint { "Restoring a version syncs it to all devices. The current file is kept as an old version." } }
                    ul.rows { @for version in &found.versions { (row(visitor, bytes, version, current.as_ref(), may_write(site))) } }
                    @if found.more { p { a href={ (here) "&skip=" (skip.saturating_add(VERSIONS)) } { "Older versions" } } }
                }
            }
        }
    })
}

async fn versions(site: &Site, path: &RelPath, skip: u32) -> Result<v1::GetHistoryResponse, Status> {
    let request = v1::GetHistoryRequest {
        path: path.as_bytes().to_vec(),
        skip,
        limit: VERSIONS,
    };
    Ok(site.rpcs.get_history(Request::new(request)).await?.into_inner())
}

async fn preview(path: &RelPath, content: Content, thumbnail: &str) -> Markup {
    let length = content.size;
    if thumbnails::is_offered(path.as_bytes(), length) {
        return thumbnails::large(thumbnail, &escape(path.file_name()));
    }
    let bytes = match content.start(MAX_PREVIEW).await {
        Ok(bytes) if bytes.is_empty() => {
            return ui::empty("file", "Empty file", "This file has no contents.");
        }
        Ok(bytes) if is_text(&bytes) && !bytes.starts_with(b"%PDF-") => bytes,
        Ok(_) => {
            return ui::empty(
                "file",
                "No preview",
                &format!("Download this file ({}) to open it.", size(length)),
            );
        }
        Err(status) => return ui::empty("file", "No preview", status.message()),
    };
    let lines = bytes.split(|byte| *byte == b'\n');
    html! {
        pre.text-preview tabindex="0" role="group" aria-label="Contents" {
            @for line in lines { (escape_line(line.strip_suffix(b"\r").unwrap_or(line))) "\n" }
        }
        @if length > MAX_PREVIEW { p.faint { "Showing the first " (size(MAX_PREVIEW)) " of " (size(length)) "." } }
    }
}

fn row(
    visitor: &Visitor,
    path: &[u8],
    version: &v1::PathVersion,
    current: Option<&v1::PathVersion>,
    may_write: bool,
) -> Markup {
    let kind = version.kind();
    let (symbol, what) = match kind {
        v1::VersionKind::File => ("file", size(version.size)),
        v1::VersionKind::Link => ("link", format!("Link to {}", escape(&version.target))),
        v1::VersionKind::Directory => ("folder", "Directory".to_owned()),
        v1::VersionKind::Deleted => ("trash", "Deleted".to_owned()),
        v1::VersionKind::Unspecified => ("file", "Unknown".to_owned()),
    };
    let who = match (&version.author, role(version.role_then())) {
        (None, _) => "replaced on this device before it was synced".to_owned(),
        (Some(author), Some(role)) => format!("by {} ({role})", device_text(author)),
        (Some(author), None) => format!("by {}", device_text(author)),
    };
    let badge = match version {
        v1::PathVersion { current: true, .. } => Some((Mood::Well, "Current")),
        v1::PathVersion { void: true, .. } => Some((Mood::Bad, "Rejected: no permission")),
        v1::PathVersion { conflict: true, .. } => Some((Mood::Look, "Conflict copy")),
        _ => None,
    };
    let content = html! {
        div.title {
            strong { (version.time.map(time::local).unwrap_or_default()) }
            @if let Some((mood, text)) = badge { (ui::badge(mood, text)) }
        }
        p { (what) ", " (who) }
        @if version.at_hand() == v1::AtHand::No { p { "Not stored on this device; other devices may have it." } }
        @if let Some(merge) = &version.merge { p { (ui::message(&merge.summary())) } }
    };
    let at = |to: &str| link(&link(to, "path", path), "version", version.id.as_bytes());
    let can_compare = |version: &&v1::PathVersion| differences::can_compare(path, version);
    let other = current.filter(|current| current.content != version.content);
    let other = other.filter(|_| can_compare(&version)).filter(can_compare);
    let actions = html! {
        @if kind == v1::VersionKind::File {
            a href=(visitor.at(&at("/file"))) { "View" }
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
