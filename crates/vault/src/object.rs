//! The container of all objects: a header, separately sealed parts, a padded body and a footer.

use p2p_sync_core::ids::GroupId;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};

use crate::keys::{DataKey, KeyId};
use crate::storage::{Kind, ObjectId, Storage};
use crate::{Error, Invalid};

const MAGIC: &[u8; 4] = b"p2pV";
const VERSION: u8 = 1;
pub(crate) const HEADER_LEN: usize = 54;
pub(crate) const TAG_LEN: usize = 16;
const FOOTER_LEN: usize = 4 + TAG_LEN;
pub(crate) const MAX_OBJECT: u64 = 32 << 20;
const MAX_PAYLOAD: usize = 16 << 20;
pub(crate) const COMPRESSION_LEVEL: i32 = 3;

/// The header of an object of this version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header(pub(crate) [u8; HEADER_LEN]);

impl Header {
    /// Reads the start of an object; `None` for a later version.
    pub(crate) fn read(bytes: &[u8], kind: Kind) -> Result<Option<Self>, Invalid> {
        let header = *bytes
            .first_chunk()
            .filter(|it| it.starts_with(MAGIC))
            .ok_or(Invalid)?;
        match header[4] {
            VERSION if header[5] == kind as u8 => Ok(Some(Self(header))),
            ..=VERSION => Err(Invalid),
            _ => Ok(None),
        }
    }

    pub(crate) fn key_id(&self) -> KeyId {
        std::array::from_fn(|at| self.0[6 + at])
    }
}

/// Seals and opens the parts of one object.
pub(crate) struct Cipher {
    header: Header,
    key: LessSafeKey,
}

impl Cipher {
    pub(crate) fn new(key: &DataKey, group: GroupId, header: Header) -> Self {
        let material = [&key.0[..], group.as_bytes(), &header.0].concat();
        let key = blake3::derive_key("p2p-sync vault 1 object key", &material);
        let key = UnboundKey::new(&CHACHA20_POLY1305, &key).expect("the key has 32 bytes");
        let key = LessSafeKey::new(key);
        Self { header, key }
    }

    fn nonce(offset: u64) -> Nonce {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&offset.to_be_bytes());
        Nonce::assume_unique_for_key(nonce)
    }

    /// Decrypts the part at an offset, in place.
    pub(crate) fn open<'a>(&self, offset: u64, part: &'a mut [u8]) -> Result<&'a [u8], Invalid> {
        let opened = self
            .key
            .open_in_place(Self::nonce(offset), Aad::from(self.header.0), part);
        Ok(opened.map_err(|_| Invalid)?)
    }

    /// Returns the payload of a whole object.
    pub(crate) fn payload(&self, object: &[u8]) -> Result<Vec<u8>, Invalid> {
        let footer_at = object.len().checked_sub(FOOTER_LEN).ok_or(Invalid)?;
        let len = length(self.open(footer_at as u64, &mut object[footer_at..].to_vec())?)?;
        let body_at = footer_at
            .checked_sub(len)
            .filter(|at| *at >= HEADER_LEN)
            .ok_or(Invalid)?;
        let mut body = object[body_at..footer_at].to_vec();
        let body = self.open(body_at as u64, &mut body)?;
        let len = length(body)?;
        decompress(
            &mut zstd::bulk::Decompressor::default(),
            body[4..].get(..len).ok_or(Invalid)?,
            MAX_PAYLOAD,
        )
    }
}

fn length(bytes: &[u8]) -> Result<usize, Invalid> {
    Ok(u32::from_be_bytes(*bytes.first_chunk().ok_or(Invalid)?) as usize)
}

/// Decompresses a frame that states a size of at most `limit`.
pub(crate) fn decompress(
    context: &mut zstd::bulk::Decompressor<'_>,
    frame: &[u8],
    limit: usize,
) -> Result<Vec<u8>, Invalid> {
    let size = zstd::zstd_safe::get_frame_content_size(frame).ok().flatten();
    let size = size.filter(|size| *size <= limit as u64).ok_or(Invalid)?;
    context.decompress(frame, size as usize).map_err(|_| Invalid)
}

/// An object that is being built. It only grows, so no nonce is used twice.
pub(crate) struct Sealer {
    pub(crate) cipher: Cipher,
    bytes: Vec<u8>,
}

impl Sealer {
    pub(crate) fn new(kind: Kind, key: &DataKey, group: GroupId, capacity: usize) -> Result<Self, Error> {
        let mut bytes = Vec::with_capacity(capacity);
        bytes.extend([&MAGIC[..], &[VERSION, kind as u8], &key.id(), &crate::random()?].concat());
        let header = Header(bytes[..].try_into().map_err(|_| Error::Seal)?);
        let cipher = Cipher::new(key, group, header);
        Ok(Self { cipher, bytes })
    }

    pub(crate) const fn header(&self) -> Header {
        self.cipher.header
    }

    pub(crate) const fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Appends bytes without encrypting them.
    pub(crate) fn append(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Appends a part, and returns its ciphertext.
    pub(crate) fn seal(&mut self, plain: &[u8]) -> Result<&[u8], Error> {
        let (at, Cipher { header, key }) = (self.bytes.len(), &self.cipher);
        self.bytes.extend_from_slice(plain);
        let tag = key.seal_in_place_separate_tag(
            Cipher::nonce(at as u64),
            Aad::from(header.0),
            &mut self.bytes[at..],
        );
        self.bytes
            .extend_from_slice(tag.map_err(|_| Error::Seal)?.as_ref());
        Ok(&self.bytes[at..])
    }

    /// Ends the object, and checks that its payload can be read back.
    pub(crate) fn finish(mut self, payload: &[u8]) -> Result<Vec<u8>, Error> {
        let frame = zstd::bulk::compress(payload, COMPRESSION_LEVEL).map_err(|_| Error::Seal)?;
        let prefixed = |len: usize| u32::try_from(len).map(u32::to_be_bytes).map_err(|_| Error::Seal);
        let mut body = [&prefixed(frame.len())?[..], &frame].concat();
        let unpadded = self.len() + body.len() + TAG_LEN + FOOTER_LEN;
        body.resize(body.len() + padme(unpadded) - unpadded, 0);
        let len = self.seal(&body)?.len();
        self.seal(&prefixed(len)?)?;
        let is_sound =
            self.len() as u64 <= MAX_OBJECT && self.cipher.payload(&self.bytes).as_deref() == Ok(payload);
        is_sound.then_some(self.bytes).ok_or(Error::Seal)
    }
}

/// Rounds a length up so that it reveals only O(log log length) bits (Nikitin et al., PETS 2019).
const fn padme(len: usize) -> usize {
    let exponent = len.ilog2();
    len.next_multiple_of(1 << (exponent - exponent.ilog2() - 1))
}

/// Reads a whole object of a listed size; `None` if it is oversized or unreadable. Its hash is not checked.
pub(crate) fn fetch(storage: &dyn Storage, id: ObjectId, size: u64) -> Result<Option<Vec<u8>>, Error> {
    match size {
        ..=MAX_OBJECT => storage.get(id, 0, size as usize),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_are_padded_by_padme() {
        assert_eq!(
            [100, 1000, 1025, (16 << 20) + 1].map(padme),
            [104, 1024, 1088, 33 << 19]
        );
    }
}
