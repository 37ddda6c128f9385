//! The arguments of `syncctl rewind` and `syncctl undo`.

use std::ffi::OsString;
use std::time::SystemTime;

use clap::builder::{NonEmptyStringValueParser, PathBufValueParser, TypedValueParser as _};
use clap::{Args, ValueHint};

use super::PATH;
use super::value::past;

pub(super) const REWIND_HELP: &str = "\
Shows what would change, and asks. Moved files are moved back, and later files
are deleted. Everything that is replaced stays as an old version, so
`syncctl undo` takes the rewind back.

Conflict copies, ignored and unpublished files, the ignore rules and the history
of existing git repositories are left alone. Exits with 1 if a role, a lock, an
open file or missing content prevents a change.

Examples:
  syncctl rewind . --to 2h
  syncctl rewind thesis --to 'yesterday 17:00' --keep-new
  syncctl rewind . --to 14:30 --device laptop   # only laptop's changes";

pub(super) const UNDO_HELP: &str = "\
A burst is one command, or one kind of work by one device without a pause of ten
seconds. Shows what would change and the earlier bursts, and asks. Files that
were changed again since are left alone. A second undo takes back the first.

Examples:
  syncctl undo                   # this device's latest changes
  syncctl undo --path diary      # its latest changes there
  syncctl undo --device laptop
  syncctl undo 8f3a0b0c21d7      # an EVENT from syncctl log";

#[derive(Debug, Args)]
pub(crate) struct RewindArgs {
    #[arg(help = PATH, value_hint = ValueHint::AnyPath, value_parser = PathBufValueParser::new().map(OsString::from))]
    pub(crate) path: OsString,
    /// An age such as 2h, a time such as 14:30 or 'yesterday 17:00', or a date
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(crate) to: SystemTime,
    /// Keep the files that were created since
    #[arg(long)]
    pub(crate) keep_new: bool,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct UndoArgs {
    /// An event of the burst from `syncctl log`, or an ID from `syncctl status`
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) id: Option<String>,
    /// Take back only the changes in this file or directory
    #[arg(long, value_name = "PATH", value_hint = ValueHint::AnyPath, value_parser = PathBufValueParser::new().map(OsString::from))]
    pub(crate) path: Option<OsString>,
    #[command(flatten)]
    pub(crate) common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CommonArgs {
    /// Take back only this device's changes
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) device: Option<String>,
    /// If a version is gone, use the nearest earlier one
    #[arg(long)]
    pub(crate) allow_earlier: bool,
    /// List what would change, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

/// Elsewhere a bare number means seconds; here it could be an hour of the day.
fn time(text: &str) -> Result<SystemTime, String> {
    match text.parse::<u64>() {
        Ok(number) => Err(format!(
            "write {number}:00 for a time of day, or {number}h for an age"
        )),
        Err(_) => past(text),
    }
}
