//! Ranks old versions by how much their loss would hurt, and thins out intermediate ones.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::inventory::Item;

const HOUR_MS: u64 = 3_600_000;
pub(super) const DAY_MS: u64 = 24 * HOUR_MS;

/// Returns the contents that a path had according to the ledger, oldest first; `None` where it stopped being a file.
pub type PathHistory<'a> = &'a dyn Fn(&RelPath) -> io::Result<Vec<Option<ContentHash>>>;

/// The kinds of versions, in the order in which they give way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// An intermediate version that was not the first of its file to be replaced in its hour.
    Brief,
    /// The file as it was at the start of an hour.
    Hourly,
    /// The file as it was at the start of a day.
    Daily,
    /// The newest old version of a file that still exists.
    Previous,
    /// The newest version before a deletion, even if the name was used again; or bytes that the ledger does not know.
    LastCopy,
}

impl Rank {
    pub(super) const fn is_thinned_at(self, age_ms: u64) -> bool {
        match self {
            Self::Brief => age_ms > DAY_MS,
            Self::Hourly => age_ms > 7 * DAY_MS,
            Self::Daily | Self::Previous | Self::LastCopy => false,
        }
    }
}

/// Returns the rank of each item; `items` are sorted oldest first.
pub(super) fn rank(items: &[Item], history: PathHistory<'_>) -> io::Result<Vec<Rank>> {
    let mut by_path: BTreeMap<&RelPath, Vec<usize>> = BTreeMap::new();
    for (at, item) in items.iter().enumerate() {
        if let Some(path) = &item.record.path {
            by_path.entry(path).or_default().push(at);
        }
    }
    let mut ranks = vec![Rank::LastCopy; items.len()];
    for (path, versions) in by_path {
        let mut newest_with = BTreeMap::new();
        let mut before = None;
        for at in versions {
            let record = &items[at].record;
            let is_first_of = |span: u64| before.is_none_or(|ms: u64| ms / span != record.kept_at_ms / span);
            if record.content.is_some() || record.is_link() {
                ranks[at] = match (is_first_of(DAY_MS), is_first_of(HOUR_MS)) {
                    (true, _) => Rank::Daily,
                    (false, true) => Rank::Hourly,
                    (false, false) => Rank::Brief,
                };
                newest_with.insert(record.content, at);
            }
            before = Some(record.kept_at_ms);
        }
        let mut unknown: BTreeSet<usize> = newest_with.values().copied().collect();
        let mut next = Rank::Previous;
        for content in history(path)?.iter().rev() {
            if content.is_none() {
                next = Rank::LastCopy;
            } else if let Some(at) = newest_with.get(content) {
                unknown.remove(at);
                ranks[*at] = ranks[*at].max(std::mem::replace(&mut next, Rank::Brief));
            }
        }
        for at in unknown {
            ranks[at] = Rank::LastCopy;
        }
    }
    Ok(ranks)
}
