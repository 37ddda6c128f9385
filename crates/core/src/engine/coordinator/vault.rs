//! Imports the events of the vault, with the same checks as a member's.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::run_state::Phase;
use crate::engine::peers::vault::VaultLink;
use crate::engine::replica::accept::Refused;
use crate::engine::replica::{COMPARE, COMPARE_NOW};
use crate::ledger::SignedEvent;

impl Parts {
    /// Returns the number of events that lack an earlier one. Anybody may have stored an event, so a bad one blocks no other.
    pub(in crate::engine) fn import(&mut self, events: &[SignedEvent], cx: &mut Context<'_>) -> u64 {
        self.peers.vault.is_importing = !events.is_empty();
        let mut waiting = 0;
        for event in events {
            match self.accept(event, cx) {
                Ok(()) => self.peers.imported(cx.now.boot),
                Err(Refused::Gap | Refused::Fork(_)) => waiting += 1,
                Err(Refused::Known | Refused::Stranger | Refused::Bad(_)) => {}
            }
        }
        waiting
    }

    /// Handles the end of a read. A complete one counts like having caught up with a member.
    pub(in crate::engine) fn vault_read(&mut self, is_online: bool, cx: &mut Context<'_>) {
        self.peers.vault = VaultLink {
            is_importing: false,
            is_online: Some(is_online),
        };
        if is_online {
            self.folder.work.sources_changed(true);
            if self.folder.state.phase == Phase::CatchingUp {
                self.ledger_complete(cx);
            }
        }
    }

    /// Handles that the vault was added or removed. A lone device that waited for it has nobody else to wait for.
    pub(in crate::engine) fn vault_changed(&mut self, cx: &mut Context<'_>) {
        self.peers.vault = VaultLink::default();
        let replica = &self.global.replica;
        if self.folder.state.phase == Phase::CatchingUp
            && replica.my_role().is_some()
            && replica.was_always_alone()
        {
            cx.pending.set_setting(COMPARE, Some(COMPARE_NOW.to_vec()));
            self.ledger_complete(cx);
        }
    }
}
