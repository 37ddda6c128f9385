//! The three roles of this device in the lock protocol (docs/internals/locks.md): it holds locks (`holding`), changes the voters
//! (`election`) and votes (`voting`). They do not call each other.

pub(super) mod election;
pub(super) mod holding;
pub(super) mod status;
pub(super) mod voting;
