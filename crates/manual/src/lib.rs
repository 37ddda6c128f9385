//! Generates man pages, a Markdown reference and shell completions from a program's clap definition.
//!
//! The text of `--help` after the options becomes sections of the page (`prose`), so the two always
//! agree.

mod page;
mod prose;
mod reference;
mod settings;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Command;
pub use clap_complete::Shell;

pub use reference::markdown;
pub use settings::SettingsPage;

/// The text of `--version`: the version, and the commit if it is known. Internal.
pub const LONG_VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), env!("COMMIT_SUFFIX"));

/// The section of the manual for commands.
const COMMANDS: &str = "1";
/// The section of the manual for formats of files.
const FORMATS: &str = "5";

/// A page cannot be written.
#[derive(Debug, thiserror::Error)]
#[error("Cannot write {}", path.display())]
pub struct WriteError {
    /// The file or directory.
    pub path: PathBuf,
    /// Why not.
    #[source]
    pub source: io::Error,
}

/// The manual of a program: a page for it and one for each of its commands.
#[derive(Debug)]
pub struct Manual {
    /// The program's command line.
    pub command: Command,
    /// Sections of the program's own page that the help does not have, written as help is: paragraphs, `Files:`,
    /// `Environment:`.
    pub more: &'static str,
    /// Pages of other programs that every page names, such as `syncctl(1)`.
    pub see_also: &'static [&'static str],
}

impl Manual {
    /// Writes all pages below a directory such as `/usr/share/man`, replaces those that are there, and returns the files.
    ///
    /// # Errors
    /// [`WriteError`].
    pub fn write(self, dir: &Path) -> Result<Vec<PathBuf>, WriteError> {
        let pages = page::of_program(self.command, self.more, self.see_also);
        pages
            .into_iter()
            .map(|(name, text)| write_page(dir, COMMANDS, &name, &text))
            .collect()
    }
}

/// Writes the completions of a program for a shell.
///
/// # Errors
/// As the writer's.
pub fn write_completions(shell: Shell, mut command: Command, out: &mut dyn Write) -> io::Result<()> {
    // Into memory first: the library panics where a writer fails, as a pipe does whose reader has gone.
    let name = command.get_name().to_owned();
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut command, name, &mut text);
    out.write_all(&text)?;
    out.flush()
}

fn write_page(dir: &Path, section: &str, name: &str, text: &str) -> Result<PathBuf, WriteError> {
    let dir = dir.join(format!("man{section}"));
    let failed = |path: &Path| {
        let path = path.to_owned();
        |source| WriteError { path, source }
    };
    std::fs::create_dir_all(&dir).map_err(failed(&dir))?;
    let path = dir.join(format!("{name}.{section}"));
    std::fs::write(&path, text).map_err(failed(&path))?;
    Ok(path)
}

#[cfg(test)]
mod tests;
