//! A folder's Activity view: its state, what needs a person, recent changes, devices and locks.

pub(crate) mod controls;
pub(crate) mod dashboard;
pub(crate) mod doctor;
pub(crate) mod overriding;
pub(crate) mod pausing;

use maud::{Markup, html};
use p2p_sync_proto::findings::{Code, Kind};
use p2p_sync_proto::v1::{self, Elsewhere, FailureKind, FolderState};
use p2p_sync_proto::words::{counted, device_text, escape, number, rate_limit, size, speed};

use crate::auth::Visitor;
use crate::http::link;
use crate::paths::{ADD, HEALTH, IGNORE_PATH, JOIN_HERE, MEMBERS, MOVE, REFILL};
use crate::sections::attention::Questions;
use crate::sections::devices::{self, Standing};
use crate::sections::{attention, facts, merges, offers};
use crate::state::folders::was_shared;
use crate::state::{List, Now, Report, now};
use crate::ui::{self, Mood, icon};

/// Rows of one kind that are shown; the rest is counted.
const MAX_ROWS: usize = 20;
const MAX_DEVICES: usize = 100;

/// Returns the view in three parts, which the script updates separately so that an answer that is being typed survives.
pub(crate) fn view(
    report: &Report,
    questions: &Questions,
    locks: &Markup,
    list: &List,
    listed: &v1::Folder,
    visitor: &Visitor,
) -> Markup {
    let (top, rest) = match report {
        Report::Answered(now) => {
            let is_asked =
                |code: &str| !matches!(questions, Questions::Unknown) && attention::is_question(code);
            let state = verdict(report, &explanation(now), &buttons(now, list, listed, visitor));
            (
                html! { (state) (problems(now, is_asked, list, listed, visitor)) },
                activity(now, locks, list, listed, visitor),
            )
        }
        Report::Hung => (verdict(report, now::HUNG, &html! {}), html! {}),
        _ => (verdict(report, "", &html! {}), html! {}),
    };
    html! {
        div #state data-part { (top) }
        @match questions {
            Questions::Changed(list) => { div #questions data-part { (list) } }
            Questions::Unknown => { div #questions data-part {} }
            Questions::Unchanged => {}
        }
        div #activity data-part { (rest) }
    }
}

fn buttons(now: &Now, list: &List, listed: &v1::Folder, visitor: &Visitor) -> Markup {
    html! {
        @if matches!(now.failure, FailureKind::Gone | FailureKind::Replaced) {
            a.button href=(visitor.at(MOVE)) { "Locate folder" }
            @if now.failure == FailureKind::Gone && (was_shared(list, listed) || !now.progress.devices.is_empty()) { a.button.quiet href=(visitor.at(REFILL)) { "Download again" } }
        }
        @if now.failure != FailureKind::Restored { (controls::buttons(visitor, now.folder().state(), None)) }
    }
}

/// Omits the findings that another section of the view presents.
fn problems(
    now: &Now,
    is_asked: impl Fn(&str) -> bool,
    list: &List,
    listed: &v1::Folder,
    visitor: &Visitor,
) -> Markup {
    let folder = now.folder();
    // Then the headline and the list of devices say it.
    let is_only_offline = folder.state() == FolderState::InSync
        && !now.needs_attention()
        && !now.has_pause()
        && !now.overview.peers.iter().any(|it| it.online_elsewhere);
    let mut rows: Vec<_> = now
        .findings(Kind::Problem)
        .filter(|it| it.code != Code::JOIN_QUEUED && !is_asked(&it.code))
        .filter(|it| !(is_only_offline && it.code == Code::ALL_PEERS_OFFLINE))
        .filter(|it| !(lists_stuck(&folder) && it.code == Code::PATH_STUCK))
        .map(|it| attention::finding(visitor, None, it, now.failure))
        .collect();
    if rows.len() > MAX_ROWS {
        let more = rows.split_off(MAX_ROWS).len();
        rows.push(html! { li { "and " (more) " more" } });
    }
    // With several folders, the dashboard has them.
    let offered = list.unanswered_offers().filter(|_| list.is_single());
    let mut offered = offered.peekable();
    let is_urgent = now.needs_attention() || offered.peek().is_some();
    rows.extend(offered.map(|offer| offers::row(list, &visitor.outside(), offer)));
    html! {
        (attention::section(&rows, is_urgent))
        (attention::reverted(visitor, None, now))
        (offers::withdrawn(list, listed, now))
    }
}

fn activity(now: &Now, locks: &Markup, list: &List, listed: &v1::Folder, visitor: &Visitor) -> Markup {
    let awaited = list.awaited_by(listed);
    let advice = now.findings(Kind::Recommendation).filter(|_| awaited.is_none());
    let advice: Vec<_> = advice
        .map(|it| attention::finding(visitor, None, it, now.failure))
        .collect();
    let is_running = !matches!(now.folder().state(), FolderState::Failed | FolderState::Removed);
    html! {
        (stuck(visitor, &now.folder()))
        @if now.is_loaded() {
            @if let Some(offer) = awaited { section { h2 { "Waiting to join" } (offers::waiting(offer)) } }
            @else if now.progress.elsewhere() == Elsewhere::Alone { (first_steps(visitor)) }
        }
        div.columns {
            div {
                (transfers(now))
                @if now.is_loaded() { (recent(now, visitor)) }
                (merges::recent(visitor, &now.status.merges))
                @if !advice.is_empty() { section { h2 { "Recommendations" } ul.rows { @for it in &advice { (it) } } } }
            }
            div {
                (members(now, visitor))
                @if is_running { (locks) }
                @if let Some(it) = &now.vault { (crate::sections::vault::section(it)) }
            }
        }
        details.more {
            summary #details { "Details" }
            div.columns.even { (this_folder(now, list, listed, visitor)) (facts::of_device(list, &[now])) }
        }
    }
}

fn recent(now: &Now, visitor: &Visitor) -> Markup {
    html! {
        section {
            div.heading { h2 { "Recent changes" } a.button.quiet href=(visitor.at("/log")) { (icon("log")) "Log and undo" } }
            @if let Some(facts) = &now.facts {
                @if facts.recent.is_empty() { p.faint { "No files have changed recently." } }
                @else { ul.rows.recent { @for it in &facts.recent { li { p { (it.markup(visitor)) } } } } }
            }
        }
    }
}

fn this_folder(now: &Now, list: &List, listed: &v1::Folder, visitor: &Visitor) -> Markup {
    html! {
        section {
            div.heading { h2 { "This folder" } a.button.quiet href=(visitor.at(HEALTH)) { "Run all checks" } }
            dl.facts {
                dt { "Path" } dd { (escape(&now.folder().path)) }
                @if now.is_loaded() { (facts::of_folder(visitor, list, listed, now)) }
                @else { (facts::last_known(visitor, list, listed)) }
                @if list.label(listed) != listed.name { dt { "Command-line name" } dd { (listed.name) } }
            }
        }
    }
}

fn verdict(report: &Report, about: &str, actions: &Markup) -> Markup {
    let (mood, headline) = report.verdict();
    html! {
        section.verdict data-title=(headline) {
            (ui::tile(mood, report.icon()))
            (ui::heading(&headline, about, actions))
        }
    }
}

fn explanation(now: &Now) -> String {
    let folder = now.folder();
    let text = match (folder.state(), now.progress.elsewhere()) {
        (FolderState::Removed, _) => "This device is no longer a member. Its files were kept.",
        _ if !folder.failure.is_empty() => "No changes are sent or received. Other devices keep their files.",
        (FolderState::Paused, _) => "No files are sent or received.",
        _ if !folder.mass_changes.is_empty() => {
            return format!(
                "{}. Other files keep syncing.",
                p2p_sync_proto::words::held_changes(&folder.mass_changes)
            );
        }
        _ if folder.deletions_held > 0 => "Deletions wait for your answer. Other files keep syncing.",
        (FolderState::InSync, _) if now.unread() > 0 => {
            return format!(
                "{}. Other files keep syncing.",
                p2p_sync_proto::words::unread(now.unread())
            );
        }
        (FolderState::InSync, _) if now.all_omit_files() => {
            "The connected devices ignore or exclude some files, and do not sync those."
        }
        (FolderState::Scanning, _) => "Looking for changes in the folder.",
        (FolderState::Syncing, _) if now.is_waiting() && now.has_connection() => {
            "Some files cannot be synced. See why below."
        }
        (FolderState::Syncing, _) if now.is_waiting() => {
            "Some changes are missing, and no other device is connected."
        }
        (FolderState::Syncing, _) if !now.has_connection() => "Reading your changes.",
        (FolderState::Syncing, _) => "Sending or receiving changes.",
        (FolderState::InSync, _) if now.needs_attention() => "Otherwise, this device is up to date.",
        (FolderState::InSync, _) if now.has_pause() => {
            "A paused device may have changes that are not here yet."
        }
        (FolderState::InSync, Elsewhere::Everywhere) if let Some(names) = now.omitting_devices() => {
            return format!(
                "All connected devices have the latest changes, except to the files that are ignored or excluded on {names}."
            );
        }
        (FolderState::InSync, Elsewhere::Everywhere)
            if now.facts.as_ref().is_some_and(|it| it.local.files < it.files) =>
        {
            "All connected devices have the latest changes, except to the files that are ignored or excluded here."
        }
        (FolderState::InSync, Elsewhere::Everywhere) => "All connected devices have the latest changes.",
        (FolderState::InSync, _) if now.queued_join().is_some() => {
            "You have accepted the offer. There is nothing more to do."
        }
        (FolderState::InSync, Elsewhere::Alone) => "These files are only on this device.",
        (FolderState::InSync, Elsewhere::NobodyConnected) => {
            "Changes will sync when another device connects."
        }
        (FolderState::InSync, Elsewhere::NotYet) => "There is nothing to download.",
        _ => "",
    };
    text.to_owned()
}

fn first_steps(visitor: &Visitor) -> Markup {
    let step = |symbol, title: &str, about: &str, button: Markup| {
        let content = html! { strong { (title) } p { (about) } };
        ui::row(&ui::tile(Mood::Busy, symbol), &content, &button)
    };
    html! {
        section {
            h2 { "Get started" }
            ul.rows {
                (step("members", "Share this folder", "Create an invite, and enter it on your other device.",
                    html! { a.button href=(visitor.at(MEMBERS)) { "Invite a device" } }))
                (step("join", "Join another device", "Sync this directory with a nearby device, or enter an invite.",
                    html! { a.button.quiet href=(visitor.at(JOIN_HERE)) { "Join a device" } }))
                @if visitor.base.is_empty() {
                    (step("folder", "Sync another directory", "Each folder has its own members and history.",
                        html! { a.button.quiet href=(ADD) { "Add a folder" } }))
                }
            }
        }
    }
}

fn members(now: &Now, visitor: &Visitor) -> Markup {
    let others = Standing::all(now, visitor, None);
    html! {
        @if !others.is_empty() {
            section {
                div.heading {
                    h2 { "Devices" }
                    a.button.quiet href=(visitor.at(MEMBERS)) { (icon("device")) "Manage" }
                }
                ul.rows { @for other in others.iter().take(MAX_DEVICES) { (other.compact_row(&html! {}, visitor, "/")) } }
                @if others.len() > MAX_DEVICES { p { "and " (others.len() - MAX_DEVICES) " more" } }
            }
        }
    }
}

fn transfers(now: &Now) -> Markup {
    let (files, own) = (&now.progress.files, now.downloads());
    let limits = now.status.limits.unwrap_or_default();
    let row = |file: &v1::FileProgress| {
        let content = html! {
            div.title { strong { (escape(&file.path)) } }
            // An upload's own progress includes network buffers, so it would run ahead of what the device's row says.
            @if let Some(device) = &file.to {
                p { "Sending " (size(file.bytes_total)) " to " (device_text(device)) }
            } @else {
                progress max="100" value=(file.percent) aria-label="Progress" {}
                p { (file.percent) "% of " (size(file.bytes_total)) (speed(file.bytes_per_second, file.time_left)) }
            }
        };
        let symbol = if file.to.is_some() { "upload" } else { "download" };
        ui::row(&ui::tile(Mood::Busy, symbol), &content, &html! {})
    };
    html! {
        @if own.is_some() || !files.is_empty() {
            section {
                h2 { "Transfers" }
                @if let Some(own) = &own { (devices::amount(now.download_verb(), own)) }
                @if !files.is_empty() { ul.rows { @for file in files.iter().take(MAX_ROWS) { (row(file)) } } }
                @if files.len() > MAX_ROWS { p { "and " (files.len() - MAX_ROWS) " more" } }
                @for (name, limit) in [("Downloads", limits.download), ("Uploads", limits.upload)] {
                    @if let Some(limit) = limit { p.hint { (name) " are limited to " (rate_limit(limit)) "." } }
                }
            }
        }
    }
}

fn lists_stuck(folder: &v1::FolderStatus) -> bool {
    folder.stuck_total > 0 && folder.failure.is_empty()
}

fn stuck(visitor: &Visitor, folder: &v1::FolderStatus) -> Markup {
    let shown = folder.stuck.iter().take(MAX_ROWS);
    let more = folder.stuck_total.saturating_sub(shown.len() as u64);

    let row = |stuck: &v1::StuckPath| {
        let link = |to: &str| link(to, "path", &stuck.path);
        let content = html! {
            a href=(link(&visitor.at("/file"))) { strong { (escape(&stuck.path)) } } ": " (escape(stuck.reason.as_bytes()))
        };
        let ignore = html! {
            @if stuck.has_no_source { (visitor.form(&link(IGNORE_PATH), &html! { button.quiet { "Ignore on this device" } })) }
        };
        ui::row(&ui::tile(Mood::Look, "file"), &content, &ignore)
    };
    html! {
        @if lists_stuck(folder) {
            section.attention #stuck {
                h2 { (counted(folder.stuck_total, "item is not synced", "items are not synced")) }
                @if shown.clone().any(|it| it.has_no_source) {
                    p { "A file arrives when a device that has it is online and not paused. If no device has it any more, the change is usually cancelled once all are online, unless one has a vault." }
                }
                ul.rows { @for stuck in shown { (row(stuck)) } }
                @if more > 0 { p { "and " (number(more)) " more" } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_proto::v1::{Elsewhere, FolderState};

    use super::*;

    fn view(now: &Now) -> String {
        let mut copy = Now::default();
        (copy.status, copy.progress, copy.overview) =
            (now.status.clone(), now.progress.clone(), now.overview.clone());
        copy.vault.clone_from(&now.vault);
        super::view(
            &Report::Answered(copy.into()),
            &Questions::Unknown,
            &html! {},
            &List::default(),
            &v1::Folder::default(),
            &Visitor::default(),
        )
        .0
    }

    fn now(state: FolderState, elsewhere: Elsewhere) -> Now {
        let mut now = Now::default();
        let mut folder = v1::FolderStatus::default();
        folder.set_state(state);
        now.status.folder = Some(folder);
        now.status.peers = Some(v1::PeerCounts {
            total: 1,
            connected: 1,
        });
        now.progress.set_elsewhere(elsewhere);
        now
    }

    fn warn(now: &mut Now, code: &str, message: &str) {
        let warning = v1::Warning {
            code: code.to_owned(),
            message: message.to_owned(),
            explanation: None,
        };
        now.overview
            .findings
            .push(p2p_sync_proto::findings::of_warning(&warning));
    }

    #[test]
    fn all_is_well_only_when_nothing_needs_a_person_and_everybody_has_everything() {
        let mut now = now(FolderState::InSync, Elsewhere::Everywhere);
        warn(&mut now, "LONE_OWNER", "make another");
        assert_eq!(now.verdict(), (Mood::Well, "Up to date".to_owned()));
        assert!(view(&now).contains("Recommendations"));
        warn(&mut now, "CONFLICTS", "1 conflict");
        assert_eq!(
            now.verdict(),
            (Mood::Look, "1 problem needs attention".to_owned())
        );
        assert!(view(&now).contains("1 conflict"));
        let behind = self::now(FolderState::InSync, Elsewhere::NotYet);
        assert_eq!(behind.verdict().0, Mood::Busy);
        let paused = self::now(FolderState::Paused, Elsewhere::Unspecified);
        assert!(view(&paused).contains(r#"action="/resume""#));
    }

    #[test]
    fn a_vault_is_shown_only_if_there_is_one() {
        let mut now = now(FolderState::InSync, Elsewhere::Everywhere);
        assert!(!view(&now).contains("Vault"));
        now.vault = Some(v1::Vault::default());
        assert!(view(&now).contains("<h2>Vault</h2>"));
    }

    #[test]
    fn names_made_of_html_are_text() {
        let evil = "<script>alert(1)</script>\"'";
        let mut now = now(FolderState::InSync, Elsewhere::Everywhere);
        let device = v1::Device {
            name: evil.to_owned(),
            ..Default::default()
        };
        now.status.device = Some(device.clone());
        warn(&mut now, "DEVICE_FORKED", evil);
        let folder = now.status.folder.as_mut().unwrap();
        folder.path = evil.into();
        folder.stuck_total = 1;
        folder.stuck.push(v1::StuckPath {
            has_no_source: false,
            path: evil.into(),
            reason: evil.to_owned(),
        });
        now.progress.devices.push(v1::DeviceProgress {
            device: Some(device),
            ..Default::default()
        });
        now.progress.files.push(v1::FileProgress {
            path: evil.into(),
            ..Default::default()
        });
        let page = view(&now);
        assert!(!page.contains("<script") && !page.contains("\"'"), "{page}");
        assert_eq!(page.matches("&lt;script&gt;").count(), 10, "{page}");
    }
}
