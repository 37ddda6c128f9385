//! Represents the names of refs, which are bytes, as text. Bytes that are not UTF-8 become `\xNN`; git allows no backslash in
//! a ref's name. The [repair](super::repair) takes and returns this form, also inside `HEAD` and `packed-refs`.

use std::fmt::Write as _;

use data_encoding::HEXLOWER;

/// Returns bytes as text.
#[must_use]
pub fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text += &chunk.valid().replace('\\', r"\x5c");
        for byte in chunk.invalid() {
            let _ = write!(text, r"\x{byte:02x}");
        }
    }
    text
}

/// Reverses [`escape`].
#[must_use]
pub fn unescape(text: impl AsRef<[u8]>) -> Vec<u8> {
    let (mut text, mut bytes) = (text.as_ref(), Vec::new());
    while let Some((first, rest)) = text.split_first() {
        let digits = text.strip_prefix(br"\x").and_then(|rest| rest.get(..2));
        let byte = digits.and_then(|digits| HEXLOWER.decode(digits).ok()?.pop());
        // Other escapes are not ours, and could spell a slash.
        let byte = byte.filter(|byte| !byte.is_ascii() || *byte == b'\\');
        bytes.push(byte.unwrap_or(*first));
        text = if byte.is_some() { &text[4..] } else { rest };
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_comes_back() {
        for name in [&b"caf\xe9"[..], "café".as_bytes(), br"a\xe9\", b"\xc3\\\xff"] {
            assert_eq!(unescape(escape(name)), name);
        }
        assert_eq!(escape("café".as_bytes()), "café");
        assert_eq!(unescape(r"a\x2fb"), br"a\x2fb");
    }
}
