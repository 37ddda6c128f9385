//! Events and items as lines of text.

use std::collections::BTreeMap;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use p2p_sync_proto::v1::other_item::Annotation;

use crate::text::program;
use crate::text::{counted, escape, hex, short, size, when};
use crate::view::policy::{self, place_text};
use crate::view::{device_text, role, version};

/// Digits of an event's id that people are shown: enough to name it by.
const ID_SHOWN: usize = 12;

/// The remark on items without effect, since their author had no right to them.
const VOID: &str = "unauthorized";

/// Returns an item as a verb, its object, and details.
pub(in crate::commands::ledger) fn render(item: &v1::EventItem) -> [String; 3] {
    let (verb, about, more) = match item.what.as_ref() {
        Some(What::Genesis(item)) => ("create group", escape(item.name.as_bytes()), String::new()),
        Some(What::Grant(item)) => {
            let by = if item.invite_key.is_empty() {
                ""
            } else {
                ", by invite"
            };
            let role = role(item.role()).unwrap_or("no role");
            let device = item.device.clone().unwrap_or_default();
            (
                "grant",
                device_text(&device),
                format!("{role}{}{by}", scope_text(&item.scopes)),
            )
        }
        Some(What::Invite(item)) => {
            let until = item.expires_at.map_or("never expires".to_owned(), |t| {
                format!("until {}", when::local(t))
            });
            let role = role(item.role()).unwrap_or("no role").to_owned();
            let uses = counted(item.max_uses.into(), "use", "uses");
            let mut reach = scope_text(&item.scopes);
            if !item.person.is_empty() {
                reach.push_str(&format!(" ({})", escape(item.person.as_bytes())));
            }
            ("invite", role + &reach, format!("{uses}, {until}"))
        }
        Some(What::Put(item)) => put_text(item),
        Some(What::Del(item)) if !item.moved_to.is_empty() => (
            "move",
            format!("{} to {}", escape(&item.path), escape(&item.moved_to)),
            String::new(),
        ),
        Some(What::Del(item)) => ("delete", escape(&item.path), String::new()),
        Some(What::Discard(item)) => {
            let copies = counted(item.dropped.len() as u64, "version", "versions");
            ("discard", escape(&item.path), copies)
        }
        Some(What::Revoke(item)) => {
            let device = item.device.clone().unwrap_or_default();
            ("revoke", device_text(&device), escape(item.reason.as_bytes()))
        }
        Some(What::Cancel(item)) => (
            "cancel",
            format!("invite {}", short(&hex(&item.key))),
            String::new(),
        ),
        Some(What::Person(item)) => {
            let device = item.device.clone().unwrap_or_default();
            let whose = match device.person.as_str() {
                "" => "cleared".to_owned(),
                _ => String::new(),
            };
            ("person", device_text(&device), whose)
        }
        Some(What::LockGrant(item)) => lock_text(item),
        Some(What::Voters(item)) => {
            let voters: Vec<&str> = item.voters.iter().map(|voter| short(voter)).collect();
            let how = if item.is_forced { ", forced" } else { "" };
            ("voters", voters.join(", "), format!("epoch {}{how}", item.epoch))
        }
        Some(What::Policy(item)) => (
            "policy",
            place_text(item),
            policy::label(item.policy()).to_owned(),
        ),
        Some(What::LockEnd(item)) => {
            let why = if item.has_lapsed { "expired" } else { "" };
            ("unlock", item.grant.clone(), why.to_owned())
        }
        Some(What::LockBreak(item)) => ("break lock", item.grant.clone(), escape(item.reason.as_bytes())),
        Some(What::Reviewed(item)) => {
            let device = item.device.clone().unwrap_or_default();
            let verb = if item.restore { "undo" } else { "confirm" };
            (
                verb,
                format!("mass change by {}", device_text(&device)),
                format!("up to event {}", item.size),
            )
        }
        Some(What::Name(item)) => ("rename device to", escape(item.name.as_bytes()), String::new()),
        Some(What::DirMove(item)) => (
            "move",
            format!("{}/ to {}/", escape(&item.from), escape(&item.to)),
            String::new(),
        ),
        Some(What::Other(item)) => other_text(item),
        None => ("item", String::new(), String::new()),
    };
    [verb.to_owned(), about, more]
}

/// Returns the paths of a grant or an invite; empty for the whole folder.
fn scope_text(paths: &[Vec<u8>]) -> String {
    let paths: Vec<String> = paths.iter().map(|path| escape(path)).collect();
    if paths.is_empty() {
        return String::new();
    }
    format!(" for {}", paths.join(", "))
}

fn other_text(item: &v1::OtherItem) -> (&str, String, String) {
    match item.annotation.as_ref().and_then(Annotation::words) {
        Some((verb, about)) => (verb, about, String::new()),
        None => ("item", format!("of kind {}", item.tag), String::new()),
    }
}

fn put_text(item: &v1::PutItem) -> (&'static str, String, String) {
    if let Some(merge) = &item.merge {
        let verb = if merge.kind() == v1::MergeKind::Undo {
            "unmerge"
        } else {
            "merge"
        };
        return (
            verb,
            escape(&item.path),
            merge.sentence(program::selected().as_deref()),
        );
    }
    let mut more = match item.kind() {
        v1::VersionKind::File => size(item.size),
        v1::VersionKind::Link => format!("link to {}", escape(&item.target)),
        other => version::kind(other).to_owned(),
    };
    if !item.moved_from.is_empty() {
        more.push_str(&format!(", moved from {}", escape(&item.moved_from)));
    }
    let verb = if item.is_metadata { "touch" } else { "write" };
    (verb, escape(&item.path), more)
}

fn lock_text(item: &v1::LockGrantItem) -> (&'static str, String, String) {
    let paths: Vec<String> = item.resources.iter().map(|path| escape(path)).collect();
    let mut more = format!("token {}.{}", item.epoch, item.number);
    if let Some(until) = item.until {
        more.push_str(&format!(", until {}", when::local(until)));
    }
    if !item.note.is_empty() {
        more.push_str(&format!(", {}", escape(item.note.as_bytes())));
    }
    ("lock", paths.join(", "), more)
}

/// Replaces the id of each ended or broken lock by its paths, if the lock was taken in one of these events.
pub(in crate::commands::ledger) fn name_unlocked(events: &mut [v1::Event]) {
    let mut locked = BTreeMap::new();
    for event in &*events {
        let author = event.author.as_ref().map_or("", |author| short(&author.id));
        for item in &event.items {
            if let Some(What::LockGrant(lock)) = &item.what {
                locked.insert(
                    format!("{author}-{}-{}", event.seq, item.index),
                    lock_text(lock).1,
                );
            }
        }
    }
    for item in events.iter_mut().flat_map(|event| &mut event.items) {
        if let Some(
            What::LockEnd(v1::LockEndItem { grant, .. }) | What::LockBreak(v1::LockBreakItem { grant, .. }),
        ) = &mut item.what
            && let Some(paths) = locked.get(grant)
        {
            grant.clone_from(paths);
        }
    }
}

/// Returns an item as [`render`], with a remark if it has no effect.
pub(in crate::commands::ledger) fn judged(item: &v1::EventItem) -> [String; 3] {
    let [verb, about, mut more] = render(item);
    if item.void {
        let sep = if more.is_empty() { "" } else { ", " };
        more.push_str(sep);
        more.push_str(VOID);
    }
    [verb, about, more]
}

/// Returns the column headings for [`lines`].
pub(in crate::commands::ledger) fn heading(with_role: bool) -> Vec<String> {
    let names = ["EVENT", "TIME", "DEVICE", "ROLE", "CHANGE"].into_iter();
    names
        .filter(|name| with_role || *name != "ROLE")
        .map(str::to_owned)
        .collect()
}

/// Returns one row for each item that the daemon sent, and one that counts the others.
pub(in crate::commands::ledger) fn lines(event: &v1::Event, with_role: bool) -> Vec<Vec<String>> {
    let mut changes: Vec<String> = event.items.iter().map(change).collect();
    let omitted = u64::from(event.items_total).saturating_sub(changes.len() as u64);
    if omitted > 0 {
        changes.push(format!("and {}", counted(omitted, "more change", "more changes")));
    } else if changes.is_empty() {
        changes.push(if event.void { VOID } else { "no changes" }.to_owned());
    }
    changes
        .into_iter()
        .map(|change| row(event, with_role, change))
        .collect()
}

pub(super) fn row(event: &v1::Event, with_role: bool, change: String) -> Vec<String> {
    let mut row: Vec<String> = vec![
        event.id.chars().take(ID_SHOWN).collect(),
        time(event),
        author(event),
    ];
    row.extend(with_role.then(|| role_then(event).to_owned()));
    row.push(change);
    row
}

pub(super) fn change(item: &v1::EventItem) -> String {
    let [verb, object, details] = judged(item);
    match &item.what {
        _ if details.is_empty() => format!("{verb} {object}"),
        // A merge ends with its undo command, which must be easy to copy.
        Some(What::Put(put)) if put.merge.is_some() => format!("{verb} {object}: {details}"),
        _ => format!("{verb} {object} ({details})"),
    }
}

/// Returns the role in which an event was made.
pub(in crate::commands::ledger) fn role_then(event: &v1::Event) -> &'static str {
    role(event.role_then()).unwrap_or("none")
}

/// Returns when an event was signed.
pub(in crate::commands::ledger) fn time(event: &v1::Event) -> String {
    event.time.map(when::local).unwrap_or_default()
}

pub(in crate::commands::ledger) fn author(event: &v1::Event) -> String {
    event.author.as_ref().map(device_text).unwrap_or_default()
}
