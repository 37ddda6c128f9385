//! Drives a change of the voters: asks them, including this device's own voter, and publishes the result.

use std::time::Duration;

use super::Parts;
use crate::engine::context::{Context, NO_COMMAND};
use crate::engine::io::{CommandError, CommandId, LockReply, Request, VotersError};
use crate::engine::locks::choosing::automatic::RETRY;
use crate::engine::locks::choosing::{Choice, Question};
use crate::engine::peers::Asked;
use crate::engine::peers::members::ChoiceNo;
use crate::ids::DeviceId;
use crate::ledger::{EventKind, Item, Voters};
use crate::lock::{self, quorum};

/// The time before a voter is notified again that a set was abandoned.
const OFF_AGAIN: Duration = Duration::from_secs(5);
/// The least time between two reviews of the set. They need no timer: a connected device compares heads every minute.
const REVIEW_INTERVAL: Duration = Duration::from_secs(5);
const SLOW_RETRY: Duration = Duration::from_hours(6);
const QUICK_ATTEMPTS: u32 = 3;

impl Parts {
    /// Starts an attempt to set the voters that the user chose.
    pub(super) fn set_voters(
        &mut self,
        id: CommandId,
        voters: Vec<DeviceId>,
        is_forced: bool,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let choice = Choice {
            voters,
            is_forced,
            is_automatic: false,
        };
        self.choosing
            .start_choice(id, choice, &self.merge, &self.folder, &self.peers, cx)
    }

    /// Advances the choice of voters as far as possible.
    pub(super) fn choose(&mut self, cx: &mut Context<'_>) {
        if !self.voting.is_started() {
            return;
        }
        self.call_off(cx);
        while self.ask_due(cx) {}
        let Some(trying) = &self.choosing.trying else {
            return;
        };
        let stands = trying
            .next
            .voters
            .iter()
            .all(|voter| trying.stood.contains(voter));
        // Some of these events may never arrive. Then the next device to lock a file may find the last holder's changes as a
        // conflict copy.
        let is_complete = self.merge.replica.missing(&trying.has).is_none() || cx.now.boot >= trying.until;
        let is_sealed = trying.seals.len() >= quorum(trying.before.len()) && is_complete;
        let still = self.folder.group_to_change(&self.merge);
        let is_next = still.is_ok_and(|group| group.epoch() + 1 == trying.next.epoch);
        if !is_next {
            self.choosing
                .end_choice(CommandError::Voters(VotersError::Contended), cx);
        } else if trying.is_sealing && is_sealed || !trying.is_sealing && stands && trying.is_forced {
            self.publish_voters(cx);
        } else if !trying.is_sealing && stands {
            self.choosing.begin_sealing(cx);
            self.choose(cx);
        } else if cx.now.boot >= trying.until {
            let error = trying.error();
            self.choosing.end_choice(error, cx);
        }
    }

    fn publish_voters(&mut self, cx: &mut Context<'_>) {
        let Some(trying) = self.choosing.trying.take() else {
            return;
        };
        let seals = trying.is_sealing.then(|| trying.seals.into_values().collect());
        let items = vec![Item::Voters(Voters::new(trying.next.clone(), seals))];
        self.choosing.save_choosing(cx);
        self.publish(EventKind::Admin, items, cx);
        let follows = self.merge.replica.group.as_ref().is_some_and(|group| {
            let epoch = group.epoch_at(trying.next.epoch);
            epoch.is_some_and(|epoch| epoch.set == trying.set)
        });
        let reply = if follows {
            self.peers.voters_report(&self.merge).map(LockReply::Voters)
        } else {
            Err(CommandError::Voters(VotersError::Contended))
        };
        cx.reply_lock(trying.command, reply);
    }

    /// Notifies the voters that may be sealed for abandoned sets.
    fn call_off(&mut self, cx: &mut Context<'_>) {
        let epoch = self.merge.replica.group.as_ref().map_or(0, |group| group.epoch());
        let before = self.choosing.off.len();
        self.choosing.off.retain(|_, off| off.epoch >= epoch);
        if self.choosing.off.len() != before {
            self.choosing.save_choosing(cx);
        }
        let mut due = Vec::new();
        for (set, off) in &mut self.choosing.off {
            for (voter, at) in &mut off.sealed {
                if *at <= cx.now.boot {
                    *at = cx.now.boot.after(OFF_AGAIN);
                    due.push((*voter, Question::Unseal(*set)));
                }
            }
        }
        for (voter, question) in due {
            self.ask_about_voters(voter, question, cx);
        }
    }

    /// Sends the requests that are due; returns whether there were any.
    fn ask_due(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(trying) = &mut self.choosing.trying else {
            return false;
        };
        let question = if trying.is_sealing {
            Question::Seal(trying.set)
        } else {
            Question::Stand(trying.set)
        };
        let due = trying.due.extract_if(.., |_, at| *at <= cx.now.boot);
        let due: Vec<DeviceId> = due.map(|(voter, _)| voter).collect();
        for voter in &due {
            self.ask_about_voters(*voter, question, cx);
        }
        !due.is_empty()
    }

    fn ask_about_voters(&mut self, voter: DeviceId, question: Question, cx: &mut Context<'_>) {
        let request = match question {
            Question::Stand(next) => lock::Request::Stand { next },
            Question::Seal(next) => {
                let epoch = self.merge.replica.group.as_ref().map_or(0, |group| group.epoch());
                lock::Request::Seal { epoch, next }
            }
            Question::Unseal(next) => lock::Request::Unseal { next },
        };
        self.choosing.next += 1;
        let no = ChoiceNo(self.choosing.next);
        self.choosing.asked.insert(no, (voter, question));
        if voter == self.merge.replica.me {
            let voted = self.voting.vote(&voter, &request, &self.merge, &self.folder, cx);
            self.choosing
                .choice_answered(no, Some(voted), &self.merge, &mut self.peers, cx);
        } else if self.peers.get(&voter).is_some() {
            self.peers
                .ask(voter, Asked::Choice(no), Request::Lock(request), cx);
        } else {
            self.choosing
                .choice_answered(no, None, &self.merge, &mut self.peers, cx);
        }
    }

    /// Starts a change of the voters if this device is the owner in charge and one is due.
    pub(super) fn review_voters(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.boot;
        let Some(group) = &self.merge.replica.group else {
            return;
        };
        let automatic = &mut self.choosing.automatic;
        if automatic.presence.enter_epoch(group.epoch()) {
            (automatic.attempts, automatic.retry_at) = (0, now);
        }
        let mut voters = group
            .epoch_at(group.epoch())
            .into_iter()
            .flat_map(|epoch| &epoch.voters);
        if now >= automatic.review_at {
            automatic.review_at = now.after(REVIEW_INTERVAL);
            self.choosing.observe_presence(now, &self.merge, &self.peers);
        } else if voters.all(|voter| group.is_member(voter)) {
            return;
        }
        let is_occupied = self.choosing.is_busy() || self.leaving.is_active() || self.folder.stopping;
        if is_occupied || now < self.choosing.automatic.retry_at {
            return;
        }
        let Some(choice) = self.choosing.due_choice(&self.merge, &self.folder, &self.peers) else {
            return;
        };
        // A refusal means that too few of the devices concerned are online.
        if self
            .choosing
            .start_choice(NO_COMMAND, choice, &self.merge, &self.folder, &self.peers, cx)
            .is_ok()
        {
            let automatic = &mut self.choosing.automatic;
            automatic.attempts = automatic.attempts.saturating_add(1);
            let is_quick = automatic.attempts < QUICK_ATTEMPTS;
            automatic.retry_at = now.after(if is_quick { RETRY } else { SLOW_RETRY });
        }
    }

    /// Starts a change to a set without this device, which is about to leave.
    pub(super) fn replace_own_vote(
        &mut self,
        successor: Option<DeviceId>,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let group = self.folder.group_to_change(&self.merge)?;
        let most = group.voters(group.epoch()).map_or(1, |voters| voters.len());
        let choice = Choice {
            voters: self.choosing.pick_voters(
                group,
                most,
                successor,
                |device| *device != self.merge.replica.me,
                &self.merge,
                &self.peers,
            ),
            is_forced: false,
            is_automatic: group.has_automatic_voters(),
        };
        self.choosing
            .start_choice(NO_COMMAND, choice, &self.merge, &self.folder, &self.peers, cx)?;
        self.choose(cx);
        Ok(())
    }
}
