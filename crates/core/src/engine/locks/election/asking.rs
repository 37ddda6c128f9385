//! Requests by an owner to the new and the previous voters.

use super::{Election, VoterRequest};
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::peers::Peers;
use crate::engine::peers::members::ChoiceNo;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::lock::reconfiguration::Seal;
use crate::lock::{Answer, Voted};
use crate::time::Now;

impl Election {
    fn ask_later(&mut self, voter: DeviceId, question: VoterRequest, refusal: Option<Answer>, now: Now) {
        let Some(trying) = &mut self.trying else {
            return;
        };
        let is_current = match question {
            VoterRequest::Stand(set) => trying.set == set && !trying.is_sealing,
            VoterRequest::Seal(set) => trying.set == set && trying.is_sealing,
            VoterRequest::Unseal(_) => false,
        };
        if is_current {
            trying.due.insert(voter, now.boot.after(timers::VOTER_ASK_RETRY));
            if let Some(refusal) = refusal {
                trying.refusals.insert(voter, refusal);
            }
        }
    }

    fn confirm_unsealed(&mut self, set: &[u8; 32], voter: &DeviceId, cx: &mut Context<'_>) {
        let Some(off) = self.off.get_mut(set) else {
            return;
        };
        off.sealed.remove(voter);
        if off.sealed.is_empty() {
            self.off.remove(set);
        }
        self.save_choosing(cx);
    }

    /// Handles the answer to a request about voters, or the failure of the request.
    pub(in crate::engine) fn choice_answered(
        &mut self,
        no: ChoiceNo,
        voted: Option<Voted>,
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let Some((voter, question)) = self.asked.remove(&no) else {
            return;
        };
        if let VoterRequest::Unseal(set) = question {
            // After any answer the voter is not sealed for that set.
            if voted.is_some() {
                self.confirm_unsealed(&set, &voter, cx);
            }
            return;
        }
        let Some(Voted { answer, sig, has }) = voted else {
            self.ask_later(voter, question, None, cx.now);
            return;
        };
        match (question, answer, sig, &mut self.trying) {
            (VoterRequest::Stand(set), Answer::Done, _, Some(trying)) if trying.set == set => {
                trying.stood.insert(voter);
            }
            (VoterRequest::Seal(set), Answer::Reported(report), Some(sig), Some(trying))
                if trying.set == set =>
            {
                let seal = Seal { voter, report, sig };
                let group = global.replica.group.as_ref().map(|group| group.id);
                let epoch = trying.next.epoch - 1;
                if group.is_some_and(|group| seal.holds(&group, epoch, &set)) {
                    trying.seals.insert(voter, seal);
                    for (log, size) in &has {
                        let most = trying.has.entry(*log).or_default();
                        *most = (*size).max(*most);
                    }
                    peers.catch_up([voter], &has.into_iter().collect(), global, cx);
                }
            }
            (_, answer, ..) => {
                if let Answer::Sealed { next } = &answer
                    && let Some(off) = self.off.get_mut(next)
                {
                    off.sealed.insert(voter, cx.now.boot);
                }
                self.ask_later(voter, question, Some(answer), cx.now);
            }
        }
    }
}
