//! Routes each input to its layer.

use std::sync::Arc;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::exclusions::fetch_first;
use crate::engine::io::scrub::{Check, ScrubJob};
use crate::engine::io::{BatchNo, Input, RecoveredInstall, Summary};
use crate::engine::peers::Locality;
use crate::ids::DeviceId;
use crate::ignore::IgnoreRules;

/// One input on its way to the layers.
pub(in crate::engine) struct Dispatch<'a, 'c> {
    pub(in crate::engine) parts: &'a mut Parts,
    pub(in crate::engine) cx: &'a mut Context<'c>,
}

impl Dispatch<'_, '_> {
    /// Handles one input. This cannot fail: an invalid message is an input as well.
    pub(in crate::engine) fn handle_input(&mut self, input: Input) {
        let cx = &mut *self.cx;
        let Parts {
            global,
            folder,
            peers,
            election,
            joining,
            ..
        } = &mut *self.parts;
        match input {
            Input::IgnoreRules(rules) => self.replace_rules(rules),
            Input::Start { installs } => self.start_and_replay(installs),
            Input::LocalChanges(all, known) => folder.local_changes(all, known.as_deref().unwrap_or(&()), cx),
            Input::Sightings(all) => all.iter().for_each(|it| folder.ignoring.sighted(it, cx)),
            // Only the newest requested scan counts: an older one may have missed what the newest is to find.
            Input::ScanFinished(no) if no < folder.scan_no => {}
            Input::ScanFinished(_) => self.scan_ended(true),
            Input::ScanFailed => self.scan_ended(false),
            Input::Looked(no) if no.is_for_names() => folder.looked(no),
            Input::Looked(no) => self.parts.holding.looked(no),
            Input::Connected {
                device,
                address,
                local,
                near,
            } => {
                election.connections_changing(global, peers, cx);
                self.parts.leaving.connected(cx.now.boot);
                self.parts
                    .connected(device, address, Locality { local, near }, cx);
            }
            Input::Disconnected { device } => {
                election.connections_changing(global, peers, cx);
                peers.disconnected(device, global, cx);
            }
            Input::LanPeer { device, group } => joining.lan_peer(device, group, global, folder, peers, cx),
            Input::Request { from, id, request } => self.parts.request(from, id, request, cx),
            Input::Response { id, result } => self.parts.response(id, result, cx),
            Input::Gossip { from, message } => peers.gossip(from, &message, global, cx),
            Input::Summary(from, summary) => self.take_summary(from, &summary),
            Input::Compare => peers.compare_now(global, cx),
            Input::Persisted(no) => self.persisted(no),
            Input::Fetched(contents) => folder.fetched(&contents, global, cx),
            Input::FetchFailed { content, reason } => folder.fetch_failed(content, reason, global, cx),
            Input::FetchFirst(path) => fetch_first(folder, &path, global, cx),
            Input::DefaultCache(bytes) => folder.selection.set_default_cache(bytes, cx),
            Input::HasRoom => folder.selection.await_room(false, cx),
            Input::Parts(parts) => folder.work.set_parts(parts),
            Input::Unfinished(paths) => folder.unpublished.set_unfinished(paths),
            Input::Installed(results) => folder.installs_done(results, global, cx),
            Input::MovedOut(paths) => folder.mass.note_confirmed(paths, cx.now.boot),
            Input::OptIn(is_opt_in) => self.set_opt_in(is_opt_in),
            Input::FormerExclusions(dirs) => self.migrate_exclusions(dirs),
            Input::DropMovedPatterns(texts) => folder.ignoring.drop_moved_patterns(&texts, cx),
            Input::WaivePattern(pattern) => folder.ignoring.waive(pattern, cx),
            Input::ReleaseWithheld(paths) => folder.ignoring.release(&paths, cx),
            Input::MergeCancelled(path) => folder.auto_merge.cancel(&path),
            Input::MergeFinished(plan, result) => folder.auto_merge.finish(&plan, result, cx.now.boot),
            Input::ScrubChecked(job, checks) => self.scrub_checked(job, checks),
            Input::Purged(job, outcome) => self.parts.purges.finish(&job, outcome, cx.now),
            Input::VaultRead { group, .. } if !global.replica.has_vault_of(group) => {}
            Input::VaultRead { is_online, .. } => self.parts.vault_read(is_online, cx),
            Input::VaultErased(purges) => self.parts.purges.gone_from_vault.extend(purges),
            Input::Command { id, command } => self.command(id, command),
            Input::Fact(fact) => self.parts.record(fact, cx.pending),
            Input::Timeout => self.parts.handle_timeout(cx),
            Input::Stop => self.parts.stop(cx),
        }
    }

    fn start_and_replay(&mut self, installs: Vec<RecoveredInstall>) {
        self.parts.start(installs, self.cx);
        self.parts.replay(self.cx);
    }

    fn replace_rules(&mut self, rules: Arc<dyn IgnoreRules>) {
        (self.parts.folder.ignoring).replace_rules(rules, &mut self.parts.folder.work, self.cx);
        // Members may be waiting for a file that this device has not served so far.
        self.parts.peers.announce_again();
    }

    fn scan_ended(&mut self, is_complete: bool) {
        match is_complete {
            true => self.parts.scan_finished(self.cx),
            false => self.parts.folder.unpublished.scan_failed(),
        }
        self.parts.leaving.scan_ended();
    }

    fn take_summary(&mut self, from: DeviceId, summary: &Summary) {
        if self
            .parts
            .peers
            .take_summary(from, summary, &self.parts.global, self.cx.now.boot)
        {
            self.parts.folder.work.sources_changed(false);
        }
    }

    fn persisted(&mut self, no: BatchNo) {
        let no = self.cx.outbox.persisted(no);
        let installed = self.cx.pending.persisted(no);
        self.parts.folder.pace.persisted(no);
        self.parts
            .folder
            .unpublished
            .persisted(installed, self.cx.now.boot);
    }

    fn scrub_checked(&mut self, job: ScrubJob, checks: Vec<Check>) {
        if self.parts.peers.copies_hashed(&job, &checks) || self.parts.folder.scrub.end_job(job.id) {
            self.parts
                .folder
                .scrubbed(job, checks, &self.parts.global, self.cx);
        }
    }
}
