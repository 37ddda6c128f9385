//! Data keys, and the key objects that wrap them with HPKE.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use ed25519_dalek::{SigningKey, VerifyingKey};
use hpke::aead::ChaCha20Poly1305;
use hpke::kdf::HkdfSha256;
use hpke::kem::X25519HkdfSha256;
use hpke::{Deserializable as _, Kem, OpModeR, OpModeS, Serializable as _};
use p2p_sync_core::ids::{DeviceId, EventId, GroupId};

use crate::object::{Cipher, HEADER_LEN, Header, Sealer};
use crate::record::{self, Record, Signed};
use crate::storage::Kind;
use crate::{Error, Invalid};

const INFO: &[u8] = b"p2p-sync/vault/1";
const WRAP_LEN: usize = 112;
const MAX_WRAPS: usize = 4096;

pub(crate) type KeyId = [u8; 16];

/// The secret from which the keys of objects are derived.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct DataKey(pub(crate) [u8; 32]);

impl DataKey {
    pub(crate) fn id(&self) -> KeyId {
        let hash = blake3::derive_key("p2p-sync vault 1 key id", &self.0);
        std::array::from_fn(|at| hash[at])
    }
}

impl std::fmt::Debug for DataKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "DataKey({})", HEXLOWER.encode(&self.id()))
    }
}

pub(crate) fn directory_name(group: GroupId) -> String {
    HEXLOWER.encode(&blake3::derive_key("p2p-sync vault 1 directory", group.as_bytes())[..16])
}

/// Builds a key object. An id that is not a valid public key belongs to nobody, and is skipped.
pub(crate) fn seal(
    (key, group): (&DataKey, GroupId),
    readers: &BTreeSet<DeviceId>,
    record: &Signed,
) -> Result<Vec<u8>, Error> {
    let mut sealer = Sealer::new(Kind::Key, key, group, 0)?;
    let (header, plain) = (sealer.header(), [&key.0[..], group.as_bytes()].concat());
    let wrap = |reader: &DeviceId| {
        let point = VerifyingKey::from_bytes(reader.as_bytes()).ok()?.to_montgomery();
        let public = <X25519HkdfSha256 as Kem>::PublicKey::from_bytes(point.as_bytes()).ok()?;
        let seal = hpke::single_shot_seal::<ChaCha20Poly1305, HkdfSha256, X25519HkdfSha256>;
        let (enc, sealed) = seal(&OpModeS::Base, &public, INFO, &plain, &header.0).ok()?;
        Some([&enc.to_bytes()[..], &sealed].concat())
    };
    let mut wraps: Vec<_> = readers.iter().filter_map(wrap).collect();
    // Their order must not reveal that of the ids.
    wraps.sort();
    if wraps.len() > MAX_WRAPS {
        return Err(Error::Seal);
    }
    sealer.append(&(wraps.len() as u16).to_be_bytes());
    sealer.append(&wraps.concat());
    sealer.finish(&record::encode_payload(std::slice::from_ref(record)))
}

/// Returns the data key and the group of a key object; `None` if it is not wrapped for this secret key.
pub(crate) fn unwrap(
    object: &[u8],
    header: Header,
    secret: &SigningKey,
) -> Result<Option<(DataKey, GroupId)>, Invalid> {
    let (count, rest) = object
        .get(HEADER_LEN..)
        .and_then(<[u8]>::split_first_chunk)
        .ok_or(Invalid)?;
    let count = usize::from(u16::from_be_bytes(*count));
    let wraps = rest
        .get(..count * WRAP_LEN)
        .filter(|_| count <= MAX_WRAPS)
        .ok_or(Invalid)?;
    let private =
        <X25519HkdfSha256 as Kem>::PrivateKey::from_bytes(&secret.to_scalar_bytes()).map_err(|_| Invalid)?;
    Ok(wraps.as_chunks::<WRAP_LEN>().0.iter().find_map(|wrap| {
        let enc = <X25519HkdfSha256 as Kem>::EncappedKey::from_bytes(&wrap[..32]).ok()?;
        let open = hpke::single_shot_open::<ChaCha20Poly1305, HkdfSha256, X25519HkdfSha256>;
        let plain = open(&OpModeR::Base, &private, &enc, INFO, &wrap[32..], &header.0).ok()?;
        let (key, group) = plain.split_first_chunk()?;
        let key = Some(DataKey(*key)).filter(|key| key.id() == header.key_id())?;
        Some((key, GroupId::from_slice(group).ok()?))
    }))
}

/// Returns the removals and the older keys in a key object's body, and their record.
pub(crate) fn open_body(
    object: &[u8],
    cipher: &Cipher,
    group: GroupId,
) -> Result<(Vec<EventId>, Vec<DataKey>, Signed), Invalid> {
    let signed = record::decode_payload(&cipher.payload(object)?)?
        .into_iter()
        .next()
        .ok_or(Invalid)?;
    match signed.open(group)? {
        Record::Keys { removals, keys } => Ok((removals, keys, signed)),
        _ => Err(Invalid),
    }
}
