//! Routes the configuration and the shell's facts to the layers that keep them.

use super::Parts;
use crate::engine::context::pending::Pending;
use crate::engine::global::editors::Editors;
use crate::engine::io::{EngineConfig, Fact};
use crate::engine::replica::{COMPARE, COMPARE_NOW};
use crate::ledger::annotation::Capabilities;

impl Parts {
    pub(in crate::engine) fn record(&mut self, fact: Fact, pending: &mut Pending) {
        let Self {
            global,
            folder,
            joining,
            ..
        } = self;
        match fact {
            Fact::Abandoned(id) => {
                self.peers.cancel_check(id);
                self.check_commands.abandon(id);
                folder.scrub.abandon(id);
                let attempt = &mut self.leaving.attempt;
                attempt.take_if(|attempt| attempt.command == id && !global.replica.has_departed());
            }
            Fact::UtcOffset(minutes) => folder.utc_offset = minutes,
            Fact::Editors(files) => {
                folder.is_shared = files.is_some();
                global.editors = files.map(Editors::new);
            }
            Fact::Reconfigured {
                lan_pairing,
                automatic_locks,
            } => {
                joining.lan_pairing = lan_pairing;
                folder.leasing.set_automatic(automatic_locks);
            }
            Fact::GitTracked(files) => {
                for (path, is_tracked) in files {
                    folder.mass.note_tracked(&path, is_tracked);
                }
            }
            Fact::Rewinding(rewind) => {
                global.is_rewinding = rewind.is_some();
                folder.mass.begin_rewind(rewind);
            }
            Fact::KeptByMembers(files) => folder.mass.set_kept_by_members(files),
            Fact::TicketRefused(reason) => joining.set_refused(reason),
            Fact::KeptBack(page) => folder.ignoring.restore_record(&page),
            Fact::OwnLog(size) => global.replica.expected_log = size,
            Fact::StoreLost(group) => joining.return_to_group(group, global, pending),
            Fact::KeyLost(group) => joining.was_in_group(group, pending),
            Fact::FolderLost(wall_ms) => folder.lost_at_ms = Some(wall_ms),
            Fact::NoPeersForRebuild => {
                if global.replica.rebuild.is_some() && global.replica.my_role().is_some() {
                    global.replica.end_rebuild(pending);
                    joining.compare_now = true;
                    pending.set_setting(COMPARE, Some(COMPARE_NOW.to_vec()));
                }
            }
        }
    }
}

/// Sets the parts of the configuration that no layer needs to recover its state.
pub(super) fn configure(parts: &mut Parts, config: EngineConfig) {
    let replica = &mut parts.global.replica;
    replica.mode = config.mode;
    parts.joining.reused_recovery = config.recovery_key.filter(|_| replica.group.is_none());
    parts.election.automatic.probation = config.voter_probation;
    parts.folder.scrub.configure(&config);
    parts.folder.auto_merge.rules = config.merge_rules;
    if let Some(tags) = config.emulated_release {
        replica.upgrades.supported = Capabilities(tags.into_iter().collect());
    }
}
