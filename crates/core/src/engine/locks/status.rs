//! What a user must know about locks: whether any can be granted, and which of this device's were broken.
//!
//! The broken locks are a setting, so that the notice survives a restart:
//!
//! ```text
//! [version = 1, [[resource bstr, broken by bstr32, reason tstr, learned at ms] …]]
//! ```

use std::collections::BTreeMap;

use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::context::Context;
use crate::engine::context::lock_queries::Grant;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::ids::DeviceId;
use crate::ledger::Item;
use crate::lock::Resource;

/// Setting: the broken locks.
const BROKEN: &str = "broken_locks";

/// The maximum number of broken locks that are reported; more would bury the rest of the status.
const MAX_BROKEN: usize = 10;

/// The state of locking, for display.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LockStatus {
    /// Whether the voters are chosen automatically.
    pub is_automatic: bool,
    /// The voters, in order of their ids.
    pub voters: Vec<VoterStatus>,
    /// The number of voters that must be online.
    pub needed: usize,
    /// Whether this device could take locks, but too few voters are online. It is `false` just after a start.
    pub lacks_quorum: bool,
    /// Whether a policy requires locks for some path.
    pub is_required: bool,
    /// This device's explicit locks that were recently broken and not taken again, oldest first.
    pub broken: Vec<BrokenLock>,
}

/// A lock voter, for display.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoterStatus {
    /// The voter.
    pub device: DeviceId,
    /// Its name, or the beginning of its id.
    pub name: String,
    /// Whether it is still a member.
    pub is_member: bool,
    /// Whether it is a member and can be reached.
    pub is_online: bool,
}

/// A lock of this device that another device broke.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokenLock {
    /// The file or directory.
    pub resource: Resource,
    /// The name of the device that broke it.
    pub by: String,
    /// The reason given; may be empty.
    pub reason: String,
}

#[derive(Debug, Clone)]
pub(in crate::engine) struct Break {
    pub(in crate::engine) resource: Resource,
    pub(in crate::engine) by: DeviceId,
    pub(in crate::engine) reason: String,
    pub(in crate::engine) learned_ms: u64,
}

/// The latest breaks of this device's locks.
#[derive(Debug, Default)]
pub(in crate::engine) struct Breaks(pub(in crate::engine) Vec<Break>);

type Stored = (Format<1>, Vec<Break>);

codec::fields! { Break { resource: Resource, by: DeviceId, reason: String, learned_ms: u64 } }

impl Breaks {
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let bytes = settings.get(BROKEN);
        bytes
            .and_then(|bytes| Self::decode(bytes).ok())
            .unwrap_or_default()
    }

    fn save(&self, cx: &mut Context<'_>) {
        cx.pending.set_setting(BROKEN, Some(self.encode()));
    }

    fn encode(&self) -> Vec<u8> {
        codec::encode::<Stored>(&(Format, self.0.clone()))
    }

    fn decode(bytes: &[u8]) -> Result<Self, ShapeError> {
        Ok(Self(codec::decode::<Stored>(bytes)?.1))
    }

    /// Records a valid end of a lock if it breaks an explicit lock that this device holds. Call it before the lock is removed.
    pub(in crate::engine) fn note_break(
        &mut self,
        lock: &Grant,
        by: &DeviceId,
        item: &Item,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) {
        let Item::LockBreak(broken) = item else { return };
        let is_own = lock.holder == global.replica.me && global.locks.is_held(lock.dot);
        // A device that is catching up replays old events.
        if !is_own || !lock.item.durable || folder.state.phase == Phase::CatchingUp {
            return;
        }
        let breaks = &mut self.0;
        breaks.extend(lock.item.resources.iter().map(|resource| Break {
            resource: resource.clone(),
            by: *by,
            reason: broken.reason.clone(),
            learned_ms: cx.now.wall_ms,
        }));
        breaks.drain(..breaks.len().saturating_sub(MAX_BROKEN));
        self.save(cx);
    }

    /// Ends the reports about broken locks that this device has taken again.
    pub(in crate::engine) fn forget_breaks(
        &mut self,
        lock: &Grant,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if lock.holder != global.replica.me || !lock.item.durable {
            return;
        }
        let (before, locked) = (self.0.len(), &lock.item.resources);
        let is_locked = |broken: &Break| locked.iter().any(|resource| resource.overlaps(&broken.resource));
        self.0.retain(|broken| !is_locked(broken));
        if self.0.len() < before {
            self.save(cx);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let bytes = [&b"\x82\x01\x81\x84\x41a\x58\x20"[..], &[1; 32], b"\x63why\x07"].concat();
        let breaks = Breaks::decode(&bytes).unwrap();
        assert_eq!((breaks.0[0].reason.as_str(), breaks.0[0].learned_ms), ("why", 7));
        assert_eq!(breaks.encode(), bytes);
        assert!((0..bytes.len()).all(|len| Breaks::decode(&bytes[..len]).is_err()));
    }
}
