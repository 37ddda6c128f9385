//! The local Samba server, as its own programs describe it (docs/internals/samba.md).

mod bridge;
mod locks_table;
mod open_files;
pub mod shares;

use std::io;
use std::path::Path;
use std::process::{Command, Output};

pub use self::bridge::Bridge;

/// Runs one of Samba's programs. Blocks.
fn run(program: &str, options: &[&str]) -> io::Result<Output> {
    // Without a zone, the C library checks /etc/localtime for each time that it prints.
    let output = Command::new(program).args(options).env("TZ", "UTC0").output();
    output.map_err(|error| io::Error::new(error.kind(), format!("Cannot run {program}: {error}")))
}

/// Describes a run whose output is unusable. The programs print their errors last.
fn failure(program: &str, output: &Output) -> io::Error {
    let errors = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<&str> = errors
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    let last = lines[lines.len().saturating_sub(3)..].join("; ");
    io::Error::other(format!(
        "Cannot read the output of {program} ({}): {last}",
        output.status
    ))
}

fn overlap(share: &Path, folder: &Path) -> bool {
    share.starts_with(folder) || folder.starts_with(share)
}
