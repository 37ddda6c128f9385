//! Natural order: case is ignored, and numbers compare by value.

/// Returns bytes that sort like the path in natural order. Paths that differ have different keys.
pub(super) fn key(path: &[u8]) -> Vec<u8> {
    let lower = match std::str::from_utf8(path) {
        Ok(text) => text.to_lowercase().into_bytes(),
        Err(_) => path.to_ascii_lowercase(),
    };
    let mut key = Vec::with_capacity(2 * path.len() + 8);
    let mut rest = &lower[..];
    while !rest.is_empty() {
        let (text, after) = split(rest, false);
        let (mut number, after) = split(after, true);
        key.extend_from_slice(text);
        if !number.is_empty() {
            while let [b'0', digits @ ..] = number {
                number = digits;
            }
            // A longer number is larger. A name has at most 255 bytes.
            key.push(b'0');
            key.push(u8::try_from(number.len()).unwrap_or(u8::MAX));
            key.extend_from_slice(number);
        }
        rest = after;
    }
    key.push(0);
    key.extend_from_slice(path);
    key
}

/// Splits after the leading digits, or after the leading other bytes.
fn split(bytes: &[u8], digits: bool) -> (&[u8], &[u8]) {
    let mut rest = bytes;
    while let [first, after @ ..] = rest
        && first.is_ascii_digit() == digits
    {
        rest = after;
    }
    bytes.split_at(bytes.len() - rest.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_compare_by_value_and_case_only_breaks_ties() {
        let ordered = [
            "0",
            "01",
            "1",
            "2",
            "10",
            "99999999999999999999999999",
            "A",
            "a",
            "a2.txt",
            "A10.txt",
            "a10b",
            "b",
            "\u{e4}1",
            "\u{c4}2",
        ];
        for pair in ordered.windows(2) {
            assert!(key(pair[0].as_bytes()) < key(pair[1].as_bytes()), "{pair:?}");
        }
        assert!(key(b"\xff2") < key(b"\xff10"));
    }
}
