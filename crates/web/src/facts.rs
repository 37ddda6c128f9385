//! The table of facts about a folder, on the dashboard and on its overview.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, device_text, role, size};

use super::adding::MODES;
use super::now::Now;
use super::sessions::Visitor;
use super::time;

/// Members that are named; the rest is counted.
const MAX_NAMED: usize = 5;

/// Returns the entries of a `dl`.
pub(super) fn of_folder(visitor: &Visitor, listed: &v1::Folder, now: &Now) -> Markup {
    let folder = now.folder();
    let mode = MODES.iter().find(|(mode, ..)| *mode == listed.mode());
    let is_watched = now
        .overview
        .findings
        .iter()
        .any(|it| it.check == "watches" && it.severity() == v1::Severity::Ok);
    html! {
        @if let Some(until) = folder.paused_until { dt { "Paused until" } dd { (time::recent(until)) } }
        @if let Some(facts) = &now.facts {
            dt { "Contents" } dd { (counted(facts.files, "file", "files")) ", " (size(facts.bytes)) }
        }
        dt { "On this device" }
        dd {
            (counted(folder.files_total, "file or directory", "files and directories"))
            @if !folder.left_out.is_empty() { "; " a href=(visitor.at("/directories")) { "some are excluded" } }
            @if now.bytes_to_download() > 0 { "; " (size(now.bytes_to_download())) " to download" }
        }
        @if let Some((_, mode, _)) = mode { dt { "Direction" } dd { (mode) } }
        dt { "Role" } dd { (role(now.status.role()).unwrap_or("not a member")) }
        dt { "Shared with" } dd { (members(now)) }
        @if let Some(change) = now.facts.as_ref().and_then(|facts| facts.last_change.as_ref()) {
            dt { "Last change" } dd { (change.markup(visitor)) }
        }
        @if let Some(at) = now.overview.last_scan {
            dt { "Last scan" } dd { (time::recent(at)) @if is_watched { ", watching for changes" } }
        }
    }
}

fn members(now: &Now) -> String {
    let name = |it: &v1::DeviceProgress| {
        let is_away = it.holds() == v1::Holds::Away;
        let note = match now.details(it) {
            Some(details) if details.paused || details.folder_paused => " (paused)",
            _ if is_away => " (offline)",
            _ => "",
        };
        (
            is_away,
            it.device.as_ref().map(device_text).unwrap_or_default() + note,
        )
    };
    let mut names: Vec<_> = now.progress.devices.iter().map(name).collect();
    names.sort();
    let shown: Vec<&str> = names.iter().take(MAX_NAMED).map(|(_, name)| &**name).collect();
    match names.len() - shown.len() {
        _ if names.is_empty() => "No other devices".to_owned(),
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
