//! The crash journal.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use p2p_sync_folder::in_use::Purpose;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1;

use super::path_bytes;
use crate::sync::api::JournalSummary;

/// Paths in one journal answer; at 4 KiB each they stay below tonic's message limit of 4 MiB.
const MAX_JOURNAL_PATHS: usize = 1_000;

/// Returns the journal as a message.
pub(in crate::control) fn journal(summary: &JournalSummary) -> v1::GetJournalResponse {
    let list = |paths: &[PathBuf]| {
        let mut bytes: Vec<_> = paths.iter().map(|p| path_bytes(p)).collect();
        bytes.sort();
        bytes.truncate(MAX_JOURNAL_PATHS);
        bytes
    };
    let in_use_paths = list(&summary.in_use);
    let uses = |path: &Vec<u8>| {
        let uses = summary.uses.get(Path::new(OsStr::from_bytes(path)));
        let uses = uses.into_iter().flatten();
        v1::PathUses {
            uses: uses.map(|purpose| path_use(*purpose).into()).collect(),
        }
    };
    v1::GetJournalResponse {
        last_stop_clean: summary.last_stop_clean,
        recovered_paths: list(&summary.recovered),
        in_use_for: in_use_paths.iter().map(uses).collect(),
        in_use_paths,
        open_installs: summary.open_installs,
        size_bytes: summary.size_bytes,
    }
}

const fn path_use(purpose: Purpose) -> v1::PathUse {
    match purpose {
        Purpose::Hash => v1::PathUse::Hashed,
        Purpose::Serve => v1::PathUse::Served,
        Purpose::Change => v1::PathUse::Changed,
        Purpose::Lock => v1::PathUse::Locked,
    }
}
