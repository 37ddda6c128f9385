//! Formats values for a terminal or for JSON, and escapes untrusted text.

pub(crate) mod layout;
pub(crate) mod program;
pub(crate) mod when;

use std::fmt::Write as _;

pub(crate) use p2p_sync_proto::words::{counted, escape, number, short, size, span};
use p2p_sync_proto::words::{escape_line, is_unprintable};
use serde::{Serialize, Serializer};

/// Returns one line of JSON that is safe to show on a terminal; `serde_json` escapes only characters below U+0020.
pub(crate) fn to_json(value: &impl Serialize) -> serde_json::Result<String> {
    let raw = serde_json::to_string(value)?;
    let mut json = String::with_capacity(raw.len());
    for c in raw.chars() {
        if is_unprintable(c) {
            let _ = write!(json, "\\u{:04x}", u32::from(c));
        } else {
            json.push(c);
        }
    }
    Ok(json)
}

/// Returns bytes as hexadecimal digits.
pub(crate) fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

/// A path for JSON: readable, and exact beside it where it is not UTF-8.
#[derive(Debug, Serialize)]
pub(crate) struct JsonPath {
    path: String,
    path_hex: Option<String>,
}

impl JsonPath {
    pub(crate) fn new(bytes: &[u8]) -> Self {
        let path_hex = std::str::from_utf8(bytes).is_err().then(|| hex(bytes));
        Self {
            path: String::from_utf8_lossy(bytes).into_owned(),
            path_hex,
        }
    }
}

/// Serializes an empty string as null.
pub(crate) fn or_null<S: Serializer>(text: &str, to: S) -> Result<S::Ok, S::Error> {
    if text.is_empty() {
        to.serialize_none()
    } else {
        to.serialize_some(text)
    }
}

/// Prepares a message for display. Paths in it are already escaped, so backslashes are kept.
pub(crate) fn prose(message: &str) -> String {
    escape_line(message.as_bytes())
}

/// Quotes a path as one argument of a suggested command. A leading dash would be read as an option.
pub(crate) fn shell(bytes: &[u8]) -> String {
    let prefix = if bytes.starts_with(b"-") { "./" } else { "" };
    let text = format!("{prefix}{}", escape(bytes));
    shlex::try_quote(&text).map_or_else(|_| text.clone(), std::borrow::Cow::into_owned)
}

/// Reads what [`escape`] wrote; a `\` that does not begin `\xNN` stays.
pub(crate) fn unescape(text: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some((first, after)) = rest.split_first() {
        let hex = after
            .strip_prefix(b"x")
            .and_then(|a| a.get(..2))
            .and_then(|h| std::str::from_utf8(h).ok());
        let hex = hex.filter(|h| h.bytes().all(|b| b.is_ascii_hexdigit()));
        match hex.and_then(|h| u8::from_str_radix(h, 16).ok()) {
            Some(byte) if *first == b'\\' => {
                bytes.push(byte);
                rest = &after[3..];
            }
            _ => {
                bytes.push(*first);
                rest = after;
            }
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_bytes_are_escaped_and_read_back() {
        let bytes = b"caf\xc3\xa9 \x1b[31m\xff\\x41".to_vec();
        let text = escape(&bytes);
        assert_eq!(text, "caf\u{e9} \\x1b[31m\\xff\\x5cx41");
        assert_eq!(unescape(text.as_bytes()), bytes);
        assert_eq!(unescape(b"a\\b\\x"), b"a\\b\\x");
    }

    #[test]
    fn a_path_in_a_command_is_one_argument() {
        assert_eq!(shell(b"docs/plan.odt"), "docs/plan.odt");
        assert_eq!(shell(b"-dash.txt"), "./-dash.txt");
        assert_eq!(shell(b"my plan.odt"), "'my plan.odt'");
        assert_eq!(shell(b"a\xff"), r#""a\\xff""#);
    }

    #[test]
    fn messages_are_escaped_once() {
        assert_eq!(prose(&escape(b"no\\such")), "no\\x5csuch");
        assert_eq!(prose("a\x1b\n"), "a\\x1b\\x0a");
    }

    #[test]
    fn a_path_that_is_not_utf_8_has_its_bytes_beside_it() {
        let json = |bytes| serde_json::to_string(&JsonPath::new(bytes)).unwrap();
        assert_eq!(json(b"a"), r#"{"path":"a","path_hex":null}"#);
        assert_eq!(json(b"a\xff"), "{\"path\":\"a\u{fffd}\",\"path_hex\":\"61ff\"}");
    }

    #[test]
    fn numbers_sizes_and_spans_are_for_people() {
        assert_eq!(
            ["0", "999", "1,000", "12,345,678"],
            [0, 999, 1000, 12_345_678].map(number).each_ref().map(|s| &**s)
        );
        assert_eq!(size(1023), "1023 B");
        assert_eq!(size(1536), "1.5 KiB");
        assert_eq!(size(u64::MAX), "15.9 EiB");
        assert_eq!(
            [span(59), span(61), span(3_660), span(90_000)],
            ["59s", "1m 1s", "1h 1m", "1d 1h"]
        );
    }

    #[test]
    fn direction_overrides_and_c1_controls_are_escaped_without_loss() {
        let name = "a\u{202e}b\u{9b}c\u{2066}\u{2028}";
        let (text, json) = (escape(name.as_bytes()), to_json(&name).unwrap());
        assert!(text.is_ascii() && json.is_ascii(), "{text:?} {json:?}");
        assert_eq!(unescape(text.as_bytes()), name.as_bytes());
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), name);
    }
}
