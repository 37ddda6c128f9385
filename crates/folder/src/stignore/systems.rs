//! Reads a line as Syncthing does on Linux, Windows and macOS. It ignores what it would on any of them.

use std::collections::BTreeSet;

use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};

use super::order::PatternLine;
use super::syntax;

/// The number of letters beyond ASCII for which all combinations of cases are listed. The rules fold ASCII themselves.
const MAX_FOLDED: usize = 2;

/// Parses a line that is no comment or directive. `escape` is the character that the file has set.
pub(super) fn parse(text: &str, escape: Option<char>, place: String) -> PatternLine {
    let mut line = syntax::parse(text, escape.unwrap_or('\\'), place);
    if !line.ignores && escape != Some('\\') && text.contains('\\') {
        line.note =
            Some("a backslash after ! is read as an escape; if it separates names, write /".to_owned());
    }
    if !line.ignores || text.len() > syntax::MAX_LENGTH {
        return line;
    }
    let mut readings = vec![(text.to_owned(), escape.unwrap_or('\\'))];
    // On Windows a backslash separates names, and `|` escapes.
    if escape != Some('\\') && text.contains(['\\', '|']) {
        readings.push((text.replace('\\', "/"), escape.unwrap_or('|')));
        let is_escaped = |rest: &str| rest.starts_with(['*', '?', '[', '{', '!']);
        if escape.is_none() && text.split('\\').skip(1).any(is_escaped) {
            let note =
                "a backslash separates names on Windows and escapes elsewhere, so both meanings are ignored";
            line.note.get_or_insert_with(|| note.to_owned());
        }
    }
    for (text, escape) in readings {
        for text in spellings(&text, &mut line.note) {
            let mut other = syntax::parse(&text, escape, String::new());
            // A reading that is invalid ignores nothing in Syncthing.
            if other.note.is_none() {
                other.globs.retain(|glob| !line.globs.contains(glob));
                line.globs.extend(other.globs);
            }
        }
    }
    line
}

/// Returns a text in other letter cases, each composed and decomposed.
fn spellings(text: &str, note: &mut Option<String>) -> BTreeSet<String> {
    let text = ComposingNormalizerBorrowed::new_nfc().normalize(text);
    let has_case = |c: &char| !c.is_ascii() && (c.is_lowercase() || c.is_uppercase());
    let count = text.chars().filter(has_case).count();
    // Each bit makes one letter a capital; the last bit stands for all further ones.
    let capitals: Vec<u8> = if text.contains("(?i)") {
        Vec::new()
    } else if count <= MAX_FOLDED {
        (0..1 << count).collect()
    } else {
        let why =
            "letters beyond ASCII match only as written, in lower case, in capitals or with a first capital";
        note.get_or_insert_with(|| why.to_owned());
        vec![0, 1, u8::MAX]
    };
    let spell = |capitals: u8| -> String {
        let mut bits = (0..).map(|index: usize| capitals >> index.min(7) & 1);
        let letters = text
            .chars()
            .map(|c| match has_case(&c).then(|| bits.next()).flatten() {
                None => c,
                Some(0) => c.to_lowercase().to_string().parse().unwrap_or(c),
                Some(_) => c.to_uppercase().to_string().parse().unwrap_or(c),
            });
        letters.collect()
    };
    let decompose = |text: &str| {
        DecomposingNormalizerBorrowed::new_nfd()
            .normalize(text)
            .into_owned()
    };
    let cases = capitals.into_iter().map(spell).chain([text.to_string()]);
    // In a class, a decomposed letter would be two members.
    cases
        .flat_map(|text| [(!text.contains('[')).then(|| decompose(&text)), Some(text)])
        .flatten()
        .collect()
}
