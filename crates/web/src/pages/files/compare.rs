//! The view of the difference between two versions of a file.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use tokio::time::Instant;
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, Refusal, link};
use crate::pages::files;
use crate::sections::differences::{MOST, PATIENCE, compare, lines, picture, read, who};
use crate::state::{Site, thumbnails};

/// Finds a version by its id, without reading its bytes.
async fn find(site: &Site, path: &[u8], id: &str) -> Result<v1::PathVersion, Status> {
    let mut request = v1::GetHistoryRequest {
        path: path.to_vec(),
        skip: 0,
        limit: u32::MAX,
    };
    loop {
        let page = site
            .rpcs
            .control()
            .get_history(request.clone())
            .await?
            .into_inner();
        request.skip += u32::try_from(page.versions.len()).unwrap_or_default();
        match page.versions.into_iter().find(|version| version.id == id) {
            Some(version) => return Ok(version),
            None if page.more => {}
            None => return Err(Status::not_found("This file has no such version.")),
        }
    }
}

/// Returns the view of the difference between two versions of a path.
pub(super) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let path = query.get("path").unwrap_or_default();
    let from = find(site, path, &query.text("from")).await?;
    let to = find(site, path, &query.text("to")).await?;
    let shown = if thumbnails::is_image(path) {
        html! {
            div.sides { @for version in [&from, &to] { div.side { strong { (who(version)) } (picture(visitor, path, version)) } } }
        }
    } else {
        let deadline = Instant::now() + PATIENCE;
        match (
            read(site, path, &from, deadline).await,
            read(site, path, &to, deadline).await,
        ) {
            (Ok(before), Ok(after)) => lines(&compare(before, after).await, MOST, None),
            (Err(why), _) | (_, Err(why)) => html! { p { "No comparison: " (why) "." } },
        }
    };
    Ok(html! {
        div.heading {
            (files::steps(visitor, path))
            a.button.quiet href=(link(&visitor.at("/file"), "path", path)) { "All versions" }
        }
        section {
            p { "From the version by " (who(&from)) " to the " @if to.current { "current " } "version by " (who(&to)) "." }
            (shown)
        }
    })
}
