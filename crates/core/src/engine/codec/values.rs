//! The encodings of the values that records consist of.

use std::sync::Arc;
use std::time::Duration;

use super::{Field, fields};
use crate::encoding::{Decoder, Encoder, ShapeError, bytes_of, infallible};
use crate::ids::{ContentHash, DeviceId, Dot, EventId, GroupId, ShortId};
use crate::ledger::{Annotation, Item, read_dot, write_dot};
use crate::lock::{Resource, Token};
use crate::rel_path::RelPath;
use crate::time::Hlc;

macro_rules! value {
    ($($ty:ty),+: |$value:ident, $e:ident| $write:expr, |$d:ident| $read:expr) => {$(
        impl Field for $ty {
            fn write(&self, $e: &mut Encoder<'_>) {
                let $value = self;
                infallible($write);
            }

            fn read($d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
                $read.map_err(|_| ShapeError::new())
            }
        }
    )+};
}

value!(bool, u32, u64, i64, String: |value, e| e.encode(value), |d| d.decode());
value!([u8; 32], [u8; 64]: |bytes, e| e.bytes(bytes), |d| bytes_of(d));
value!(Arc<[u8]>: |bytes, e| e.bytes(bytes), |d| d.bytes().map(Self::from));
value!(ContentHash, DeviceId, EventId, GroupId, ShortId: |id, e| e.bytes(id.as_bytes()), |d| bytes_of(d).map(Self::new));
value!(RelPath: |path, e| e.bytes(path.as_bytes()), |d| Self::parse(d.bytes()?));
value!(Resource: |resource, e| e.bytes(&resource.to_bytes()), |d| Self::parse(d.bytes()?));
value!(Item: |item, e| e.bytes(&item.to_bytes()), |d| Self::from_bytes(d.bytes()?));
value!(Hlc: |time, e| e.u64(time.bits()), |d| d.u64().map(Self::from_bits));
value!(Duration: |time, e| e.u64(time.as_millis().try_into().unwrap_or(u64::MAX)), |d| d.u64().map(Self::from_millis));

fields! { Token { epoch: u64, n: u64 } }

impl Field for Dot {
    fn write(&self, e: &mut Encoder<'_>) {
        write_dot(e, self);
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        read_dot(d)
    }
}

/// An annotation has the fields that it has in an event, without its tag.
impl<A: Annotation> Field for A {
    const LEN: u64 = A::FIELDS;

    fn write(&self, e: &mut Encoder<'_>) {
        Annotation::write(self, e);
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Annotation::read(d)
    }
}
