//! The arguments of `syncctl ledger`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::SystemTime;

use clap::{Args, Subcommand, ValueHint};

use super::value::{self, past};

#[derive(Debug, Subcommand)]
pub(crate) enum LedgerCommand {
    /// Same as `syncctl log`
    #[command(after_help = LOG_HELP)]
    Log(LogArgs),
    /// Show one event with all its items
    #[command(
        after_help = "EVENT is at least 8 leading digits of an event ID, or DEVICE:SEQ. The ID of the
genesis event is the group ID, which is needed to check a proof.

Examples:
  syncctl ledger show 8f3a0b0c
  syncctl ledger show laptop:17
  syncctl ledger show --genesis"
    )]
    Show {
        /// Event to show
        #[arg(required_unless_present = "genesis")]
        event: Option<String>,
        /// Show the event that created the group
        #[arg(long, conflicts_with = "event")]
        genesis: bool,
    },
    /// Verify the integrity of the ledger
    #[command(
        after_help = "A full check covers signatures, items, clocks, hash chains, event dependencies
and each author's membership. Exits with code 65 if it finds an error.

Examples:
  syncctl ledger verify
  syncctl ledger verify --fast --json | jq .faults_total"
    )]
    Verify {
        /// Check only the hash chains
        #[arg(long, conflicts_with = "full")]
        fast: bool,
        /// Check everything (default)
        #[arg(long)]
        full: bool,
    },
    /// Create a proof of a change that anyone can verify
    #[command(
        after_help = "Given a path, proves its current version. The proof shows who signed the
change, when, in which role and who has seen it; for a lock, also who granted
it. Other items of the event stay private. It does not show whether the author
was removed later.

The recipient needs only the group ID, from `syncctl ledger show --genesis`.

Examples:
  syncctl ledger prove docs/plan.odt -o plan.proof
  syncctl ledger prove laptop:17 --item 2 -o change.proof"
    )]
    Prove {
        /// Path, event ID or DEVICE:SEQ
        #[arg(value_name = "PATH|EVENT", value_hint = ValueHint::AnyPath)]
        what: OsString,
        /// Treat the argument as an event even if such a path exists
        #[arg(long)]
        event: bool,
        /// Index of the item in the event
        #[arg(long, value_name = "N", default_value_t = 0)]
        item: u32,
        /// File to create
        #[arg(short, long, value_name = "FILE", value_parser = value::path())]
        output: PathBuf,
        /// Overwrite an existing file
        #[arg(long)]
        force: bool,
    },
    /// Verify a proof (no daemon needed)
    #[command(
        after_help = "Get the group ID from a source you trust, not from the sender of the proof.
Exits with code 65 if the proof is invalid.

Example:
  syncctl ledger check-proof plan.proof --genesis 4b1f…"
    )]
    CheckProof {
        /// Proof file
        file: PathBuf,
        /// Group ID (64 hex digits)
        #[arg(long, value_name = "ID")]
        genesis: String,
    },
    /// Export the ledger in order of arrival
    #[command(after_help = "A bundle starts with a text description of its own format.

Examples:
  syncctl ledger export --jsonl | jq -c 'select(.kind == \"admin\")'
  syncctl ledger export --bundle -o ledger.bundle")]
    Export {
        /// Write one JSON object per event
        #[arg(long, required_unless_present = "bundle", conflicts_with = "bundle")]
        jsonl: bool,
        /// Write the signed binary events
        #[arg(long)]
        bundle: bool,
        /// Write to a new file instead of standard output
        #[arg(short, long, value_name = "FILE", value_parser = value::path())]
        output: Option<PathBuf>,
        /// Overwrite an existing file
        #[arg(long)]
        force: bool,
    },
}

pub(super) const LOG_HELP: &str =
    "Events are listed in causal order, newest first. The times shown come from each
author's clock and may be out of order. Automatic locks and other bookkeeping
are hidden unless you use --all or --json. A burst of file changes by one
device is summarized in one row; --all lists each change.

TIME is a local time ('2026-11-22 17:00') or an age (90m, 2h, 3d).

Examples:
  syncctl log -n 3
  syncctl log docs/plan.odt
  syncctl log --since 2h --device laptop
  syncctl ledger log --follow --json | jq -c '.event.items[]'";

/// Arguments of `log`.
#[derive(Debug, Args)]
pub(crate) struct LogArgs {
    /// Show only changes to this file or in this directory
    #[arg(value_hint = ValueHint::AnyPath)]
    pub(crate) path: Option<OsString>,
    /// Show only events since this time
    #[arg(long, value_name = "TIME", value_parser = past)]
    pub(crate) since: Option<SystemTime>,
    /// Show only events by this device (name or ID prefix)
    #[arg(long, value_name = "DEVICE")]
    pub(crate) device: Option<String>,
    /// Show at most N events (default: 100, or 10 with --follow)
    #[arg(short = 'n', long = "limit", value_name = "N", value_parser = clap::value_parser!(u32).range(0..=100_000))]
    pub(crate) limit: Option<u32>,
    /// Also show automatic locks, other bookkeeping and each author's role
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Start with the oldest events
    #[arg(long)]
    pub(crate) oldest_first: bool,
    /// Sort by arrival on this device
    #[arg(long)]
    pub(crate) by_arrival: bool,
    /// Print new events until interrupted
    #[arg(short, long, conflicts_with_all = ["path", "since", "device", "oldest_first", "by_arrival"])]
    pub(crate) follow: bool,
}
