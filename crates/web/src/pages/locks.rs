//! Lists, takes, releases and breaks locks on files and directories.

pub(crate) mod later;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::{LOCKING, LOCKS, NEW_LOCK, SUGGESTED_PATHS};
use crate::sections::{locks, suggestions};
use crate::state::{Now, Site, empty};
use crate::time;
use crate::ui::{self, Mood, icon};

pub(crate) const NEW_TITLE: &str = "Lock a file or directory";
const DURATIONS: [(u32, &str); 4] = [
    (0, "When I unlock it"),
    (1, "After 1 hour"),
    (24, "After 1 day"),
    (168, "After 1 week"),
];

async fn list(site: &Site) -> Result<v1::ListLocksResponse, Status> {
    Ok(site.rpcs.lock().list_locks(empty()).await?.into_inner())
}

fn address(to: &str, lock: &v1::Lock) -> String {
    let path = lock.paths.first().map(|it| &it.path[..]).unwrap_or_default();
    link(&link(to, "path", path), "lock", locks::grant(lock).as_bytes())
}

async fn find(site: &Site, query: &Query) -> Result<v1::Lock, Status> {
    let mut locks = list(site).await?.locks.into_iter();
    let found = locks.find(|lock| {
        lock.paths.first().map(|it| &it.path[..]) == query.get("path")
            && locks::grant(lock) == query.text("lock")
    });
    found.ok_or_else(|| Status::not_found("This lock has already ended, or has moved with its file."))
}

fn paths(lock: &v1::Lock) -> String {
    let text = |it: &v1::LockedPath| escape(&it.path) + if it.directory { "/" } else { "" };
    lock.paths.iter().map(text).collect::<Vec<_>>().join(", ")
}

fn holder(lock: &v1::Lock) -> String {
    match &lock.holder {
        Some(holder) if !lock.mine => device_text(holder),
        _ => "this device".to_owned(),
    }
}

fn terms(lock: &v1::Lock) -> Markup {
    html! {
        p {
            "Locked by " (holder(lock))
            @if let Some(since) = lock.since { " since " span.nowrap { (time::local(since)) } }
            @if let Some(until) = lock.until { ", until " span.nowrap { (time::local(until)) } }
            @if !lock.note.is_empty() { ": " (locks::note(lock)) }
        }
    }
}

/// Returns the section of Activity. It omits the locks that come and go with every save.
pub(crate) fn section(now: &Now, visitor: &Visitor) -> Markup {
    let role = now.status.role();
    let held = now.locks.locks.iter().filter(|it| it.note != v1::Lock::SAVE_NOTE);
    let waiting = now.wanted_locks.iter().map(|it| later::row(visitor, it));
    let rows: Vec<_> = waiting.chain(held.map(|it| row(visitor, it, role))).collect();
    html! {
        section #locks {
            div.heading {
                h2 { "Locks" }
                @if role >= v1::Role::Editor { a.button.quiet href=(visitor.at(NEW_LOCK)) { (icon("lock")) "New lock\u{2026}" } }
            }
            @if rows.is_empty() { p.faint { "Nothing is locked." } } @else { ul.rows { @for row in &rows { (row) } } }
            @if let Some(voter) = now.locks.sole_voter().filter(|_| !now.progress.devices.is_empty()) {
                p.hint { a href=(visitor.at(LOCKING)) {
                    "Locking needs " (voter.device.as_ref().map(device_text).unwrap_or_default())
                    @if voter.reachable { " to be online" } @else { ", which is offline" }
                } }
            }
        }
    }
}

pub(crate) async fn form(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let listed = list(site).await?;
    let options = suggestions::options(site, "").await;
    let fields = html! {
        p.faint { "While a file is locked, changes from other devices cannot replace it." }
        label for="path" { "File or directory" }
        input id="path" name="path" type="text" placeholder="plans/floor.dwg" required autocapitalize="none"
            autocomplete="off" list="paths" data-paths=(visitor.at(SUGGESTED_PATHS));
        datalist #paths { (options) }
        label for="note" { "Note (optional)" }
        input id="note" name="note" type="text" autocomplete="off";
        label for="hours" { "The lock ends" }
        select id="hours" name="hours" { @for (hours, label) in DURATIONS { option value=(hours) { (label) } } }
        (ui::submit("Lock", &visitor.at("/")))
        h2.group { "Devices that grant locks" }
        p.faint { "More than half of them must be online. " a href=(visitor.at(LOCKING)) { "Lock settings" } }
        ul.devices { @for voter in &listed.voters { (voter_row(voter)) } }
    };
    Ok(ui::dialog(NEW_TITLE, None, &visitor.form(LOCKS, &fields)))
}

fn row(visitor: &Visitor, lock: &v1::Lock, role: v1::Role) -> Markup {
    let content = html! {
        div.title { strong { (paths(lock)) } @if lock.is_automatic() { (ui::badge(Mood::Idle, "Automatic")) } }
        (terms(lock))
    };
    let is_expired = lock
        .until
        .is_some_and(|end| end.seconds <= jiff::Timestamp::now().as_second());
    let breaker = if is_expired {
        v1::Role::Editor
    } else {
        v1::Role::Admin
    };
    let (mood, button) = if lock.mine {
        (
            Mood::Busy,
            visitor.form(
                &address("/locks/release", lock),
                &html! { button.quiet { "Unlock" } },
            ),
        )
    } else if role < breaker {
        (
            Mood::Look,
            html! { span.faint { "Ask " (holder(lock)) " or an admin to unlock it." } },
        )
    } else {
        let to = visitor.at(&address("/locks/break", lock));
        (Mood::Look, html! { a.button.quiet href=(to) { "Break\u{2026}" } })
    };
    ui::row(&ui::tile(mood, "lock"), &content, &button)
}

fn voter_row(voter: &v1::Voter) -> Markup {
    let (mood, state) = match (voter.removed, voter.reachable) {
        (true, _) => (Mood::Bad, "Removed"),
        (_, true) => (Mood::Well, "Online"),
        _ => (Mood::Idle, "Not connected"),
    };
    html! { li { strong { (voter.device.as_ref().map(device_text).unwrap_or_default()) } (ui::badge(mood, state)) } }
}

/// Returns the view to go back to, and the result.
pub(crate) async fn acquire(site: &Site, form: &Query) -> (String, Result<String, Status>) {
    let (typed, root) = (form.text("path"), site.root().join(""));
    let typed = typed.strip_prefix(&*root.to_string_lossy()).unwrap_or(&typed);
    let path = typed.trim_matches('/').as_bytes().to_vec();
    let is_missing = locks::is_missing(site, &path).await;
    let listing = v1::ListPartsRequest { path: path.clone() };
    let directory = typed.ends_with('/') || site.rpcs.choose().list_parts(listing).await.is_ok();
    let wanted = locks::wanted(v1::LockedPath { path, directory }, form);
    let name = match site.rpcs.lock().acquire_lock(wanted.request()).await {
        Ok(granted) => paths(&granted.into_inner().lock.unwrap_or_default()),
        Err(refusal) => {
            let offer = locks::offer(site, &wanted, &refusal).await;
            return (offer.unwrap_or_else(|| NEW_LOCK.to_owned()), Err(refusal));
        }
    };
    let notice = match is_missing {
        true => ui::warning(&format!(
            "{name} does not exist; the lock only reserves its name. If this was a typo, unlock it."
        )),
        false => format!("Locked {name}."),
    };
    ("/".to_owned(), Ok(notice))
}

pub(crate) async fn release(site: &Site, query: &Query) -> Result<String, Status> {
    let lock = find(site, query).await?;
    locks::release(site, lock.paths.into_iter().next().unwrap_or_default()).await
}

pub(crate) async fn breaking(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let lock = find(site, query).await?;
    let fields = html! {
        (terms(&lock))
        ul.effects {
            li { "Any editor can then change or lock " (paths(&lock)) "." }
            li { "Unsynced work on " (holder(&lock)) " is not lost, but may become a conflict copy." }
            li { (holder(&lock)) " is told who broke the lock and why." }
        }
        label for="reason" { "Reason (optional)" }
        input id="reason" name="reason" type="text" autocomplete="off";
        (ui::confirm("Break lock", &visitor.at("/")))
    };
    let form = visitor.form(&address("/locks/break", &lock), &fields);
    Ok(ui::dialog(
        &format!("Break the lock on {}", paths(&lock)),
        None,
        &form,
    ))
}

pub(crate) async fn break_lock(site: &Site, query: &Query, form: &Query) -> Result<String, Status> {
    let lock = find(site, query).await?;
    let request = v1::BreakLockRequest {
        path: lock.paths.first().cloned(),
        reason: form.text("reason"),
    };
    site.rpcs.lock().break_lock(request).await?;
    Ok(format!("Broke the lock on {}.", paths(&lock)))
}
