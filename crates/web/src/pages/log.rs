//! The audit log view.

mod bursts;
pub(crate) mod export;
mod filter;
mod origins;

use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_proto::bursts::is_continuation;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use p2p_sync_proto::words::{counted, device_text};
use tokio::time::Instant;
use tonic::Status;

use self::filter::{FIELDS, Filter, Found, KINDS, Scope};
use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::REWIND;
use crate::sections::merges;
use crate::sections::sentences::{self, Sentence};
use crate::state::changes::{Change, Withdrawn, kind};
use crate::state::{Site, group};
use crate::time;
use crate::ui::{self, Mood, icon};

pub(crate) const EXPORT: &str = "/log.csv";

/// A page ends once it has this many rows, or this many changes.
const ENOUGH: usize = 30;
const ENOUGH_CHANGES: usize = 5_000;
/// A row with more file changes is collapsed.
const FEW: usize = 3;
/// Changes that an expanded row lists.
const MAX_LISTED: usize = 500;
/// How long a filter searches before the page offers to continue.
const SEARCH_TIME: Duration = Duration::from_secs(2);

pub(crate) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let (mut found, next, scope, problem) = match search(site, query).await {
        Ok((found, next, scope)) => (found, next, scope, None),
        Err(status) if !query.text("from").is_empty() => return Err(status),
        // The form stays, so that a typo can be corrected.
        Err(status) => (Vec::new(), String::new(), None, Some(status)),
    };
    group::name_former(site, devices_in(&mut found)).await;
    origins::mark(&site.rpcs, &mut found).await;
    let filtered = |view: &str| {
        let fields = FIELDS.iter().filter_map(|name| Some((name, query.get(name)?)));
        fields.fold(visitor.at(view), |url, (name, value)| link(&url, name, value))
    };
    let export = html! { a.button.quiet href=(filtered(EXPORT)) { (icon("download")) "Export CSV" } };
    Ok(html! {
        (ui::heading("Log", "Every change, signed by the device that made it.", &export))
        section { (form(site, visitor, query)) }
        @if let Some(problem) = &problem { (ui::notice(&ui::failure(problem))) }
        @else {
            section {
                @if !found.is_empty() {
                    ul.rows.log { @for burst in bursts::split(&found) { (row(visitor, burst, site.may_write(), scope.as_ref())) } }
                }
                @else if next.is_empty() { (ui::empty("log", "No matching changes", "Change or clear the filters. Enter part of a name, or a whole path such as docs/budget.csv.")) }
                @else { (ui::empty("log", "No matches so far", "Older changes have not been searched yet.")) }
                @if !next.is_empty() {
                    div.pager { a.button.quiet href=(link(&filtered("/log"), "from", next.as_bytes())) { "Older changes" } }
                }
            }
        }
    })
}

/// Returns the authors of events, and the devices that they remove.
fn devices_in(found: &mut Found) -> Vec<&mut v1::Device> {
    let mut devices = Vec::new();
    for (event, changes) in found {
        devices.extend(&mut event.author);
        for change in changes {
            if let Some(What::Revoke(revoke)) = &mut change.item.what {
                devices.extend(&mut revoke.device);
            }
        }
    }
    devices
}

async fn search(site: &Site, query: &Query) -> Result<(Found, String, Option<Scope>), Status> {
    let filter = Filter::of(&site.rpcs, query).await?;
    let (mut found, mut token, deadline) = (Vec::new(), query.text("from"), Instant::now() + SEARCH_TIME);
    loop {
        let (mut page, next) = filter.page(&site.rpcs, token, true).await?;
        found.append(&mut page);
        let changes: usize = found.iter().map(|(_, changes)| changes.len()).sum();
        let is_full = changes >= ENOUGH_CHANGES || bursts::split(&found).count() >= ENOUGH;
        if next.is_empty() || is_full || Instant::now() >= deadline {
            return Ok((found, next, filter.scope()));
        }
        token = next;
    }
}

fn form(site: &Site, visitor: &Visitor, query: &Query) -> Markup {
    let (own, peers) = (site.device_name(), site.peers());
    let members = peers
        .into_iter()
        .filter(|peer| peer.role() != v1::Role::Unspecified);
    let others = members
        .filter_map(|peer| peer.device)
        .filter(|peer| peer.name != own);
    let path = String::from_utf8_lossy(query.get("path").unwrap_or_default());
    html! {
        form.log-filter method="get" action=(visitor.at("/log")) {
            div {
                label for="path" { "File or directory" }
                input #path name="path" type="text" value=(path) autocomplete="off" spellcheck="false";
            }
            div {
                label for="device" { "Device" }
                input #device name="device" type="text" list="devices" value=(query.text("device")) autocomplete="off" spellcheck="false";
                datalist #devices { option value=(own) {} @for peer in others { option value=(peer.name) {} } }
            }
            div {
                label for="kind" { "Change" }
                select #kind name="kind" {
                    @for (value, label) in KINDS { option value=(value) selected[query.text("kind") == value] { (label) } }
                }
            }
            @for (name, label) in [("since", "From"), ("until", "To")] {
                div { label for=(name) { (label) } input id=(name) name=(name) type="date" value=(query.text(name)); }
            }
            div.acts {
                button { "Filter" }
                @if FIELDS.iter().any(|name| !query.text(name).is_empty()) { a href=(visitor.at("/log")) { "Clear" } }
            }
        }
    }
}

fn row(
    visitor: &Visitor,
    burst: &[(v1::Event, Vec<Change>)],
    may_write: bool,
    scope: Option<&Scope>,
) -> Markup {
    let (event, changes) = &burst[0];
    let [began, ended] =
        [&burst[burst.len() - 1].0, event].map(|it| it.time.map(time::local).unwrap_or_default());
    let all = burst.iter().flat_map(|(_, changes)| {
        let is_repeated = |it| is_replaced_grant(it, changes) || is_old_end(it, changes);
        changes.iter().filter(move |it| {
            !is_repeated(it) && !is_continuation(&it.item) && Withdrawn::of_item(&it.item).is_none()
        })
    });
    let (routine, notable): (Vec<_>, Vec<_>) = all.partition(|change| bursts::is_routine(change));
    let (mood, symbol) = match changes
        .first()
        .map(|change| (change.item.void, kind(&change.item)))
    {
        Some((true, _)) => (Mood::Bad, "error"),
        _ if changes.iter().any(|it| it.withdrawal.is_some()) => (Mood::Idle, "info"),
        Some((_, (_, "merge" | "resolve"))) => (Mood::Well, "merge"),
        Some((_, (_, "add"))) => (Mood::Well, "plus"),
        Some((_, ("write", _))) => (Mood::Busy, "text"),
        Some((_, ("delete", _))) => (Mood::Look, "trash"),
        Some((_, ("move", _))) => (Mood::Busy, "folder"),
        Some((_, ("lock", _))) => (Mood::Idle, "lock"),
        Some((_, ("member", _))) => (Mood::Idle, "members"),
        _ => (Mood::Idle, "info"),
    };
    let content = html! {
        div.title {
            strong { (event.author.as_ref().map(device_text).unwrap_or_default()) }
            span.faint { @if began != ended { (began) " to " } (ended) }
        }
        (list(visitor, &notable, may_write))
        @if routine.len() <= FEW { (list(visitor, &routine, may_write)) }
        @else { details { summary { (bursts::summary(&routine)) } (list(visitor, &routine, may_write)) } }
        @if changes.is_empty() { p { "confirmed that it received earlier changes" } }
    };
    let changes_files = !routine.is_empty()
        || notable
            .iter()
            .any(|it| !it.item.void && kind(&it.item).0 == "move");
    let actions = html! { @if let Some(scope) = scope.filter(|_| may_write) { (ways_back(visitor, [&burst[burst.len() - 1].0, event], scope, changes_files)) } };
    ui::row(&ui::tile(mood, symbol), &content, &actions)
}

/// Takes the oldest and the newest event of a row. An undo takes back what the row shows, and a rewind keeps it.
fn ways_back(
    visitor: &Visitor,
    [first, last]: [&v1::Event; 2],
    scope: &Scope,
    changes_files: bool,
) -> Markup {
    let url = |fields: &[(&str, &str)]| {
        let fields = fields
            .iter()
            .map(|(name, value)| (*name, value.as_bytes()))
            .chain([("path", &scope.path[..])]);
        fields
            .filter(|(_, value)| !value.is_empty())
            .fold(visitor.at(REWIND), |url, (name, value)| link(&url, name, value))
    };
    let time = last
        .time
        .and_then(|time| jiff::Timestamp::new(time.seconds, time.nanos).ok());
    let after = time.and_then(|time| time.checked_add(Duration::from_millis(1)).ok());
    html! {
        @if changes_files { a href=(url(&[("event", &last.id), ("first", &first.id), ("only", &scope.kind)])) { "Undo" } }
        @if let Some(after) = after { a href=(url(&[("at", &after.to_string())])) { "Rewind to here" } }
    }
}

/// A change of role is recorded as a revocation and a grant in one event.
fn is_replaced_grant(change: &Change, event: &[Change]) -> bool {
    let Some(What::Revoke(revoke)) = &change.item.what else {
        return false;
    };
    event.iter().any(|it| {
        !it.item.void && matches!(&it.item.what, Some(What::Grant(grant)) if grant.device == revoke.device)
    })
}

/// A move is recorded at both of its paths.
fn is_old_end(change: &Change, event: &[Change]) -> bool {
    let Some(What::Del(del)) = &change.item.what else {
        return false;
    };
    let is_new_end = |it: &Change| {
        matches!(&it.item.what, Some(What::Put(put)) if put.path == del.moved_to && put.moved_from == del.path)
            && it.item.void == change.item.void
    };
    !del.moved_to.is_empty() && event.iter().any(is_new_end)
}

fn list(visitor: &Visitor, changes: &[&Change], may_write: bool) -> Markup {
    let more = changes.len().saturating_sub(MAX_LISTED) as u64;
    html! {
        @for change in changes.iter().take(MAX_LISTED) {
            @if let Some(merge) = merge_of(change) {
                p.text { (Sentence(String::new(), &merge.path, format!(": {}", merge.summary())).markup(visitor)) }
                @if may_write { (merges::undo_button(visitor, merge)) }
            } @else {
                p.text { (sentences::sentence(change).markup(visitor)) @if change.item.void { " " (ui::badge(Mood::Bad, "Rejected")) } }
            }
        }
        @if more > 0 { p { "and " (counted(more, "more change", "more changes")) "; the CSV export has them all" } }
    }
}

const fn merge_of(change: &Change) -> Option<&v1::Merge> {
    match &change.item.what {
        Some(What::Put(put)) => put.merge.as_ref(),
        _ => None,
    }
}
