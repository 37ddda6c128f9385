//! The rows that show another device's connection and progress, on the overviews and among the members.

use maud::{Markup, html};
use p2p_sync_daemon_support::address::host_port;
use p2p_sync_proto::v1::{self, Holds};
use p2p_sync_proto::words::{self, device_text, escape, left, size, speed};

use super::now::Now;
use super::sessions::Visitor;
use super::ui::{self, Mood};
use super::{pausing, time};

/// What one folder knows about another member.
#[derive(Debug)]
pub(super) struct Standing {
    pub(super) device: v1::Device,
    pub(super) mood: Mood,
    pub(super) state: &'static str,
    /// How it is connected; `None` if it is offline.
    way: Option<String>,
    health: v1::PeerHealth,
    lacks: Option<v1::Amount>,
    details: v1::PeerDetails,
    /// Bytes received from it and sent to it per second.
    pub(super) rates: Option<(u64, u64)>,
    /// The same since the start.
    pub(super) totals: Option<(u64, u64)>,
    address: Option<String>,
    /// Whether it had confirmed every event that this device has.
    pub(super) has_confirmed: bool,
}

impl Standing {
    /// Lists the other members. A removed device has none: it does not sync with them, even while they are connected.
    pub(super) fn all(now: &Now) -> Vec<Self> {
        if now.progress.state() == v1::FolderState::Removed || !now.is_loaded() {
            return Vec::new();
        }
        let mut all: Vec<Self> = now.progress.devices.iter().map(|it| Self::of(now, it)).collect();
        all.sort_by(|a, b| a.device.name.cmp(&b.device.name));
        all
    }

    fn of(now: &Now, progress: &v1::DeviceProgress) -> Self {
        let device = progress.device.clone().unwrap_or_default();
        let is_it = |other: &v1::Device| other.id == device.id;
        let peer = now.peers.iter().find(|peer| peer.device.iter().any(is_it));
        let connected = peer.filter(|peer| peer.state() == v1::PeerState::Connected);
        let changes = now.status.folder.iter().flat_map(|folder| &folder.mass_changes);
        let is_questioned = changes.flat_map(|change| &change.device).any(is_it);
        let details = now.details(progress);
        let (mood, state) = match progress.holds() {
            _ if details.is_some_and(|it| it.paused) => (Mood::Look, "Paused"),
            _ if details.is_some_and(|it| it.folder_paused) => (Mood::Look, "Paused there"),
            Holds::All | Holds::Chosen if is_questioned => (Mood::Look, "Changes await confirmation"),
            Holds::All | Holds::Chosen if now.progress.differing > 0 => (Mood::Look, "Differs"),
            Holds::All => (Mood::Well, "Up to date"),
            Holds::Chosen => (Mood::Well, "Up to date (selective sync)"),
            Holds::Lacks => (Mood::Busy, "Syncing"),
            Holds::NotKnown | Holds::Unspecified => (Mood::Busy, "Catching up"),
            Holds::Away => (Mood::Idle, "Offline"),
        };

        let listening = details.map(|it| &it.listen_address).filter(|it| !it.is_empty());
        let address = connected
            .filter(|peer| !words::is_relayed(peer))
            .map(|peer| listening.unwrap_or(&peer.address));
        Self {
            mood,
            state,
            details: details.cloned().unwrap_or_default(),
            rates: now.peer_rates.get(&device.id).copied(),
            totals: details.map(|it| (it.bytes_in, it.bytes_out)),
            address: address.and_then(|text| Some(host_port(&text.parse().ok()?))),
            way: connected.map(|peer| words::way(peer, &now.peers)),
            health: peer.and_then(|peer| peer.health.clone()).unwrap_or_default(),
            lacks: progress.lacks,
            has_confirmed: peer.and_then(|peer| peer.health.as_ref()?.backlog_events) == Some(0),
            device,
        }
    }

    /// Orders a device's standings in several folders; the greatest represents it.
    pub(super) fn weight(&self) -> (u8, Option<i64>) {
        let rank = match self.mood {
            Mood::Idle => 0,
            Mood::Well => 1,
            Mood::Busy => 2,
            Mood::Look | Mood::Bad => 3,
        };
        (rank, self.health.last_seen.map(|seen| seen.seconds))
    }

    pub(super) const fn is_connected(&self) -> bool {
        self.way.is_some() && !self.details.paused
    }

    pub(super) fn pause_form(&self, visitor: &Visitor, back: &str) -> Markup {
        pausing::device_form(visitor, back, &self.device, self.details.paused)
    }

    /// `more` has further entries for the table of facts.
    pub(super) fn row(&self, more: &Markup, actions: &Markup) -> Markup {
        let title =
            html! { div.title { strong { (device_text(&self.device)) } (ui::badge(self.mood, self.state)) } };
        let traffic = |total: u64, rate: Option<u64>| html! { (size(total)) @if let Some(rate) = rate { ", now " (size(rate)) "/s" } };
        let content = html! {
            dl.facts {
                dt { "Connection" }
                dd {
                    @if let Some(until) = self.details.paused_until { "Paused until " (time::recent(until)) }
                    @else if self.details.paused { "Paused until you resume it" }
                    @else if let Some(way) = &self.way { "Connected " (way) }
                    @else if let Some(seen) = self.health.last_seen { "Offline since " span.nowrap { (time::recent(seen)) } }
                    @else { "Never connected to this device" }
                }
                @if self.is_connected() {
                    @if let Some(address) = &self.address { dt { "Address" } dd { (escape(address.as_bytes())) } }
                    @if let Some((received, sent)) = self.totals {
                        dt { "Received" } dd { (traffic(received, self.rates.unzip().0)) }
                        dt { "Sent" } dd { (traffic(sent, self.rates.unzip().1)) }
                    }
                    @if !self.details.version.is_empty() { dt { "Version" } dd { (self.details.version) } }
                } @else {
                    dt { "Changes" } dd { @if self.has_confirmed { "Has all that this device has" } @else { "May lack recent ones" } }
                }
                (more)
                dt { "ID" } dd { (words::short(&self.device.id)) }
            }
            @if let Some(lacks) = &self.lacks { (amount("Needs", lacks)) }
            @if self.way.is_none() && !self.details.paused && (self.health.backlog().is_some() || self.health.last_error.is_some()) {
                details {
                    summary id={ "details-" (self.device.id) } { "Details" }
                    @if let Some(backlog) = self.health.backlog() { p { "Backlog: " (backlog) } }
                    @if let Some(error) = &self.health.last_error { p { "Last attempt: " (escape(error.message.as_bytes())) } }
                }
            }
        };
        ui::detailed_row(&ui::tile(self.mood, "device"), &title, actions, &content)
    }
}

pub(super) fn last_error(error: Option<&v1::ConnectionError>) -> Markup {
    html! { @if let Some(error) = error { p.error { "Last error: " (escape(error.message.as_bytes())) } } }
}

/// Returns a progress bar with the remaining work, which follows `verb`.
pub(super) fn amount(verb: &str, amount: &v1::Amount) -> Markup {
    html! {
        progress max="100" value=(amount.percent) aria-label="Progress" {}
        p { (verb) " " (left(amount)) "; " (amount.percent) "% done" (speed(amount.bytes_per_second, amount.time_left)) }
    }
}
