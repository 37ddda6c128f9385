//! The list of deleted files.

use jiff::Timestamp;
use maud::{Markup, html};
use p2p_sync_core::tree::Node;
use p2p_sync_daemon_api::files::{Deleted, NameFilter};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape, size};

use super::location::Locations;
use super::{bytes, dir_of, pager, path_field, search_field, steps_to, tabs};
use crate::auth::Visitor;
use crate::http::{Query, Refusal, link};
use crate::pages::files;
use crate::paths::REWIND;
use crate::state::listing::PAGE;
use crate::state::{Site, thumbnails};
use crate::time;
use crate::ui::{self, icon};

pub(super) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let (dir, words) = (dir_of(query)?, query.text("q"));
    let skip = usize::try_from(query.number("skip")).unwrap_or_default();
    let found = site
        .files
        .list_deleted(dir.clone(), NameFilter::new(&words), skip, PAGE + 1)
        .await?;
    let contents = found
        .iter()
        .filter_map(|(deleted, _)| content(&deleted.entry.node))
        .collect();
    let locations = Locations::find(site, v1::LocateContentsRequest { contents }).await;
    let dir = bytes(dir.as_ref());
    let here = link(&link(&visitor.at("/deleted"), "path", dir), "q", words.as_bytes());
    Ok(html! {
        div.heading { (steps_to(&visitor.at("/deleted"), dir)) }
        (tabs(visitor, dir, "/deleted"))
        section {
            div.file-tools {
                form.acts.grow role="search" method="get" action=(visitor.at("/deleted")) {
                    (path_field(dir)) (search_field(query, "Search deleted files"))
                }
                @if let Some((last, _)) = found.first().filter(|_| found.len() > 1 && words.is_empty() && skip == 0 && site.may_write()) {
                    a.button.quiet href=(link(&link(&link(&visitor.at(REWIND), "only", b"delete"), "path", dir), "event", format!("{}:{}", last.by.to_hex(), last.seq).as_bytes())) {
                        (icon("restore")) "Undo the last deletions\u{2026}"
                    }
                }
            }
            @if found.is_empty() {
                (ui::empty("trash", "No deleted files found", "Files that any device deletes from this directory appear here."))
            } @else {
                ul.rows { @for (deleted, by) in found.iter().take(PAGE) { (row(site, visitor, dir, deleted, by, &locations)) } }
                (pager(&here, skip, found.len() > PAGE, "Newest first."))
            }
        }
    })
}

fn content(node: &Node) -> Option<v1::ContentRef> {
    Some(v1::ContentRef {
        hash: node.content()?.as_bytes().to_vec(),
        size: node.size(),
    })
}

fn row(
    site: &Site,
    visitor: &Visitor,
    dir: &[u8],
    deleted: &Deleted,
    by: &v1::Device,
    locations: &Locations,
) -> Markup {
    let hash = content(&deleted.entry.node).unwrap_or_default().hash;
    let is_gone = locations.is_gone(&hash);
    let (path, node) = (deleted.path.as_bytes(), &deleted.entry.node);
    let name = escape(path) + if node.is_dir() { "/" } else { "" };
    let moment = |ms| Timestamp::from_millisecond(i64::try_from(ms).unwrap_or_default()).unwrap_or_default();
    let before = |view: &str| {
        let at = moment(deleted.began_ms).to_string();
        link(&link(&visitor.at(view), "path", path), "at", at.as_bytes())
    };
    let target = match node {
        Node::Dir => before("/files"),
        _ => link(&visitor.at("/file"), "path", path),
    };
    let content = html! {
        div.title {
            a href=(target) { strong { (name) } }
            @if let Node::File { size: bytes, .. } = node { span.faint { (size(*bytes)) } }
        }
        p {
            "Deleted by " (device_text(by)) ", "
            span.nowrap { (time::shown(moment(deleted.time_ms).as_second())) }
        }
        (locations.sentence(&hash))
    };
    let restore = link(
        &link("/restore", "path", path),
        "version",
        deleted.version.as_bytes(),
    );
    let label = format!("Restore {name}");
    let actions = html! {
        @if node.is_dir() && path != dir { a href=(link(&visitor.at("/deleted"), "path", path)) aria-label={ "Contents of " (name) } { "Contents" } }
        @if site.may_write() {
            @if node.is_dir() {
                a.button.quiet href=(before("/restore")) aria-label=(label) { (icon("restore")) "Restore\u{2026}" }
            } @else if !is_gone {
                (visitor.form(&link(&restore, "deleted", dir), &html! {
                    button.quiet aria-label=(label) { (icon("restore")) "Restore" }
                }))
            }
        }
    };
    let has_thumbnail =
        !is_gone && matches!(node, Node::File { size, .. } if thumbnails::is_offered(path, *size));
    let url = link(&visitor.at("/thumbnail"), "path", path);
    let url = has_thumbnail.then(|| link(&url, "version", deleted.version.as_bytes()));
    ui::row(
        &files::thumbnails::small(node.is_dir(), path, url.as_deref()),
        &content,
        &actions,
    )
}
