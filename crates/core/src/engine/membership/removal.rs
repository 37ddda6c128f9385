//! How a device learns that it is no longer a member. It then leaves its folder as it is, reports this to its user, and waits
//! to be admitted again.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Joining;
use crate::encoding::{self, ShapeError};
use crate::engine::codec;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::MAX_PRESENT_BYTES;
use crate::engine::replica::group::Group;
use crate::ledger::SignedEvent;

/// Setting: present while other devices have proved that this device is no longer a member, though its own ledger does not
/// contain the removal; the events that prove it, as an array of [header, signature, body].
pub(in crate::engine) const REMOVED: &str = "removed";
/// The maximum number of events in the setting: more than fit into the message that transfers them.
const MAX_SHOWN: u64 = MAX_PRESENT_BYTES as u64;

type Stored = Vec<SignedEvent>;

codec::fields! { SignedEvent { header: Arc<[u8]>, signature: [u8; 64], body: Arc<[u8]> } }

impl Joining {
    /// Returns whether this device is no longer a member, as far as it knows.
    pub(in crate::engine) fn is_removed(&self, global: &GlobalState) -> bool {
        let ended = |group: &Group| {
            group.was_granted(&global.replica.me)
                && !group.is_member(&global.replica.me)
                && !self.must_compare
        };
        self.removed.is_some() || global.replica.group.as_ref().is_some_and(ended)
    }

    /// Returns to the group after other devices accepted this device as a member again: it fetches the group's ledger, and
    /// compares its folder as a joiner does.
    pub(in crate::engine) fn admitted_again(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        self.removed = None;
        self.must_compare = true;
        cx.pending.set_setting(REMOVED, None);
        folder.state.phase = Phase::CatchingUp;
        self.keep_join_settings(cx.pending, global);
        // These observations refer to the earlier state of the ledger, and may include held deletions.
        folder.unpublished.forget_seen();
        folder.renames.forget_seen();
        folder.unpublished.note_gap(cx);
    }
}

/// Returns the events of a removal that is in the settings but not in the ledger.
pub(super) fn shown_before(settings: &BTreeMap<String, Vec<u8>>) -> Option<Vec<SignedEvent>> {
    let bytes = settings.get(REMOVED)?;
    Some(read(bytes).unwrap_or_default())
}

pub(in crate::engine) fn write(events: &[SignedEvent]) -> Vec<u8> {
    codec::encode::<Stored>(&events.to_vec())
}

fn read(bytes: &[u8]) -> Result<Vec<SignedEvent>, ShapeError> {
    encoding::check(bytes).map_err(|_| ShapeError::new())?;
    let events = codec::decode::<Stored>(bytes)?;
    if events.len() as u64 > MAX_SHOWN {
        return Err(ShapeError::new());
    }
    Ok(events)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden;

    #[test]
    fn what_others_showed_is_written_as_ever() {
        let event = |n| SignedEvent {
            header: [n; 3].as_slice().into(),
            signature: [n; 64],
            body: [n; 2].as_slice().into(),
        };
        let events = vec![event(1), event(2)];
        let bytes = write(&events);
        golden::assert_setting(REMOVED, &bytes);
        assert_eq!(read(&bytes).unwrap(), events);
    }
}
