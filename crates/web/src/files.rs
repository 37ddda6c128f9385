//! The file browser: directories, a file's versions, deleted files, past states, downloads and uploads.
//!
//! Bytes of a synced file reach the browser in three ways only, none of which it can execute: as an attachment of an opaque type
//! ([`content`]), as escaped text in a page, and as an image that the daemon has encoded itself ([`thumbnails`]).

pub(super) mod actions;
pub(super) mod content;
mod deleted;
mod directory;
mod lineage;
mod listing;
mod location;
mod menu;
mod natural;
mod restore;
pub(super) mod rewind;
mod selection;
mod state;
pub(super) mod suggestions;
mod symbols;
pub(super) mod thumbnails;
pub(super) mod upload;
mod versions;
mod viewer;

use std::sync::Mutex;

use axum::body::Body;
use axum::http::header::{IF_RANGE, RANGE};
use axum::http::{HeaderMap, HeaderValue};
use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::argument;
use p2p_sync_proto::words::escape;
use tonic::Status;

pub(super) use self::restore::restore;
use super::frame::{Reply, page_of};
use super::guard::Refusal;
use super::query::{Query, encoded, link};
use super::routes::Call;
use super::sessions::Visitor;
use super::ui::icon;
use super::{Site, differences, parts, ui};

/// The paths that [`look`] serves.
pub(super) const VIEWS: [&str; 16] = [
    "/files",
    "/file",
    "/deleted",
    "/directories",
    "/restore",
    rewind::PATH,
    "/compare",
    "/download",
    "/thumbnail",
    "/photo",
    "/files/rename",
    "/files/move",
    suggestions::DIRECTORIES,
    "/files/delete",
    upload::PATH,
    suggestions::PATH,
];

/// Entries on one page.
const PAGE: usize = 100;

/// The parts of a request that downloads and uploads need.
#[derive(Debug, Default)]
pub(super) struct Transfer {
    range: Option<HeaderValue>,
    if_range: Option<HeaderValue>,
    /// The unread body of an upload.
    body: Mutex<Option<Body>>,
}

impl Transfer {
    pub(super) fn new(headers: &HeaderMap, body: Option<Body>) -> Self {
        Self {
            range: headers.get(RANGE).cloned(),
            if_range: headers.get(IF_RANGE).cloned(),
            body: Mutex::new(body),
        }
    }
}

pub(super) async fn look(site: &Site, call: &Call) -> Result<Reply, Refusal> {
    let Call { visitor, query, .. } = call;
    let (title, view) = match &*call.path {
        "/files" => ("Files", directory::view(site, visitor, query).await?),
        "/file" => ("Versions", versions::view(site, visitor, query).await?),
        "/deleted" => ("Deleted files", deleted::view(site, visitor, query).await?),
        "/directories" => ("Selective sync", directories(site, visitor, query).await?),
        "/restore" => ("Restore", restore::preview(site, visitor, query).await?),
        rewind::PATH => ("Rewind", rewind::preview(site, visitor, query).await?),
        "/compare" => ("Differences", differences::view(site, visitor, query).await?),
        "/photo" => ("Photo", viewer::view(site, visitor, query).await?),
        "/files/rename" => ("Rename", actions::rename_form(site, visitor, query).await?),
        "/files/move" => ("Move", actions::move_form(site, visitor, query).await?),
        suggestions::DIRECTORIES => {
            return Ok(Reply::Raw(page_of(
                &suggestions::directories(site, &query.text("q")).await,
            )));
        }
        "/files/delete" => ("Delete", actions::delete_form(site, visitor, query).await?),
        upload::PATH => (
            "Upload and unlock",
            upload::unlock_form(site, visitor, query).await?,
        ),
        suggestions::PATH => {
            return Ok(Reply::Raw(page_of(
                &suggestions::options(site, &query.text("q")).await,
            )));
        }
        "/download" => return content::download(site, call).await.map(Reply::Raw),
        "/thumbnail" => return thumbnails::serve(site, query).await.map(Reply::Raw),
        _ => return Err(Refusal::not_found()),
    };
    Ok(Reply::view(title, "/files", view))
}

async fn directories(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let dir = path_of(query)?;
    let listed = parts::list(site, bytes(dir.as_ref())).await;
    Ok(html! {
        div.heading { (steps(visitor, bytes(dir.as_ref()))) }
        (tabs(visitor, bytes(dir.as_ref()), "/directories"))
        (parts::view(site, visitor, &listed).await)
        @if listed.parts.is_empty() {
            section { (ui::empty("folder", "No subdirectories", "Only directories can be excluded from this device.")) }
        }
    })
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|_| Status::unavailable("The request was interrupted; try again."))
}

/// Returns the request's path; `None` is the whole folder.
fn path_of(query: &Query) -> Result<Option<RelPath>, Status> {
    argument::rel_path(query.get("path").unwrap_or_default().to_vec())
}

/// Returns the parameters of the listing that a request came from. `back` is a query string, never a URL.
fn origin(query: &Query) -> Query {
    let parent = path_of(query).ok().flatten().and_then(|path| path.parent());
    let default = format!("path={}", encoded(bytes(parent.as_ref())));
    Query::parse(query.get("back").unwrap_or(default.as_bytes()))
}

/// Returns the query string that selects a listing.
fn listing_parameters(listing: &Query) -> String {
    let names = ["path", "dir", "q", "at", "view", "sort", "skip"];
    let fields = names
        .iter()
        .filter_map(|name| Some(format!("{name}={}", encoded(listing.get(name)?))));
    fields.collect::<Vec<_>>().join("&")
}

/// Returns the URL of the listing that a request came from.
pub(super) fn back(query: &Query) -> String {
    format!("/files?{}", listing_parameters(&origin(query)))
}

/// Returns the URL of a view or an action for a path, which leads back to a listing.
fn from_listing(to: &str, path: &RelPath, listing: &Query) -> String {
    link(
        &link(to, "path", path.as_bytes()),
        "back",
        listing_parameters(listing).as_bytes(),
    )
}

fn required_path(query: &Query) -> Result<RelPath, Status> {
    argument::path(query.get("path").unwrap_or_default().to_vec())
}

fn bytes(path: Option<&RelPath>) -> &[u8] {
    path.map_or(&[], RelPath::as_bytes)
}

/// Returns whether this device's role allows any change, which decides whether buttons are shown.
pub(super) fn may_write(site: &Site) -> bool {
    site.rpcs.role().is_some_and(|role| role.may_write()) && !site.rpcs.is_receive_only()
}

/// Returns the breadcrumbs of a path.
pub(super) fn steps(visitor: &Visitor, path: &[u8]) -> Markup {
    steps_to(&visitor.at("/files"), path)
}

fn steps_to(view: &str, path: &[u8]) -> Markup {
    let mut end = 0;
    let names = path.split(|b| *b == b'/').filter(|name| !name.is_empty());
    let mut steps: Vec<(&[u8], &[u8])> = names
        .map(|name| {
            let start = end;
            end = start + name.len() + 1;
            (&path[..start + name.len()], name)
        })
        .collect();
    let last = steps.pop();
    html! {
        h1.crumbs {
            @if let Some((_, last)) = last {
                a href=(view) { "Files" }
                @for (to, name) in steps { span { " / " } a href=(link(view, "path", to)) { (escape(name)) } }
                span { " / " } (escape(last))
            } @else { "Files" }
        }
    }
}

fn tabs(visitor: &Visitor, dir: &[u8], current: &str) -> Markup {
    let tabs = [
        ("/files", "folder", "Browse"),
        ("/deleted", "trash", "Deleted"),
        ("/directories", "sync", "Selective sync"),
    ];
    html! {
        nav.file-tabs aria-label="File views" {
            @for (to, symbol, name) in tabs {
                a href=(link(&visitor.at(to), "path", dir)) aria-current=[(to == current).then_some("true")] {
                    (icon(symbol)) (name)
                }
            }
        }
    }
}

/// Returns a form's field for a path. A field cannot hold every byte, so other paths are percent-encoded in `dir`.
fn path_field(path: &[u8]) -> Markup {
    match std::str::from_utf8(path)
        .ok()
        .filter(|text| !text.contains(char::is_control))
    {
        Some(text) => html! { input type="hidden" name="path" value=(text); },
        None => html! { input type="hidden" name="dir" value=(link("", "path", path)); },
    }
}

/// Like [`path_of`], for a view whose form has a [`path_field`].
fn dir_of(query: &Query) -> Result<Option<RelPath>, Status> {
    match query.get("dir").and_then(|field| field.strip_prefix(b"?")) {
        Some(field) => path_of(&Query::parse(field)),
        None => path_of(query),
    }
}

fn search_field(query: &Query, label: &str) -> Markup {
    html! {
        input type="search" name="q" value=(query.text("q")) aria-label=(label) placeholder=(label)
            autocomplete="off" spellcheck="false";
        button.quiet { (icon("search")) span.caption { "Search" } }
    }
}

/// Returns the links to the neighbouring pages of `here`.
fn pager(here: &str, skip: usize, has_more: bool, summary: &str) -> Markup {
    html! {
        div.pager {
            p.faint { (summary) }
            @if skip > 0 { a.button.quiet rel="prev" href={ (here) "&skip=" (skip.saturating_sub(PAGE)) } { "Previous" } }
            @if has_more { a.button.quiet rel="next" href={ (here) "&skip=" (skip + PAGE) } { "Next" } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_of_a_path_leads_to_its_directory() {
        let steps = steps(&Visitor::default(), b"a b/c/<d>").0;
        for part in [
            r#"<a href="/files?path=a%20b">a b</a>"#,
            r#"<a href="/files?path=a%20b/c">c</a>"#,
            "&lt;d&gt;</h1>",
        ] {
            assert!(steps.contains(part), "{steps}");
        }
    }

    #[test]
    fn a_search_form_keeps_a_directory_that_is_not_text() {
        let field = path_field(b"a\xff\n").0;
        let value = field.split('"').nth(5).unwrap();
        let query = Query::parse(&link("", "dir", value.as_bytes()).as_bytes()[1..]);
        assert_eq!(bytes(dir_of(&query).unwrap().as_ref()), b"a\xff\n");
    }
}
