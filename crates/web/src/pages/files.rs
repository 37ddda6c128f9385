//! The file browser: directories, a file's versions, deleted files, past states, downloads and uploads.
//!
//! Bytes of a synced file reach the browser in three ways only, none of which runs in the UI's origin: as an opaque attachment or a
//! PDF ([`content`]), as escaped text in a page, and as an image that the daemon has encoded itself ([`thumbnails`]).

pub(crate) mod actions;
mod compare;
mod content;
mod deleted;
mod directory;
mod lineage;
mod location;
pub(crate) mod locks;
mod menu;
pub(crate) mod parts;
pub(crate) mod restore;
pub(crate) mod rewind;
mod selection;
mod state;
mod symbols;
mod thumbnails;
pub(crate) mod upload;
mod versions;
mod viewer;

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::argument;
use p2p_sync_proto::words::escape;
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, Refusal, Reply, encoded, link, page_of};
use crate::paths::{REWIND, SUGGESTED_DIRECTORIES, SUGGESTED_PATHS};
use crate::sections::{Call, suggestions};
use crate::state::Site;
use crate::state::listing::PAGE;
use crate::ui::{self, icon};

/// The paths that [`look`] serves.
pub(crate) const VIEWS: [&str; 16] = [
    "/files",
    "/file",
    "/deleted",
    "/directories",
    "/restore",
    REWIND,
    "/compare",
    "/download",
    "/thumbnail",
    "/photo",
    "/files/rename",
    "/files/move",
    SUGGESTED_DIRECTORIES,
    "/files/delete",
    upload::PATH,
    SUGGESTED_PATHS,
];

pub(crate) async fn look(site: &Site, call: &Call) -> Result<Reply, Refusal> {
    let Call { visitor, query, .. } = call;
    let (title, view) = match &*call.path {
        "/files" => ("Files", directory::view(site, visitor, query).await?),
        "/file" => ("Versions", versions::view(site, visitor, query).await?),
        "/deleted" => ("Deleted files", deleted::view(site, visitor, query).await?),
        "/directories" => ("Selective sync", directories(site, visitor, query).await?),
        "/restore" => ("Restore", restore::preview(site, visitor, query).await?),
        REWIND => ("Rewind", rewind::preview(site, visitor, query).await?),
        "/compare" => ("Differences", compare::view(site, visitor, query).await?),
        "/photo" => ("Photo", viewer::view(site, visitor, query).await?),
        "/files/rename" => ("Rename", actions::rename_form(site, visitor, query).await?),
        "/files/move" => ("Move", actions::move_form(site, visitor, query).await?),
        SUGGESTED_DIRECTORIES => {
            return Ok(Reply::Raw(page_of(
                &suggestions::directories(site, &query.text("q")).await,
            )));
        }
        "/files/delete" => ("Delete", actions::delete_form(site, visitor, query).await?),
        upload::PATH => (
            "Upload and unlock",
            upload::unlock_form(site, visitor, query).await?,
        ),
        SUGGESTED_PATHS => {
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
            section { (ui::empty("folder", "No subdirectories", "To download or free single files, use their menu under Files.")) }
        }
    })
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
pub(crate) fn back(query: &Query) -> String {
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

/// Returns the breadcrumbs of a path. In a deep one, an ellipsis leads to the directory above the parent.
fn steps(visitor: &Visitor, path: &[u8]) -> Markup {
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
    if steps.len() > 2 {
        steps.drain(..steps.len() - 2);
        steps[0].1 = "\u{2026}".as_bytes();
    }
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
    fn a_deep_path_is_shortened() {
        let steps = steps(&Visitor::default(), b"a/b/c/d/e").0;
        assert_eq!(steps.matches("<a ").count(), 3, "{steps}");
        assert!(steps.contains("path=a/b/c\">\u{2026}</a>"), "{steps}");
    }

    #[test]
    fn a_search_form_keeps_a_directory_that_is_not_text() {
        let field = path_field(b"a\xff\n").0;
        let value = field.split('"').nth(5).unwrap();
        let query = Query::parse(&link("", "dir", value.as_bytes()).as_bytes()[1..]);
        assert_eq!(bytes(dir_of(&query).unwrap().as_ref()), b"a\xff\n");
    }
}
