//! Decodes an untrusted image within limits, and encodes a smaller one.

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;

use std::io::Cursor;

use image::codecs::jpeg::JpegEncoder;
use image::codecs::png::PngEncoder;
use image::error::{LimitError, LimitErrorKind};
use image::metadata::Orientation;
use image::{DynamicImage, ImageDecoder as _, ImageError, ImageReader, Limits};

/// The largest decoded image: a colour photo of 34 megapixels.
const MAX_DECODED: u64 = 100 << 20;
/// The longest side of an image; decoders allocate by the row.
const MAX_SIDE: u32 = 20_000;
const JPEG_QUALITY: u8 = 80;

/// Returns the media type and the bytes of an upright copy whose sides are at most `side`.
pub(super) fn scale(bytes: &[u8], side: u32) -> Result<(&'static str, Vec<u8>), ImageError> {
    let mut limits = Limits::default();
    limits.max_alloc = Some(MAX_DECODED);
    (limits.max_image_width, limits.max_image_height) = (Some(MAX_SIDE), Some(MAX_SIDE));
    let mut reader = ImageReader::new(Cursor::new(bytes)).with_guessed_format()?;
    reader.limits(limits);
    // Only the header has been read so far.
    let mut decoder = reader.into_decoder()?;
    let (width, height) = decoder.dimensions();
    // The pixels are counted as colour pixels in any case, since a decoder's own buffers grow with them.
    if decoder
        .total_bytes()
        .max(3 * u64::from(width) * u64::from(height))
        > MAX_DECODED
    {
        return Err(ImageError::Limits(LimitError::from_kind(
            LimitErrorKind::InsufficientMemory,
        )));
    }
    let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    let mut image = DynamicImage::from_decoder(decoder)?;
    if width.max(height) > side {
        image = image.thumbnail(side, side);
    }
    image.apply_orientation(orientation);
    let mut encoded = Vec::new();
    let (media_type, written) = if image.has_alpha() {
        (
            "image/png",
            image.write_with_encoder(PngEncoder::new(&mut encoded)),
        )
    } else {
        let encoder = JpegEncoder::new_with_quality(&mut encoded, JPEG_QUALITY);
        ("image/jpeg", image.write_with_encoder(encoder))
    };
    written.map(|()| (media_type, encoded))
}
