//! Keeps the last log messages in memory, for the web UI.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};

const MAX_MESSAGES: usize = 500;
/// Longer messages are cut.
const MAX_BYTES: usize = 2_000;

#[derive(Debug, Default)]
pub(super) struct Recent(Mutex<VecDeque<String>>);

impl Recent {
    pub(super) fn messages(&self) -> Vec<String> {
        let messages = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        messages.iter().cloned().collect()
    }
}

impl Write for &Recent {
    /// Each call brings one whole message.
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(&message[..message.len().min(MAX_BYTES)]);
        let mut messages = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if messages.len() == MAX_MESSAGES {
            messages.pop_front();
        }
        messages.push_back(text.trim_end().to_owned());
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_beginnings_of_the_last_messages_are_kept() {
        let recent = Recent::default();
        for number in 0..=MAX_MESSAGES {
            let message = format!("{number} {}\n", "x".repeat(MAX_BYTES));
            (&recent).write_all(message.as_bytes()).unwrap();
        }
        let messages = recent.messages();
        assert_eq!((messages.len(), messages[0].len()), (MAX_MESSAGES, MAX_BYTES));
        assert!(messages[0].starts_with("1 x"));
    }
}
