//! Advances a change of the voters: whom to ask next, and when the result is published.

use super::{Choice, Election, VoterRequest};
use crate::engine::context::{Context, NO_COMMAND};
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, LockReply, Request, VotersError};
use crate::engine::peers::members::ChoiceNo;
use crate::engine::peers::{Asked, Peers};
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::ledger::{Item, Voters};
use crate::lock::{self, quorum};
use crate::time::BootInstant;

/// The number of attempts from which on [`timers::VOTER_CHANGE_SLOW_RETRY`] applies.
const QUICK_ATTEMPTS: u32 = 3;

/// What a change of the voters needs next.
pub(in crate::engine) enum ChoiceStep {
    Wait,
    /// There are new questions for the voters.
    Ask,
    /// The new set is to be published.
    Publish(Vec<Item>, Chosen),
}

/// A set of voters that is being published.
pub(in crate::engine) struct Chosen {
    command: CommandId,
    epoch: u64,
    set: [u8; 32],
}

impl Chosen {
    /// Replies whether the published set has taken effect.
    pub(in crate::engine) fn reply(&self, global: &GlobalState, peers: &Peers, cx: &mut Context<'_>) {
        let follows = global.replica.group.as_ref().is_some_and(|group| {
            let epoch = group.epoch_at(self.epoch);
            epoch.is_some_and(|epoch| epoch.set == self.set)
        });
        let reply = if follows {
            peers.voters_report(global).map(LockReply::Voters)
        } else {
            Err(CommandError::Voters(VotersError::Contended))
        };
        cx.reply_lock(self.command, reply);
    }
}

impl Election {
    /// Evaluates the answers so far.
    pub(in crate::engine) fn next_choice_step(
        &mut self,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) -> ChoiceStep {
        let Some(trying) = &self.trying else {
            return ChoiceStep::Wait;
        };
        let stands = trying
            .next
            .voters
            .iter()
            .all(|voter| trying.stood.contains(voter));
        // Some of these events may never arrive. Then the next device to lock a file may find the last holder's changes as a
        // conflict copy.
        let is_complete = global.replica.missing(&trying.has).is_none() || cx.now.boot >= trying.until;
        let is_sealed = trying.seals.len() >= quorum(trying.before.len()) && is_complete;
        let still = folder.state.group_to_change(global);
        let is_next = still.is_ok_and(|group| group.epoch() + 1 == trying.next.epoch);
        if !is_next {
            self.end_choice(CommandError::Voters(VotersError::Contended), cx);
        } else if trying.is_sealing && is_sealed || !trying.is_sealing && stands && trying.is_forced {
            return self.conclude(cx);
        } else if !trying.is_sealing && stands {
            self.begin_sealing(cx);
            return ChoiceStep::Ask;
        } else if cx.now.boot >= trying.until {
            let error = trying.error();
            self.end_choice(error, cx);
        }
        ChoiceStep::Wait
    }

    fn conclude(&mut self, cx: &mut Context<'_>) -> ChoiceStep {
        let Some(trying) = self.trying.take() else {
            return ChoiceStep::Wait;
        };
        let seals = trying.is_sealing.then(|| trying.seals.into_values().collect());
        let item = Item::Voters(Voters::new(trying.next.clone(), seals));
        self.save_choosing(cx);
        let chosen = Chosen {
            command: trying.command,
            epoch: trying.next.epoch,
            set: trying.set,
        };
        ChoiceStep::Publish(vec![item], chosen)
    }

    /// Returns the due notifications for the voters that may be sealed for abandoned sets.
    pub(in crate::engine) fn due_call_offs(
        &mut self,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Vec<(DeviceId, VoterRequest)> {
        let epoch = global.replica.group.as_ref().map_or(0, |group| group.epoch());
        let before = self.off.len();
        self.off.retain(|_, off| off.epoch >= epoch);
        if self.off.len() != before {
            self.save_choosing(cx);
        }
        let mut due = Vec::new();
        for (set, off) in &mut self.off {
            for (voter, at) in &mut off.sealed {
                if *at <= cx.now.boot {
                    *at = cx.now.boot.after(timers::VOTER_UNSEAL_RETRY);
                    due.push((*voter, VoterRequest::Unseal(*set)));
                }
            }
        }
        due
    }

    /// Returns the questions of the attempt in progress that are due; `None` if there are none.
    pub(in crate::engine) fn due_questions(
        &mut self,
        now: BootInstant,
    ) -> Option<Vec<(DeviceId, VoterRequest)>> {
        let trying = self.trying.as_mut()?;
        let question = if trying.is_sealing {
            VoterRequest::Seal(trying.set)
        } else {
            VoterRequest::Stand(trying.set)
        };
        let due = trying.due.extract_if(.., |_, at| *at <= now);
        let due: Vec<_> = due.map(|(voter, _)| (voter, question)).collect();
        (!due.is_empty()).then_some(due)
    }

    /// Asks a voter. Returns the request if it is for this device's own.
    pub(in crate::engine) fn ask_voter(
        &mut self,
        voter: DeviceId,
        question: VoterRequest,
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Option<(ChoiceNo, lock::Request)> {
        let request = match question {
            VoterRequest::Stand(next) => lock::Request::Stand { next },
            VoterRequest::Seal(next) => {
                let epoch = global.replica.group.as_ref().map_or(0, |group| group.epoch());
                lock::Request::Seal { epoch, next }
            }
            VoterRequest::Unseal(next) => lock::Request::Unseal { next },
        };
        self.next += 1;
        let no = ChoiceNo(self.next);
        self.asked.insert(no, (voter, question));
        if voter == global.replica.me {
            return Some((no, request));
        }
        if peers.get(&voter).is_some() {
            peers.ask(voter, Asked::Choice(no), Request::Lock(request), cx);
        } else {
            self.choice_answered(no, None, global, peers, cx);
        }
        None
    }

    /// Starts a change of the voters if this device is the owner in charge and one is due.
    pub(in crate::engine) fn review_voters(
        &mut self,
        is_leaving: bool,
        global: &GlobalState,
        folder: &Folder,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) {
        let now = cx.now.boot;
        let Some(group) = &global.replica.group else {
            return;
        };
        let automatic = &mut self.automatic;
        if automatic.presence.enter_epoch(group.epoch()) {
            (automatic.attempts, automatic.retry_at) = (0, now);
        }
        let mut voters = group
            .epoch_at(group.epoch())
            .into_iter()
            .flat_map(|epoch| &epoch.voters);
        if now >= automatic.review_at {
            automatic.review_at = now.after(timers::VOTER_REVIEW);
            self.observe_presence(now, global, peers);
        } else if voters.all(|voter| group.is_member(voter)) {
            return;
        }
        let is_occupied = self.is_busy() || is_leaving || folder.state.stopping;
        if is_occupied || now < self.automatic.retry_at {
            return;
        }
        let Some(choice) = self.due_choice(global, folder, peers) else {
            return;
        };
        // A refusal means that too few of the devices concerned are online.
        if self
            .start_choice(NO_COMMAND, choice, global, folder, peers, cx)
            .is_ok()
        {
            let automatic = &mut self.automatic;
            automatic.attempts = automatic.attempts.saturating_add(1);
            let is_quick = automatic.attempts < QUICK_ATTEMPTS;
            automatic.retry_at = now.after(if is_quick {
                timers::VOTER_CHANGE_RETRY
            } else {
                timers::VOTER_CHANGE_SLOW_RETRY
            });
        }
    }

    /// Starts a change to a set without this device, which is about to leave.
    pub(in crate::engine) fn replace_own_vote(
        &mut self,
        successor: Option<DeviceId>,
        global: &GlobalState,
        folder: &Folder,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let group = folder.state.group_to_change(global)?;
        let most = group.voters(group.epoch()).map_or(1, |voters| voters.len());
        let choice = Choice {
            voters: self.pick_voters(
                group,
                most,
                successor,
                |device| *device != global.replica.me,
                global,
                peers,
            ),
            is_forced: false,
            is_automatic: group.has_automatic_voters(),
        };
        self.start_choice(NO_COMMAND, choice, global, folder, peers, cx)
    }
}
