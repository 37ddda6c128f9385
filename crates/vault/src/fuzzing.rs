//! The check of the `vault` fuzz target. Authentication would stop mutated bytes early, so they are also sealed and parsed as a
//! former member could.

use ed25519_dalek::SigningKey;
use p2p_sync_core::ids::GroupId;
use zstd::bulk::Decompressor;

use crate::keys::{self, DataKey};
use crate::object::{Cipher, HEADER_LEN, Header, Sealer};
use crate::pack::{Chunk, PackInfo};
use crate::record::{self, Record};
use crate::storage::Kind;

/// Passes the bytes to every parser. Panics if one does, or if a record changes when it is written again.
pub fn check(bytes: &[u8]) {
    let (key, group, signer) = (
        DataKey([1; 32]),
        GroupId::new([2; 32]),
        SigningKey::from_bytes(&[3; 32]),
    );
    for kind in Kind::LISTING_ORDER {
        if let Ok(Some(header)) = Header::read(bytes, kind) {
            let _ = keys::unwrap(bytes, header, &signer);
            let _ = Cipher::new(&key, group, header).payload(bytes);
        }
    }
    let mut sealer = Sealer::new(Kind::Pack, &key, group, 0).expect("there is randomness");
    let header = sealer.header();
    let mut object = [&header.0[..], sealer.seal(bytes).expect("the input is small")].concat();
    let body_len = (object.len() - HEADER_LEN) as u32;
    let chunk = Chunk {
        hash: [0; 32],
        position: bytes.last().map_or(0, |byte| u32::from(*byte) << 24),
    };
    let mut sealed = object[HEADER_LEN..].to_vec();
    assert!(
        chunk
            .open(
                &sealer.cipher,
                HEADER_LEN as u64,
                &mut sealed,
                &mut Decompressor::default()
            )
            .is_err()
    );
    object.extend(sealer.seal(&body_len.to_be_bytes()).expect("the footer is small"));
    let payload = sealer.cipher.payload(&object).unwrap_or_default();
    if let Ok(pack) = PackInfo::new([0; 32], u32::MAX, header, bytes.to_vec()) {
        assert_eq!(pack.verify(&sealer.cipher, &mut object), bytes.is_empty());
    }
    let signed = [bytes, &payload]
        .into_iter()
        .flat_map(record::decode_payload)
        .flatten();
    for record in signed
        .map(|it| it.record)
        .chain([bytes.to_vec()])
        .flat_map(|it| Record::decode(&it))
    {
        let signed = record.sign(&signer, group, 0);
        assert_eq!(Record::decode(&signed.record), Ok(record));
    }
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("vault", 400, check);
}
