//! The dashboard: first what needs attention, then every folder and device.

mod summary;

use maud::{Markup, html};
use p2p_sync_proto::findings::{self, Code, Kind};
use p2p_sync_proto::v1::{self, FolderState};
use p2p_sync_proto::words::{counted, escape, rate_limit, size};

use super::controls;
use super::pausing::{PAUSE_ALL, RESUME_ALL};
use crate::auth::Visitor;
use crate::http::{Reply, page_of};
use crate::paths::{ADD, ADD_DEVICE, DASHBOARD, JOIN, SETTINGS};
use crate::sections::reports::{self, Row};
use crate::sections::{attention, devices, facts, offers, pause_buttons};
use crate::state::{Folders, List, Now, Report, now};
use crate::ui::{self, Mood, icon};

/// The part that the script refreshes.
pub(crate) const LIVE: &str = "/folders/now";
/// Devices that are listed; the rest is counted.
const MAX_DEVICES: usize = 100;

pub(crate) async fn page(folders: &Folders, list: &List, visitor: &Visitor) -> Reply {
    let view = view(list, visitor, &reports::rows(folders, list, visitor).await);
    Reply::view("Dashboard", DASHBOARD, html! { div data-live=(LIVE) { (view) } })
}

pub(crate) async fn update(folders: &Folders, list: &List, visitor: &Visitor) -> Reply {
    let view = view(list, visitor, &reports::rows(folders, list, visitor).await);
    Reply::Raw(page_of(&view))
}

fn view(list: &List, visitor: &Visitor, rows: &[Row<'_>]) -> Markup {
    let mut problems: Vec<_> = rows.iter().flat_map(Row::problems).collect();
    problems.sort_by_key(|(_, finding)| findings::urgency(finding));
    // Devices that are merely switched off are named in the summary.
    problems.retain(|(row, _)| row.now().is_none_or(Now::needs_attention));
    let mut items: Vec<Markup> = problems.iter().map(|(row, it)| row.finding(it)).collect();
    items.extend(
        list.unanswered_offers()
            .map(|offer| offers::row(list, visitor, offer)),
    );
    let any = |states: &[FolderState]| {
        rows.len() > 1
            && rows
                .iter()
                .filter_map(Row::now)
                .any(|now| states.contains(&now.folder().state()))
    };
    let actions = html! {
        @if any(&[FolderState::Scanning, FolderState::Syncing, FolderState::InSync]) {
            (visitor.form(PAUSE_ALL, &pause_buttons::button(PAUSE_ALL, "Pause all", None)))
        }
        @if any(&[FolderState::Paused]) {
            (visitor.form(RESUME_ALL, &html! { button.quiet id=(RESUME_ALL) { (icon("play")) "Resume all" } }))
        }
        a.button.quiet href=(JOIN) { (icon("join")) "Join a folder" }
        a.button href=(ADD) { (icon("plus")) "Add a folder" }
    };
    let devices = reports::shared(rows);
    let online = devices.iter().filter(|it| it.standing.is_connected()).count();
    let answered = || rows.iter().filter_map(Row::now);
    let online = match devices.len() {
        _ if answered().count() < rows.len() => "\u{2026}".to_owned(),
        0 => "None".to_owned(),
        all => format!("{online} of {all}"),
    };
    let needed: u64 = answered().map(Now::bytes_to_download).sum();
    let rates = answered()
        .map(Now::rates)
        .fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
    html! {
        (ui::heading("Dashboard", "", &actions))
        @if !rows.is_empty() { (summary::view(rows, &devices, problems.len() as u64, list.unanswered_offers().count() as u64)) }
        (attention::section(&items, true))
        @for row in rows {
            @if let Some(now) = row.now() { (attention::reverted(&row.visitor, Some(&row.label), now)) }
        }
        @if !rows.is_empty() {
            dl.stats.slim.wide[needed == 0 && rates == (0, 0)] {
                (ui::stat("Devices online", &online))
                (ui::stat("To download", &size(needed)))
                (self::rates(rates, answered().find_map(|now| now.status.limits)))
            }
        }
        div.columns.even {
            section {
                h2 { (counted(rows.len() as u64, "folder", "folders")) }
                @if rows.is_empty() {
                    (ui::empty("folder", "Nothing is synced yet",
                        "Add a directory of this device, or join a folder with an invite from another device."))
                } @else {
                    ul.rows { @for row in rows { (row.view(list)) } }
                }
            }
            div {
                section {
                    div.heading {
                        h2 { @if devices.is_empty() { "Other devices" } @else { (counted(devices.len() as u64, "other device", "other devices")) } }
                        @if !rows.is_empty() { a.button.quiet href=(ADD_DEVICE) { "Add a device" } }
                    }
                    @if devices.is_empty() && !rows.iter().all(|row| row.now().is_some_and(|now| now.folder().failure.is_empty())) {
                        p { "They are shown while sync is running." }
                    } @else if devices.is_empty() {
                        (ui::empty("device", "Not shared yet", "Add a device, and choose the folders that it gets."))
                    } @else {
                        ul.rows {
                            @for it in devices.iter().take(MAX_DEVICES) {
                                (it.standing.compact_row(&it.folders, visitor, DASHBOARD))
                            }
                        }
                        @if devices.len() > MAX_DEVICES { p { "and " (devices.len() - MAX_DEVICES) " more" } }
                    }
                }
                (facts::of_device(list, &answered().collect::<Vec<_>>()))
            }
        }
    }
}

/// Returns the entries of a `dl.stats` for the download and upload rate.
fn rates((down, up): (u64, u64), limits: Option<v1::LimitsNow>) -> Markup {
    let limits = limits.unwrap_or_default();
    html! {
        @for (name, rate, limit) in [("Download rate", down, limits.download), ("Upload rate", up, limits.upload)] {
            div {
                dt { (name) }
                dd { (size(rate)) "/s" }
                @if let Some(limit) = limit { dd.hint { "limited to " (rate_limit(limit)) } }
                @else if limits.of_devices && rate > 0 { dd.hint { "some devices have limits" } }
            }
        }
    }
}

impl Row<'_> {
    fn finding(&self, finding: &v1::Finding) -> Markup {
        let failure = self.now().map(|now| now.failure).unwrap_or_default();
        attention::finding(&self.visitor, Some(&self.label), finding, failure)
    }

    fn problems(&self) -> Vec<(&Self, v1::Finding)> {
        let hung = matches!(self.report, Report::Hung).then(|| v1::Finding {
            severity: v1::Severity::Error.into(),
            code: Code::NOT_RESPONDING.name().to_owned(),
            message: now::HUNG.to_owned(),
            ..v1::Finding::default()
        });
        let found = self.now().into_iter().flat_map(|now| now.findings(Kind::Problem));
        found.cloned().chain(hung).map(|it| (self, it)).collect()
    }

    fn view(&self, list: &List) -> Markup {
        let awaited = list.awaited_by(self.folder);
        let (mood, state) = self.report.verdict();
        let now = self.now();
        // Beside an error, "Up to date" could mislead.
        let only_warns = |now: &&Now| {
            now.findings(Kind::Problem)
                .all(|it| it.severity() < v1::Severity::Error)
        };
        let activity = now
            .filter(only_warns)
            .and_then(Now::activity)
            .filter(|(_, text)| *text != state && awaited.is_none());
        let is_paused = now.is_some_and(|now| now.folder().state() == FolderState::Paused);
        let buttons = now
            .map(|now| controls::buttons(&self.visitor, now.folder().state(), Some(&self.label)))
            .unwrap_or_default();
        let details = html! {
            @if let Some(now) = now.filter(|now| now.is_loaded()) {
                details {
                    summary id={ "facts-" (self.folder.name) } {
                        @if let Some((mood, activity)) = activity { @if mood == Mood::Well { "Otherwise up to date" } @else { (activity) } " \u{b7} " }
                        (facts::brief(&self.visitor, self.folder, now))
                        span.path { (escape(&self.folder.path)) }
                    }
                    dl.facts { (facts::of_folder(&self.visitor, list, self.folder, now)) }
                }
            } @else if let Some(known) = list.device.last_known.get(&self.folder.name) {
                details {
                    summary id={ "facts-" (self.folder.name) } { "Last synced: " (facts::amount(known.size.files, known.size.bytes)) }
                    dl.facts { dt { "Path" } dd { (escape(&self.folder.path)) } (facts::last_known(&self.visitor, list, self.folder)) }
                }
            } @else { p { (escape(&self.folder.path)) } }
            @if let Some(offer) = awaited { (offers::waiting(offer)) }
            @if is_paused { div.acts { (buttons) } }
            @if let Some(now) = now {
                (offers::withdrawn(list, self.folder, now))
                @if let Some(own) = &now.downloads() { (devices::amount(now.download_verb(), own)) }
                @if let Some(error) = last_error(now) { p.error { "Not synced: " (error) } }
            }
        };
        let menu = html! {
            a.item href=(self.visitor.at("/files")) { (icon("folder")) "Files" }
            a.item href=(self.visitor.at(SETTINGS)) { (icon("settings")) "Settings" }
            @if !is_paused { (buttons) }
        };
        ui::compact_row(
            &self.folder.name,
            &self.label,
            &self.visitor.at("/"),
            [ui::tile(mood, "folder"), ui::badge(mood, &state), menu, details],
        )
    }
}

/// Returns why a path is stuck.
fn last_error(now: &Now) -> Option<String> {
    let folder = now.folder();
    let stuck = folder.stuck.first().filter(|_| folder.failure.is_empty())?;
    Some(format!(
        "{}: {}",
        escape(&stuck.path),
        escape(stuck.reason.as_bytes())
    ))
}
