//! Converts the text after the options in `--help` to man page sections.
//!
//! Blank lines separate paragraphs. One that begins with `Examples:`, `Exit codes:`, `Files:` or
//! `Environment:` is a section of its own; the others belong to the description. In a paragraph a line like
//! `word  what it means` is a list entry, and other indented lines are shown verbatim.

use clap_mangen::roff::{Roff, bold, roman};

/// The beginnings of sections, and their titles in a manual.
const SECTIONS: [(&str, &str); 5] = [
    ("Examples:", "EXAMPLES"),
    ("Example:", "EXAMPLES"),
    ("Exit codes:", "EXIT STATUS"),
    ("Files:", "FILES"),
    ("Environment:", "ENVIRONMENT"),
];

/// The parts of a help text.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Prose<'a> {
    /// Paragraphs of the description.
    pub(crate) description: Vec<Vec<&'a str>>,
    sections: Vec<(&'static str, Vec<&'a str>)>,
}

impl<'a> Prose<'a> {
    pub(crate) fn parse(text: &'a str) -> Self {
        let mut prose = Self::default();
        let lines: Vec<&str> = text.lines().collect();
        for paragraph in lines.split(|line| line.trim().is_empty()) {
            let Some((first, rest)) = paragraph.split_first() else {
                continue;
            };
            match SECTIONS.iter().find(|(word, _)| word == first) {
                Some((_, name)) => prose.sections.push((name, rest.to_vec())),
                None => prose.description.push(paragraph.to_vec()),
            }
        }
        prose
    }

    pub(crate) fn section(&self, name: &str) -> Option<&[&'a str]> {
        let found = self.sections.iter().find(|(known, _)| *known == name);
        found.map(|(_, lines)| lines.as_slice())
    }
}

/// Writes lines as they are: commands to type.
pub(crate) fn literal(roff: &mut Roff, lines: &[&str]) {
    roff.control("RS", ["4"]).control("nf", []);
    for line in lines {
        roff.text([roman(line.trim())]);
    }
    roff.control("fi", []).control("RE", []);
}

/// Writes a paragraph: text, entries of a list, lines as they are.
pub(crate) fn paragraph(roff: &mut Roff, lines: &[&str]) {
    let mut rest = lines;
    let mut in_list = false;
    while let Some(line) = rest.first() {
        if let Some((word, meaning)) = entry(line) {
            roff.control("TP", []).text([bold(word)]).text([roman(meaning)]);
            in_list = true;
            rest = &rest[1..];
        } else if line.starts_with(' ') {
            let end = rest
                .iter()
                .position(|l| !l.starts_with(' ') || entry(l).is_some());
            let (shown, after) = rest.split_at(end.unwrap_or(rest.len()));
            literal(roff, shown);
            rest = after;
        } else {
            if std::mem::take(&mut in_list) {
                roff.control("PP", []);
            }
            roff.text([roman(*line)]);
            rest = &rest[1..];
        }
    }
}

/// Returns the two parts of `word  what it means`.
fn entry(line: &str) -> Option<(&str, &str)> {
    let (word, meaning) = line.trim_start().split_once("  ")?;
    Some((word, meaning.trim_start()))
}
