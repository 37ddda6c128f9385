//! The tables of facts about a folder and this device, on the dashboard and in the Activity view.

use std::collections::BTreeSet;

use maud::{Markup, html};
use p2p_sync_daemon_support::address::host_port;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, device_text, escape, escape_line, number, role, short, size, span};

use super::backlog;
use crate::auth::Visitor;
use crate::paths::{CURRENT_LOCKS, IGNORE_RULES, OLD_VERSIONS, OPEN_QUESTIONS};
use crate::state::{List, Now};
use crate::time;

/// Items of a list that are named; the rest is counted.
const MAX_NAMED: usize = 5;
pub(crate) const MODES: [(v1::FolderMode, &str, &str); 3] = [
    (
        v1::FolderMode::SendReceive,
        "Send and receive",
        "Changes sync in both directions.",
    ),
    (
        v1::FolderMode::SendOnly,
        "Send only",
        "Changes from other devices are not applied here.",
    ),
    (
        v1::FolderMode::ReceiveOnly,
        "Receive only",
        "New files stay on this device. Edits and deletions made here are undone.",
    ),
];
pub(crate) const DAY: u64 = 24 * 3_600;

/// Returns the entries of a `dl`.
pub(crate) fn of_folder(visitor: &Visitor, list: &List, listed: &v1::Folder, now: &Now) -> Markup {
    let folder = now.folder();
    let mode = MODES.iter().find(|(mode, ..)| *mode == listed.mode());
    let is_removed = folder.state() == v1::FolderState::Removed;
    let is_watched = now
        .overview
        .findings
        .iter()
        .any(|it| it.check == "watches" && it.severity() == v1::Severity::Ok);
    html! {
        @if let Some(facts) = &now.facts {
            @let has_all = (facts.local.files, facts.local.bytes) == (facts.files, facts.bytes);
            @let total = if folder.mass_changes.is_empty() { "All files" } else { "After the held changes" };
            @if !has_all { dt { (total) } dd { (amount(facts.files, facts.bytes)) } }
            dt { @if folder.failure.is_empty() { "Synced here" } @else { "Last synced here" } }
            dd {
                (amount(facts.local.files, facts.local.bytes))
                @if folder.deletions_held > 0 { ", but " (counted(folder.deletions_held, "item is", "items are")) " missing" }
                @else if has_all && facts.files > 0 && now.is_settled() && folder.files_needed == 0 { " (100%)" }
            }
            @let is_counted = facts.local.files < facts.files && now.is_settled() && folder.files_needed == 0;
            @if is_counted || left_out(now).is_some() {
                dt { "Ignored or excluded" }
                dd {
                    @if is_counted { a href=(visitor.at(IGNORE_RULES)) { (amount(facts.files - facts.local.files, facts.bytes.saturating_sub(facts.local.bytes))) } }
                    @if let Some(dirs) = left_out(now) { @if is_counted { ", including " } a href=(visitor.at("/directories")) { (dirs) } }
                }
            }
            @if let files @ 1.. = facts.local.group_ignored_files {
                dt { "No longer synced" } dd { (counted(files, "more file", "more files")) ", now ignored on all devices" }
            }
            dt { "Directories" } dd { (number(facts.local.directories)) }
        }
        @if let Some(patterns) = now.facts.as_ref().and_then(|facts| abridged(facts.ignore_patterns.iter().map(|it| escape_line(it.as_bytes())))) {
            dt { "Ignore rules" }
            dd { a href=(visitor.at(IGNORE_RULES)) { (patterns) } }
        }
        @if let Some(locks) = abridged(now.locks.locks.iter().flat_map(locked_paths)) {
            dt { "Locked" }
            dd { a href=(visitor.at(CURRENT_LOCKS)) { (locks) } }
        }
        @if folder.conflicts > 0 {
            dt { "Conflicts" } dd { a href=(visitor.at(OPEN_QUESTIONS)) { (counted(folder.conflicts, "conflict copy", "conflict copies")) } }
        }
        @if !now.progress.local_only.is_empty() { dt { "Only here" } dd { (escape(now.progress.local_only_parts().sentence.as_bytes())) } }
        @if let bytes @ 1.. = now.bytes_to_download() { dt { "To download" } dd { (size(bytes)) } }
        @if let Some(unsent) = unsent(now) { dt { "Not sent yet" } dd { (unsent) } }
        @if let Some(free) = now.overview.free_bytes { dt { "Free on disk" } dd { (size(free)) } }
        @if let Some((_, mode, _)) = mode.filter(|_| !is_removed) { dt { "Direction" } dd { (mode) @if now.status.role() == v1::Role::Viewer { "; a viewer sends no changes" } } }
        @if let Some(kept) = list.device.retention.get(&listed.name) {
            dt { "Old versions" } dd { a href=(visitor.at(OLD_VERSIONS)) { "Kept for up to " (period(kept.as_secs())) } }
        }
        dt { "Your role" } dd { (role(now.status.role()).filter(|_| list.awaited_by(listed).is_none()).unwrap_or(if is_removed { "removed" } else { "joining\u{2026}" })) }
        dt { "Shared with" } dd { (members(visitor, now)) }
        @if let Some(change) = now.facts.as_ref().and_then(|facts| facts.recent.first()) {
            dt { "Last change" } dd { (change.markup(visitor)) }
        }
        @if let Some(at) = now.overview.last_scan {
            dt { "Last scan" } dd { (time::recent(at)) @if is_watched { ", watching for changes" } }
        }
    }
}

/// Like [`of_folder`], for a folder that has not started.
pub(crate) fn last_known(visitor: &Visitor, list: &List, listed: &v1::Folder) -> Markup {
    let mode = MODES.iter().find(|(mode, ..)| *mode == listed.mode());
    let known = list.device.last_known.get(&listed.name);
    html! {
        @if let Some(known) = known {
            dt { "Last synced here" } dd { (amount(known.size.files, known.size.bytes)) }
            dt { "Directories" } dd { (number(known.size.directories)) }
        }
        @if let Some((_, mode, _)) = mode { dt { "Direction" } dd { (mode) } }
        @if let Some(kept) = list.device.retention.get(&listed.name) {
            dt { "Old versions" } dd { "Kept for up to " (period(kept.as_secs())) }
        }
        @if let Some(known) = known {
            @if let Some(role) = known.role { dt { "Your role" } dd { (role) } }
            @let names = known.members.iter().map(|(device, role)| format!("{} ({role})", visitor.name_of(device)));
            dt { "Shared with" } dd { (abridged(names).unwrap_or_else(|| "No other devices".to_owned())) }
        }
    }
}

/// Returns the line that stands for a collapsed table.
pub(crate) fn brief(visitor: &Visitor, listed: &v1::Folder, now: &Now) -> Markup {
    let one_way = MODES
        .iter()
        .find(|(mode, ..)| *mode == listed.mode() && *mode != v1::FolderMode::SendReceive);
    html! {
        @if let Some(facts) = &now.facts {
            @if (facts.local.files, facts.local.bytes) == (facts.files, facts.bytes) { (amount(facts.files, facts.bytes)) }
            @else if facts.local.files > facts.files {
                (amount(facts.local.files, facts.local.bytes)) " here, " (number(facts.local.files - facts.files)) " deleted elsewhere"
            }
            @else if now.is_settled() && facts.local.files < facts.files {
                (amount(facts.local.files, facts.local.bytes)) " synced, " (number(facts.files - facts.local.files)) " ignored or excluded"
            } @else { (number(facts.local.files)) " of " (counted(facts.files, "file", "files")) " here, " (size(facts.local.bytes)) }
            @if now.folder().state() == v1::FolderState::InSync && !now.is_settled() { " (recounting)" }
            " \u{b7} "
        }
        @if let Some(dirs) = left_out(now) { "Without " (dirs) " \u{b7} " }
        @if let Some(count @ 1..) = now.facts.as_ref().map(|it| it.ignore_patterns.len() as u64) {
            (counted(count, "ignore rule", "ignore rules")) " \u{b7} "
        }
        @if let Some((_, mode, _)) = one_way { (mode) " \u{b7} " }
        (members(visitor, now))
    }
}

/// Returns the amount of the changes that no member has confirmed.
pub(crate) fn unsent(now: &Now) -> Option<String> {
    // A member with a problem may have received them without confirming.
    if now.overview.peers.iter().any(|it| it.folder_blocked) {
        return None;
    }
    backlog::amount(&[&now.backlog(|all| all.unsent.as_ref())?])
}

/// Returns the section about this device, with the totals of these folders.
pub(crate) fn of_device(list: &List, folders: &[&Now]) -> Markup {
    let Some(Now { status, .. }) = folders.first() else {
        return html! {};
    };
    let measured: Option<Vec<_>> = folders
        .iter()
        .map(|now| Some(now.facts.as_ref()?.local))
        .collect();
    let traffic = |bytes: fn(&v1::PeerDetails) -> u64| {
        size(
            folders
                .iter()
                .flat_map(|now| &now.overview.peers)
                .map(bytes)
                .sum(),
        )
    };
    html! {
        section {
            h2 { "This device" }
            dl.facts {
                dt { "Name" } dd { (status.device.as_ref().map(device_text).unwrap_or_default()) }
                @if let Some(all) = measured.filter(|all| all.len() > 1 && all.len() == list.folders.len()) {
                    dt { "All folders" } dd { (amount(all.iter().map(|it| it.files).sum(), all.iter().map(|it| it.bytes).sum())) }
                }
                @let extent = if folders.len() == 1 && list.folders.len() > 1 { " in this folder" } else { "" };
                dt { "Received" } dd { (traffic(|peer| peer.bytes_in)) (extent) }
                dt { "Sent" } dd { (traffic(|peer| peer.bytes_out)) (extent) }
                @if let Some(addresses) = listen_addresses(status) { dt { "Listening on" } dd { (addresses) } }
                @if let Some(start) = list.device.started_at.map(Into::into).or(status.started_at) { dt { "Started" } dd { (time::recent(start)) } }
                dt { "Version" } dd { "p2p-sync " (status.version) }
                @let own = status.device.as_ref().filter(|it| !it.id.is_empty());
                dt { "ID" } dd { (short(own.map_or(&list.device.id, |it| &it.id))) }
            }
        }
    }
}

/// Lists the addresses that a user can enter elsewhere.
pub(crate) fn listen_addresses(status: &v1::Status) -> Option<String> {
    let direct = status
        .listen_addresses
        .iter()
        .filter(|it| !it.contains("p2p-circuit") && !it.contains("/fe80:"));
    let all: BTreeSet<String> = direct
        .filter_map(|it| Some(host_port(&it.parse().ok()?)))
        .collect();
    (!all.is_empty()).then(|| Vec::from_iter(all).join(", "))
}

/// Names the excluded and ignored directories, unless all files are here anyway.
fn left_out(now: &Now) -> Option<String> {
    now.facts
        .as_ref()
        .filter(|facts| facts.local.files < facts.files)?;
    abridged(now.folder().left_out.iter().map(|path| escape(path)))
}

pub(crate) fn amount(files: u64, bytes: u64) -> String {
    format!("{}, {}", counted(files, "file", "files"), size(bytes))
}

fn members(visitor: &Visitor, now: &Now) -> String {
    if now.folder().state() == v1::FolderState::Failed && now.progress.devices.is_empty() {
        return "Members are shown once sync resumes".to_owned();
    }
    if now.folder().state() == v1::FolderState::Removed {
        return "No longer shared".to_owned();
    }
    let name = |it: &v1::DeviceProgress| {
        let is_away = it.holds() == v1::Holds::Away;
        let note = match now.details(it) {
            Some(details) if details.paused || details.folder_paused => " (paused)",
            Some(details) if details.online_elsewhere => " (not syncing it)",
            _ if is_away => " (offline)",
            _ => "",
        };
        (
            is_away,
            it.device
                .as_ref()
                .map(|device| visitor.name_of(device))
                .unwrap_or_default()
                + note,
        )
    };
    let mut names: Vec<_> = now.progress.devices.iter().map(name).collect();
    names.sort();
    let offered = now
        .offered_to(&visitor.device)
        .map(|(to, progress)| format!("offered to {} ({progress})", visitor.name_of(to)));
    abridged(names.into_iter().map(|(_, name)| name).chain(offered))
        .unwrap_or_else(|| "No other devices".to_owned())
}

/// Returns the paths of a manual lock, each with the holder. Automatic locks come and go with every save.
fn locked_paths(lock: &v1::Lock) -> impl Iterator<Item = String> {
    let holder = lock.holder.as_ref().map(device_text).unwrap_or_default();
    let paths = lock.paths.iter().filter(|_| !lock.is_automatic());
    paths.map(move |it| format!("{} by {holder}", escape(&it.path)))
}

/// Names the first items and counts the rest; `None` if there are none.
fn abridged(mut items: impl Iterator<Item = String>) -> Option<String> {
    let named = items
        .by_ref()
        .take(MAX_NAMED)
        .reduce(|all, item| format!("{all}, {item}"))?;
    Some(match items.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    })
}

pub(crate) fn period(seconds: u64) -> String {
    match seconds.is_multiple_of(DAY) {
        true => counted(seconds / DAY, "day", "days"),
        false => span(seconds),
    }
}
