//! A folder's state at one moment, and the verdict on it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use p2p_sync_proto::findings::{Code, Kind, is_about_absence};
use p2p_sync_proto::v1::{self, Backlog, Elsewhere, FailureKind, FolderState};
use p2p_sync_proto::words::{counted, device_text, listed};
use tonic::Status;

use super::ledger_facts::{Basis, LedgerFacts};
use super::lock_queue::WantedLock;
use super::{Report, Site, empty, folders, locked};
use crate::time;
use crate::ui::Mood;

const PARTLY_ELSEWHERE: &str = "Up to date here";
pub(crate) const HUNG: &str = "The folder is very busy, or its disk hangs.";

/// A snapshot of a folder's status, peers and progress.
#[derive(Debug, Default)]
pub(crate) struct Now {
    pub(crate) status: v1::Status,
    pub(crate) failure: FailureKind,
    pub(crate) peers: Vec<v1::Peer>,
    pub(crate) progress: v1::Progress,
    pub(crate) overview: v1::GetOverviewResponse,
    /// `None` until they are measured.
    pub(crate) facts: Option<Arc<LedgerFacts>>,
    has_current_facts: bool,
    pub(crate) locks: v1::ListLocksResponse,
    pub(crate) wanted_locks: Vec<WantedLock>,
    pub(crate) limits: v1::Limits,
    pub(crate) vault: Option<v1::Vault>,
    /// Bytes received and sent per second, by device id.
    pub(crate) peer_rates: BTreeMap<String, (u64, u64)>,
    /// Bytes received and sent per second, if the last two samples are recent.
    sampled: Option<(u64, u64)>,
}

impl Report {
    pub(crate) fn verdict(&self) -> (Mood, String) {
        match self {
            Self::Answered(now) => now.verdict(),
            Self::Starting => (Mood::Busy, "Starting".to_owned()),
            Self::Pending => (Mood::Busy, "Checking".to_owned()),
            Self::Hung => (Mood::Bad, "Not responding".to_owned()),
        }
    }

    pub(crate) fn icon(&self) -> &'static str {
        match self {
            Self::Answered(now) if now.folder().state() == FolderState::Paused => "pause",
            _ => self.verdict().0.icon(),
        }
    }
}

fn name_conflicts(findings: &mut [v1::Finding], first: &v1::ListConflictsResponse) {
    let mut names: Vec<String> = first
        .conflicts
        .iter()
        .map(|it| String::from_utf8_lossy(&it.path).into_owned())
        .collect();
    names.extend((!first.next_page_token.is_empty()).then(|| "\u{2026}".to_owned()));
    if let Some(finding) = findings.iter_mut().find(|it| it.code == Code::CONFLICTS)
        && !names.is_empty()
    {
        finding.message = format!("{}: {}", finding.message, names.join(", "));
    }
}

impl Now {
    /// Queries the folder, and samples its traffic.
    pub(crate) async fn of(site: &Site) -> Result<Self, Status> {
        let rpcs = &site.rpcs;
        let (mut control, mut progress) = (rpcs.control(), rpcs.progress());
        let (status, progress) =
            futures::try_join!(control.get_status(empty()), progress.get_progress(empty()))?;
        site.reload().await?;
        let status = status.into_inner().status.unwrap_or_default();
        let (peers, progress) = (site.peers(), progress.into_inner().progress.unwrap_or_default());
        let mut overview = rpcs.overview().get_overview(empty()).await?.into_inner();
        let limits = if status.limits.is_some_and(|it| it.of_devices) {
            current_limits(site).await.unwrap_or_default()
        } else {
            v1::Limits::default()
        };
        let vault = site.vault().await;
        let locks = rpcs.lock().list_locks(empty()).await;
        let facts = site
            .shared
            .facts
            .get(rpcs, Basis::of(&status, &peers, &overview))
            .await;
        let current = facts
            .as_ref()
            .filter(|facts| facts.basis == Basis::of(&status, &peers, &overview));
        if let Some(facts) = &facts {
            overview
                .peers
                .iter_mut()
                .for_each(|it| facts.discount_group_ignored(it));
        }
        if let Some(facts) = current {
            name_conflicts(&mut overview.findings, &facts.conflicts);
        }
        // Small files are transferred without being listed.
        let is_idle = progress.files.is_empty()
            && progress.folder.is_none_or(|own| own.bytes_to_go == 0)
            && progress.devices.iter().all(|it| it.holds() != v1::Holds::Lacks);
        let idle = is_idle.then_some((0, 0));
        let peer_rates = overview.peers.iter().filter_map(|peer| {
            let mut all = locked(&site.shared.peer_samples);
            let samples = all.entry(peer.device_id.clone()).or_default();
            samples.take(Instant::now(), peer.bytes_in, peer.bytes_out);
            Some((peer.device_id.clone(), samples.rates().or(idle)?))
        });
        let mut samples = locked(&site.shared.samples);
        let total = |bytes: fn(&v1::PeerDetails) -> u64| overview.peers.iter().map(bytes).sum();
        samples.take(
            Instant::now(),
            total(|peer| peer.bytes_in),
            total(|peer| peer.bytes_out),
        );
        Ok(Self {
            status,
            failure: site.snapshot().failure(),
            peers,
            progress,
            has_current_facts: current.is_some(),
            limits,
            vault,
            locks: locks.map(tonic::Response::into_inner).unwrap_or_default(),
            peer_rates: peer_rates.collect(),
            overview,
            facts,
            wanted_locks: site.shared.lock_queue.list(),
            sampled: samples.rates(),
        })
    }

    /// Returns `false` if the folder failed to start, so that its group and contents are unknown.
    pub(crate) fn is_loaded(&self) -> bool {
        !self.status.group_id.is_empty() || self.folder().state() != FolderState::Failed
    }

    pub(crate) fn folder(&self) -> v1::FolderStatus {
        self.status.folder.clone().unwrap_or_default()
    }

    /// Returns the findings of a kind, the most urgent first.
    pub(crate) fn findings(&self, kind: Kind) -> impl Iterator<Item = &v1::Finding> {
        kind.select(&self.overview.findings)
    }

    /// Returns whether there are problems beyond other devices being offline.
    pub(crate) fn needs_attention(&self) -> bool {
        self.findings(Kind::Problem).any(|it| !is_about_absence(it))
    }

    pub(crate) fn finding(&self, code: Code) -> Option<&v1::Finding> {
        self.overview.findings.iter().find(|it| it.code == code)
    }

    /// Returns "Waiting for DEVICE" if the folder has accepted the offer of an offline device.
    pub(crate) fn queued_join(&self) -> Option<&str> {
        Some(&self.finding(Code::JOIN_QUEUED)?.message)
    }

    pub(crate) fn details(&self, progress: &v1::DeviceProgress) -> Option<&v1::PeerDetails> {
        let device = progress.device.as_ref()?;
        self.overview.peers.iter().find(|it| it.device_id == device.id)
    }

    /// Returns one of the backlogs; `None` if it is unknown. **An empty one is never outdated**, and needs a folder that has
    /// recorded its local changes.
    pub(crate) fn backlog(
        &self,
        pick: impl Fn(&v1::ListBacklogsResponse) -> Option<&Backlog>,
    ) -> Option<Backlog> {
        let backlog = pick(self.facts.as_ref()?.backlogs.as_ref()?)
            .cloned()
            .unwrap_or_default();
        let only_downloads = self.has_current_facts
            && self.folder().state() == FolderState::Syncing
            && self.folder().files_needed > 0
            && self.progress.unpublished == 0;
        (backlog.paths > 0 || self.is_settled() || only_downloads).then_some(backlog)
    }

    /// Returns the devices that have not accepted their offers of this folder, each with the reason.
    pub(crate) fn offered_to<'a>(
        &'a self,
        info: &'a folders::DeviceInfo,
    ) -> impl Iterator<Item = (&'a v1::Device, &'static str)> {
        let invites = self.facts.iter().flat_map(|facts| &facts.invites);
        invites.filter_map(|it| Some((info.offered_to.get(&it.key)?, info.progress_of(&it.key))))
    }

    pub(crate) fn has_connection(&self) -> bool {
        self.status.peers.is_some_and(|peers| peers.connected > 0)
    }

    /// Returns whether changes are needed, and none of them can be applied now.
    pub(crate) fn is_waiting(&self) -> bool {
        let folder = self.folder();
        folder.files_needed > 0
            && (folder.stuck_total >= folder.files_needed
                || (folder.bytes_needed > 0 && !self.has_connection()))
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.has_current_facts && self.folder().state() == FolderState::InSync
    }

    /// Returns whether the folder is paused here or on a member, or a member is paused.
    pub(crate) fn has_pause(&self) -> bool {
        self.folder().state() == FolderState::Paused
            || self.overview.peers.iter().any(|it| it.paused || it.folder_paused)
    }

    fn behind(&self) -> impl Iterator<Item = &v1::DeviceProgress> {
        self.progress
            .devices
            .iter()
            .filter(|it| matches!(it.holds(), v1::Holds::Lacks | v1::Holds::NotKnown))
    }

    /// Returns whether every connected member excludes something, and has the rest.
    fn lacks_only_exclusions(&self) -> bool {
        self.progress.unpublished + self.progress.held == 0
            && self
                .progress
                .devices
                .iter()
                .any(|it| it.holds() == v1::Holds::Chosen)
            && self
                .progress
                .devices
                .iter()
                .all(|it| matches!(it.holds(), v1::Holds::Chosen | v1::Holds::Away))
    }

    /// Returns whether every connected member reports that it leaves out shared files.
    pub(crate) fn all_omit_files(&self) -> bool {
        self.omitted_files()
            .min()
            .flatten()
            .is_some_and(|files| files > 0)
    }

    /// Names the connected members that report leaving out shared files.
    pub(crate) fn omitting_devices(&self) -> Option<String> {
        let omits = |details: &v1::PeerDetails| details.omitted_files.is_some_and(|files| files > 0);
        let devices = self.progress.devices.iter();
        let omitting =
            devices.filter(|it| it.holds() != v1::Holds::Away && self.details(it).is_some_and(omits));
        listed(omitting.flat_map(|it| &it.device).map(device_text).collect())
    }

    /// Returns what each connected member has reported.
    fn omitted_files(&self) -> impl Iterator<Item = Option<u64>> {
        let connected = self
            .progress
            .devices
            .iter()
            .filter(|it| it.holds() != v1::Holds::Away);
        connected.map(|it| self.details(it)?.omitted_files)
    }

    fn waits_only_for_paused(&self) -> bool {
        self.has_pause()
            && self
                .behind()
                .all(|it| self.details(it).is_some_and(|it| it.folder_paused))
    }

    fn names(&self, test: fn(&v1::PeerDetails) -> bool) -> String {
        let devices = self
            .progress
            .devices
            .iter()
            .filter(|it| self.details(it).is_some_and(test));
        listed(devices.flat_map(|it| &it.device).map(device_text).collect())
            .unwrap_or_else(|| "another device".to_owned())
    }

    fn paused_devices(&self) -> String {
        format!(
            "Sync with {} is paused",
            self.names(|it| it.paused || it.folder_paused)
        )
    }

    /// Returns the folder's state in a few words.
    pub(crate) fn verdict(&self) -> (Mood, String) {
        let folder = self.folder();

        match folder.state() {
            FolderState::Failed => (Mood::Bad, "Sync stopped".to_owned()),
            FolderState::Removed => (Mood::Bad, "Access removed".to_owned()),
            FolderState::Paused => (
                Mood::Look,
                folder.paused_until.map_or_else(
                    || "Paused".to_owned(),
                    |end| format!("Paused until {}", time::recent(end)),
                ),
            ),
            _ if !folder.mass_changes.is_empty() => (Mood::Look, "Waiting for your decision".to_owned()),
            FolderState::Starting if self.status.has_warning(Code::JOIN_UNAPPROVED) => {
                (Mood::Idle, "Waiting for approval".to_owned())
            }
            _ if self.needs_attention() => {
                (Mood::Look, headline(Kind::Problem.count(&self.overview.findings)))
            }
            _ => self
                .activity()
                .unwrap_or_else(|| (Mood::Busy, "Starting".to_owned())),
        }
    }

    /// Returns the number of paths that this device or a connected one cannot read and send.
    pub(crate) fn unread(&self) -> u64 {
        let others = self.progress.devices.iter().map(|it| it.unread);
        others.fold(self.progress.unread, u64::saturating_add)
    }

    /// Returns the sync state of a running folder, regardless of its problems.
    pub(crate) fn activity(&self) -> Option<(Mood, String)> {
        Some(match self.folder().state() {
            FolderState::Scanning => (Mood::Busy, "Scanning".to_owned()),
            FolderState::Syncing if self.is_waiting() => (Mood::Idle, "Waiting".to_owned()),
            FolderState::Syncing => (Mood::Busy, "Syncing".to_owned()),
            FolderState::InSync => match self.progress.elsewhere() {
                _ if self.unread() > 0 => (Mood::Look, p2p_sync_proto::words::unread(self.unread())),
                _ if self.overview.peers.iter().any(|it| it.folder_blocked) => (
                    Mood::Look,
                    format!("Needs attention on {}", self.names(|it| it.folder_blocked)),
                ),
                Elsewhere::Everywhere if self.has_pause() => (Mood::Idle, self.paused_devices()),
                Elsewhere::Everywhere if self.all_omit_files() => (Mood::Idle, PARTLY_ELSEWHERE.to_owned()),
                Elsewhere::Everywhere => (Mood::Well, "Up to date".to_owned()),
                Elsewhere::Alone => (
                    Mood::Idle,
                    self.queued_join().unwrap_or("Not shared yet").to_owned(),
                ),
                Elsewhere::NobodyConnected if self.has_pause() => (Mood::Idle, self.paused_devices()),
                Elsewhere::NobodyConnected if self.overview.peers.iter().any(|it| it.online_elsewhere) => (
                    Mood::Idle,
                    format!("Not running on {}", self.names(|it| it.online_elsewhere)),
                ),
                Elsewhere::NobodyConnected => (Mood::Idle, "All other devices are offline".to_owned()),
                Elsewhere::NotYet if self.waits_only_for_paused() => (Mood::Idle, self.paused_devices()),
                Elsewhere::NotYet
                    if !self.progress.local_only.is_empty() && self.behind().next().is_none() =>
                {
                    (Mood::Idle, "Some files are only here".to_owned())
                }
                Elsewhere::NotYet
                    if self.lacks_only_exclusions() && self.omitted_files().any(|files| files == Some(0)) =>
                {
                    (Mood::Well, "Up to date".to_owned())
                }
                Elsewhere::NotYet if self.lacks_only_exclusions() => {
                    (Mood::Idle, PARTLY_ELSEWHERE.to_owned())
                }
                Elsewhere::NotYet => (Mood::Busy, "Syncing".to_owned()),
                Elsewhere::Unspecified => (Mood::Well, "Up to date".to_owned()),
            },
            _ => return None,
        })
    }

    /// Returns this device's downloads, if any remain.
    pub(crate) fn downloads(&self) -> Option<v1::Amount> {
        // A send-only folder counts the paths that differ, but never downloads them.
        let mut warnings = self.status.warnings.iter();
        let differs = warnings.any(|warning| warning.code == Code::SEND_ONLY_DIFFERS);
        self.progress
            .folder
            .filter(|own| own.files_to_go > 0 && !differs && self.progress.state() != FolderState::Paused)
    }

    /// Returns the words that precede the amount of the downloads.
    pub(crate) fn download_verb(&self) -> &'static str {
        if self.is_waiting() {
            "Waiting to download"
        } else {
            "Downloading"
        }
    }

    pub(crate) fn bytes_to_download(&self) -> u64 {
        self.downloads()
            .map_or(self.folder().bytes_needed, |own| own.bytes_to_go)
    }

    /// Returns the bytes received and sent per second. The first view has no samples yet, and uses the transfers' own rates.
    pub(crate) fn rates(&self) -> (u64, u64) {
        self.sampled.unwrap_or_else(|| {
            let uploads = self.progress.files.iter().filter(|file| file.to.is_some());
            let down = self.downloads().and_then(|own| own.bytes_per_second);
            (
                down.unwrap_or(0),
                uploads.filter_map(|file| file.bytes_per_second).sum(),
            )
        })
    }
}

pub(crate) fn headline(problems: u64) -> String {
    counted(problems, "problem needs attention", "problems need attention")
}

pub(crate) async fn current_limits(site: &Site) -> Result<v1::Limits, Status> {
    let listed = site.rpcs.limit().get_limits(empty()).await?;
    Ok(listed.into_inner().limits.unwrap_or_default())
}
