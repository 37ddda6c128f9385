//! Distributed file locks (docs/internals/locks.md).
//!
//! A lock is granted by a majority of the group's voters, and carries a fencing token: a write by a device that does not hold
//! the lock becomes a conflict copy. [`LockManager`] is the requesting side of that protocol, and [`LockError`] says why a
//! request failed. Like the engine, the manager does no IO: it is given the time and the voters' answers, and returns
//! [`LockOutput`]s.
//!
//! Each [`SyncEngine`](crate::sync::SyncEngine) owns a manager, and records its locks in the ledger. To lock a file of a running
//! daemon, call the `AcquireLock` RPC.

pub use p2p_sync_core::lock::{Electorate, LockError, LockManager, LockNo, LockOutput, Resource, Wanted};
