//! Decides when this device's events are due, where that depends on its peers.

use std::collections::BTreeMap;

use super::Peers;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::ledger::{EndReason, Item, LockEnd};
use crate::rel_path::RelPath;

impl Peers {
    /// Returns whether some peer, or the vault, has no events that this device lacks.
    pub(in crate::engine) fn has_compared_heads(&self) -> bool {
        self.has_read_vault() || self.connected().any(|(_, peer)| peer.caught_up)
    }

    /// Releases the local changes that have waited long enough; returns whether an event is due.
    pub(in crate::engine) fn prepare_publishing(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) -> bool {
        for lease in folder.release_renames(self, global, cx) {
            self.request_release(&lease.holder, lease.item.resources, global, cx);
        }
        folder.release_changes(cx)
    }

    /// Returns the ends of the other devices' leases on these paths, which would fence the override. Waiting would not help: a holder that is
    /// off never ends its lease. A save that the holder makes meanwhile is an ordinary conflict.
    pub(in crate::engine) fn end_leases_of_others<'p>(
        &mut self,
        paths: impl Iterator<Item = &'p RelPath>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Vec<Item> {
        let grants = paths.filter_map(|path| global.open_lock_of_other(path, cx.store()));
        let leases: BTreeMap<_, _> = grants
            .filter(|grant| !grant.item.durable)
            .map(|grant| (grant.dot, grant))
            .collect();
        let mut ends = Vec::new();
        for (grant, lease) in leases {
            self.request_release(&lease.holder, lease.item.resources, global, cx);
            let reason = EndReason::Lapsed;
            ends.push(Item::LockEnd(LockEnd { grant, reason }));
        }
        ends
    }

    /// Returns this release's capabilities if they are to be published now.
    pub(in crate::engine) fn due_advertisement(
        &self,
        global: &mut GlobalState,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Option<Vec<Vec<u8>>> {
        let newcomers = &mut global.replica.upgrades.newcomers;
        newcomers.retain(|_, until| cx.now.boot < *until);
        let replica = &global.replica;
        let upgrades = &replica.upgrades;
        if upgrades.has_advertised || upgrades.advertised_by(&replica.me) == Some(&upgrades.supported) {
            return None;
        }
        // A device restored from a backup first gets its own events back from a member; otherwise this would fork its log.
        let is_current = self.has_compared_heads() && replica.own_events_missing() == 0;
        let is_active = matches!(folder.state.phase, Phase::Scanning { .. } | Phase::Running);
        if !is_current || !is_active || folder.state.stopping || replica.my_role().is_none() {
            return None;
        }
        let annotations = upgrades.advertisement();
        global.replica.upgrades.has_advertised = true;
        (!annotations.is_empty()).then_some(annotations)
    }
}
