//! Compares heads with members and pulls events: what to request next after each answer, and when.

use std::ops::ControlFlow;
use std::time::Duration;

use super::pace::PageSize;
use super::summaries::Confirmations;
use super::{Locality, Peer, Peers};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::{InboundId, OwnLogSize, RequestFailed, Response};
use crate::engine::replica::accept::Refused;
use crate::engine::timers;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{SignedEvent, VerifiedEvent};
use crate::time::BootInstant;

/// The random variation of [`timers::HEADS_ROUND`], so that devices do not send their requests at the same time.
const ROUND_JITTER_MS: u64 = 10_000;

/// The number of neighbours with whom heads are compared after events were pulled: the device that sent them has pushed them
/// to no other device. With one neighbour, pulled events would take minutes to reach a group of hundreds; with three it takes
/// a few times [`timers::HEADS_QUIET`].
const SPREAD: usize = 3;

/// Events that one peer has sent in one message, while they are applied.
pub(in crate::engine) struct Intake {
    from: DeviceId,
    is_pull: bool,
    /// Whether the author of one is unknown.
    strangers: bool,
}

impl Intake {
    pub(in crate::engine) const fn new(from: DeviceId, is_pull: bool) -> Self {
        Self {
            from,
            is_pull,
            strangers: false,
        }
    }
}

/// The answer to a pull without its events, and the state before they were applied.
pub(in crate::engine) struct Page {
    more: bool,
    forked: Vec<ShortId>,
    digest: [u8; 32],
    doubts: usize,
}

impl Peers {
    pub(in crate::engine) fn add_peer(
        &mut self,
        device: DeviceId,
        address: String,
        locality: Locality,
        now: BootInstant,
    ) {
        let peer = Peer {
            address,
            local: locality.local,
            near: locality.near,
            pulling: false,
            page: PageSize::default(),
            pushes: 0,
            sent_digest: None,
            received_digest: None,
            confirmations: Confirmations::default(),
            in_sync: false,
            leaves_out: false,
            lacks: None,
            receipt: None,
            ask_at: None,
            not_before: None,
            caught_up: false,
            answer_deadline: None,
            refusals: 0,
        };
        self.map.insert(device, peer);
        self.lack_reports.resend();
        self.round.get_or_insert(now.after(timers::HEADS_ROUND));
    }

    /// Sends an event of this device to the members once it is durable.
    pub(in crate::engine) fn spread(
        &mut self,
        event: &VerifiedEvent,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        self.quiet = Some(cx.now.boot.after(timers::HEADS_QUIET));
        self.broadcast(&event.signed, &event.header, event.id, global, cx);
    }

    pub(in crate::engine) fn answer_heads(
        &mut self,
        from: DeviceId,
        id: InboundId,
        digest: [u8; 32],
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if digest == self.digest(global) {
            cx.respond(id, Response::Same);
        } else {
            let heads = global.replica.heads();
            cx.respond(id, Response::Heads(heads));
            self.ask_at(&from, cx.now.boot.after(timers::HEADS_AFTER_MISMATCH));
        }
    }

    /// Records that a peer holds all content named by the heads with this digest.
    pub(in crate::engine) fn note_in_sync(
        &mut self,
        from: DeviceId,
        digest: [u8; 32],
        leaves_out: bool,
        global: &GlobalState,
    ) {
        let same = digest == self.digest(global);
        if let Some(peer) = self.map.get_mut(&from) {
            peer.received_digest = Some(digest);
            peer.in_sync = same;
            peer.leaves_out = leaves_out;
            peer.lacks = None;
            peer.receipt = None;
        }
    }

    pub(in crate::engine) fn push_answered(&mut self, from: DeviceId) {
        if let Some(peer) = self.map.get_mut(&from) {
            peer.pushes = peer.pushes.saturating_sub(1);
        }
    }

    /// Handles that a peer has not acknowledged `Request::InSync`.
    pub(in crate::engine) fn in_sync_refused(&mut self, from: DeviceId, cx: &Context<'_>) {
        if let Some(peer) = self.map.get_mut(&from) {
            // `InSync` is sent again only after the peer has answered a request for its heads: sent at once, it would
            // be refused again.
            peer.sent_digest = None;
            peer.caught_up = false;
            self.ask_at(&from, cx.now.boot.after(timers::HEADS_RETRY));
        }
    }

    /// Handles the answer to a request for heads; returns whether the peer has no events that this device lacks.
    pub(in crate::engine) fn heads_answered(
        &mut self,
        from: DeviceId,
        result: Result<Response, RequestFailed>,
        global: &mut GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) -> bool {
        match result {
            Ok(Response::Same) => return true,
            Ok(Response::Heads(heads)) => {
                let lacking = heads
                    .iter()
                    .filter(|head| global.replica.lacks(head, cx.store()))
                    .count();
                if self.push_own_branches(from, &heads, global, cx) {
                    self.ask_at(&from, cx.now.boot.after(timers::HEADS_RETRY));
                }
                if lacking == 0 {
                    return true;
                }
                self.pull(from, global, cx);
            }
            Ok(Response::Refused(_)) | Err(RequestFailed) => {
                let removed = folder.state.phase == Phase::Removed;
                self.present(from, global, cx);
                self.ask_at(
                    &from,
                    cx.now.boot.after(if removed {
                        timers::PEER_PENALTY
                    } else {
                        timers::HEADS_RETRY
                    }),
                );
            }
            Ok(_) => self.misbehaved(from, "a response of the wrong type", cx),
        }
        false
    }

    /// Handles the answer to a pull; returns its events, if it has a page of them.
    pub(in crate::engine) fn page_arrived(
        &mut self,
        from: DeviceId,
        result: Result<Response, RequestFailed>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<(Vec<SignedEvent>, Page)> {
        if let Some(peer) = self.map.get_mut(&from) {
            peer.pulling = false;
            match &result {
                Ok(_) => peer.page.arrived(),
                Err(RequestFailed) => peer.page.failed(),
            }
        }
        match result {
            Ok(Response::Events { events, more, forked }) => {
                let (digest, doubts) = (self.digest(global), global.replica.forks.doubts());
                return Some((
                    events,
                    Page {
                        more,
                        forked,
                        digest,
                        doubts,
                    },
                ));
            }
            Ok(Response::Refused(_)) | Err(RequestFailed) => {
                self.ask_at(&from, cx.now.boot.after(timers::HEADS_RETRY));
            }
            Ok(_) => self.misbehaved(from, "a response of the wrong type", cx),
        }
        None
    }

    /// Continues after a page was applied, whose events were all valid if `good`; returns whether the pull is complete.
    pub(in crate::engine) fn page_applied(
        &mut self,
        from: DeviceId,
        page: Page,
        good: bool,
        global: &mut GlobalState,
        cx: &mut Context<'_>,
    ) -> bool {
        let Page {
            more,
            forked,
            digest,
            doubts,
        } = page;
        for device in forked {
            global.replica.forks.suspect(device);
        }
        let moved = digest != self.digest(global);
        if good && (doubts != global.replica.forks.doubts() || (more && moved)) {
            self.pull(from, global, cx);
        } else if good && !more {
            return true;
        } else {
            self.ask_at(&from, cx.now.boot.after(timers::PEER_PENALTY));
        }
        false
    }

    /// Keeps asking a peer while this device's log is forked.
    pub(in crate::engine) fn ask_again_if_forked(
        &mut self,
        from: DeviceId,
        global: &GlobalState,
        cx: &Context<'_>,
    ) {
        if global.replica.forks.forked(global.replica.me.short()) {
            // The peer may request the events that it lacks from another machine with this device's key.
            self.ask_at(&from, cx.now.boot.after(timers::HEADS_RETRY));
        }
    }

    /// Handles the result of applying an event. Breaks if the rest is to be dropped, with `false` if the peer is at fault.
    pub(in crate::engine) fn event_taken(
        &mut self,
        intake: &mut Intake,
        event: &SignedEvent,
        result: Result<(), Refused>,
        global: &mut GlobalState,
        cx: &mut Context<'_>,
    ) -> ControlFlow<bool> {
        let Intake { from, is_pull, .. } = *intake;
        match result {
            Ok(()) => {
                self.quiet = Some(cx.now.boot.after(timers::HEADS_QUIET));
                self.pulled |= is_pull;
                self.ask_all_of_branches(event, cx.now, global);
            }
            Err(Refused::Known) => {}
            Err(Refused::Stranger) => intake.strangers = true,
            Err(Refused::Gap) => {
                if !self.is_paused(&from, cx.now) {
                    self.pull(from, global, cx);
                }
                return ControlFlow::Break(true);
            }
            Err(Refused::Fork(device)) => {
                // Once it has received earlier heads, a peer sends branches before the events that depend on them.
                if !global.replica.forks.suspect(device) && is_pull {
                    self.misbehaved(from, "an event on an unknown branch of a log", cx);
                    return ControlFlow::Break(false);
                }
                if !self.is_paused(&from, cx.now) {
                    self.pull(from, global, cx);
                }
                return ControlFlow::Break(true);
            }
            Err(Refused::Bad(reason)) => {
                self.misbehaved(from, reason, cx);
                return ControlFlow::Break(false);
            }
        }
        ControlFlow::Continue(())
    }

    /// Pulls the grants of unknown authors whose events were pushed.
    pub(in crate::engine) fn end_intake(
        &mut self,
        intake: &Intake,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if intake.strangers && !intake.is_pull && !self.is_paused(&intake.from, cx.now) {
            self.pull(intake.from, global, cx);
        }
    }

    pub(in crate::engine) fn note_caught_up(&mut self, from: DeviceId) {
        if let Some(peer) = self.map.get_mut(&from) {
            peer.caught_up = true;
            peer.answer_deadline = None;
        }
    }

    /// Sends all requests and reports that are due.
    pub(in crate::engine) fn sync_timeout(
        &mut self,
        is_about_to_compare: bool,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) {
        let due: Vec<DeviceId> = self
            .map
            .iter()
            .filter(|(_, peer)| peer.ask_at.is_some_and(|at| at <= cx.now.boot))
            .map(|(device, _)| *device)
            .collect();
        for device in due {
            if global.replica.is_member(&device) {
                self.ask_heads(device, global, cx);
            } else if let Some(peer) = self.map.get_mut(&device) {
                peer.ask_at = None;
            }
        }
        self.send_lacking(global, folder, cx);
        if self.quiet.is_some_and(|at| at <= cx.now.boot) {
            self.quiet = None;
            let pulled = std::mem::take(&mut self.pulled);
            self.ask_neighbours(if pulled { SPREAD } else { 1 }, global, cx);
        }
        if self.round.is_some_and(|at| at <= cx.now.boot) {
            let jitter = Duration::from_millis(cx.random.below(2 * ROUND_JITTER_MS));
            let next = timers::HEADS_ROUND - Duration::from_millis(ROUND_JITTER_MS) + jitter;
            let forked = global.replica.forks.forked(global.replica.me.short());
            self.round = Some(
                cx.now
                    .boot
                    .after(if forked { timers::FORKED_ROUND } else { next }),
            );
            // A device that waits for the group's ledger may have neighbours that refuse to send it.
            let count = if is_about_to_compare { SPREAD } else { 1 };
            self.ask_neighbours(count, global, cx);
        }
    }

    /// Starts to compare the folder with the group's ledger, if that is complete.
    pub(in crate::engine) fn compare_folder(
        &self,
        global: &mut GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let granted = global
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&global.replica.me));
        if granted && !self.awaits_lost_events(global) {
            global.replica.expected_log = OwnLogSize::default();
            global.replica.end_rebuild(cx.pending);
            folder.recover_needs(global, cx);
            folder.scan(true, global, cx);
        }
    }
}
