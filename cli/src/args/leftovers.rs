//! The arguments of `leftovers`.

use clap::{Args, ValueEnum};

#[derive(Debug, Args)]
#[command(
    after_help = "A folder that is joined, moved or restored may contain files that the group has
deleted. They stay here, unpublished, until you answer. Without an answer, they
are listed. To discard only some, delete those first and keep the rest.

Examples:
  syncctl leftovers
  syncctl leftovers keep"
)]
pub(crate) struct LeftoversArgs {
    pub(crate) answer: Option<Answer>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Answer {
    /// Publish them again, except purged and withdrawn contents
    Keep,
    /// Remove them from this folder; they become old versions
    Discard,
}
