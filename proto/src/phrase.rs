//! The recovery phrase: a 32-byte key as English BIP-39 words, whose checksum catches typos.

use bip39::{Language, Mnemonic};

use crate::words::{counted, listed};

/// The number of words in a phrase.
pub const WORDS: usize = 24;

/// Returns the words of a phrase, without the numbers that `recovery show` prints beside them.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split_whitespace()
        .filter(|word| word.trim_end_matches('.').parse::<u8>().is_err())
}

/// Returns the key that a phrase encodes.
///
/// # Errors
/// What is wrong with it, without any of its words.
pub fn read(text: &str) -> Result<[u8; 32], String> {
    let text = text.to_lowercase();
    let words: Vec<&str> = words(&text).collect();
    if words.len() != WORDS {
        let found = counted(words.len() as u64, "word", "words");
        return Err(format!("found {found}, expected {WORDS}"));
    }
    let unknown = words
        .iter()
        .position(|word| Language::English.find_word(word).is_none());
    if let Some(number) = unknown {
        return Err(format!("word {} is not in the word list", number + 1));
    }
    let read = Mnemonic::parse_in_normalized(Language::English, &words.join(" "));
    let (bytes, _) = read
        .map_err(|_| "a word is wrong or out of order")?
        .to_entropy_array();
    Ok(std::array::from_fn(|at| bytes[at]))
}

/// Says which other folders a reused phrase opens.
#[must_use]
pub fn reuse_text(folders: Vec<String>) -> String {
    match listed(folders) {
        Some(names) => format!("Its recovery phrase also opens {names}"),
        None => {
            "Its recovery phrase opens no other folder on this device; check that it is the one you meant"
                .to_owned()
        }
    }
}
