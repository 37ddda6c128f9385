//! The overview of all folders: first what needs attention, then each folder's state.

use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, device_text, escape, left};

use super::folders::{Folders, List};
use super::frame::{self, Reply};
use super::now::{self, Now};
use super::sessions::Visitor;
use super::site::Report;
use super::{controls, offers};

pub(super) const DASHBOARD: &str = "/folders";
/// The part that the script refreshes.
pub(super) const LIVE: &str = "/folders/now";

/// How long the page waits for a folder's status. A later answer appears with the next refresh.
const PATIENCE: Duration = Duration::from_millis(200);
/// Connected devices that are named; the rest is counted.
const MAX_NAMED: usize = 5;

pub(super) const MODES: [(v1::FolderMode, &str); 3] = [
    (v1::FolderMode::SendReceive, "Send and receive"),
    (v1::FolderMode::SendOnly, "Send only"),
    (v1::FolderMode::ReceiveOnly, "Receive only"),
];

struct Row<'a> {
    folder: &'a v1::Folder,
    /// The visitor, in this folder.
    visitor: Visitor,
    report: Report,
}

pub(super) async fn page(folders: &Folders, list: &List, visitor: &Visitor) -> Reply {
    let view = view(list, visitor, &rows(folders, list, visitor).await);
    Reply::view("Folders", DASHBOARD, html! { div data-live=(LIVE) { (view) } })
}

pub(super) async fn update(folders: &Folders, list: &List, visitor: &Visitor) -> Reply {
    let view = view(list, visitor, &rows(folders, list, visitor).await);
    Reply::Raw(frame::page_of(&view))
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
    let mut items: Vec<Markup> = list
        .offers
        .iter()
        .map(|offer| offers::item(visitor, offer))
        .collect();
    items.extend(rows.iter().flat_map(Row::decisions));
    items.extend(rows.iter().filter_map(Row::problem));
    html! {
        @if !items.is_empty() {
            section.verdict.look {
                h1 { "Needs attention" }
                ul.devices { @for item in &items { (item) } }
            }
        }
        section {
            h1 { (counted(rows.len() as u64, "folder", "folders")) }
            @if rows.is_empty() { p { "To add one, run: " code { "syncctl folder add PATH" } } }
            ul.devices.folders { @for row in rows { (row.view()) } }
        }
    }
}

impl Row<'_> {
    fn now(&self) -> Option<&Now> {
        match &self.report {
            Report::Answered(now) => Some(now),
            _ => None,
        }
    }

    fn item(&self, text: &str, to: &str, label: &str) -> Markup {
        html! {
            li.item {
                div { strong { (self.folder.name) } p { (text) } }
                div.acts { a.button href=(self.visitor.at(to)) { (label) } }
            }
        }
    }

    /// Returns the warnings that the user can answer in the web UI.
    fn decisions(&self) -> Vec<Markup> {
        let warnings = self.now().map(|now| now.warnings(false)).unwrap_or_default();
        let items = warnings.into_iter().filter_map(|warning| {
            let (to, label) = now::remedy(&warning.code)?;
            Some(self.item(&escape(warning.message.as_bytes()), to, label))
        });
        items.collect()
    }

    /// Returns the most serious of the other problems.
    fn problem(&self) -> Option<Markup> {
        let text = match &self.report {
            Report::Answered(now) => now.problem()?,
            Report::Hung => now::HUNG.to_owned(),
            Report::Starting | Report::Pending => return None,
        };
        Some(self.item(&text, "/", "Details"))
    }

    fn view(&self) -> Markup {
        let (mood, state) = self.report.verdict();
        let mode = MODES.iter().find(|(mode, _)| *mode == self.folder.mode());
        let now = self.now();
        let own = now
            .and_then(|now| now.progress.folder)
            .filter(|own| own.files_to_go > 0);
        html! {
            li {
                h2 { a href=(self.visitor.at("/")) { (self.folder.name) } }
                span class={ "state " (mood.class()) } { (state) }
                p { (escape(&self.folder.path)) @if let Some((_, mode)) = mode { " \u{b7} " (mode) } }
                @if let Some(own) = &own { (now::amount(&format!("Downloading {}", left(own)), own)) }
                @if let Some(now) = now {
                    @if now.is_loaded() { p { (devices(now)) } }
                    @if let Some(error) = last_error(now) { p { "Last error: " (error) } }
                    (controls::buttons(&self.visitor, now.folder().state(), Some(&self.folder.name)))
                }
            }
        }
    }
}

fn devices(now: &Now) -> String {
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

/// Returns why the folder stopped, else why a path is stuck, else why a member cannot be reached.
fn last_error(now: &Now) -> Option<String> {
    let folder = now.folder();
    if !folder.failure.is_empty() {
        return Some(escape(folder.failure.as_bytes()));
    }
    if let Some(stuck) = folder.stuck.first() {
        return Some(format!(
            "{}: {}",
            escape(&stuck.path),
            escape(stuck.reason.as_bytes())
        ));
    }
    let mut offline = now
        .peers
        .iter()
        .filter(|peer| peer.state() != v1::PeerState::Connected);
    offline.find_map(|peer| {
        let error = peer.health.as_ref()?.last_error.as_ref()?;
        let name = device_text(peer.device.as_ref()?);
        Some(format!("{name}: {}", escape(error.message.as_bytes())))
    })
}
