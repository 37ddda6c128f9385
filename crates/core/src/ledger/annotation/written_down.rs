//! The annotation by which a recovery phrase's creator records that it was written down: `[41, key bstr32]`.

use super::Annotation;
use crate::encoding::{Decoder, Encoder, ShapeError, bytes_of, infallible};
use crate::ids::DeviceId;

/// The public key of the phrase. It counts only in an admin event of the device that created that key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WrittenDown(pub(crate) DeviceId);

impl Annotation for WrittenDown {
    const TAG: u64 = 41;
    const FIELDS: u64 = 1;

    fn write(&self, e: &mut Encoder<'_>) {
        infallible(e.bytes(self.0.as_bytes()));
    }

    fn read(d: &mut Decoder<'_>) -> Result<Self, ShapeError> {
        Ok(Self(DeviceId::new(bytes_of(d)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let record = WrittenDown(DeviceId::new([7; 32]));
        let bytes = [&b"\x82\x18\x29\x58\x20"[..], &[7; 32]].concat();
        assert_eq!(
            (WrittenDown::decode(&bytes), record.encode()),
            (Some(record), bytes)
        );
    }
}
