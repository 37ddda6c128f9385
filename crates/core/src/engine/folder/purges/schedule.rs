//! Starts purge jobs, and decides when finished ones are confirmed.

use std::collections::BTreeSet;

use super::state::Order;
use super::{Purges, SETTING, state};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::purging::PurgeStage;
use crate::ids::EventId;
use crate::ledger::annotation::purge::PurgeDone;

impl Purges {
    /// Applies the guard and starts the next job. Returns the purges that are erased here and can be confirmed now.
    pub(in crate::engine) fn advance(
        &mut self,
        global: &GlobalState,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Option<PurgeDone> {
        self.retry_at.take_if(|at| *at <= cx.now.boot);
        let has_due = self.orders.iter().any(Order::is_due);
        if has_due {
            self.guard_purges(global, folder);
        }
        if folder.state.phase != Phase::Running || folder.state.is_suspended() || self.is_running {
            return None;
        }
        if has_due && self.retry_at.is_none() {
            let mut due = self.orders.iter().filter(|order| order.is_due());
            let job = due.find_map(|order| self.purge_job(order, global, folder, cx));
            self.is_running = job.is_some();
            match job {
                Some(job) => self.job = Some(job),
                None => self.retry_later(cx.now),
            }
        }
        let me = global.replica.me;
        let erased = self
            .orders
            .iter()
            .filter(|order| order.stage == PurgeStage::Erased && !order.confirmed.contains(&me))
            .filter(|order| !self.awaits_vault(order, global));
        let ids: BTreeSet<EventId> = erased.map(|order| order.id).collect();
        let is_due = !self.is_running && !ids.is_empty() && folder.state.group_to_change(global).is_ok();
        is_due.then_some(PurgeDone(ids))
    }

    pub(in crate::engine) fn save_orders(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.is_dirty) {
            cx.pending.set_setting(SETTING, Some(state::encode(&self.orders)));
        }
    }
}
