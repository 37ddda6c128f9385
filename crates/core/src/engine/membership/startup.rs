//! Resumes membership after a start, founds a group, and reacts to changes of the members.

use std::collections::BTreeSet;

use super::{Joining, RECOVERY};
use crate::access::{GrantFlags, Role, Scopes};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::{Output, RecoveredInstall, RecoverySecret};
use crate::engine::peers::Peers;
use crate::engine::replica::group::GroupEffects;
use crate::engine::replica::members::notify_member_changes;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::ledger::{Genesis, Grant, GrantVia, Item};
use crate::rel_path::RelPath;
use crate::signature;

/// What a device does after a start.
pub(in crate::engine) enum Startup {
    /// It waits for a group on the local network.
    Wait,
    Found,
    /// It has a group.
    Resume,
}

impl Joining {
    /// Dials the known addresses, and enters the stored group if there is one.
    pub(in crate::engine) fn start_up(
        &mut self,
        installs: Vec<RecoveredInstall>,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Startup {
        for address in self.dial.clone() {
            cx.emit(Output::Dial { address });
        }
        if global.replica.group.is_none() {
            if !self.trust_lan {
                return Startup::Found;
            }
            self.lan_found_at = Some(cx.now.boot.after(timers::LAN_QUIET));
            cx.emit(Output::Announce { group: None });
            return Startup::Wait;
        }
        for install in installs {
            self.recover_install(install, global, folder, cx);
        }
        peers.meet(cx.now.boot);
        self.enter_group(global, cx);
        Startup::Resume
    }

    /// Scans the folder after a start, unless the ledger must be completed first.
    pub(in crate::engine) fn resume_folder(
        &self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        // An old copy of the state may even lack this device's own Grant; changes found before that is back could not be
        // published.
        let is_member = global
            .replica
            .group
            .as_ref()
            .is_some_and(|group| group.is_member(&global.replica.me));
        if self.must_compare && !(self.compare_now && is_member) {
            folder.state.phase = Phase::CatchingUp;
        } else {
            folder.recover_needs(global, cx);
            folder.scan(self.must_compare, global, cx);
        }
    }

    /// Returns the items that found a group with only this device. Creates its recovery key, unless one is reused.
    pub(in crate::engine) fn genesis(&mut self, global: &GlobalState, cx: &mut Context<'_>) -> Vec<Item> {
        let secret = cx.random.bytes32();
        let (recovery, secret) = match self.reused_recovery.take() {
            Some(key) => (*key.as_bytes(), None),
            None => (
                signature::key_pair(&secret).verifying_key().to_bytes(),
                Some(secret),
            ),
        };
        let items = vec![
            Item::Genesis(Genesis {
                name: self.name.clone(),
                recovery,
            }),
            Item::Grant(Grant {
                device: global.replica.me,
                role: Role::Owner,
                name: self.name.clone(),
                via: GrantVia::Author,
                scopes: Scopes::whole(),
                flags: GrantFlags::default(),
                person: None,
            }),
        ];

        self.lan_found_at = None;
        cx.pending.set_setting(RECOVERY, secret.map(Vec::from));
        self.recovery = secret.map(RecoverySecret::new);
        items
    }

    /// Reports added and removed members to the user and the network service.
    pub(in crate::engine) fn membership_changed(
        &self,
        change: &GroupEffects,
        global: &mut GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) {
        let Some(group) = &global.replica.group else {
            return;
        };
        notify_member_changes(group, change, cx);
        let unknown =
            |device: &DeviceId| *device != global.replica.me && !global.replica.presented.contains(device);
        let moved = change.added.iter().any(unknown) || !change.removed.is_empty();
        for device in change.added.iter().chain(&change.removed) {
            global.replica.presented.remove(device);
        }
        // A removal may invalidate grants with which other devices proved their membership; those devices can present their
        // grants again. But a device that is catching up knows the group only from such proofs, and must not discard them.
        if !change.removed.is_empty() && folder.state.phase != Phase::CatchingUp {
            global.replica.presented.clear();
        }
        if moved {
            self.enter_group(global, cx);
        }
    }

    /// Handles that the ledger may have ended or restored this device's membership; returns whether it has ended it.
    pub(in crate::engine) fn has_just_been_removed(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) -> bool {
        // The events that proved a removal may since have become invalid.
        let shown = self.removed.take();
        self.removed = shown.filter(|events| global.replica.ends_membership(events));
        let (was_removed, is_removed) = (folder.state.phase == Phase::Removed, self.is_removed(global));
        if was_removed && !is_removed {
            self.admitted_again(global, folder, cx);
        }
        is_removed && !was_removed
    }

    /// Rebuilds the states of paths from all items that ever referred to them.
    pub(in crate::engine) fn judge_paths(
        &mut self,
        paths: BTreeSet<RelPath>,
        global: &mut GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let mut touched = Vec::new();
        for path in paths {
            let was_live = cx.store().is_live(&path);
            if global.judge_path(&path, cx) {
                self.doubt_own(&path, global, folder, cx);
                touched.push((path, was_live));
            }
        }
        folder.refresh_touched(touched, global, cx);
    }
}
