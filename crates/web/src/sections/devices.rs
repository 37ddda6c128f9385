//! The rows that show another device's connection and progress, on the dashboard and in a folder's views.

use maud::{Markup, html};
use p2p_sync_daemon_support::address::host_port;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::{self, Holds};
use p2p_sync_proto::words::{self, counted, escape, left, number, size, speed};

use super::{backlog, facts, limits, pause_buttons};
use crate::auth::Visitor;
use crate::http::link;
use crate::paths::OTHER_DEVICE;
use crate::state::Now;
use crate::time;
use crate::ui::{self, Mood};

pub(crate) const BLOCKED: &str = "Needs attention on that device";
pub(crate) const PARTLY_CONNECTED: &str = "Not syncing";
const UP_TO_DATE: &str = "Up to date";
const UNREAD: &str = "Cannot read some files";
const PAUSED_HERE: &str = "Waiting for you to resume";

/// What one folder knows about another member.
#[derive(Debug)]
pub(crate) struct Standing {
    pub(crate) device: v1::Device,
    /// With its nickname.
    pub(crate) name: String,
    pub(crate) mood: Mood,
    pub(crate) state: &'static str,
    /// In how many of its folders the state holds, and their total; `None` if in all.
    extent: Option<(usize, usize)>,
    role: Option<&'static str>,
    /// How it is connected; `None` if it is offline.
    way: Option<String>,
    health: v1::PeerHealth,
    lacks: Option<v1::Amount>,
    details: v1::PeerDetails,
    /// Bytes received from it and sent to it per second.
    rates: Option<(u64, u64)>,
    /// The same since the start.
    totals: Option<(u64, u64)>,
    address: Option<String>,
    limits: Option<String>,
    /// The files and bytes that it leaves out on purpose.
    omitted: Option<(u64, u64)>,
    unread: u64,
    /// The files and bytes of the folders; `None` unless it has confirmed them all.
    shared: Option<(u64, u64)>,
    /// What it has not confirmed, for each folder; `None` where that is unknown.
    backlogs: Vec<Option<v1::Backlog>>,
    /// The lists of those changes.
    lists: Vec<Markup>,
}

/// Returns the state of a member in a few words.
fn summary(now: &Now, progress: &v1::DeviceProgress, is_connected: bool) -> (Mood, &'static str) {
    let is_it = |other: &v1::Device| progress.device.iter().any(|it| it.id == other.id);
    let changes = now.status.folder.iter().flat_map(|folder| &folder.mass_changes);
    let is_questioned = changes.flat_map(|change| &change.device).any(is_it);
    let details = now.details(progress);
    match progress.holds() {
        _ if details.is_some_and(|it| it.paused) => (Mood::Look, "Paused"),
        _ if details.is_some_and(|it| it.folder_paused) => (Mood::Look, "Paused on that device"),
        _ if is_connected && now.progress.state() == v1::FolderState::Paused => (Mood::Idle, PAUSED_HERE),
        Holds::All | Holds::Chosen if is_questioned => (Mood::Look, "Waiting for your decision"),
        Holds::All | Holds::Chosen if now.progress.differing > 0 => (Mood::Look, "Has different files"),
        _ if details.is_some_and(|it| it.folder_blocked)
            && now.finding(Code::IGNORED_BUT_QUEUED).is_some() =>
        {
            (Mood::Look, "Waiting for files ignored here")
        }
        _ if details.is_some_and(|it| it.folder_blocked) => (Mood::Look, BLOCKED),
        _ if progress.unread > 0 => (Mood::Look, UNREAD),
        Holds::All | Holds::Chosen if now.progress.unread > 0 => {
            (Mood::Look, "Lacks files that cannot be read here")
        }
        Holds::Chosen if details.is_none_or(|it| it.omitted_files.is_none()) => {
            (Mood::Well, "Up to date, except some directories")
        }
        Holds::All | Holds::Chosen => (Mood::Well, UP_TO_DATE),
        Holds::Lacks => (Mood::Busy, "Syncing"),
        Holds::NotKnown | Holds::Unspecified => (Mood::Busy, "Checking"),
        Holds::Away if details.is_some_and(|it| it.online_elsewhere) => {
            (Mood::Idle, "Not syncing this folder")
        }
        Holds::Away => (Mood::Idle, "Offline"),
    }
}

impl Standing {
    /// Lists the other members. A removed device has none: it does not sync with them, even while they are connected.
    /// `folder` labels the lists of changes.
    pub(crate) fn all(now: &Now, visitor: &Visitor, folder: Option<&str>) -> Vec<Self> {
        if now.progress.state() == v1::FolderState::Removed || !now.is_loaded() {
            return Vec::new();
        }
        let mut all: Vec<Self> = now
            .progress
            .devices
            .iter()
            .map(|it| Self::of(now, it, visitor, folder))
            .collect();
        all.sort_by(|a, b| a.device.name.cmp(&b.device.name));
        all
    }

    fn of(now: &Now, progress: &v1::DeviceProgress, visitor: &Visitor, folder: Option<&str>) -> Self {
        let device = progress.device.clone().unwrap_or_default();
        let is_it = |other: &v1::Device| other.id == device.id;
        let peer = now.peers.iter().find(|peer| peer.device.iter().any(is_it));
        let connected = peer.filter(|peer| peer.state() == v1::PeerState::Connected);
        let details = now.details(progress);
        let omitted = details.and_then(|it| Some((it.omitted_files?, it.omitted_bytes)));
        let (mood, state) = summary(now, progress, connected.is_some());
        let backlog = match progress.holds() {
            Holds::All | Holds::Chosen if state != PAUSED_HERE => Some(v1::Backlog::default()),
            _ => now.backlog(|all| all.members.get(&device.id)),
        };
        let listening = details.map(|it| &it.listen_address).filter(|it| !it.is_empty());
        let address = connected
            .filter(|peer| !words::is_relayed(peer))
            .map(|peer| listening.unwrap_or(&peer.address))
            .or(details
                .map(|it| &it.last_address)
                .filter(|it| connected.is_none() && !it.is_empty()));
        Self {
            name: visitor.name_of(&device),
            mood,
            state,
            extent: None,
            limits: limits::describe(&now.limits, &device.id),
            role: peer.and_then(|it| words::role(it.role())),
            unread: progress.unread,
            omitted: omitted.filter(|(files, _)| *files > 0),
            shared: now
                .facts
                .as_ref()
                .filter(|_| state == UP_TO_DATE && omitted.is_some())
                .map(|it| (it.files, it.bytes)),
            details: details.cloned().unwrap_or_default(),
            rates: now.peer_rates.get(&device.id).copied(),
            totals: details.map(|it| (it.bytes_in, it.bytes_out)),
            address: address.and_then(|text| Some(host_port(&text.parse().ok()?))),
            way: connected.map(|peer| words::way(peer, &now.peers)),
            health: peer.and_then(|peer| peer.health.clone()).unwrap_or_default(),
            lacks: progress
                .lacks
                .filter(|_| details.is_none_or(|it| !it.folder_paused)),
            lists: Vec::from_iter(
                backlog
                    .as_ref()
                    .map(|it| backlog::list(visitor, &device.id, folder, it, now.overview.peers.len() > 1)),
            ),
            backlogs: vec![backlog],
            device,
        }
    }

    /// Combines a device's standings in several folders.
    pub(crate) fn merge(mut all: Vec<Self>) -> Option<Self> {
        let sum = |pair: fn(&Self) -> Option<(u64, u64)>| {
            all.iter()
                .filter_map(pair)
                .reduce(|sum, one| (sum.0.saturating_add(one.0), sum.1.saturating_add(one.1)))
        };
        let states: Vec<_> = all.iter().map(|it| it.state).collect();
        let absent = all.iter().filter(|it| !it.is_connected()).count();
        let has_pause = all.iter().any(|it| it.state == PAUSED_HERE);
        let mut merged = Self {
            rates: sum(|it| it.rates),
            totals: sum(|it| it.totals),
            omitted: sum(|it| it.omitted),
            shared: sum(|it| it.shared).filter(|_| all.iter().all(|it| it.shared.is_some())),
            lacks: all.iter().filter_map(|it| it.lacks).reduce(add_amounts),
            backlogs: all.iter_mut().flat_map(|it| it.backlogs.drain(..)).collect(),
            lists: all.iter_mut().flat_map(|it| it.lists.drain(..)).collect(),
            ..all.into_iter().max_by_key(Self::weight)?
        };
        let alike = states.iter().filter(|state| **state == merged.state).count();
        match merged.mood {
            Mood::Look | Mood::Busy if alike < states.len() => merged.extent = Some((alike, states.len())),
            Mood::Well if absent > 0 => {
                merged.extent = Some((absent, states.len()));
                (merged.mood, merged.state) = (Mood::Look, PARTLY_CONNECTED);
            }
            Mood::Well if has_pause => merged.state = "Up to date, except paused folders",
            _ => {}
        }
        Some(merged)
    }

    /// Returns the state, with the files that it leaves out.
    pub(crate) fn label(&self) -> String {
        match self.omitted.filter(|_| self.state == UP_TO_DATE) {
            Some((files, _)) => format!("{UP_TO_DATE}, except {}", counted(files, "file", "files")),
            None => match self.extent {
                None if self.state == UNREAD => words::unread(self.unread),
                Some((some, all)) if self.details.folder_paused => {
                    format!("Paused {some} of its {all} folders")
                }
                Some((some, all)) if self.state == PARTLY_CONNECTED => {
                    format!("{PARTLY_CONNECTED} {some} of {all} folders")
                }
                Some((some, all)) => format!("{} in {some} of {all} folders", self.state),
                None => self.state.to_owned(),
            },
        }
    }

    /// Returns its role and progress in one folder, and its state if that differs between its folders.
    pub(crate) fn in_folder(&self, shows_state: bool) -> Markup {
        let missed = backlog::amount(&self.backlogs.iter().flatten().collect::<Vec<_>>());
        html! {
            @if shows_state && !self.is_complete() { div { (ui::badge(self.mood, &self.label())) } }
            (self.role.unwrap_or("member"))
            @if let Some(lacks) = self.lacks.filter(|_| self.state != BLOCKED) { ", " (lacks.percent) "% done" }
            @else if self.state == BLOCKED { @if let Some(missed) = missed { ", has not confirmed " (missed) ", but may have them" } }
            @else if let Some(missed) = missed { ", " span.together { (missed) " to send" } }
            @else if let Some((files, _)) = self.shared {
                ", has " (counted(files.saturating_sub(self.omitted.unwrap_or_default().0), "file", "files"))
            }
        }
    }

    pub(crate) const fn is_complete(&self) -> bool {
        matches!(self.mood, Mood::Well) && self.omitted.is_none()
    }

    fn holdings(&self) -> Option<String> {
        let ((files, bytes), omitted) = (self.shared?, self.omitted.unwrap_or_default());
        let held = files.saturating_sub(omitted.0);
        let percent = held.saturating_mul(100).checked_div(files)?;
        Some(format!(
            "{} of {} ({percent}%), {}",
            number(held),
            counted(files, "file", "files"),
            size(bytes.saturating_sub(omitted.1))
        ))
    }

    fn unconfirmed(&self) -> String {
        let known: Vec<_> = self.backlogs.iter().flatten().collect();
        match (backlog::amount(&known), known.len() == self.backlogs.len()) {
            (Some(amount), true) => amount,
            (Some(amount), false) => format!("{amount}; not all folders are counted"),
            (None, true) => "None".to_owned(),
            (None, false) => "Not counted yet".to_owned(),
        }
    }

    pub(crate) const fn has_pause(&self) -> bool {
        self.details.paused || self.details.folder_paused
    }

    /// Orders a device's standings in several folders; the greatest represents it.
    fn weight(&self) -> (u8, Option<i64>) {
        let rank = match self.mood {
            _ if self.state == BLOCKED => 5,
            Mood::Idle => u8::from(self.is_connected()),
            Mood::Well => 2,
            Mood::Busy => 3,
            Mood::Look | Mood::Bad => 4,
        };
        (rank, self.health.last_seen.map(|seen| seen.seconds))
    }

    pub(crate) const fn is_connected(&self) -> bool {
        self.way.is_some() && !self.details.paused
    }

    pub(crate) fn pause_form(&self, visitor: &Visitor, back: &str) -> Markup {
        pause_buttons::device_form(visitor, back, &self.device, self.details.paused, false)
    }

    /// Returns a row with all facts in view. `more` has further entries for their table.
    pub(crate) fn row(&self, more: &Markup, actions: &Markup) -> Markup {
        let title = html! { div.title { strong { (self.name) } (ui::badge(self.mood, &self.label())) } };
        ui::detailed_row(
            &ui::tile(self.mood, "device"),
            &title,
            actions,
            &html! { (self.progress()) (self.facts(more)) },
        )
    }

    /// Like [`Self::row`], with the facts behind a summary. `back` is the view that has the row.
    pub(crate) fn compact_row(&self, more: &Markup, visitor: &Visitor, back: &str) -> Markup {
        let (url, is_paused) = (url(&self.device), self.details.paused);
        let pause = pause_buttons::device_form(visitor, back, &self.device, is_paused, true);
        let menu = html! { a.item href=(url) { (ui::icon("pencil")) "Edit" } @if !is_paused { (pause) } };
        let below = self.details(more, visitor, back);
        ui::compact_row(
            &self.device.id,
            &self.name,
            &url,
            [
                ui::tile(self.mood, "device"),
                ui::badge(self.mood, &self.label()),
                menu,
                below,
            ],
        )
    }

    /// Returns its connection and progress, with the facts behind a summary.
    pub(crate) fn details(&self, more: &Markup, visitor: &Visitor, back: &str) -> Markup {
        html! {
            details { summary id={ "facts-" (self.device.id) } { (self.brief()) } (self.facts(more)) }
            (self.progress())
            @if self.details.paused { div.acts { (pause_buttons::device_form(visitor, back, &self.device, true, true)) } }
        }
    }

    /// Returns its line in the dashboard's summary.
    pub(crate) fn summary(&self) -> Markup {
        html! { (self.name) ": " @if self.is_connected() { (self.label()) } @else { (self.brief()) } }
    }

    fn brief(&self) -> Markup {
        let missed = backlog::amount(&self.backlogs.iter().flatten().collect::<Vec<_>>())
            .filter(|_| !self.is_connected());
        html! {
            @if let Some((down, up)) = self.rates.filter(|rates| self.is_connected() && *rates != (0, 0)) {
                "Receiving " (size(down)) "/s, sending " (size(up)) "/s"
                @if let Some(limits) = &self.limits { " \u{b7} limit: " (limits) }
            } @else { (self.connection()) }
            @if let Some(missed) = missed { " \u{b7} " (missed) " to send" }
        }
    }

    fn connection(&self) -> Markup {
        html! {
            @if let Some(until) = self.details.paused_until { "Paused until " (time::recent(until)) }
            @else if self.details.paused { "Paused until you resume it" }
            @else if let Some(way) = &self.way { "Connected " (way) }
            @else if self.details.online_elsewhere { "Only in other folders" }
            @else if let Some(seen) = self.health.last_seen { "Offline since " span.nowrap { (time::recent(seen)) } }
            @else { "Never connected to this device" }
        }
    }

    fn progress(&self) -> Markup {
        // Its reports advance by whole chunks, so a slow transfer can seem to stand still.
        let is_sending = self.rates.is_some_and(|(_, up)| up > 0);
        let lacks = self.lacks.map(|it| v1::Amount {
            bytes_per_second: it.bytes_per_second.filter(|rate| *rate > 0 || !is_sending),
            ..it
        });
        html! {
            @if let Some(lacks) = &lacks { (amount("Needs", lacks)) }
            @if self.state == BLOCKED { p { "It has a question for its user, or a problem. Open p2p-sync on that device to see which." } }
        }
    }

    fn facts(&self, more: &Markup) -> Markup {
        let traffic = |total: u64, rate: Option<u64>| html! { (size(total)) @if let Some(rate) = rate { ", now " (size(rate)) "/s" } };
        html! {
            dl.facts {
                dt { "Connection" } dd { (self.connection()) }
                @if self.is_connected() { dt { "Transport" } dd { "TCP, encrypted end to end" } }
                @if let Some(holdings) = self.holdings() { dt { "Synced files" } dd { (holdings) } }
                @if let Some((files, bytes)) = self.omitted { dt { "Ignored or excluded" } dd { (facts::amount(files, bytes)) } }
                @if !self.is_connected() || self.details.folder_paused || self.state == PARTLY_CONNECTED { dt { "Changes to send" } dd { (self.unconfirmed()) } }
                @if let Some(error) = self.health.last_error.as_ref().filter(|_| self.way.is_none() && !self.details.paused) {
                    dt { "Last attempt" }
                    dd {
                        @if let Some(at) = error.time { (time::recent(at)) ", " }
                        "could not connect"
                    }
                }
                (more)
                @if let Some(address) = &self.address { dt { @if self.way.is_some() { "Address" } @else { "Last address" } } dd { (escape(address.as_bytes())) } }
                @if let Some((received, sent)) = self.totals.filter(|totals| self.is_connected() || *totals != (0, 0)) {
                    @let rates = self.rates.filter(|_| self.is_connected()).unzip();
                    dt { "Received" } dd { (traffic(received, rates.0)) }
                    dt { "Sent" } dd { (traffic(sent, rates.1)) }
                }
                @if let Some(limits) = &self.limits { dt { "Limits" } dd { (limits) } }
                @if !self.details.version.is_empty() { dt { "Version" } dd { (self.details.version) } }
                dt { "ID" } dd { (words::short(&self.device.id)) }
            }
            @for list in &self.lists { (list) }
            @if let Some(error) = self.health.last_error.as_ref().filter(|_| self.way.is_none() && !self.details.paused) {
                details {
                    summary id={ "details-" (self.device.id) } { "Why it is not connected" }
                    p { "If it is switched on, check its network and firewall. " (escape(error.message.as_bytes())) }
                }
            }
        }
    }
}

fn add_amounts(a: v1::Amount, b: v1::Amount) -> v1::Amount {
    let sum = |part: fn(&v1::Amount) -> u64| part(&a).saturating_add(part(&b));
    let (files_done, files_to_go) = (sum(|it| it.files_done), sum(|it| it.files_to_go));
    let (bytes_done, bytes_to_go) = (sum(|it| it.bytes_done), sum(|it| it.bytes_to_go));
    let percent = |done: u64, to_go| done.saturating_mul(100).checked_div(done.saturating_add(to_go));
    let percent = percent(bytes_done, bytes_to_go).or_else(|| percent(files_done, files_to_go));
    v1::Amount {
        files_done,
        files_to_go,
        bytes_done,
        bytes_to_go,
        bytes_per_second: Some(sum(v1::Amount::bytes_per_second)).filter(|rate| *rate > 0),
        time_left: None,
        percent: percent.and_then(|it| it.try_into().ok()).unwrap_or(0),
    }
}

pub(crate) fn last_error(error: Option<&v1::ConnectionError>) -> Markup {
    html! { @if let Some(error) = error { p.error { "Last error: " (escape(error.message.as_bytes())) } } }
}

/// Returns a progress bar with the remaining work, which follows `verb`.
pub(crate) fn amount(verb: &str, amount: &v1::Amount) -> Markup {
    html! {
        progress max="100" value=(amount.percent) aria-label="Progress" {}
        p { (verb) " " @if amount.bytes_to_go == 0 { (counted(amount.files_to_go, "change", "changes")) } @else { (left(amount)) @if amount.percent > 0 { " left" } } "; " (amount.percent) "% done" (speed(amount.bytes_per_second, amount.time_left)) }
    }
}

pub(crate) fn url(device: &v1::Device) -> String {
    link(OTHER_DEVICE, "device", device.id.as_bytes())
}
