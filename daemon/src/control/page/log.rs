//! The activity log view.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use p2p_sync_proto::v1::ledger_service_server::LedgerService as _;
use p2p_sync_proto::words::{counted, device_text, escape, role, size};
use tonic::{Request, Status};

use super::query::{Query, link};
use super::sessions::Visitor;
use super::{Site, time};

/// Events on one page.
const PAGE: i32 = 50;
/// Items that are told of each.
const ITEMS: u32 = 10;

/// Returns the view.
pub(super) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    // People type a directory with a slash at its end.
    let path = query.get("path").unwrap_or_default().trim_ascii();
    let path = path.strip_suffix(b"/").unwrap_or(path);
    let device = query.text("device");
    let request = v1::ListEventsRequest {
        path: path.to_vec(),
        device: device.clone(),
        page_size: PAGE,
        page_token: query.text("from"),
        max_items: ITEMS,
        brief: true,
        ..Default::default()
    };
    let found = site.rpcs.list_events(Request::new(request)).await;
    let (found, problem) = match found {
        Ok(found) => (found.into_inner(), None),
        // A name that nobody has is to be typed anew.
        Err(status) if !query.text("from").is_empty() => return Err(status),
        Err(status) => (v1::ListEventsResponse::default(), Some(status)),
    };
    let here = link(
        &link(&visitor.at("/log"), "path", path),
        "device",
        device.as_bytes(),
    );
    Ok(html! {
        section {
            h1 { "Log" }
            form.filter method="get" action=(visitor.at("/log")) {
                label for="device" { "Device" }
                input id="device" name="device" type="text" value=(device) autocomplete="off" spellcheck="false";
                label for="path" { "Path" }
                input id="path" name="path" type="text" value=(String::from_utf8_lossy(path)) autocomplete="off" spellcheck="false";
                button { "Filter" }
            }
            @if let Some(problem) = &problem { p.notice role="status" { (problem.message()) } }
            @else if found.events.is_empty() && found.next_page_token.is_empty() { p { "No matching events." } }
            ul.devices { @for event in &found.events { (told(visitor, event)) } }
            @if !found.next_page_token.is_empty() {
                p { a href=(link(&here, "from", found.next_page_token.as_bytes())) { "Older events" } }
            }
        }
    })
}

fn told(visitor: &Visitor, event: &v1::Event) -> Markup {
    let more = u64::from(event.items_total).saturating_sub(event.items.len() as u64);
    html! {
        li {
            strong { (event.author.as_ref().map(device_text).unwrap_or_default()) }
            span.way { (event.time.map(time::local).unwrap_or_default()) }
            @for item in &event.items { p { (said(visitor, item)) @if item.void { " (rejected)" } } }
            @if event.items.is_empty() { p { "acknowledged earlier events" } }
            @if more > 0 { p { "and " (counted(more, "more change", "more changes")) } }
        }
    }
}

/// Returns an item as what its author did; paths lead to their versions.
fn said(visitor: &Visitor, item: &v1::EventItem) -> Markup {
    let file = |path: &[u8]| html! { a href=(link(&visitor.at("/file"), "path", path)) { (escape(path)) } };
    let of = |device: &Option<v1::Device>| device.as_ref().map(device_text).unwrap_or_default();
    let role = |given: v1::Role| role(given).unwrap_or("not a member");
    match &item.what {
        Some(What::Put(v1::PutItem {
            merge: Some(merge), ..
        })) => html! { (file(&merge.path)) ": " (merge.sentence()) },
        Some(What::DirMove(moved)) => {
            html! { "moved " (escape(&moved.from)) "/ to " (escape(&moved.to)) "/" }
        }
        Some(What::Put(put)) => {
            let (verb, more) = match put.kind() {
                _ if put.is_metadata => ("changed the timestamp or permissions of ", String::new()),
                _ if !put.moved_from.is_empty() => ("moved ", String::new()),
                v1::VersionKind::Directory => ("created the directory ", String::new()),
                v1::VersionKind::Link => ("linked ", format!(" to {}", escape(&put.target))),
                _ if put.base.is_empty() => ("added ", format!(", {}", size(put.size))),
                _ => ("changed ", format!(", {}", size(put.size))),
            };
            html! {
                (verb)
                @if !put.moved_from.is_empty() { (escape(&put.moved_from)) " to " }
                (file(&put.path)) (more)
            }
        }
        Some(What::Del(del)) if !del.moved_to.is_empty() => {
            html! { "removed " (file(&del.path)) " by moving it to " (escape(&del.moved_to)) }
        }
        Some(What::Del(del)) => html! { "deleted " (file(&del.path)) },
        Some(What::Discard(discard)) => html! { "resolved a conflict in " (file(&discard.path)) },
        Some(What::Genesis(genesis)) => html! { "created the group " (escape(genesis.name.as_bytes())) },
        Some(What::Grant(grant)) => {
            html! { "gave " (of(&grant.device)) " the role " (role(grant.role())) }
        }
        Some(What::Revoke(revoke)) => {
            html! {
                "revoked the access of " (of(&revoke.device))
                @if !revoke.reason.is_empty() { ": " (escape(revoke.reason.as_bytes())) }
            }
        }
        Some(What::Invite(invite)) => html! { "created an invite: " (role(invite.role())) },
        Some(What::Cancel(_)) => html! { "revoked an invite" },
        Some(What::Name(name)) => html! { "was renamed to " (escape(name.name.as_bytes())) },
        Some(What::Person(person)) => html! { "set the person for " (of(&person.device)) },
        Some(What::LockGrant(lock)) => {
            let paths: Vec<String> = lock.resources.iter().map(|path| escape(path)).collect();
            html! { "locked " (paths.join(", ")) }
        }
        Some(What::LockEnd(_)) => html! { "released a lock" },
        Some(What::LockBreak(broken)) => html! { "broke a lock: " (escape(broken.reason.as_bytes())) },
        Some(What::Voters(_)) => html! { "changed the lock voters" },
        Some(What::Reviewed(item)) => {
            let verb = if item.restore { "undid" } else { "allowed" };
            html! { (verb) " a mass change by " (of(&item.device)) }
        }
        Some(What::Policy(_)) => html! { "changed the lock policy" },
        Some(What::Other(item)) if !item.description.is_empty() => html! { (item.description) },
        Some(What::Other(_)) | None => html! { "recorded an event that this release does not support" },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_text_and_lead_to_their_versions() {
        let item = |what| {
            said(
                &Visitor::default(),
                &v1::EventItem {
                    what: Some(what),
                    ..Default::default()
                },
            )
            .0
        };
        let put = v1::PutItem {
            path: b"<b>.txt".to_vec(),
            size: 2048,
            ..Default::default()
        };
        assert_eq!(
            item(What::Put(put)),
            r#"added <a href="/file?path=%3Cb%3E.txt">&lt;b&gt;.txt</a>, 2.0 KiB"#
        );
        let revoke = v1::RevokeItem {
            reason: "<i>".to_owned(),
            ..Default::default()
        };
        assert_eq!(item(What::Revoke(revoke)), "revoked the access of : &lt;i&gt;");
    }
}
