//! The signed records in log and key objects.

use std::convert::Infallible;

use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};
use minicbor::{Decoder, Encoder};
use p2p_sync_core::content::ChunkHash;
use p2p_sync_core::ids::{ContentHash, DeviceId, EventId, GroupId};
use p2p_sync_core::ledger::SignedEvent;

use crate::Invalid;
use crate::keys::DataKey;
use crate::object::{HEADER_LEN, Header};
use crate::pack::PackInfo;
use crate::storage::{Kind, Name};

const SIGN_CONTEXT: &[u8] = b"p2p-sync/vault/1\0";
pub(crate) const MAX_RECORDS: usize = 4096;
/// The chunk hashes in a Manifest record.
pub(crate) const MANIFEST_PAGE: usize = 32_768;
/// The longest list in a record.
pub(crate) const MAX_LIST: usize = 65_536;
/// The first of the tags that a writer must understand.
const CRITICAL: u64 = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Record {
    Events(Vec<SignedEvent>),
    /// Events that are held back until an upload ends. They only name its files for an export.
    Upcoming(Vec<SignedEvent>),
    Manifest {
        content: ContentHash,
        first: u32,
        hashes: Vec<ChunkHash>,
    },
    Pack(PackInfo),
    Marked(Mark, Vec<Name>),
    Keys {
        removals: Vec<EventId>,
        keys: Vec<DataKey>,
    },
    /// A record of a later release, with its tag.
    Unknown(u64),
}

/// The records that are lists of names, with their tags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mark {
    /// These objects were found damaged or missing.
    Replaced = 3,
    /// These packs will be deleted.
    Retired = 128,
    /// These holds, which have random names, forbid pruning.
    Held = 129,
    /// These holds have ended.
    Released = 130,
}

/// A record as it is stored. Its signature is checked when it is opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Signed {
    pub(crate) writer: DeviceId,
    pub(crate) record: Vec<u8>,
    signature: [u8; 64],
}

impl From<minicbor::decode::Error> for Invalid {
    fn from(_: minicbor::decode::Error) -> Self {
        Self
    }
}

type Encoded = Result<(), minicbor::encode::Error<Infallible>>;

impl Record {
    pub(crate) const fn is_critical(&self) -> bool {
        matches!(self, Self::Unknown(CRITICAL..))
    }

    pub(crate) fn sign(&self, key: &SigningKey, group: GroupId, time_ms: u64) -> Signed {
        let record = encode(|e| self.write(e, time_ms));
        Signed {
            writer: DeviceId::new(key.verifying_key().to_bytes()),
            signature: key
                .sign(&[SIGN_CONTEXT, group.as_bytes(), &record].concat())
                .to_bytes(),
            record,
        }
    }

    fn write(&self, e: &mut Encoder<Vec<u8>>, time_ms: u64) -> Encoded {
        match self {
            Self::Events(events) | Self::Upcoming(events) => {
                let tag = if matches!(self, Self::Events(_)) { 0 } else { 5 };
                e.array(3)?.u8(tag)?.u64(time_ms)?.array(events.len() as u64)?;
                for event in events {
                    e.array(3)?
                        .bytes(&event.header)?
                        .bytes(&event.signature)?
                        .bytes(&event.body)?;
                }
            }
            Self::Manifest {
                content,
                first,
                hashes,
            } => {
                e.array(5)?.u8(1)?.u64(time_ms)?.bytes(content.as_bytes())?;
                e.u32(*first)?.bytes(hashes.as_flattened())?;
            }
            Self::Pack(pack) => {
                e.array(6)?
                    .u8(2)?
                    .u64(time_ms)?
                    .bytes(&pack.name)?
                    .u32(pack.size)?;
                e.bytes(&pack.header.0)?.bytes(&pack.entries)?;
            }
            Self::Marked(mark, names) => {
                write_list(e.array(3)?.u8(*mark as u8)?.u64(time_ms)?, names.iter())?;
            }
            Self::Keys { removals, keys } => {
                write_list(
                    e.array(4)?.u8(4)?.u64(time_ms)?,
                    removals.iter().map(EventId::as_bytes),
                )?;
                write_list(e, keys.iter().map(|key| &key.0))?;
            }
            Self::Unknown(tag) => drop(e.array(2)?.u64(*tag)?.u64(time_ms)?),
        }
        Ok(())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Invalid> {
        let d = &mut Decoder::new(bytes);
        let (fields, tag, _time) = (d.array()?.ok_or(Invalid)?, d.u64()?, d.u64()?);
        Ok(match (tag, fields) {
            (0, 3..) => Self::Events(list(d, MAX_LIST, event)?),
            (5, 3..) => Self::Upcoming(list(d, MAX_LIST, event)?),
            (1, 5..) => {
                let (content, first) = (ContentHash::new(fixed(d)?), d.u32()?);
                let (hashes, rest) = d.bytes()?.as_chunks();
                if !rest.is_empty() || hashes.len() > MANIFEST_PAGE {
                    return Err(Invalid);
                }
                let hashes = hashes.to_vec();
                Self::Manifest {
                    content,
                    first,
                    hashes,
                }
            }
            (2, 6..) => {
                let (name, size) = (fixed(d)?, d.u32()?);
                let header = Header::read(&fixed::<HEADER_LEN>(d)?, Kind::Pack)?.ok_or(Invalid)?;
                Self::Pack(PackInfo::new(name, size, header, d.bytes()?.to_vec())?)
            }
            (3, 3..) => Self::Marked(Mark::Replaced, list(d, MAX_LIST, fixed)?),
            (128, 3..) => Self::Marked(Mark::Retired, list(d, MAX_LIST, fixed)?),
            (129, 3..) => Self::Marked(Mark::Held, list(d, MAX_LIST, fixed)?),
            (130, 3..) => Self::Marked(Mark::Released, list(d, MAX_LIST, fixed)?),
            (4, 4..) => Self::Keys {
                removals: list(d, MAX_LIST, |d| fixed(d).map(EventId::new))?,
                keys: list(d, MAX_LIST, |d| fixed(d).map(DataKey))?,
            },
            (0..=5 | 128..=130, _) => return Err(Invalid),
            _ => Self::Unknown(tag),
        })
    }
}

impl Signed {
    /// Returns what the copies of a record have in common.
    pub(crate) fn id(&self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new();
        hasher
            .update(self.writer.as_bytes())
            .update(&self.record)
            .finalize()
            .into()
    }

    /// Returns the writer's time, for display.
    pub(crate) fn time_ms(&self) -> u64 {
        let d = &mut Decoder::new(&self.record);
        d.array().and_then(|_| d.u64()).and_then(|_| d.u64()).unwrap_or(0)
    }

    pub(crate) fn open(&self, group: GroupId) -> Result<Record, Invalid> {
        let message = [SIGN_CONTEXT, group.as_bytes(), &self.record].concat();
        VerifyingKey::from_bytes(self.writer.as_bytes())
            .and_then(|key| key.verify_strict(&message, &Signature::from_bytes(&self.signature)))
            .map_err(|_| Invalid)?;
        Record::decode(&self.record)
    }
}

pub(crate) fn encode_payload(records: &[Signed]) -> Vec<u8> {
    encode(|e| {
        e.array(records.len() as u64)?;
        for it in records {
            e.array(3)?
                .bytes(it.writer.as_bytes())?
                .bytes(&it.record)?
                .bytes(&it.signature)?;
        }
        Ok(())
    })
}

pub(crate) fn decode_payload(payload: &[u8]) -> Result<Vec<Signed>, Invalid> {
    list(&mut Decoder::new(payload), MAX_RECORDS, |d| {
        triple(d)?;
        let (writer, record, signature) = (DeviceId::new(fixed(d)?), d.bytes()?.to_vec(), fixed(d)?);
        Ok(Signed {
            writer,
            record,
            signature,
        })
    })
}

fn encode(write: impl FnOnce(&mut Encoder<Vec<u8>>) -> Encoded) -> Vec<u8> {
    let mut encoder = Encoder::new(Vec::new());
    write(&mut encoder).expect("writing to memory cannot fail");
    encoder.into_writer()
}

fn write_list<'a>(
    e: &mut Encoder<Vec<u8>>,
    mut list: impl ExactSizeIterator<Item = &'a [u8; 32]>,
) -> Encoded {
    e.array(list.len() as u64)?;
    list.try_for_each(|it| e.bytes(it).map(drop))
}

fn list<T>(
    d: &mut Decoder<'_>,
    limit: usize,
    read: impl Fn(&mut Decoder<'_>) -> Result<T, Invalid>,
) -> Result<Vec<T>, Invalid> {
    let len = d.array()?.filter(|len| *len <= limit as u64).ok_or(Invalid)?;
    (0..len).map(|_| read(d)).collect()
}

fn event(d: &mut Decoder<'_>) -> Result<SignedEvent, Invalid> {
    triple(d)?;
    Ok(SignedEvent {
        header: d.bytes()?.into(),
        signature: fixed(d)?,
        body: d.bytes()?.into(),
    })
}

fn triple(d: &mut Decoder<'_>) -> Result<(), Invalid> {
    (d.array()? == Some(3)).then_some(()).ok_or(Invalid)
}

fn fixed<const N: usize>(d: &mut Decoder<'_>) -> Result<[u8; N], Invalid> {
    d.bytes()?.try_into().map_err(|_| Invalid)
}
