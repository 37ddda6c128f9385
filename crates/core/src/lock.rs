//! QLock: mutual exclusion by majorities of voters with durable state (docs/internals/locks.md).
//!
//! A group has one, three or five **voters**. A device that wants a lock makes a **claim** with a token above every one it knows,
//! and sends it to all voters. The votes of a majority form a **certificate**, which goes into the ledger. Two conflicting claims
//! of one epoch share at least one voter, and a voter never holds conflicting slots: it accepts the second claim only after the
//! first was released, was broken or has expired, and only with a greater token.
//!
//! Three clocks are involved. A **voter** measures a lease from the moment it accepted the claim. The **holder** measures it from
//! before it sent the claim, and stops a little earlier, so that the order is preserved even if the clocks' rates differ by up to
//! two per cent. A restarted voter measures every lease from the beginning. A **durable** slot has no time limit and lasts until
//! it is released or broken.
//!
//! Each part is a state machine that gets the time as an argument: [`Voter`] (the state and answers of a voter), [`Attempt`] and
//! [`Lease`] (what the requesting device may rely on), [`LockManager`] (all locks that a device requests or holds) and
//! [`reconfiguration`] (the transition from one set of voters to the next). The model in `tests/model` tries all orders of their
//! messages, crashes and clocks.

mod attempt;
mod claim;
mod lease;
mod manager;
pub mod reconfiguration;
mod resource;
mod voter;

pub use attempt::{Attempt, Progress};
pub use claim::{Certificate, CertificateError, Claim, Nonce, Token, Vote};
pub use lease::Lease;
pub(crate) use manager::LEASE;
pub use manager::{AskNo, Electorate, LockError, LockManager, LockNo, LockOutput, Wanted};
pub use resource::{Resource, ResourceError};
pub use voter::{
    Answer, Known, Request, Sealed, Slot, SlotId, Voted, Voter, VoterState, slots_from_bytes, slots_to_bytes,
};

/// The maximum number of voters.
pub const MAX_VOTERS: usize = 5;

/// Returns how many of `voters` are a majority.
#[must_use]
pub const fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}
