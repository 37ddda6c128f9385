//! Text files as editors save them: UTF-8, or UTF-16 with a byte-order mark.

/// Returns a file's text as UTF-8 without a byte-order mark. A file that does not decode is returned as it is, so that the
/// faulty line can be reported and rewriting the file loses nothing.
pub fn to_utf8(bytes: Vec<u8>) -> Vec<u8> {
    match encoding_rs::UTF_8.decode(&bytes) {
        (_, _, true) => bytes,
        (text, ..) => text.into_owned().into_bytes(),
    }
}
