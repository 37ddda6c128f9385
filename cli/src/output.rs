//! Writes results as text or JSON, escapes untrusted text, and handles closed pipes.

use std::fmt::Write as _;
use std::io::{self, Write};
use std::time::Duration;

use p2p_sync_platform::ext::BorrowedFd;
use p2p_sync_platform::terminal::is_reader_gone;
pub(crate) use p2p_sync_proto::words::{counted, escape, number, short, size, span};
use p2p_sync_proto::words::{escape_line, is_unprintable};
use serde::{Serialize, Serializer};

use crate::exit::{Exit, Failure};
pub(crate) use crate::layout::table;
use crate::{layout, when};

/// The time between two checks whether the output still has a reader, while nothing is written.
const READER_CHECK: Duration = Duration::from_millis(250);

/// Where a command's answer goes.
pub(crate) struct Output<'a> {
    pub(crate) writer: &'a mut dyn Write,
    pub(crate) json: bool,
    /// The folder that suggested commands must name.
    pub(crate) folder: Option<String>,
    /// Whether it is a terminal.
    pub(crate) is_terminal: bool,
    /// What `writer` writes to, if that can lose its reader.
    pub(crate) pipe: Option<BorrowedFd<'a>>,
}

/// Why a command ended early.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The reader has seen enough; that is success.
    ReaderGone,
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<tonic::Status> for Stop {
    fn from(status: tonic::Status) -> Self {
        Self::Failed(status.into())
    }
}

impl Output<'_> {
    /// Writes the one that was asked for: a line of JSON or text.
    pub(crate) fn answer(
        &mut self,
        json: &impl Serialize,
        text: impl FnOnce() -> String,
    ) -> Result<(), Stop> {
        let mut out = if self.json {
            to_json(json)
                .map_err(|e| Failure::new(Exit::Software, "INTERNAL", format!("Cannot write JSON: {e}")))?
        } else {
            layout::wrap(
                &crate::hints::with_folder(&text(), self.folder.as_deref()),
                self.width(),
            )
        };
        if !out.ends_with('\n') {
            out.push('\n');
        }
        self.bytes(out.as_bytes())
    }

    /// Returns the width of the terminal. Piped output is not wrapped, so that `grep` finds whole messages.
    pub(crate) fn width(&self) -> Option<usize> {
        self.pipe.and_then(layout::terminal_width)
    }

    /// Returns whether the reader has closed the pipe, without writing: `watch | head -1` must end though nothing
    /// more happens.
    pub(crate) fn reader_gone(&self) -> bool {
        self.pipe.as_ref().is_some_and(is_reader_gone)
    }

    /// Returns the next message of a stream; fails with [`Stop::ReaderGone`] once the output has no reader.
    pub(crate) async fn next<T>(&self, stream: &mut tonic::Streaming<T>) -> Result<Option<T>, Stop> {
        loop {
            tokio::select! {
                message = stream.message() => return Ok(message?),
                () = tokio::time::sleep(READER_CHECK) => {
                    if self.reader_gone() {
                        return Err(Stop::ReaderGone);
                    }
                }
            }
        }
    }

    /// Writes bytes as they are.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result<(), Stop> {
        let result = self.writer.write_all(bytes).and_then(|()| self.writer.flush());
        result.map_err(|e| match e.kind() {
            io::ErrorKind::BrokenPipe => Stop::ReaderGone,
            _ => Failure::new(Exit::Software, "IO", format!("Cannot write the output: {e}")).into(),
        })
    }
}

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
    when::localize(&escape_line(message.as_bytes()))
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
    use std::os::fd::AsFd as _;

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
    fn a_closed_pipe_is_noticed_without_writing() {
        let (reader, mut writer) = io::pipe().unwrap();
        let fd = writer.try_clone().unwrap();
        let output = Output {
            folder: None,
            writer: &mut writer,
            json: false,
            is_terminal: false,
            pipe: Some(fd.as_fd()),
        };
        assert!(!output.reader_gone());
        drop(reader);
        assert!(output.reader_gone());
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
