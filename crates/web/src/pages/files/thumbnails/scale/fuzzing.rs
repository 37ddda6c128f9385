//! Properties that hold for any image file (`fuzz/corpus/image`).

use super::scale;

/// Smaller than the seeds, so that they are scaled.
const SIDE: u32 = 8;

/// A thumbnail is a valid image of the stated type and the requested size.
pub(crate) fn check(bytes: &[u8]) {
    let Ok((media_type, encoded)) = scale(bytes, SIDE) else {
        return;
    };
    let format = image::ImageFormat::from_mime_type(media_type).expect("a known type");
    let thumbnail = image::load_from_memory_with_format(&encoded, format).expect("a valid image");
    assert!(thumbnail.width().max(thumbnail.height()) <= SIDE);
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("image", 20, check);
}
