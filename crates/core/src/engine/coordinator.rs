//! The coordinator: owns the layers, routes inputs to them, and passes results between them.
//!
//! Applying an event reaches every layer, and a device applies its own events like received ones. So a layer cannot publish an
//! event itself: it returns the items or the next step, and the coordinator publishes them. Rules, limits and timers belong in
//! the layers.

mod admission;
mod commands;
mod events;
mod exchange;
mod facts;
mod folder_commands;
mod inputs;
mod joining;
mod leaving;
mod lock_events;
mod lock_release;
mod locks;
mod mass_changes;
mod members;
mod publish;
mod upgrade;
mod vault;
mod voters;

pub(super) use self::inputs::Dispatch;
use crate::engine::context::{Context, NO_COMMAND};
use crate::engine::folder::Folder;
use crate::engine::folder::drafts::draft_orphans;
use crate::engine::folder::purges::Purges;
use crate::engine::folder::reconcile::schedule::Scheduler;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unpublished::WaitsFor;
use crate::engine::folder::work::explain::MAX_STUCK;
use crate::engine::global::GlobalState;
use crate::engine::global::locks::Locks;
use crate::engine::io::{CopyDepth, EngineConfig, Recovered, Status};
use crate::engine::locks::election::Election;
use crate::engine::locks::holding::Holding;
use crate::engine::locks::status::Breaks;
use crate::engine::locks::voting::Voting;
use crate::engine::membership::Joining;
use crate::engine::membership::leaving::Leaving;
use crate::engine::peers::Peers;
use crate::engine::peers::holders::Scope;
use crate::engine::peers::holders::commands::CheckCommands;
use crate::engine::replica::Replica;
use crate::ledger::{EventKind, LogState};
use crate::time::BootInstant;

/// The in-memory state of the engine, by layer. Everything else that the layers need comes with each input, as a [`Context`].
#[derive(Debug)]
pub(super) struct Parts {
    pub(super) global: GlobalState,
    pub(super) folder: Folder,
    pub(super) peers: Peers,
    pub(super) voting: Voting,
    pub(super) holding: Holding,
    pub(super) election: Election,
    pub(super) joining: Joining,
    pub(super) leaving: Leaving,
    pub(super) breaks: Breaks,
    pub(super) purges: Purges,
    check_commands: CheckCommands,
}

impl Parts {
    /// Creates the layers from the recovered durable state.
    pub(super) fn new(config: EngineConfig, recovered: Recovered) -> Self {
        let replica = Replica::recover(&config, &recovered);
        let mut parts = Self {
            check_commands: CheckCommands::default(),
            folder: Folder::recover(&config, &recovered),
            peers: Peers::default(),
            voting: Voting::recover(&recovered, replica.group.is_some()),
            holding: Holding::new(replica.me),
            election: Election::recover(&recovered.settings),
            joining: Joining::recover(&config, &recovered.settings, &replica),
            leaving: Leaving::default(),
            breaks: Breaks::recover(&recovered.settings),
            purges: Purges::recover(&recovered.settings),
            global: GlobalState {
                is_rewinding: false,
                replica,
                locks: Locks::recover(&recovered),
                keeps_modes: config.keeps_modes,
                enforces_locks: config.enforces_locks,
                editors: None,
            },
        };
        facts::configure(&mut parts, config);
        parts
    }

    /// Performs all actions whose deadline has passed.
    fn handle_timeout(&mut self, cx: &mut Context<'_>) {
        self.peers.sync_timeout(
            self.joining.is_about_to_compare(&self.folder),
            &self.global,
            &self.folder,
            cx,
        );
        self.peers.stop_waiting(cx.now.boot);
        if self.joining.join_timeout(&mut self.global, &mut self.peers, cx) {
            self.found_group(cx);
            self.joining.founded_on_lan(&mut self.peers, cx);
        }
        // Before the retries, during which a path does not count as stuck.
        self.cancel_lost(cx);
        self.folder
            .unpublished
            .saves_mut()
            .expire(cx.now.boot, &self.global);
        self.folder.work_timeout(cx.now.boot, &self.peers);
        self.folder.apply_ignore_rules(&self.global, cx);
        let (auto_merge, deps) = self.folder.split_auto_merge();
        auto_merge.plan_due(deps, &self.global, cx);
        self.holding.holding_timeout(&self.global, &self.folder, cx);
    }

    /// Returns the next deadline and its reason.
    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let deadlines = [
            self.folder.next_deadline(),
            self.peers.deadline(),
            self.peers.waiting_deadline(),
            self.joining.deadline(),
            self.purges.deadline(),
            self.holding.deadline(),
            self.election.deadline(),
            self.leaving.deadline(),
            self.voting.recovery_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns a snapshot of the state, for display.
    pub(super) fn status(&self) -> Status {
        let locked_out = || {
            let held = self.folder.renames.held().chain(self.folder.followers.blocked());
            let moves = held
                .map(|(path, reason)| (path.clone(), reason.clone()))
                .chain(self.holding.lock_moves.stuck());
            self.folder.leasing.stuck().chain(moves)
        };
        Status {
            device: Some(self.global.replica.me),
            group: self.global.replica.group.as_ref().map(|group| group.id),
            // Peers may have proved a removal that this device's own ledger does not contain yet.
            role: self
                .global
                .replica
                .my_role()
                .filter(|_| self.folder.state.phase != Phase::Removed),
            state: self.peers.folder_state(
                self.joining.is_joining() || self.joining.is_turned_away(&self.global),
                &self.global,
                &self.folder,
            ),
            files_total: self.folder.installed_count,
            files_needed: self.folder.work.outstanding() as u64,
            bytes_needed: self.folder.work.bytes(),
            conflicts: self.folder.copies_count,
            events: self.global.replica.logs.values().map(LogState::size).sum(),
            peers: self.peers.peer_statuses(&self.global),
            former_members: super::peers::former_members(&self.global),
            join_held: self.folder.unpublished.waiting(WaitsFor::JoinChoice).len() as u64,
            deletions_held: self.folder.unpublished.guard().asked() as u64,
            mass_changes: self.folder.mass.questions(&self.global),
            stuck: locked_out()
                .chain(self.folder.work.stuck())
                .take(MAX_STUCK)
                .collect(),
            stuck_count: locked_out().count() as u64 + self.folder.work.stuck_count(),
            join: self.folder.join.report(&self.folder.unpublished),
            own_events_missing: self.global.replica.own_events_missing(),
            join_requests: self.joining.requests.shown(),
            rejected: self.folder.rejected,
            forked: self.global.replica.forked_members(),
            recovery_unread: self.joining.recovery.is_some(),
            former_group: self.joining.former_group(),
            refused: self.joining.refused().cloned(),
        }
    }

    /// Ends leases, for which other devices would wait while this one is off. The next start finds changes made from now on.
    fn stop(&mut self, cx: &mut Context<'_>) {
        self.end_all_leases(cx);
        self.election.save_presence(&self.global, &self.peers, cx);
        self.folder.ignoring.save(cx);
        self.folder.state.stopping = true;
    }

    /// Publishes and schedules everything that the last input made possible.
    pub(super) fn settle(&mut self, cx: &mut Context<'_>) {
        self.settle_unsent(cx);
        if self.folder.unpublished.guard().awaits_member()
            && (self.peers.has_read_vault() || self.global.replica.other_members().next().is_none())
        {
            self.log_checked(true, cx);
        }
        if self.folder.end_timed_pause(cx) {
            self.peers.announce_again();
        }
        if let Some(annotations) = self.peers.due_advertisement(&mut self.global, &self.folder, cx) {
            self.publish_annotated(EventKind::Work, Vec::new(), annotations, cx);
        }
        self.record_phrases(cx);
        self.publish_local(cx);
        self.voting
            .recover_voter(&self.global, &self.folder, &mut self.peers, cx);
        self.election.review_voters(
            self.leaving.is_active(),
            &self.global,
            &self.folder,
            &self.peers,
            cx,
        );
        self.choose(cx);
        self.hold(cx);
        if self.folder.leasing.is_ready() {
            self.publish_local(cx);
            self.hold(cx);
        }
        self.folder.settle_suspects(&self.global, cx);
        self.publish_followers(cx);
        let orphans = draft_orphans(&mut self.folder, &self.global, cx.store());
        self.publish_drafts(orphans, cx);
        self.settle_mass_changes(cx);
        if self.folder.ignoring.take_deferred_scan(&self.folder.state) {
            self.folder.ask_scan(cx);
        }
        self.folder.recheck_renames(cx);
        self.peers.settle_copies(&self.global, &mut self.folder, cx);
        self.schedule(cx);
        if self.folder.state.phase == Phase::Running {
            self.folder.selection.end_requests(&self.folder.work, cx);
        }
        self.settle_purges(cx);
        let (mass, deps) = self.folder.split_mass();
        mass.finish_refetches(&deps, &self.global, cx);
        let (scrub, deps) = self.folder.split_scrub();
        scrub.settle(deps, cx);
        if self.folder.unpublished.is_first_sync() {
            let has_source = self.has_connected_member() || self.peers.has_read_vault();
            self.folder.review_first_sync(has_source, cx);
        }
        self.peers.announce_in_sync(&self.global, &self.folder, cx);
        self.peers.note_lacking(cx.now, &self.global, &self.folder);
        self.settle_leaving(cx);
        self.check_commands.settle(&mut self.peers, cx);
        if self.folder.work.is_empty() && self.folder.is_all_published() {
            cx.pending.forget_recent();
        }
    }

    /// Starts the fetches and installs that are possible, and asks the members about the files whose removal waits for that.
    fn schedule(&mut self, cx: &mut Context<'_>) {
        loop {
            Scheduler::new(&mut self.folder, &self.global, &self.peers).run(cx);
            if self.peers.check_progress(NO_COMMAND).is_none()
                && let Some(files) = self
                    .folder
                    .reconciler
                    .last_copies()
                    .begin_check(&self.folder.work)
            {
                let scope = Scope::Removal(files);
                (self.peers).start_check(
                    NO_COMMAND,
                    scope,
                    CopyDepth::Bytes,
                    &self.global,
                    &self.folder,
                    cx,
                );
            }
            let Some((_, report)) = self.peers.take_check(NO_COMMAND) else {
                return;
            };
            self.folder.reconciler.last_copies().end_check(&report.lacking);
        }
    }
}
