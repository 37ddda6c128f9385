//! Pairing by name on the local network (docs/internals/joining.md): `syncctl join lan:NAME` here, `syncctl approve DEVICE CODE`
//! there.
//!
//! No device joins without a Grant, and none asks by itself: a device asks only after its user named a group or a device, and
//! accepts an admission only in response to that request. Both sides compute the same six digits from both devices' keys, the
//! group and a random nonce of each. The asker sends the hash of its nonce first, and the nonce itself only when it has
//! received the other one, so neither side can choose its nonce after it knows the other's. An attacker between the two, with
//! keys of its own, has a chance of one in a million per request, and requests are limited ([`requests`]). The user carries
//! the digits from one screen to the other; three wrong attempts end the request.
//!
//! Limits: the asker joins the group of the device that answered to the name, and that device alone decides whether to
//! accept. Where a device may impersonate another, compare the output of `syncctl device id` there, or use an invite.
//!
//! All messages are requests and responses of the join protocol, and only between nearby devices. The asker asks every second
//! whether it was admitted, which also shows that it is still waiting. All state is in memory; after a crash of either side
//! the user must ask again.

mod answerer;
mod asker;
pub(super) mod asking;
pub(super) mod requests;

use sha2::{Digest, Sha256};

use crate::engine::io::PairCode;
use crate::ids::{DeviceId, GroupId};

const COMMIT_CONTEXT: &[u8] = b"p2p-sync/pair-commit/1\0";
const CODE_CONTEXT: &[u8] = b"p2p-sync/pair-code/1\0";
/// The number of different codes.
const CODES: u64 = 1_000_000;

/// The two sides of one request and the group, which both sides know.
#[derive(Debug, Clone, Copy)]
struct Exchange {
    group: GroupId,
    asker: DeviceId,
    answerer: DeviceId,
}

impl Exchange {
    /// Returns the asker's commitment, which it sends before its nonce.
    fn commitment(&self, asker_nonce: &[u8; 32]) -> [u8; 32] {
        self.hash(COMMIT_CONTEXT, &[asker_nonce])
    }

    /// Returns the digits; 64 bits of the hash are enough to make all codes equally likely.
    fn code(&self, asker_nonce: &[u8; 32], answerer_nonce: &[u8; 32]) -> PairCode {
        let hash = self.hash(CODE_CONTEXT, &[asker_nonce, answerer_nonce]);
        let mut eight = [0; 8];
        eight.copy_from_slice(&hash[..8]);
        PairCode(u32::try_from(u64::from_be_bytes(eight) % CODES).unwrap_or(0))
    }

    fn hash(&self, context: &[u8], nonces: &[&[u8; 32]]) -> [u8; 32] {
        let mut hasher = Sha256::new();
        hasher.update(context);
        hasher.update(self.group.as_bytes());
        hasher.update(self.asker.as_bytes());
        hasher.update(self.answerer.as_bytes());
        nonces.iter().for_each(|nonce| hasher.update(nonce));
        hasher.finalize().into()
    }
}

#[cfg(test)]
mod tests;
