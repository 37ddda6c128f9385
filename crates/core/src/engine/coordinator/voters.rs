//! Passes the questions about a change of the voters to this device's own voter, and publishes the result.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, CommandId};
use crate::engine::locks::choosing::steps::ChoiceStep;
use crate::engine::locks::choosing::{Choice, Question};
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
        self.choosing
            .start_choice(id, choice, &self.merge, &self.folder, &self.peers, cx)
    }

    /// Advances the choice of voters as far as possible.
    pub(super) fn choose(&mut self, cx: &mut Context<'_>) {
        if !self.voting.is_started() {
            return;
        }
        loop {
            let call_offs = self.choosing.due_call_offs(&self.merge, cx);
            self.ask_about_voters(call_offs, cx);
            while let Some(questions) = self.choosing.due_questions(cx.now.boot) {
                self.ask_about_voters(questions, cx);
            }
            match self.choosing.next_choice_step(&self.merge, &self.folder, cx) {
                ChoiceStep::Ask => {}
                ChoiceStep::Wait => return,
                ChoiceStep::Publish(item, chosen) => {
                    self.publish(EventKind::Admin, vec![item], cx);
                    return chosen.reply(&self.merge, &self.peers, cx);
                }
            }
        }
    }

    fn ask_about_voters(&mut self, questions: Vec<(DeviceId, Question)>, cx: &mut Context<'_>) {
        for (voter, question) in questions {
            if let Some((no, request)) =
                self.choosing
                    .ask_voter(voter, question, &self.merge, &mut self.peers, cx)
            {
                let voted = self.voting.vote(&voter, &request, &self.merge, &self.folder, cx);
                self.choosing
                    .choice_answered(no, Some(voted), &self.merge, &mut self.peers, cx);
            }
        }
    }
}
