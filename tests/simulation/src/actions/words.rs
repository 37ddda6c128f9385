//! The words of a step. Each is free of spaces, so that a step is one line of a plan.

use std::fmt::Write as _;
use std::str::FromStr;

use p2p_sync_core::rel_path::RelPath;

/// Writes bytes as a word: `~` for a space, and `%XX` for what is not printable or has a meaning in steps.
pub(crate) fn escape(bytes: &[u8]) -> String {
    let mut word = String::new();
    for byte in bytes {
        match byte {
            b' ' => word.push('~'),
            _ if byte.is_ascii_graphic() && !b"~%#@&".contains(byte) => word.push(char::from(*byte)),
            _ => write!(word, "%{byte:02x}").expect("writing to a string"),
        }
    }
    word
}

/// The inverse of [`escape`].
pub(crate) fn unescape(word: &str) -> Result<Vec<u8>, String> {
    let (mut bytes, mut rest) = (Vec::new(), word.as_bytes());
    while let Some((byte, tail)) = rest.split_first() {
        rest = tail;
        bytes.push(match byte {
            b'~' => b' ',
            b'%' => {
                let digits = rest.split_off(..2).and_then(|it| str::from_utf8(it).ok());
                let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
                byte.ok_or_else(|| format!("{word:?} has an invalid escape"))?
            }
            byte => *byte,
        });
    }
    Ok(bytes)
}

pub(crate) fn path(word: &str) -> Result<RelPath, String> {
    RelPath::parse(unescape(word)?).map_err(|error| format!("{word:?}: {error}"))
}

/// Reads a file's content, which starts with `=` so that it can be empty.
pub(crate) fn content(word: &str) -> Result<Vec<u8>, String> {
    unescape(
        word.strip_prefix('=')
            .ok_or_else(|| format!("{word:?} lacks its ="))?,
    )
}

pub(crate) fn mode(word: &str) -> Result<u32, String> {
    u32::from_str_radix(word, 8).map_err(|_| format!("{word:?} is not a mode"))
}

pub(crate) fn number<T: FromStr>(word: &str) -> Result<T, String> {
    word.parse().map_err(|_| format!("{word:?} is not a number"))
}

/// Returns the word that follows `name`.
pub(crate) fn option<'w>(words: &[&'w str], name: &str) -> Option<&'w str> {
    words.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1])
}

/// Returns ` NAME` if a flag is set.
pub(crate) fn flag(name: &str, is_set: bool) -> String {
    if is_set { format!(" {name}") } else { String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_survives_in_one_word() {
        let all: Vec<u8> = (0..=255).collect();
        let word = escape(&all);
        assert_eq!(word.split_whitespace().count(), 1);
        assert_eq!(unescape(&word), Ok(all));
        assert!(unescape("a%2").is_err() && unescape("%zz").is_err());
    }
}
