//! Query strings and form fields. Values are bytes, like paths.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

/// Everything but the slash and the unreserved characters of a URL.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'/');

/// Names and values.
#[derive(Debug, Clone, Default)]
pub(crate) struct Query(Vec<(Vec<u8>, Vec<u8>)>);

impl Query {
    /// Returns a field with a path on the daemon's machine, in which a leading `~/` is the home directory of its user.
    pub(crate) fn local_path(&self, name: &str) -> Vec<u8> {
        let path = self.get(name).unwrap_or_default().trim_ascii();
        match (path.strip_prefix(b"~/"), directories::BaseDirs::new()) {
            (Some(rest), Some(dirs)) => [dirs.home_dir().as_os_str().as_encoded_bytes(), b"/", rest].concat(),
            _ => path.to_vec(),
        }
    }

    /// Reads `name=value&name=value`, with `%NN` for any byte and `+` for a space.
    pub(crate) fn parse(text: &[u8]) -> Self {
        let decode = |part: &[u8]| -> Vec<u8> {
            let spaced: Vec<u8> = part.iter().map(|b| if *b == b'+' { b' ' } else { *b }).collect();
            percent_decode(&spaced).collect()
        };
        let fields = text.split(|b| *b == b'&').filter(|field| !field.is_empty());
        Self(
            fields
                .map(|field| {
                    let mut parts = field.splitn(2, |b| *b == b'=');
                    let mut next = || decode(parts.next().unwrap_or_default());
                    (next(), next())
                })
                .collect(),
        )
    }

    /// Returns a value; `None` if there is none.
    pub(crate) fn get(&self, name: &str) -> Option<&[u8]> {
        let mut fields = self.0.iter();
        fields.find_map(|(key, value)| (key == name.as_bytes()).then_some(value.as_slice()))
    }

    /// Returns a copy in which a field has this value.
    pub(crate) fn with(&self, name: &str, value: &str) -> Self {
        let others = self.0.iter().filter(|(key, _)| key != name.as_bytes());
        Self(others.cloned().chain([(name.into(), value.into())]).collect())
    }

    pub(crate) fn fields(&self) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
        self.0
            .iter()
            .map(|(name, value)| (String::from_utf8_lossy(name), String::from_utf8_lossy(value)))
    }

    pub(crate) fn all(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        self.0
            .iter()
            .filter(move |(key, _)| key == name.as_bytes())
            .map(|(_, value)| value.as_slice())
    }

    /// Returns a value as text without spaces at its ends; empty if there is none.
    pub(crate) fn text(&self, name: &str) -> String {
        String::from_utf8_lossy(self.get(name).unwrap_or_default())
            .trim()
            .to_owned()
    }

    /// Returns a number; 0 if there is none.
    pub(crate) fn number(&self, name: &str) -> u32 {
        self.text(name).parse().unwrap_or(0)
    }
}

/// Returns an address with a value in it, whatever its bytes.
pub(crate) fn link(to: &str, name: &str, value: &[u8]) -> String {
    let sign = if to.contains('?') { '&' } else { '?' };
    format!("{to}{sign}{name}={}", encoded(value))
}

/// Returns bytes as letters, digits and percent signs that stand for themselves in addresses and headers.
pub(crate) fn encoded(value: &[u8]) -> String {
    percent_encode(value, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bytes_come_back_from_an_address() {
        let path = b"a b+c&d=e%\xff\"<\n/f";
        let address = link(&link("/file", "path", path), "version", b"3f-1");
        let (start, query) = address.split_once('?').unwrap();
        assert_eq!(start, "/file");
        let query = Query::parse(query.as_bytes());
        assert_eq!(query.get("path"), Some(&path[..]));
        assert_eq!(query.text("version"), "3f-1");
        assert_eq!((query.get("none"), query.number("path")), (None, 0));
        assert_eq!(Query::parse(b"a=1+2&&b").text("a"), "1 2");
    }
}
