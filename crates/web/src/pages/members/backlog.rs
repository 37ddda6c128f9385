//! Lists all changes that another device has not confirmed.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, number};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::sections::backlog;
use crate::state::{Site, group};
use crate::ui;

const PAGE: u32 = 200;

pub(crate) async fn page(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let (id, page) = (query.text("device"), query.number("page"));
    let member = group::other_devices(site).into_iter().find(|it| it.id == id);
    let name = device_text(&member.ok_or_else(|| Status::not_found("There is no such member."))?);
    let skip = u64::from(page) * u64::from(PAGE);
    let request = v1::ListBacklogsRequest {
        device_id: id.clone(),
        skip,
        limit: PAGE,
    };
    let mut listed = site.rpcs.progress().list_backlogs(request).await?.into_inner();
    let backlog = listed.members.remove(&id).unwrap_or_default();
    let content = html! {
        p.faint { (number(backlog.paths)) " in all, the newest first. It may already have some of them." }
        (backlog::rows(visitor, &backlog))
        div.acts {
            @if page > 0 { a.button.quiet href=(backlog::url(visitor, &id, page - 1)) { "Newer" } }
            @if backlog::has_more(&backlog, skip) { a.button.quiet href=(backlog::url(visitor, &id, page + 1)) { "Older" } }
        }
    };
    Ok(ui::dialog(
        &format!("Changes that {name} has not confirmed"),
        None,
        &content,
    ))
}
