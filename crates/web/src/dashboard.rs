//! The dashboard: first what needs attention, then every folder and device.

use std::collections::BTreeMap;
use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_proto::findings::{self, Kind};
use p2p_sync_proto::v1::{self, FolderState};
use p2p_sync_proto::words::{counted, device_text, escape, size};

use super::adding::{ADD, JOIN, MODES};
use super::devices::{self, Standing};
use super::folders::{Folders, List};
use super::frame::{self, Reply};
use super::now::{self, Now};
use super::sessions::Visitor;
use super::site::Report;
use super::ui::{self, Mood, icon};
use super::{attention, controls, offers, overview};

pub(super) const DASHBOARD: &str = "/folders";
/// The part that the script refreshes.
pub(super) const LIVE: &str = "/folders/now";
pub(super) const PAUSE_ALL: &str = "/folders/pause";
pub(super) const RESUME_ALL: &str = "/folders/resume";

/// How long a folder may take to pause or resume.
const PAUSE_PATIENCE: Duration = Duration::from_secs(5);
/// How long the page waits for a folder's status. A later answer appears with the next refresh.
const PATIENCE: Duration = Duration::from_millis(200);
/// Connected devices that are named in a folder's row; the rest is counted.
const MAX_NAMED: usize = 5;
/// Devices that are listed; the rest is counted.
const MAX_DEVICES: usize = 100;

struct Row<'a> {
    folder: &'a v1::Folder,
    /// The visitor, in this folder.
    visitor: Visitor,
    report: Report,
}

/// Another device, with its most notable standing and the names of the folders that it shares.
struct Shared<'a> {
    standing: Standing,
    folders: Vec<&'a str>,
}

pub(super) async fn page(folders: &Folders, list: &List, visitor: &Visitor) -> Reply {
    let view = view(list, visitor, &rows(folders, list, visitor).await);
    Reply::view("Dashboard", DASHBOARD, html! { div data-live=(LIVE) { (view) } })
}

pub(super) async fn update(folders: &Folders, list: &List, visitor: &Visitor) -> Reply {
    let view = view(list, visitor, &rows(folders, list, visitor).await);
    Reply::Raw(frame::page_of(&view))
}

/// Pauses or resumes every folder, and names those that did not follow.
pub(super) async fn set_paused(folders: &Folders, list: &List, paused: bool) -> Reply {
    let calls = list.folders.iter().map(|folder| async move {
        let call = async {
            let site = folders.site(&folder.name)?;
            match paused {
                true => controls::pause(&site).await.ok(),
                false => controls::resume(&site).await.ok(),
            }
        };
        let is_done = matches!(tokio::time::timeout(PAUSE_PATIENCE, call).await, Ok(Some(_)));
        (!is_done).then_some(folder.name.as_str())
    });
    let failed: Vec<&str> = futures::future::join_all(calls)
        .await
        .into_iter()
        .flatten()
        .collect();
    let verb = if paused { "pause" } else { "resume" };
    let notice = match failed.join(", ") {
        names if names.is_empty() => format!("All folders {verb}d."),
        names => ui::failure(&tonic::Status::failed_precondition(format!(
            "Cannot {verb} {names}."
        ))),
    };
    Reply::Done {
        back: DASHBOARD.to_owned(),
        notice,
    }
}

async fn rows<'a>(folders: &Folders, list: &'a List, visitor: &Visitor) -> Vec<Row<'a>> {
    let rows = list.folders.iter().map(|folder| async move {
        let report = match folders.site(&folder.name) {
            Some(site) => site.report(PATIENCE).await,
            None => Report::Starting,
        };
        Row {
            folder,
            visitor: visitor.in_folder(list.base(folder), folder),
            report,
        }
    });
    futures::future::join_all(rows).await
}

fn view(list: &List, visitor: &Visitor, rows: &[Row<'_>]) -> Markup {
    let mut problems: Vec<_> = rows.iter().flat_map(Row::problems).collect();
    problems.sort_by_key(|(_, finding)| findings::urgency(finding));
    let summary = summary(rows, problems.len() as u64);
    let mut items: Vec<Markup> = problems
        .iter()
        .map(|(row, it)| attention::finding(&row.visitor, Some(&row.folder.name), it))
        .collect();
    items.extend(list.offers.iter().map(|offer| offers::row(visitor, offer)));
    let for_all = |action: &str, label: &str, symbol: &str, states: &[FolderState]| {
        let applies = rows
            .iter()
            .filter_map(Row::now)
            .any(|now| states.contains(&now.folder().state()));
        let button = html! { button.quiet id=(action) { (icon(symbol)) (label) } };
        html! { @if applies && rows.len() > 1 { (visitor.form(action, &button)) } }
    };
    let running = [FolderState::Scanning, FolderState::Syncing, FolderState::InSync];
    let actions = html! {
        (for_all(PAUSE_ALL, "Pause all", "pause", &running))
        (for_all(RESUME_ALL, "Resume all", "play", &[FolderState::Paused]))
        a.button.quiet href=(JOIN) { (icon("join")) "Join a folder" }
        a.button href=(ADD) { (icon("plus")) "Add a folder" }
    };
    let devices = shared(rows);
    let online = devices.iter().filter(|it| it.standing.mood != Mood::Idle).count();
    let answered = || rows.iter().filter_map(Row::now);
    let needed: u64 = answered().map(Now::bytes_to_download).sum();
    let rates = answered()
        .map(Now::rates)
        .fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
    html! {
        (ui::heading("Dashboard", &summary, &actions))
        (attention::section(&items))
        @for row in rows {
            @if let Some(now) = row.now() { (attention::reverted(&row.visitor, Some(&row.folder.name), now)) }
        }
        @if !rows.is_empty() {
            dl.stats {
                (ui::stat("Devices online", &format!("{online} of {}", devices.len())))
                (ui::stat("To download", &size(needed)))
                (overview::rates(rates, answered().find_map(|now| now.status.limits)))
            }
        }
        div.columns {
            section {
                h2 { (counted(rows.len() as u64, "folder", "folders")) }
                @if rows.is_empty() {
                    (ui::empty("folder", "Nothing is synced yet",
                        "Add a directory of this device, or join a folder with an invite from another device."))
                } @else {
                    ul.rows { @for row in rows { (row.view()) } }
                }
            }
            section {
                h2 { (counted(devices.len() as u64, "other device", "other devices")) }
                @if devices.is_empty() {
                    (ui::empty("device", "Not shared yet", "Open a folder and invite a device under Members."))
                } @else {
                    ul.rows {
                        @for it in devices.iter().take(MAX_DEVICES) {
                            (it.standing.row(&html! { p { "Shares " (it.folders.join(", ")) } }, &html! {}))
                        }
                    }
                    @if devices.len() > MAX_DEVICES { p { "and " (devices.len() - MAX_DEVICES) " more" } }
                }
            }
        }
    }
}

/// Says in one sentence whether all is well.
fn summary(rows: &[Row<'_>], problems: u64) -> String {
    let well = rows
        .iter()
        .filter(|row| row.report.verdict().0 == Mood::Well)
        .count();
    match problems {
        _ if rows.is_empty() => String::new(),
        0 if well == rows.len() => "Everything is up to date.".to_owned(),
        0 => "No problems found.".to_owned(),
        _ => format!("{}.", attention::headline(problems)),
    }
}

/// Lists each member of any folder once, by name.
fn shared<'a>(rows: &[Row<'a>]) -> Vec<Shared<'a>> {
    let mut by_id: BTreeMap<String, Vec<(Standing, &str)>> = BTreeMap::new();
    for row in rows {
        for standing in row.now().map(Standing::all).unwrap_or_default() {
            let id = standing.device.id.clone();
            by_id.entry(id).or_default().push((standing, &row.folder.name));
        }
    }
    let devices = by_id.into_values().filter_map(|all| {
        let (standings, folders): (Vec<_>, _) = all.into_iter().unzip();
        let sum = |pair: fn(&Standing) -> Option<(u64, u64)>| {
            standings
                .iter()
                .filter_map(pair)
                .reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1))
        };
        let sums = (sum(|it| it.rates), sum(|it| it.totals));
        let mut standing = standings.into_iter().max_by_key(Standing::weight)?;
        (standing.rates, standing.totals) = sums;
        Some(Shared { standing, folders })
    });
    let mut devices: Vec<Shared<'a>> = devices.collect();
    devices.sort_by(|a, b| a.standing.device.name.cmp(&b.standing.device.name));
    devices
}

impl Row<'_> {
    fn now(&self) -> Option<&Now> {
        match &self.report {
            Report::Answered(now) => Some(now),
            _ => None,
        }
    }

    fn problems(&self) -> Vec<(&Self, v1::Finding)> {
        let hung = matches!(self.report, Report::Hung).then(|| v1::Finding {
            severity: v1::Severity::Error.into(),
            code: "NOT_RESPONDING".to_owned(),
            message: now::HUNG.to_owned(),
            ..v1::Finding::default()
        });
        let found = self.now().into_iter().flat_map(|now| now.findings(Kind::Problem));
        found.cloned().chain(hung).map(|it| (self, it)).collect()
    }

    fn view(&self) -> Markup {
        let (mood, state) = self.report.verdict();
        let one_way = MODES
            .iter()
            .skip(1)
            .find(|(mode, ..)| *mode == self.folder.mode());
        let now = self.now();
        let content = html! {
            div.title { h3 { a href=(self.visitor.at("/")) { (self.folder.name) } } (ui::badge(mood, &state)) }
            p { (escape(&self.folder.path)) @if let Some((_, mode, _)) = one_way { " \u{b7} " (mode) } }
            @if let Some(now) = now {
                @if now.is_loaded() { p { (overview::contents(now)) " \u{b7} " (connected(now)) } }
                @if let Some(own) = &now.downloads() { (devices::amount("Downloading", own)) }
                @if let Some(error) = last_error(now) { p.error { "Last error: " (ui::message(&error)) } }
            }
        };
        let buttons =
            now.map(|now| controls::buttons(&self.visitor, now.folder().state(), Some(&self.folder.name)));
        ui::row(&ui::tile(mood, "folder"), &content, &buttons.unwrap_or_default())
    }
}

fn connected(now: &Now) -> String {
    let counts = now.status.peers.unwrap_or_default();
    if counts.total == 0 {
        return "No other devices".to_owned();
    }
    let connected = now
        .peers
        .iter()
        .filter(|peer| peer.state() == v1::PeerState::Connected);
    let connected = connected.filter(|peer| peer.role() != v1::Role::Unspecified);
    let mut names: Vec<String> = connected.flat_map(|peer| &peer.device).map(device_text).collect();
    names.sort();
    if names.len() > MAX_NAMED {
        names.truncate(MAX_NAMED);
        names.push("\u{2026}".to_owned());
    }
    let total = counted(counts.total.into(), "device", "devices");
    let colon = if names.is_empty() { "" } else { ": " };
    format!(
        "{} of {total} connected{colon}{}",
        counts.connected,
        names.join(", ")
    )
}

/// Returns why the folder stopped, else why a path is stuck.
fn last_error(now: &Now) -> Option<String> {
    let folder = now.folder();
    if !folder.failure.is_empty() {
        return Some(escape(folder.failure.as_bytes()));
    }
    let stuck = folder.stuck.first()?;
    Some(format!(
        "{}: {}",
        escape(&stuck.path),
        escape(stuck.reason.as_bytes())
    ))
}
