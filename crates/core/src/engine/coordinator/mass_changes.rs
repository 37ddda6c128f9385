//! Publishes the answers to mass changes, the files that a restore brings back, and the confirmations of purges.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::mass::restore::Restoring;
use crate::engine::folder::mass::restore::steps::RestoreStep;
use crate::engine::io::{CommandId, Reply};
use crate::ids::DeviceId;
use crate::ledger::{Annotation, EventKind};

impl Parts {
    /// Brings the guard up to date; must run before installs are scheduled.
    pub(super) fn settle_mass_changes(&mut self, cx: &mut Context<'_>) {
        let (mass, mut deps) = self.folder.split_mass();
        mass.update(&mut deps, &self.global, cx);
        if let Some(confirmation) =
            self.folder
                .mass
                .forwarded_confirmation(&self.folder.state, &self.global, cx)
        {
            self.publish(EventKind::Work, vec![confirmation], cx);
        }
        let (mass, mut deps) = self.folder.split_mass();
        if let Some(mut run) = mass.next_restore(&mut deps, &self.global, cx) {
            if self.run_restore(&mut run, cx) {
                let (mass, mut deps) = self.folder.split_mass();
                let drafts = mass.closing_drafts(&run, &mut deps, &self.global, cx);
                self.publish_drafts(drafts, cx);
                self.folder.mass.end_restore(run, cx);
            } else {
                self.folder.mass.suspend_restore(run);
            }
        }
        let (mass, mut deps) = self.folder.split_mass();
        mass.update_holds(&mut deps, &self.global, cx);
    }

    /// Publishes the batches of a restore that are ready; returns whether it is over.
    fn run_restore(&mut self, run: &mut Restoring, cx: &mut Context<'_>) -> bool {
        loop {
            let (mass, mut deps) = self.folder.split_mass();
            match mass.step_restore(run, &self.peers, &mut deps, &self.global, cx) {
                RestoreStep::Publish(drafts) => {
                    (self.folder.selection).request(self.folder.mass.unkept(&drafts), cx);
                    self.publish_drafts(drafts, cx);
                    run.release_fetched(&mut self.folder.work);
                }
                RestoreStep::Wait => return false,
                RestoreStep::Done => return true,
            }
        }
    }

    /// Handles the user's answer about a device's mass change. A restore replies when it has finished.
    pub(super) fn review_changes(
        &mut self,
        id: CommandId,
        device: DeviceId,
        restore: bool,
        cx: &mut Context<'_>,
    ) {
        match self
            .folder
            .mass
            .review(id, device, restore, &self.folder.state, &self.global, cx)
        {
            Ok(None) => {}
            Ok(Some(confirmation)) => {
                self.publish(EventKind::Work, vec![confirmation], cx);
                cx.reply(id, Ok(Reply::Done));
            }
            Err(error) => cx.reply(id, Err(error)),
        }
    }

    /// Applies the guard, starts the next job, and confirms finished ones.
    pub(super) fn settle_purges(&mut self, cx: &mut Context<'_>) {
        // A device restored from a backup first gets its own events back; otherwise this would fork its log.
        if let Some(done) = self.purges.advance(&self.global, &self.folder, cx)
            && self.peers.has_compared_heads()
        {
            self.publish_annotated(EventKind::Work, Vec::new(), vec![done.encode()], cx);
        }
        self.purges.save_orders(cx);
    }
}
