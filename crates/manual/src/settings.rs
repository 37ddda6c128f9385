//! Renders the man page of a configuration file from the commented sample.

use std::path::{Path, PathBuf};

use clap_mangen::roff::{Roff, bold, roman};

use crate::page::{text, title};
use crate::{FORMATS, WriteError, prose, write_page};

/// A page about a configuration file in TOML whose comments explain the keys that follow them. A key behind a `#` without
/// a blank shows a default.
#[derive(Debug)]
pub struct SettingsPage {
    /// What the page is called.
    pub name: &'static str,
    /// What the file is, in a line.
    pub about: &'static str,
    /// Paragraphs of the description, and `Files:`.
    pub description: &'static str,
    /// The file's text.
    pub file: &'static str,
    /// Pages that it names.
    pub see_also: &'static str,
}

impl SettingsPage {
    /// Writes the page below a directory such as `/usr/share/man` and returns the file.
    ///
    /// # Errors
    /// [`WriteError`].
    pub fn write(&self, dir: &Path, version: &str) -> Result<PathBuf, WriteError> {
        write_page(dir, FORMATS, self.name, &self.page(version))
    }

    pub(crate) fn page(&self, version: &str) -> String {
        let mut roff = Roff::new();
        roff.control("SH", ["NAME"])
            .text([roman(format!("{} - {}", self.name, self.about))])
            .control("SH", ["DESCRIPTION"]);
        let description = prose::Prose::parse(self.description);
        for (number, paragraph) in description.description.iter().enumerate() {
            if number > 0 {
                roff.control("PP", []);
            }
            prose::paragraph(&mut roff, paragraph);
        }
        roff.control("SH", ["KEYS"]);
        keys(&mut roff, self.file);
        if let Some(lines) = description.section("FILES") {
            roff.control("SH", ["FILES"]);
            prose::paragraph(&mut roff, lines);
        }
        roff.control("SH", ["SEE ALSO"]).text([roman(self.see_also)]);
        title(self.name, FORMATS, version) + &text(&roff)
    }
}

/// Writes each section of the file with its keys, each with the comment before it.
fn keys(roff: &mut Roff, file: &str) {
    let mut comment: Vec<&str> = Vec::new();
    let mut in_section = false;
    for line in file.lines() {
        if line.starts_with('[') {
            roff.control("SS", [line]);
            in_section = true;
            comment.clear();
        } else if let Some(text) = line.strip_prefix("# ") {
            comment.push(text);
        } else if line.contains(" = ") && in_section {
            let key = line.trim_start_matches('#');
            roff.control("TP", []).text([bold(key)]);
            for text in comment.drain(..) {
                roff.text([roman(text)]);
            }
        }
    }
}
