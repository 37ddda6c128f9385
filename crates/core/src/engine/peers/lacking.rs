//! Reports to the other members on how much content this device lacks, so that they can display its progress.
//!
//! A report is sent only when the amount or the receipt has changed, and none for work that finishes within
//! [`timers::PROGRESS_REPORT`], as most edits do. An idle group sends none, even if a path is stuck.

use super::receipts::{Receipt, count_unsourced};
use super::{Asked, Peers};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::{Lacks, Request};
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::time::{BootInstant, Now};

/// When the next report is due, and the content of the last one.
#[derive(Debug, Default)]
pub(in crate::engine) struct LackReports {
    at: Option<BootInstant>,
    /// The amount of work in the last report.
    sent: Option<(usize, u64, u64)>,
    /// The heads at the last report, if a receipt was possible then.
    heads: Option<[u8; 32]>,
    /// The number of paths without a source at the last report.
    unsourced: usize,
    receipt: Option<Receipt>,
}

impl LackReports {
    /// Makes the next report go out even if nothing changed, because a newly connected peer has received none.
    pub(in crate::engine) fn resend(&mut self) {
        self.receipt = None;
        self.sent = None;
    }

    /// Makes the next receipt go out even if it is unchanged, because a peer may have added an ignore rule while it served nothing.
    pub(in crate::engine) fn resend_receipt(&mut self) {
        self.receipt = None;
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        Some((self.at?, "say what is missing here"))
    }
}

impl Peers {
    /// Records how much a peer lacks. It sends [`Request::InSync`] when it lacks nothing more.
    pub(in crate::engine) fn note_lacks(&mut self, device: &DeviceId, lacks: Lacks) {
        if let Some(peer) = self.map.get_mut(device) {
            peer.lacks = Some(lacks);
            peer.received_digest = None;
            peer.confirmations.summarized = None;
            peer.in_sync = false;
        }
    }

    /// Returns how much a connected device last reported to lack; `None` if it has reported nothing, or that it is in sync.
    pub(in crate::engine) fn lacked_by(&self, device: &DeviceId) -> Option<Lacks> {
        self.get(device)?.lacks
    }

    /// Schedules a report if the amount of work or the receipt has changed since the last one.
    pub(in crate::engine) fn note_lacking(&mut self, now: Now, global: &GlobalState, folder: &Folder) {
        if folder.state.phase != Phase::Running || folder.work.outstanding() == 0 {
            self.lack_reports = LackReports::default();
            return;
        }
        let heads = Receipt::is_possible(folder).then(|| self.digest(global));
        let changed = self.lack_reports.sent != Some(folder.work.amount())
            || (heads.is_some()
                && (heads, count_unsourced(folder))
                    != (self.lack_reports.heads, self.lack_reports.unsourced));
        if changed && self.lack_reports.at.is_none() && !self.map.is_empty() {
            self.lack_reports.at = Some(now.boot.after(timers::PROGRESS_REPORT));
        }
    }

    /// Sends a report to the connected members, if one is due.
    pub(in crate::engine) fn send_lacking(
        &mut self,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) {
        if self.lack_reports.at.is_none_or(|at| at > cx.now.boot) {
            return;
        }
        self.lack_reports.at = None;
        let was_sent = self.lack_reports.sent.replace(folder.work.amount());
        self.lack_reports.unsourced = count_unsourced(folder);
        let (digest, lacks) = (self.digest(global), folder.work.lacking());
        self.lack_reports.heads = Receipt::is_possible(folder).then_some(digest);
        let receipt = Receipt::of(digest, folder, global, cx.store());
        let last = self.lack_reports.receipt.as_ref();
        let is_new = receipt.as_ref() != last;
        // A retry hides a stuck path for a while, which is no news.
        if was_sent == self.lack_reports.sent
            && receipt
                .as_ref()
                .is_none_or(|it| last.is_some_and(|last| last.implies(it)))
        {
            return;
        }
        // A report that withdraws a confirmation goes to all members, since a summary may have passed that on.
        let withdraws = self.summaries.has_announced(digest);
        let members = self.connected().filter(|(device, peer)| {
            global.replica.is_member(device) && (withdraws || self.reports_to(device, peer, global))
        });
        let members: Vec<DeviceId> = members.map(|(device, _)| *device).collect();
        for device in members {
            if let Some(peer) = self.map.get_mut(&device) {
                // When nothing is lacking any more, `InSync` must be sent again, even if the digest has not changed.
                peer.sent_digest = None;
            }
            self.ask(device, Asked::Lacking, Request::Lacking { digest, lacks }, cx);
            if let Some(receipt) = receipt.as_ref().filter(|_| is_new) {
                self.ask(device, Asked::Lacking, receipt.request(), cx);
            }
        }
        self.lack_reports.receipt = receipt;
    }
}
