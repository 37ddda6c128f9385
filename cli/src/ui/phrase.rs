//! Reads a recovery phrase from the user.

use std::io::{BufRead as _, Read as _};

use p2p_sync_proto::phrase::{self, WORDS};

use crate::exit::{Exit, Failure, Stop};
use crate::ui::Ui;
use crate::ui::confirm::ask_hidden;

/// Bytes of typed words that are read; 24 words have at most 215.
const MAX_TYPED: u64 = 4_096;

/// Reads a phrase: without showing it on a terminal, and elsewhere from all of the input.
pub(crate) fn read_phrase(ui: &mut Ui<'_>) -> Result<[u8; 32], Stop> {
    if ui.input.is_terminal {
        let is_complete = |text: &str| phrase::words(text).count() >= WORDS;
        return Ok(from_words(&ask_hidden(
            ui,
            "Recovery phrase (24 words, not shown): ",
            is_complete,
        )?)?);
    }
    let mut text = String::new();
    let mut reader = (&mut *ui.input.reader).take(MAX_TYPED);
    while reader.read_line(&mut text).map_err(|e| bad(&e.to_string()))? > 0 {}
    Ok(from_words(&text)?)
}

/// Reads the words of a secret.
pub(crate) fn from_words(text: &str) -> Result<[u8; 32], Failure> {
    phrase::read(text).map_err(|why| bad(&why))
}

fn bad(why: &str) -> Failure {
    let text = format!("Invalid recovery phrase: {why}");
    Failure::new(Exit::Data, "BAD_WORDS", text).hint("enter all 24 words in order")
}
