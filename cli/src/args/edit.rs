//! The arguments of `edit`.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, ValueHint};

use super::value::duration;

pub(super) const HELP: &str = "\
The file is the program's last argument. The default program is xdg-open on a
desktop, and $VISUAL or $EDITOR elsewhere. If the program only hands the file to
another process and returns at once, the file stays locked until you unlock it.
So does a file that you had locked before. Exits with 1 if the program fails.

Examples:
  syncctl edit notes.md
  syncctl edit scene.blend -- blender
  syncctl edit --wait 10m cover.xcf -- gimp --new-instance";

#[derive(Debug, Args)]
pub(crate) struct EditArgs {
    /// The file to edit
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) path: OsString,
    /// Wait this long if the file is locked or the voters are offline
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "0")]
    pub(crate) wait: Duration,
    /// The program and its options
    #[arg(last = true)]
    pub(crate) program: Vec<OsString>,
}
