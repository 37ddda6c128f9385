//! A folder's overview: sync status, suggested fixes, and each device's progress.

use std::time::Instant;

use maud::{Markup, html};
use p2p_sync_proto::v1::control_service_server::ControlService as _;
use p2p_sync_proto::v1::progress_service_server::ProgressService as _;
use p2p_sync_proto::words::{self, counted, device_text, escape, lack, left, role, size, speed};
use p2p_sync_proto::{v1, v1::Elsewhere, v1::FolderState, v1::Holds};
use tonic::{Request, Status};

use super::samples::{Graph, HEIGHT, WIDTH};
use super::sessions::Visitor;
use super::site::Report;
use super::ui::Mood;
use super::{Site, controls, locked};

/// Lines of one kind that are shown; the rest is counted.
const MAX_LINES: usize = 20;
/// Warnings that can wait for a quiet hour. With nothing else all is well.
const ADVICE: [&str; 4] = ["RECOVERY_UNREAD", "LONE_OWNER", "FOLDER_PUT_BACK", "FOLDER_RESET"];

pub(super) const HUNG: &str = "The folder is very busy, or its disk hangs.";

/// What the rpcs say at a moment.
#[derive(Debug, Default)]
pub(super) struct Now {
    pub(super) status: v1::Status,
    pub(super) peers: Vec<v1::Peer>,
    pub(super) progress: v1::Progress,
    graph: Option<Graph>,
}

impl Report {
    pub(super) fn verdict(&self) -> (Mood, String) {
        match self {
            Self::Answered(now) => now.verdict(),
            Self::Starting => (Mood::Busy, "Starting".to_owned()),
            Self::Pending => (Mood::Busy, "Checking".to_owned()),
            Self::Hung => (Mood::Look, "Not responding".to_owned()),
        }
    }

    pub(super) fn view(&self, visitor: &Visitor) -> Markup {
        if let Self::Answered(now) = self {
            return now.view(visitor);
        }
        let (mood, headline) = self.verdict();
        html! {
            section class={ "verdict " (mood.class()) } data-title=(headline) {
                h1 { (headline) }
                @if matches!(self, Self::Hung) { p { (HUNG) } }
            }
        }
    }
}

impl Now {
    /// Asks all rpcs that the view needs, and takes a sample for the graph.
    pub(super) async fn of(site: &Site) -> Result<Self, Status> {
        let rpcs = &site.rpcs;
        let (status, peers, progress) = futures::future::try_join3(
            rpcs.get_status(Request::new(v1::GetStatusRequest {})),
            rpcs.list_peers(Request::new(v1::ListPeersRequest {})),
            rpcs.get_progress(Request::new(v1::GetProgressRequest {})),
        )
        .await?;
        let status = status.into_inner().status.unwrap_or_default();
        let mut samples = locked(&site.samples);
        samples.take(Instant::now(), status.bytes_in, status.bytes_out);
        Ok(Self {
            status,
            peers: peers.into_inner().peers,
            progress: progress.into_inner().progress.unwrap_or_default(),
            graph: samples.graph(),
        })
    }

    /// Returns the name of this device.
    fn device(&self) -> String {
        self.status.device.as_ref().map(device_text).unwrap_or_default()
    }

    /// Returns `false` if the folder failed to start, so that its group and contents are unknown.
    pub(super) fn is_loaded(&self) -> bool {
        !self.status.group_id.is_empty() || self.folder().state() != FolderState::Failed
    }

    pub(super) fn folder(&self) -> v1::FolderStatus {
        self.status.folder.clone().unwrap_or_default()
    }

    /// Returns the warnings that are advice, or the others. Stuck paths have lines of their own.
    pub(super) fn warnings(&self, advice: bool) -> Vec<&v1::Warning> {
        let all = self.status.warnings.iter();
        all.filter(|warning| {
            warning.code != "PATH_STUCK" && ADVICE.contains(&warning.code.as_str()) == advice
        })
        .collect()
    }

    /// Says in a few words how things are.
    fn verdict(&self) -> (Mood, String) {
        let folder = self.folder();
        let concerns = self.warnings(false).len() as u64 + u64::from(folder.stuck_total > 0);
        let is_elsewhere = self.progress.elsewhere();
        match folder.state() {
            FolderState::Failed => (Mood::Look, "Sync stopped".to_owned()),
            FolderState::Removed => (Mood::Look, "Removed from the group".to_owned()),
            FolderState::Paused => (Mood::Look, "Paused".to_owned()),
            _ if concerns > 0 => {
                let things = counted(concerns, "issue needs attention", "issues need attention");
                (Mood::Look, things)
            }
            FolderState::Starting | FolderState::Unspecified => (Mood::Busy, "Starting".to_owned()),
            FolderState::Scanning => (Mood::Busy, "Scanning".to_owned()),
            FolderState::Syncing => (Mood::Busy, "Syncing".to_owned()),
            FolderState::InSync => match is_elsewhere {
                Elsewhere::Everywhere => (Mood::Well, "Up to date".to_owned()),
                Elsewhere::Alone => (Mood::Busy, "Not shared yet".to_owned()),
                Elsewhere::NobodyConnected => (Mood::Busy, "All other devices are offline".to_owned()),
                Elsewhere::NotYet => (Mood::Busy, "Other devices are syncing".to_owned()),
                Elsewhere::Unspecified => (Mood::Well, "In sync".to_owned()),
            },
        }
    }

    /// Returns the most serious problem that has no [`remedy`] in the web UI.
    pub(super) fn problem(&self) -> Option<String> {
        let folder = self.folder();
        let warning = self
            .warnings(false)
            .into_iter()
            .find(|it| remedy(&it.code).is_none());
        match (folder.state(), warning) {
            (FolderState::Failed | FolderState::Removed, _) => Some(self.verdict().1),
            _ if folder.stuck_total > 0 => Some(stuck_paths(&folder)),
            (_, warning) => warning.map(|warning| escape(warning.message.as_bytes())),
        }
    }

    /// Returns the whole view; the script fetches it again and again.
    pub(super) fn view(&self, visitor: &Visitor) -> Markup {
        let (mood, headline) = self.verdict();
        let folder = self.folder();
        let advice = self.warnings(true);
        html! {
            section class={ "verdict " (mood.class()) } data-title=(headline) {
                h1 { (headline) }
                p { (sentence(&words::state(&self.status))) }
                @if self.progress.elsewhere() == Elsewhere::Alone {
                    p { a href=(visitor.at("/members")) { "Invite another device" } }
                }
                (controls::buttons(visitor, folder.state(), None))
                (concerns(visitor, &self.warnings(false)))
                (stuck(&folder))
            }
            (super::merges::recent(visitor, &self.status.merges))
            (self.devices())
            (self.files())
            @if let Some(graph) = &self.graph { (drawn(graph)) }
            @if !advice.is_empty() {
                section {
                    h2 { "Recommendations" }
                    (concerns(visitor, &advice))
                }
            }
            section {
                h2 { "This device" }
                dl {
                    dt { "Folder" } dd { (escape(&folder.path)) }
                    @if self.is_loaded() {
                        dt { "Contents" } dd { (counted(folder.files_total, "entry", "entries")) }
                        dt { "Role" } dd { (role(self.status.role()).unwrap_or("not a member")) }
                    }
                    dt { "Version" } dd { "p2p-sync " (self.status.version) }
                }
            }
        }
    }

    fn devices(&self) -> Markup {
        // A removed device does not sync with the others, even while they are connected.
        if self.progress.state() == v1::FolderState::Removed || !self.is_loaded() {
            return html! {};
        }
        let own = self.progress.folder.unwrap_or_default();
        let others = &self.progress.devices;
        html! {
            section {
                h2 { "Devices" }
                ul.devices {
                    li {
                        strong { (self.device()) }
                        span.way { "this device" }
                        @if own.files_to_go > 0 {
                            (amount(&format!("downloading {}", left(&own)), &own))
                        } @else {
                            p { "up to date" }
                        }
                    }
                    @for device in others.iter().take(MAX_LINES * 5) { (self.device_line(device)) }
                }
                @if others.len() > MAX_LINES * 5 { p { "and " (others.len() - MAX_LINES * 5) " more" } }
            }
        }
    }

    fn device_line(&self, progress: &v1::DeviceProgress) -> Markup {
        let device = progress.device.clone().unwrap_or_default();
        let is_it = |peer: &&v1::Peer| peer.device.as_ref().is_some_and(|other| other.id == device.id);
        let peer = self.peers.iter().find(is_it);
        let way = match peer {
            Some(peer) if peer.state() == v1::PeerState::Connected => words::way(peer, &self.peers),
            _ => "offline".to_owned(),
        };
        let changes = self.status.folder.iter().flat_map(|folder| &folder.mass_changes);
        let is_questioned = changes
            .flat_map(|change| &change.device)
            .any(|other| other.id == device.id);
        let name = device_text(&device);
        html! {
            li class=[(progress.holds() == Holds::Away).then_some("away")] {
                strong { (name) }
                span.way { (way) }
                @match (progress.holds(), lack(progress), &progress.lacks) {
                    (Holds::All | Holds::Chosen, ..) if is_questioned => p { "made changes that await confirmation" },
                    (Holds::All, ..) => p { "up to date" },
                    (Holds::Chosen, ..) => p { "up to date (selective sync)" },
                    (_, Some(text), Some(lacks)) => (amount(text.trim_start_matches(&name).trim_start(), lacks)),
                    (_, Some(text), None) => p { (text.trim_start_matches(&name).trim_start()) },
                    _ => {},
                }
            }
        }
    }

    fn files(&self) -> Markup {
        let files = &self.progress.files;
        html! {
            @if !files.is_empty() {
                section {
                    h2 { "Transfers" }
                    ul.devices {
                        @for file in files.iter().take(MAX_LINES) {
                            li {
                                strong { (escape(&file.path)) }
                                span.way {
                                    @match &file.to {
                                        Some(device) => { "to " (device_text(device)) },
                                        None => "to this device",
                                    }
                                }
                                progress max="100" value=(file.percent) aria-label="Progress" {}
                                p {
                                    (file.percent) "% of " (size(file.bytes_total))
                                    (speed(file.bytes_per_second, file.time_left))
                                }
                            }
                        }
                    }
                    @if files.len() > MAX_LINES { p { "and " (files.len() - MAX_LINES) " more" } }
                }
            }
        }
    }
}

/// Returns a text with a capital at its beginning.
fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).collect()
}

pub(super) fn amount(text: &str, amount: &v1::Amount) -> Markup {
    html! {
        progress max="100" value=(amount.percent) aria-label="Progress" {}
        p { (text) "; " (amount.percent) "% done" (speed(amount.bytes_per_second, amount.time_left)) }
    }
}

fn concerns(visitor: &Visitor, warnings: &[&v1::Warning]) -> Markup {
    html! {
        @if !warnings.is_empty() {
            ul.concerns {
                @for warning in warnings.iter().take(MAX_LINES) { li {
                        (escape(warning.message.as_bytes()))
                        @if let Some((to, name)) = remedy(&warning.code) { " " a href=(visitor.at(to)) { (name) } }
                    } }
                @if warnings.len() > MAX_LINES { li { "and " (warnings.len() - MAX_LINES) " more" } }
            }
        }
    }
}

/// Returns the view in which something can be done about a warning.
pub(super) fn remedy(code: &str) -> Option<(&'static str, &'static str)> {
    match code {
        "JOIN_REQUESTED" | "DELETIONS_HELD" | "MASS_CHANGES" | "JOIN_HELD" | "CONFLICTS" => {
            Some(("/questions", "Review"))
        }
        _ => None,
    }
}

fn stuck_paths(folder: &v1::FolderStatus) -> String {
    counted(
        folder.stuck_total,
        "path cannot be synced",
        "paths cannot be synced",
    )
}

fn stuck(folder: &v1::FolderStatus) -> Markup {
    let shown = folder.stuck.iter().take(MAX_LINES);
    let more = folder.stuck_total.saturating_sub(shown.len() as u64);
    html! {
        @if folder.stuck_total > 0 {
            h2 { (stuck_paths(folder)) }
            ul.concerns {
                @for stuck in shown {
                    li { strong { (escape(&stuck.path)) } ": " (escape(stuck.reason.as_bytes())) }
                }
                @if more > 0 { li { "and " (words::number(more)) " more" } }
            }
        }
    }
}

fn drawn(graph: &Graph) -> Markup {
    html! {
        section {
            h2 { "Traffic in the last 10 minutes" }
            @if graph.most == 0 {
                p { "No files transferred." }
            } @else {
                svg viewBox={ "0 -2 " (WIDTH) " " (HEIGHT + 4) } preserveAspectRatio="none" role="img"
                    aria-label={ "Transfer rate in the last 10 minutes, peak " (size(graph.most)) " per second" } {
                    polyline.received points=(graph.received) {}
                    polyline.sent points=(graph.sent) {}
                }
                p.legend {
                    span.received { "received" } " " span.sent { "sent" } " peak " (size(graph.most)) "/s"
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn visitor() -> Visitor {
        Visitor {
            form: "secret".to_owned(),
            ..Visitor::default()
        }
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
        now.status.warnings.push(v1::Warning {
            code: code.to_owned(),
            message: message.to_owned(),
        });
    }

    #[test]
    fn all_is_well_only_when_nothing_needs_a_person_and_everybody_has_everything() {
        let mut now = now(FolderState::InSync, Elsewhere::Everywhere);
        warn(&mut now, "LONE_OWNER", "make another");
        assert_eq!(now.verdict(), (Mood::Well, "Up to date".to_owned()));
        assert!(now.view(&visitor()).0.contains("Recommendations"));
        warn(&mut now, "CONFLICTS", "1 conflict");
        assert_eq!(now.verdict(), (Mood::Look, "1 issue needs attention".to_owned()));
        assert!(now.view(&visitor()).0.contains("1 conflict"));
        let behind = self::now(FolderState::InSync, Elsewhere::NotYet);
        assert_eq!(behind.verdict().0, Mood::Busy);
        let paused = self::now(FolderState::Paused, Elsewhere::Unspecified);
        assert!(paused.view(&visitor()).0.contains(r#"action="/resume""#));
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
        let page = now.view(&visitor()).0;
        assert!(!page.contains("<script") && !page.contains("\"'"), "{page}");
        assert_eq!(page.matches("&lt;script&gt;").count(), 7, "{page}");
    }
}
