//! Passes the questions about a change of the voters to this device's own voter, and publishes the result.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, CommandId};
use crate::engine::locks::election::steps::ChoiceStep;
use crate::engine::locks::election::{Choice, VoterRequest};
use crate::ids::DeviceId;
use crate::ledger::EventKind;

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
        self.election
            .start_choice(id, choice, &self.global, &self.folder, &self.peers, cx)
    }

    /// Advances the choice of voters as far as possible.
    pub(super) fn choose(&mut self, cx: &mut Context<'_>) {
        if !self.voting.is_started() {
            return;
        }
        loop {
            let call_offs = self.election.due_call_offs(&self.global, cx);
            self.ask_about_voters(call_offs, cx);
            while let Some(questions) = self.election.due_questions(cx.now.boot) {
                self.ask_about_voters(questions, cx);
            }
            match self.election.next_choice_step(&self.global, &self.folder, cx) {
                ChoiceStep::Ask => {}
                ChoiceStep::Wait => return,
                ChoiceStep::Publish(items, chosen) => {
                    self.publish(EventKind::Admin, items, cx);
                    return chosen.reply(&self.global, &self.peers, cx);
                }
            }
        }
    }

    fn ask_about_voters(&mut self, questions: Vec<(DeviceId, VoterRequest)>, cx: &mut Context<'_>) {
        for (voter, question) in questions {
            if let Some((no, request)) =
                self.election
                    .ask_voter(voter, question, &self.global, &mut self.peers, cx)
            {
                let voted = self.voting.vote(&voter, &request, &self.global, &self.folder, cx);
                self.election
                    .choice_answered(no, Some(voted), &self.global, &mut self.peers, cx);
            }
        }
    }
}
