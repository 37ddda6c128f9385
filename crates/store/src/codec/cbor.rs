//! The CBOR items that all blobs are made of.

use std::convert::Infallible;

use minicbor::data::Type;
use p2p_sync_core::ids::{Dot, ShortId};
use p2p_sync_core::rel_path::RelPath;

use super::{CodecError, FORMAT};

/// Elements for which memory is reserved by the length field alone; longer lists grow as they are read.
const MAX_TRUSTED_LEN: u64 = 64;

/// Writes the items of one blob.
pub(super) struct Writer(minicbor::Encoder<Vec<u8>>);

impl Writer {
    pub(super) fn new() -> Self {
        Self(minicbor::Encoder::new(Vec::from([FORMAT])))
    }

    pub(super) fn without_format() -> Self {
        Self(minicbor::Encoder::new(Vec::new()))
    }

    pub(super) fn finish(self) -> Vec<u8> {
        self.0.into_writer()
    }

    pub(super) fn uint(&mut self, value: u64) {
        infallible(self.0.u64(value));
    }

    pub(super) fn int(&mut self, value: i64) {
        infallible(self.0.i64(value));
    }

    pub(super) fn bytes(&mut self, value: &[u8]) {
        infallible(self.0.bytes(value));
    }

    pub(super) fn null(&mut self) {
        infallible(self.0.null());
    }

    pub(super) fn array(&mut self, len: usize) {
        infallible(self.0.array(len as u64));
    }

    pub(super) fn dot(&mut self, dot: Dot) {
        self.bytes(dot.device.as_bytes());
        self.uint(dot.seq);
        self.uint(dot.item.into());
    }

    pub(super) fn dots(&mut self, dots: &[Dot]) {
        self.array(dots.len());
        dots.iter().for_each(|dot| self.dot(*dot));
    }
}

fn infallible<T>(result: Result<T, minicbor::encode::Error<Infallible>>) {
    debug_assert!(result.is_ok(), "writing CBOR to memory cannot fail");
}

/// Reads the items of one blob.
pub(super) struct Reader<'b>(minicbor::Decoder<'b>);

impl<'b> Reader<'b> {
    pub(super) fn new(bytes: &'b [u8]) -> Result<Self, CodecError> {
        match bytes.split_first() {
            Some((&FORMAT, items)) => Ok(Self(minicbor::Decoder::new(items))),
            _ => Err(CodecError::Format),
        }
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.0.position() == self.0.input().len()
    }

    pub(super) fn end<T>(&self, value: T) -> Result<T, CodecError> {
        if self.is_at_end() {
            Ok(value)
        } else {
            Err(CodecError::Shape)
        }
    }

    pub(super) fn uint(&mut self) -> Result<u64, CodecError> {
        Ok(self.0.u64()?)
    }

    pub(super) fn u32(&mut self) -> Result<u32, CodecError> {
        Ok(self.0.u32()?)
    }

    pub(super) fn int(&mut self) -> Result<i64, CodecError> {
        Ok(self.0.i64()?)
    }

    pub(super) fn bytes(&mut self) -> Result<&'b [u8], CodecError> {
        Ok(self.0.bytes()?)
    }

    /// Reads the header of an array of known length.
    pub(super) fn array(&mut self) -> Result<u64, CodecError> {
        self.0.array()?.ok_or(CodecError::Shape)
    }

    pub(super) fn fixed<const N: usize>(&mut self) -> Result<[u8; N], CodecError> {
        self.bytes()?.try_into().map_err(|_| CodecError::Shape)
    }

    pub(super) fn path(&mut self) -> Result<RelPath, CodecError> {
        Ok(RelPath::parse(self.bytes()?)?)
    }

    pub(super) fn optional<T>(
        &mut self,
        item: impl FnOnce(&mut Self) -> Result<T, CodecError>,
    ) -> Result<Option<T>, CodecError> {
        if self.0.datatype()? == Type::Null {
            self.0.null()?;
            return Ok(None);
        }
        item(self).map(Some)
    }

    pub(super) fn list<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T, CodecError>,
    ) -> Result<Vec<T>, CodecError> {
        let len = self.array()?;
        let mut list = Vec::with_capacity(len.min(MAX_TRUSTED_LEN) as usize);
        for _ in 0..len {
            list.push(item(self)?);
        }
        Ok(list)
    }

    pub(super) fn flags(&mut self, known: u64) -> Result<u64, CodecError> {
        let flags = self.uint()?;
        if flags & !known == 0 {
            Ok(flags)
        } else {
            Err(CodecError::Shape)
        }
    }

    pub(super) fn dot(&mut self) -> Result<Dot, CodecError> {
        Ok(Dot {
            device: ShortId::new(self.fixed()?),
            seq: self.uint()?,
            item: self.u32()?,
        })
    }
}
