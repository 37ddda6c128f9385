//! Distributed file locks (docs/internals/locks.md).
//!
//! A lock is granted by a majority of the group's voters, and carries a fencing token: a write by a device that does not hold
//! the lock becomes a conflict copy. [`LockManager`] is the requesting side of that protocol, and [`LockError`] says why a
//! request failed. Like the engine, the manager does no IO: it is given the time and the voters' answers, and returns
//! [`LockOutput`]s.
//!
//! Each [`SyncEngine`](crate::sync::SyncEngine) owns a manager, and records its locks in the ledger. To lock a file of a running
//! daemon, call the `AcquireLock` RPC.
//!
//! ```
//! use p2p_sync_core::{ids::{DeviceId, GroupId}, time::BootInstant};
//! use p2p_sync_daemon::lock::{Electorate, LockError, LockManager, LockOutput, Resource, Wanted};
//!
//! let (me, voter, now) = (DeviceId::new([1; 32]), DeviceId::new([2; 32]), BootInstant::default());
//! let mut nonce = || [7; 16]; // Random in a real program.
//! let wanted = Wanted { resources: vec![Resource::parse(b"plan.odt")?], durable: true, wait_until: None };
//! let voters = Electorate { group: GroupId::new([3; 32]), epoch: 0, voters: vec![voter], highest: 0 };
//!
//! let mut manager = LockManager::new(me);
//! manager.acquire_lock(wanted, voters, now, &mut nonce);
//! let mut failure = None;
//! while let Some(output) = manager.poll_output() {
//!     match output {
//!         // Send the request to the voter, and pass its answer back. This voter is offline.
//!         LockOutput::Ask { ask, .. } => manager.handle_answer(ask, None, now, &mut nonce),
//!         LockOutput::Failed { error, .. } => failure = Some(error),
//!         _ => {}
//!     }
//! }
//! assert_eq!(failure, Some(LockError::NoQuorum { reached: 0, needed: 1 }));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub use p2p_sync_core::lock::{Electorate, LockError, LockManager, LockNo, LockOutput, Resource, Wanted};
