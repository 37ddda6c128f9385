//! Writes results as text or JSON to stdout, messages to stderr, and asks questions. A closed pipe is no error.

pub(crate) mod confirm;

pub(crate) mod phrase;

use std::io::{self, BufRead, Write};
use std::time::Duration;

use p2p_sync_platform::ext::BorrowedFd;
use p2p_sync_platform::terminal::is_reader_gone;
use serde::Serialize;

use crate::exit::{Exit, Failure, Stop};
use crate::text::{layout, prose, to_json};

/// The time between two checks whether the output still has a reader, while nothing is written.
const READER_CHECK: Duration = Duration::from_millis(250);

/// The source of answers to questions.
pub(crate) struct Keyboard<'a> {
    pub(crate) reader: &'a mut dyn BufRead,
    pub(crate) is_terminal: bool,
}

/// The standard streams of a command.
pub(crate) struct Ui<'a> {
    pub(crate) input: Keyboard<'a>,
    /// Whether the command line has `--yes`, which each command declares itself.
    pub(crate) has_yes: bool,
    pub(crate) writer: &'a mut dyn Write,
    pub(crate) err: &'a mut dyn Write,
    pub(crate) json: bool,

    /// Whether `writer` is a terminal.
    pub(crate) is_terminal: bool,
    /// What `writer` writes to, if that can lose its reader.
    pub(crate) pipe: Option<BorrowedFd<'a>>,
}

impl Ui<'_> {
    /// Writes a result: as a line of JSON with `--json`, else as text.
    pub(crate) fn answer(
        &mut self,
        json: &impl Serialize,
        text: impl FnOnce() -> String,
    ) -> Result<(), Stop> {
        let mut out = if self.json {
            to_json(json)
                .map_err(|e| Failure::new(Exit::Software, "INTERNAL", format!("Cannot write JSON: {e}")))?
        } else {
            layout::wrap(&text(), self.width())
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

    /// Writes a warning to stderr.
    pub(crate) fn warn(&mut self, text: &str) {
        self.note(&format!("warning: {text}"));
    }

    /// Writes a message to stderr.
    pub(crate) fn note(&mut self, text: &str) {
        let text = layout::wrap(text, self.err_width());
        // There is nowhere to report a failure of stderr.
        let _ = writeln!(self.err, "{text}");
    }

    /// Returns the width of stderr if it is a terminal. Without `pipe`, the output is captured.
    pub(crate) fn err_width(&self) -> Option<usize> {
        self.pipe.and_then(|_| layout::terminal_width(std::io::stderr()))
    }

    /// Writes an error and its hints to stderr.
    pub(crate) fn failure(&mut self, failure: &Failure) {
        if self.json {
            let _ = writeln!(self.err, "{}", failure.to_json());
            return;
        }
        self.note(&format!("error: {}", prose(&failure.message)));
        for hint in failure.hint.iter().flat_map(|hint| hint.lines()) {
            self.note(&format!("  hint: {hint}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd as _;

    use super::*;

    #[test]
    fn a_closed_pipe_is_noticed_without_writing() {
        let (reader, mut writer) = io::pipe().unwrap();
        let fd = writer.try_clone().unwrap();
        let output = Ui {
            input: Keyboard {
                reader: &mut io::empty(),
                is_terminal: false,
            },
            has_yes: false,

            writer: &mut writer,
            err: &mut io::sink(),
            json: false,
            is_terminal: false,
            pipe: Some(fd.as_fd()),
        };
        assert!(!output.reader_gone());
        drop(reader);
        assert!(output.reader_gone());
    }
}
