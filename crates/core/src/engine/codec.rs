//! The CBOR codec of the records that only this device reads. Signed data has its own, stricter encoding in `ledger`.
//!
//! A record declares its layout once, as a type, from which both directions follow:
//!
//! | type | encoding |
//! |---|---|
//! | tuple | an array |
//! | struct declared with [`fields`] | its fields, spliced into the enclosing array |
//! | `Vec`, `BTreeSet` | an array, in which each struct gets an array of its own |
//! | `BTreeMap` | an array of `(key, value)` tuples |
//! | `Option` | `null` or the value |
//! | [`Format`] | a version number, which must match |
//!
//! Every record has a test with its bytes (docs/internals/formats.md).

mod values;

use std::collections::{BTreeMap, BTreeSet};

use crate::encoding::{self, Decoder, Encoder, ShapeError, array_len, array_of, infallible, optional};

/// A part of a record.
pub(super) trait Field: Sized {
    /// The number of array elements that it takes.
    const LEN: u64 = 1;

    fn write(&self, e: &mut Encoder<'_>);

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError>;
}

pub(super) fn encode<T: Field>(record: &T) -> Vec<u8> {
    encoding::to_vec(|e| write_one(record, e))
}

pub(super) fn decode<T: Field>(bytes: &[u8]) -> Result<T, ShapeError> {
    read_one(&mut Decoder::new(bytes))
}

/// Encodes a record that is also kept outside the store, followed by its BLAKE3 hash.
pub(super) fn encode_checked<T: Field>(record: &T) -> Vec<u8> {
    let mut bytes = encode(record);
    let checksum = blake3::hash(&bytes);
    bytes.extend(checksum.as_bytes());
    bytes
}

pub(super) fn decode_checked<T: Field>(bytes: &[u8]) -> Result<T, ShapeError> {
    match bytes.split_last_chunk() {
        Some((body, checksum)) if blake3::hash(body).as_bytes() == checksum => decode(body),
        _ => Err(ShapeError::new()),
    }
}

/// Writes a value as a single array element.
fn write_one<T: Field>(value: &T, e: &mut Encoder<'_>) {
    if T::LEN != 1 {
        infallible(e.array(T::LEN));
    }
    value.write(e);
}

fn read_one<T: Field>(d: &mut Decoder<'_>) -> Result<T, ShapeError> {
    if T::LEN != 1 {
        array_of(d, T::LEN)?;
    }
    T::read(d)
}

fn read_all<T: Field, C: FromIterator<T>>(d: &mut Decoder<'_>) -> Result<C, ShapeError> {
    (0..array_len(d)?).map(|_| read_one(d)).collect()
}

/// The version of a record. Those from `OLDEST` on have the same layout, and are read too.
pub(super) struct Format<const CURRENT: u64, const OLDEST: u64 = CURRENT>;

impl<const CURRENT: u64, const OLDEST: u64> Field for Format<CURRENT, OLDEST> {
    fn write(&self, e: &mut Encoder<'_>) {
        CURRENT.write(e);
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        let is_known = (OLDEST..=CURRENT).contains(&d.u64()?);
        is_known.then_some(Self).ok_or_else(ShapeError::new)
    }
}

impl<T: Field> Field for Option<T> {
    fn write(&self, e: &mut Encoder<'_>) {
        match self {
            Some(value) => write_one(value, e),
            None => infallible(e.null()),
        }
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        optional(d, read_one)
    }
}

impl<T: Field> Field for Vec<T> {
    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.array(self.len() as u64));
        self.iter().for_each(|value| write_one(value, e));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        read_all(d)
    }
}

impl<T: Field + Ord> Field for BTreeSet<T> {
    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.array(self.len() as u64));
        self.iter().for_each(|value| write_one(value, e));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        read_all(d)
    }
}

impl<K: Field + Ord, V: Field> Field for BTreeMap<K, V> {
    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.array(self.len() as u64));
        for (key, value) in self {
            infallible(e.array(K::LEN + V::LEN));
            key.write(e);
            value.write(e);
        }
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        read_all::<(K, V), _>(d)
    }
}

macro_rules! tuple {
    ($($ty:ident $index:tt),+) => {
        impl<$($ty: Field),+> Field for ($($ty,)+) {
            fn write(&self, e: &mut Encoder<'_>) {
                infallible(e.array(0 $(+ $ty::LEN)+));
                $(self.$index.write(e);)+
            }

            fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
                array_of(d, 0 $(+ $ty::LEN)+)?;
                Ok(($($ty::read(d)?,)+))
            }
        }
    };
}

tuple!(A 0, B 1);
tuple!(A 0, B 1, C 2);
tuple!(A 0, B 1, C 2, D 3);
tuple!(A 0, B 1, C 2, D 3, E 4);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5);
tuple!(A 0, B 1, C 2, D 3, E 4, F 5, G 6);

/// Stores the fields of a struct in the given order. Those after a semicolon are not stored, and are read as their defaults.
macro_rules! fields {
    ($name:ty { $($field:ident: $ty:ty),+ $(; $($unstored:ident),+)? }) => {
        impl $crate::engine::codec::Field for $name {
            const LEN: u64 = 0 $(+ <$ty as $crate::engine::codec::Field>::LEN)+;

            fn write(&self, e: &mut $crate::encoding::Encoder<'_>) {
                $(<$ty as $crate::engine::codec::Field>::write(&self.$field, e);)+
            }

            fn read(d: &mut $crate::encoding::Decoder<'_>) -> Result<Self, $crate::encoding::ShapeError> {
                Ok(Self {
                    $($field: $crate::engine::codec::Field::read(d)?,)+
                    $($($unstored: Default::default(),)+)?
                })
            }
        }
    };
}

/// Stores the variants of an enum as the given numbers.
macro_rules! numbered {
    ($name:ty { $($variant:ident = $number:literal),+ }) => {
        impl $crate::engine::codec::Field for $name {
            fn write(&self, e: &mut $crate::encoding::Encoder<'_>) {
                let number: u64 = match self { $(Self::$variant => $number,)+ };
                $crate::engine::codec::Field::write(&number, e);
            }

            fn read(d: &mut $crate::encoding::Decoder<'_>) -> Result<Self, $crate::encoding::ShapeError> {
                match d.u64()? {
                    $($number => Ok(Self::$variant),)+
                    _ => Err($crate::encoding::ShapeError::new()),
                }
            }
        }
    };
}

pub(super) use {fields, numbered};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lock::Token;
    use crate::rel_path::RelPath;

    #[test]
    fn a_struct_is_spliced_into_a_tuple_and_wrapped_elsewhere() {
        let token = Token { epoch: 1, n: 2 };
        let record = (token, vec![token], Some(token), BTreeMap::from([(7_u64, token)]));
        let bytes = b"\x85\x01\x02\x81\x82\x01\x02\x82\x01\x02\x81\x83\x07\x01\x02";
        assert_eq!(encode(&record), bytes);
        assert_eq!(decode(bytes).ok(), Some(record));
    }

    #[test]
    fn a_wrong_version_or_length_is_an_error() {
        let reads = |bytes: &[u8]| decode::<(Format<2>, Vec<u64>)>(bytes).is_ok();
        assert!(reads(b"\x82\x02\x80"));
        assert!(!reads(b"\x82\x01\x80") && !reads(b"\x82\x03\x80") && !reads(b"\x83\x02\x80\x00"));
        assert!(!reads(b"\x82\x02\x9b\xff\xff\xff\xff\xff\xff\xff\xff\x00"));
    }

    #[test]
    fn a_path_that_no_event_may_contain_is_read_back() {
        let path = RelPath::parse(".p2p-sync/a").unwrap();
        assert_eq!(decode(&encode(&path)).ok(), Some(path));
    }
}
