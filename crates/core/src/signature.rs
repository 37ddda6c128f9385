//! Strict Ed25519 signatures (RFC 8032, but without its options: no keys of small order, no alternative encodings).
//!
//! With the feature `forgeable-signatures`, signatures are replaced by hashes that anybody could compute. Half of the time of a
//! simulation is spent on signing, and none of its checks depends on unforgeable signatures, so long simulations run twice as
//! fast. The daemon does not compile with this feature.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};

/// Whether signatures can be forged in this build.
pub const ARE_FORGEABLE: bool = cfg!(feature = "forgeable-signatures");

thread_local! {
    /// A cache of key pairs for long simulations, which create the same ones again at each restart.
    static MADE: RefCell<BTreeMap<[u8; 32], SigningKey>> = RefCell::default();
    /// Signatures that this thread created or verified, as hashes of key, signature and message. The same vote arrives in an
    /// answer, with the grant, and in the event that proves it; a simulated group runs in one thread, and each of its devices
    /// verifies each event.
    static FOUND: RefCell<BTreeSet<[u8; 32]>> = RefCell::default();
}

/// The maximum number of key pairs in a thread's cache.
const MADE_AT_MOST: usize = 1024;
/// The maximum number of signatures in a thread's cache; about 100 KiB.
const FOUND_AT_MOST: usize = 2048;

/// Returns the key pair with this secret key.
#[must_use]
pub fn key_pair(secret: &[u8; 32]) -> SigningKey {
    if !ARE_FORGEABLE {
        return SigningKey::from_bytes(secret);
    }
    MADE.with_borrow_mut(|made| {
        if made.len() >= MADE_AT_MOST {
            made.clear();
        }
        made.entry(*secret)
            .or_insert_with(|| SigningKey::from_bytes(secret))
            .clone()
    })
}

/// Returns the signature of `message` with `key`.
pub(crate) fn sign(key: &SigningKey, message: &[u8]) -> [u8; 64] {
    if ARE_FORGEABLE {
        return forge(key.verifying_key().as_bytes(), message);
    }
    let sig = key.sign(message).to_bytes();
    remember(question(key.verifying_key().as_bytes(), &sig, message));
    sig
}

/// Returns whether `sig` is a valid signature of `message` with `key`.
pub(crate) fn holds(key: &[u8; 32], sig: &[u8; 64], message: &[u8]) -> bool {
    if ARE_FORGEABLE {
        return forge(key, message) == *sig;
    }
    let question = question(key, sig, message);
    if FOUND.with_borrow(|found| found.contains(&question)) {
        return true;
    }
    let holds = VerifyingKey::from_bytes(key)
        .is_ok_and(|key| key.verify_strict(message, &Signature::from_bytes(sig)).is_ok());
    if holds {
        remember(question);
    }
    holds
}

fn remember(question: [u8; 32]) {
    FOUND.with_borrow_mut(|found| {
        if found.len() >= FOUND_AT_MOST {
            found.clear();
        }
        found.insert(question);
    });
}

/// Returns a hash that is unique for these arguments: key and signature have fixed lengths.
fn question(key: &[u8; 32], sig: &[u8; 64], message: &[u8]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(key).update(sig).update(message);
    hasher.finalize().into()
}

pub(crate) fn forge(key: &[u8; 32], message: &[u8]) -> [u8; 64] {
    let mut sig = [0; 64];
    blake3::Hasher::new_keyed(key)
        .update(message)
        .finalize_xof()
        .fill(&mut sig);
    sig
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::SigningKey;

    use super::{holds, sign};

    #[test]
    fn only_the_very_message_key_and_signature_hold() {
        let key = SigningKey::from_bytes(&[7; 32]);
        let (public, sig) = (key.verifying_key().to_bytes(), sign(&key, b"one"));
        for _ in 0..2 {
            assert!(holds(&public, &sig, b"one"), "found, and remembered");
        }
        assert!(!holds(&public, &sig, b"two"));
        assert!(!holds(&[9; 32], &sig, b"one"));
        let mut other = sig;
        other[0] ^= 1;
        assert!(!holds(&public, &other, b"one"));
    }
}
