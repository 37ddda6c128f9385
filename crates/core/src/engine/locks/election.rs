//! Changes the lock voters, on an owner's command or automatically: the new voters accept, a majority of the
//! previous ones hand over, and the result is recorded in the ledger (docs/internals/locks.md).
//!
//! A voter that handed over is sealed: it grants nothing until the ledger contains the new voters or the
//! attempt is aborted. Its seal is valid for this attempt only. Attempts to abort are stored in a setting, so
//! that one interrupted by a crash is aborted too.

mod asking;
pub(in crate::engine) mod automatic;
mod presence;
pub(in crate::engine) mod steps;

use std::collections::{BTreeMap, BTreeSet};

use self::automatic::Automatic;
use crate::access::Role;
use crate::encoding::ShapeError;
use crate::engine::context::{Context, NO_COMMAND};
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, VotersError};
use crate::engine::peers::Peers;
use crate::engine::peers::members::ChoiceNo;
use crate::engine::replica::group::voters::AUTOMATIC;
use crate::engine::{codec, timers};
use crate::ids::{DeviceId, ShortId};
use crate::lock::reconfiguration::{Next, Seal};
use crate::lock::{Answer, LockError, Nonce, quorum};
use crate::time::BootInstant;

/// Setting: the abandoned sets of voters, with their epochs and the voters that may be sealed for them:
/// `[[set bstr32, epoch uint, [voter bstr32…]]…]`.
const CHOOSING: &str = "choosing";

/// An abandoned set: the voters that may be sealed for it, and when to notify each.
#[derive(Debug)]
pub(in crate::engine) struct CalledOff {
    pub(in crate::engine) epoch: u64,
    pub(in crate::engine) sealed: BTreeMap<DeviceId, BootInstant>,
}

/// This device's part as an owner who chooses voters.
#[derive(Debug, Default)]
pub(in crate::engine) struct Election {
    pub(in crate::engine) trying: Option<ElectionAttempt>,
    pub(in crate::engine) off: BTreeMap<[u8; 32], CalledOff>,
    pub(in crate::engine) asked: BTreeMap<ChoiceNo, (DeviceId, VoterRequest)>,
    pub(in crate::engine) next: u64,
    pub(in crate::engine) automatic: Automatic,
}

/// A wanted set of voters.
#[derive(Debug)]
pub(in crate::engine) struct Choice {
    pub(in crate::engine) voters: Vec<DeviceId>,
    pub(in crate::engine) is_forced: bool,
    /// Whether owners go on choosing the voters automatically.
    pub(in crate::engine) is_automatic: bool,
}

/// The kind of a request, and the set that it concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum VoterRequest {
    Stand([u8; 32]),
    Seal([u8; 32]),
    Unseal([u8; 32]),
}

/// An attempt to choose voters.
#[derive(Debug)]
pub(in crate::engine) struct ElectionAttempt {
    pub(in crate::engine) command: CommandId,
    pub(in crate::engine) next: Next,
    pub(in crate::engine) set: [u8; 32],
    pub(in crate::engine) before: Vec<DeviceId>,
    pub(in crate::engine) is_forced: bool,
    /// Whether all new voters stand, and the previous ones are being asked to make room.
    pub(in crate::engine) is_sealing: bool,
    /// The voters to ask, and when.
    pub(in crate::engine) due: BTreeMap<DeviceId, BootInstant>,
    pub(in crate::engine) stood: BTreeSet<DeviceId>,
    pub(in crate::engine) seals: BTreeMap<DeviceId, Seal>,
    /// The log sizes that the sealed voters reported. They include the last writes under each lock, and the new voters
    /// receive them with the event that appoints them.
    pub(in crate::engine) has: BTreeMap<ShortId, u64>,
    /// The last refusal of each voter.
    refusals: BTreeMap<DeviceId, Answer>,
    pub(in crate::engine) until: BootInstant,
}

type Stored = Vec<([u8; 32], u64, Vec<DeviceId>)>;

impl Election {
    /// Restores the abandoned sets from the store.
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let bytes = settings.get(CHOOSING);
        Self {
            off: bytes.and_then(|bytes| read_off(bytes).ok()).unwrap_or_default(),
            automatic: Automatic::recover(settings),
            ..Self::default()
        }
    }

    /// Returns whether this device is changing the voters.
    pub(in crate::engine) const fn is_busy(&self) -> bool {
        self.trying.is_some()
    }

    pub(in crate::engine) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let trying = self.trying.iter();
        let trying = trying.flat_map(|trying| trying.due.values().chain([&trying.until]));
        let off = self.off.values().flat_map(|off| off.sealed.values());
        trying
            .chain(off)
            .min()
            .map(|at| (*at, "go on with choosing voters"))
    }

    pub(in crate::engine) fn to_bytes(&self) -> Option<Vec<u8>> {
        let sealing = self.trying.iter().filter(|trying| trying.is_sealing);
        let sealing = sealing.map(|trying| (trying.set, trying.next.epoch - 1, trying.before.clone()));
        let off = self.off.iter();
        let off = off.map(|(set, off)| (*set, off.epoch, off.sealed.keys().copied().collect()));
        let all: Stored = off.chain(sealing).collect();
        (!all.is_empty()).then(|| codec::encode(&all))
    }
}

fn read_off(bytes: &[u8]) -> Result<BTreeMap<[u8; 32], CalledOff>, ShapeError> {
    let sets = codec::decode::<Stored>(bytes)?.into_iter();
    let off = sets.map(|(set, epoch, voters)| {
        let sealed = voters
            .into_iter()
            .map(|voter| (voter, BootInstant::default()))
            .collect();
        (set, CalledOff { epoch, sealed })
    });
    Ok(off.collect())
}

impl Election {
    /// Resets the state and fails a waiting command, because the group is left.
    pub(in crate::engine) fn forget_choosing(&mut self, cx: &mut Context<'_>) {
        let former = std::mem::take(self);
        self.automatic = former.automatic.reset();
        if let Some(trying) = former.trying {
            cx.reply_lock(trying.command, Err(CommandError::NoGroup));
        }
    }

    pub(in crate::engine) fn begin_sealing(&mut self, cx: &mut Context<'_>) {
        if let Some(trying) = &mut self.trying {
            trying.is_sealing = true;
            trying.until = cx.now.boot.after(timers::VOTER_CHANGE_TIMEOUT);
            trying.refusals.clear();
            trying.due = trying.before.iter().map(|voter| (*voter, cx.now.boot)).collect();
        }
        self.save_choosing(cx);
    }

    /// Abandons the attempt.
    pub(in crate::engine) fn end_choice(&mut self, error: CommandError, cx: &mut Context<'_>) {
        let Some(trying) = self.trying.take() else {
            return;
        };
        if trying.is_sealing {
            let sealed = trying.before.iter().map(|voter| (*voter, cx.now.boot));
            let off = CalledOff {
                epoch: trying.next.epoch - 1,
                sealed: sealed.collect(),
            };
            self.off.insert(trying.set, off);
        }
        self.save_choosing(cx);
        cx.reply_lock(trying.command, Err(error));
    }

    pub(in crate::engine) fn save_choosing(&mut self, cx: &mut Context<'_>) {
        let bytes = self.to_bytes();
        cx.pending.set_setting(CHOOSING, bytes);
    }

    /// Starts an attempt. It replaces one that no user is waiting for.
    pub(in crate::engine) fn start_choice(
        &mut self,
        id: CommandId,
        choice: Choice,
        global: &GlobalState,
        folder: &Folder,
        peers: &Peers,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let Choice {
            mut voters,
            is_forced,
            is_automatic,
        } = choice;
        let group = folder.state.group_to_change(global)?;
        if group.role(&global.replica.me) != Some(Role::Owner) {
            return Err(CommandError::NotAllowed);
        }
        if self
            .trying
            .as_ref()
            .is_some_and(|trying| trying.command != NO_COMMAND)
        {
            return Err(CommandError::Busy);
        }
        voters.sort();
        let (epoch, group_id) = (group.epoch(), group.id);
        let before = group.voters(epoch).unwrap_or_default();
        if !voters.iter().all(|voter| group.is_member(voter)) {
            return Err(CommandError::NoMember);
        }
        if voters == before && !is_forced && is_automatic == group.has_automatic_voters() {
            return Err(CommandError::Voters(VotersError::Same));
        }
        let mut nonce = cx.random.bytes16();
        if is_automatic {
            nonce[..AUTOMATIC.len()].copy_from_slice(AUTOMATIC);
        }
        let next = Next {
            epoch: epoch + 1,
            voters,
            owner: global.replica.me,
            nonce: Nonce(nonce),
        };
        if !next.is_well_formed() {
            return Err(CommandError::Voters(VotersError::Count));
        }
        if let Some(device) = next.voters.iter().find(|voter| !peers.is_online(voter, global)) {
            return Err(CommandError::Voters(VotersError::Unreachable(*device)));
        }
        let reached = before
            .iter()
            .filter(|voter| peers.is_online(voter, global))
            .count();
        let needed = quorum(before.len());
        if reached < needed && !is_forced {
            return Err(CommandError::Lock(LockError::NoQuorum { reached, needed }));
        }
        self.end_choice(CommandError::Busy, cx);
        self.trying = Some(ElectionAttempt {
            command: id,
            set: next.hash(&group_id),
            before,
            is_forced,
            is_sealing: false,
            due: next.voters.iter().map(|voter| (*voter, cx.now.boot)).collect(),
            next,
            stood: BTreeSet::new(),
            seals: BTreeMap::new(),
            has: BTreeMap::new(),
            refusals: BTreeMap::new(),
            until: cx.now.boot.after(timers::VOTER_CHANGE_TIMEOUT),
        });
        Ok(())
    }
}

impl ElectionAttempt {
    /// Returns why the attempt did not succeed in time.
    pub(in crate::engine) fn error(&self) -> CommandError {
        let any_refusal = |answer: fn(&Answer) -> bool| self.refusals.values().any(answer);
        if !self.is_sealing {
            let missing = self.next.voters.iter().find(|voter| !self.stood.contains(voter));
            let device = missing.copied().unwrap_or(self.next.owner);
            return CommandError::Voters(match self.refusals.get(&device) {
                Some(_) => VotersError::Refused(device),
                None => VotersError::Unreachable(device),
            });
        }
        if any_refusal(|answer| matches!(answer, Answer::Sealed { .. })) {
            CommandError::Voters(VotersError::Contended)
        } else if any_refusal(|answer| *answer == Answer::Full) {
            CommandError::Voters(VotersError::TooManyLocks)
        } else {
            CommandError::Lock(LockError::NoQuorum {
                reached: self.seals.len(),
                needed: quorum(self.before.len()),
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden;

    #[test]
    fn sets_that_come_to_nothing_are_written_as_ever() {
        let sealed = [3, 4].map(|n| (DeviceId::new([n; 32]), BootInstant::default()));
        let off = CalledOff {
            epoch: 2,
            sealed: sealed.into(),
        };
        let election = Election {
            off: [([1; 32], off)].into(),
            ..Election::default()
        };
        let bytes = election.to_bytes().unwrap();
        golden::assert_setting(CHOOSING, &bytes);
        let read = read_off(&bytes).unwrap();
        assert_eq!(format!("{read:?}"), format!("{:?}", election.off));
    }
}
