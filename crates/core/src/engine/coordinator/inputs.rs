//! Routes each input to its layer.

use std::sync::Arc;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::io::scrub::{Check, ScrubJob};
use crate::engine::io::{BatchNo, Input, RecoveredInstall, Summary};
use crate::engine::peers::Locality;
use crate::ids::DeviceId;
use crate::ignore::IgnoreRules;

impl Parts {
    /// Handles one input. This cannot fail: an invalid message is an input as well.
    pub(in crate::engine) fn handle_input(&mut self, input: Input, cx: &mut Context<'_>) {
        let Self {
            global,
            folder,
            peers,
            ..
        } = self;
        match input {
            Input::IgnoreRules(rules) => self.replace_rules(rules, cx),
            Input::Start { installs } => self.start_and_replay(installs, cx),
            Input::LocalChanges(changes, known) => {
                folder.local_changes(changes, known.as_deref().unwrap_or(&()), cx)
            }
            Input::Sightings(all) => all.iter().for_each(|it| folder.ignoring.sighted(it, cx)),
            // Only the newest requested scan counts: an older one may have missed what the newest is to find.
            Input::ScanFinished(no) if no < folder.scan_no => {}
            Input::ScanFinished(_) => self.scan_ended(true, cx),
            Input::ScanFailed => self.scan_ended(false, cx),
            Input::Looked(no) if no.is_for_names() => folder.looked(no),
            Input::Looked(no) => self.holding.looked(no),
            Input::Connected {
                device,
                address,
                local,
                near,
            } => {
                self.election.connections_changing(global, peers, cx);
                self.leaving.connected(cx.now.boot);
                self.connected(device, address, Locality { local, near }, cx);
            }
            Input::Disconnected { device } => {
                self.election.connections_changing(global, peers, cx);
                peers.disconnected(device, global, cx);
            }
            Input::LanPeer { device, group } => {
                self.joining.lan_peer(device, group, global, folder, peers, cx)
            }
            Input::Request { from, id, request } => self.request(from, id, request, cx),
            Input::Response { id, result } => self.response(id, result, cx),
            Input::Gossip { from, message } => peers.gossip(from, &message, global, cx),
            Input::Summary(from, summary) => self.take_summary(from, &summary, cx),
            Input::Compare => peers.compare_now(global, cx),
            Input::Persisted(no) => self.persisted(no, cx),
            Input::Fetched(contents) => folder.fetched(&contents, global, cx),
            Input::FetchFailed { content, reason } => folder.fetch_failed(content, reason, global, cx),
            Input::FetchFirst(path) => folder.work.prioritize_below(&path),
            Input::Parts(parts) => folder.work.set_parts(parts),
            Input::Unfinished(paths) => folder.unpublished.set_unfinished(paths),
            Input::Installed(results) => folder.installs_done(results, global, cx),
            Input::MovedOut(paths) => folder.mass.note_confirmed(paths, cx.now.boot),
            Input::OptIn(is_opt_in) => self.set_opt_in(is_opt_in, cx),
            Input::FormerExclusions(dirs) => self.migrate_exclusions(dirs, cx),
            Input::DropMovedPatterns(texts) => folder.ignoring.drop_moved_patterns(&texts, cx),
            Input::WaivePattern(pattern) => folder.ignoring.waive(pattern, cx),
            Input::ReleaseWithheld(paths) => folder.ignoring.release(&paths, cx),
            Input::MergeCancelled(path) => folder.auto_merge.cancel(&path),
            Input::MergeFinished(plan, result) => folder.auto_merge.finish(&plan, result, cx.now.boot),
            Input::ScrubChecked(job, checks) => self.scrub_checked(job, checks, cx),
            Input::Purged(job, outcome) => self.purges.finish(&job, outcome, cx.now),
            Input::VaultRead { group, .. } if !global.replica.has_vault_of(group) => {}
            Input::VaultRead { is_online, .. } => self.vault_read(is_online, cx),
            Input::VaultErased(purges) => self.purges.gone_from_vault.extend(purges),
            Input::Command { id, command } => self.command(id, command, cx),
            Input::Fact(fact) => self.record(fact, cx.pending),
            Input::Timeout => self.handle_timeout(cx),
            Input::Stop => self.stop(cx),
        }
    }

    fn start_and_replay(&mut self, installs: Vec<RecoveredInstall>, cx: &mut Context<'_>) {
        self.start(installs, cx);
        self.replay(cx);
    }

    fn replace_rules(&mut self, rules: Arc<dyn IgnoreRules>, cx: &mut Context<'_>) {
        (self.folder.ignoring).replace_rules(rules, &mut self.folder.work, cx);
        // Members may be waiting for a file that this device has not served so far.
        self.peers.announce_again();
    }

    fn scan_ended(&mut self, is_complete: bool, cx: &mut Context<'_>) {
        match is_complete {
            true => self.scan_finished(cx),
            false => self.folder.unpublished.scan_failed(),
        }
        self.leaving.scan_ended();
    }

    fn take_summary(&mut self, from: DeviceId, summary: &Summary, cx: &Context<'_>) {
        if self.peers.take_summary(from, summary, &self.global, cx.now.boot) {
            self.folder.work.sources_changed(false);
        }
    }

    fn persisted(&mut self, no: BatchNo, cx: &mut Context<'_>) {
        let no = cx.outbox.persisted(no);
        let installed = cx.pending.persisted(no);
        self.folder.pace.persisted(no);
        self.folder.unpublished.persisted(installed, cx.now.boot);
    }

    fn scrub_checked(&mut self, job: ScrubJob, checks: Vec<Check>, cx: &mut Context<'_>) {
        if self.peers.copies_hashed(&job, &checks) || self.folder.scrub.end_job(job.id) {
            self.folder.scrubbed(job, checks, &self.global, cx);
        }
    }
}
