//! The full-window photo viewer. It steps through the photos of the listing that it was opened from.

use maud::{Markup, html};
use p2p_sync_proto::words::{escape, number};
use tonic::Status;

use super::{back, directory, from_listing, origin, required_path};
use crate::auth::Visitor;
use crate::http::{Query, Refusal, link};
use crate::state::{Site, listing};
use crate::ui::{icon, pictures};

pub(super) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let (path, origin) = (required_path(query)?, origin(query));
    let mut wanted = directory::listing_query(&origin)?;
    wanted.photo = Some(path.clone());
    let photos = listing::list(site, wanted).await?;
    let index = photos.rows.iter().position(|(other, _)| *other == path);
    let index = index.ok_or_else(|| Status::not_found("This photo was moved or deleted."))?;
    let url = |view: &str| {
        let url = link(&visitor.at(view), "path", path.as_bytes());
        origin.get("at").map_or(url.clone(), |at| link(&url, "at", at))
    };
    let neighbour = |index: usize| {
        Some(from_listing(
            &visitor.at("/photo"),
            &photos.rows.get(index)?.0,
            &origin,
        ))
    };
    let name = escape(path.file_name());
    Ok(html! {
        div.viewer {
            div.viewer-bar {
                (tool(&visitor.at(&back(query)), "close", "Close", Some("Escape")))
                h1.clip { (name) }
                span.faint.nowrap { (number((photos.skip + index + 1) as u64)) " of " (number(photos.total as u64)) }
                (tool(&url("/file"), "clock", "History", None))
                (tool(&url("/download"), "download", "Download", None))
            }
            (pictures::picture(&url("/thumbnail"), "full", &name))
            @if let Some(to) = index.checked_sub(1).and_then(neighbour) { (tool(&to, "back", "Previous", Some("ArrowLeft"))) }
            @if let Some(to) = neighbour(index + 1) { (tool(&to, "forward", "Next", Some("ArrowRight"))) }
        }
    })
}

/// The script follows the link when its `key` is pressed.
fn tool(to: &str, symbol: &str, label: &str, key: Option<&str>) -> Markup {
    html! { a.tool href=(to) aria-label=(label) title=(label) aria-keyshortcuts=[key] { (icon(symbol)) } }
}
