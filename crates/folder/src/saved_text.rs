//! Text files as editors save them: UTF-8 with or without a byte-order mark, or UTF-16 from Windows.
//!
//! An encoding is converted only if it is certain. A Windows code page is not, so its bytes are reported as invalid UTF-8.

/// Returns a file's text as UTF-8 without a byte-order mark. Invalid text is left as bytes that are not UTF-8, so that the line
/// can be reported.
pub fn to_utf8(bytes: Vec<u8>) -> Vec<u8> {
    let mut text = match &bytes[..] {
        [0xef, 0xbb, 0xbf, text @ ..] => text.to_vec(),
        [0xff, 0xfe, text @ ..] => from_utf16(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => from_utf16(text, u16::from_be_bytes),
        // Text starts with a character and a NUL only in UTF-16 without a byte-order mark.
        [1..=255, 0, ..] => from_utf16(&bytes, u16::from_le_bytes),
        [0, 1..=255, ..] => from_utf16(&bytes, u16::from_be_bytes),
        _ => bytes,
    };
    // If the text contains no line feeds, carriage returns are its line ends.
    if !text.contains(&b'\n') {
        let ends = text.iter_mut().filter(|byte| **byte == b'\r');
        ends.for_each(|byte| *byte = b'\n');
    }
    text
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Vec<u8> {
    const NOT_UTF8: u8 = 0xff;
    let (units, rest) = bytes.as_chunks();
    let mut text = Vec::with_capacity(bytes.len());
    for character in char::decode_utf16(units.iter().copied().map(unit)) {
        match character {
            Ok(character) => text.extend(character.encode_utf8(&mut [0; 4]).bytes()),
            Err(_) => text.push(NOT_UTF8),
        }
    }
    text.extend(rest.iter().map(|_| NOT_UTF8));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        let text = "name = \"B\u{fc}ro \u{1f469}\"\r\n*.tmp\n";
        let marked = format!("\u{feff}{text}");
        let saved = [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(
                String::from_utf8(to_utf8(bytes.clone())).unwrap(),
                text,
                "{bytes:?}"
            );
        }
        assert_eq!(to_utf8(b"a\rb\r".to_vec()), b"a\nb\n");
        assert_eq!(to_utf8(b"Icon\r\r\nb\n".to_vec()), b"Icon\r\r\nb\n");
    }

    #[test]
    fn what_is_no_text_stays_none_in_its_line() {
        assert_eq!(to_utf8(b"a\nB\xfcro\n".to_vec()), b"a\nB\xfcro\n");
        let mut cut = utf16("\u{feff}a\nb", u16::to_le_bytes);
        cut.push(b'c');
        assert_eq!(to_utf8(cut), b"a\nb\xff");
        let half_a_pair = [0xff, 0xfe, b'a', 0, 0, 0xd8, b'\n', 0];
        assert_eq!(to_utf8(half_a_pair.to_vec()), b"a\xff\n");
        for short in [&b""[..], b"a", b"\0", b"\xff", b"\0\0"] {
            assert_eq!(to_utf8(short.to_vec()), short);
        }
    }
}
