//! Tracks a disk's unsynced changes, and decides which of them survive a power cut.
//!
//! The model is ext4 in its default mode. Names, modes and times become durable in order, and any fsync
//! persists all earlier such changes. Data becomes durable when its file is synced, or after 30 s. A file
//! with unsynced data may end up empty, truncated or, if written in place, unchanged. It never has other
//! bytes with the new length and times, since no scanner could detect that.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use p2p_sync_core::ids::ContentHash;

use super::files::{Files, Op, ROOT};
use super::is_of_users;
use crate::rng::Rng;

/// After how long everything is durable.
const FLUSH_MS: u64 = 30_000;

/// A change on its way to the disk.
#[derive(Debug, Clone)]
struct Pending {
    op: Op,
    at_ms: u64,
    /// Whether its bytes are durable.
    synced: bool,
    by_user: bool,
}

/// What is durable, and what is not yet.
#[derive(Debug, Clone, Default)]
pub(super) struct Cache {
    durable: Files,
    pending: VecDeque<Pending>,
    /// So many of the first that are pending are durable but for their bytes.
    committed: usize,
}

/// What a power cut took.
#[derive(Debug, Default)]
pub struct Loss {
    /// What users wrote and is not in the folder any more.
    pub contents: BTreeSet<ContentHash>,
    /// Whether a user's change was lost, of whatever kind.
    pub of_users: bool,
}

/// What becomes of bytes that are not durable.
#[derive(Debug, Clone, Copy)]
enum Fate {
    Whole,
    /// So many hundredths of them are there.
    Torn(u64),
    /// Those before are there.
    Skipped,
}

impl Cache {
    pub(super) fn note(&mut self, op: Op, at_ms: u64, by_user: bool) {
        let synced = op.data_of().is_none();
        self.pending.push_back(Pending {
            op,
            at_ms,
            synced,
            by_user,
        });
        self.flush(at_ms);
    }

    /// Makes the bytes of an inode durable, and all names.
    pub(super) fn sync(&mut self, ino: Option<u64>, now_ms: u64) {
        for pending in &mut self.pending {
            pending.synced |= ino.is_some() && pending.op.ino() == ino;
        }
        self.committed = self.pending.len();
        self.flush(now_ms);
    }

    /// Makes everything durable.
    pub(super) fn sync_all(&mut self, now_ms: u64) {
        self.pending.iter_mut().for_each(|pending| pending.synced = true);
        self.sync(None, now_ms);
    }

    fn flush(&mut self, now_ms: u64) {
        while let Some(first) = self.pending.front() {
            let is_old = first.at_ms + FLUSH_MS <= now_ms;
            if !is_old && (self.committed == 0 || !first.synced) {
                return;
            }
            if let Some(first) = self.pending.pop_front() {
                self.committed = self.committed.saturating_sub(1);
                self.durable.apply(first.op);
            }
        }
    }

    /// The power fails: leaves only what is durable, and some more of what is pending. Returns what is on the disk then.
    pub(super) fn power_cut(&mut self, now_ms: u64, rng: &mut Rng) -> (Files, Loss) {
        self.flush(now_ms);
        let open = self.pending.len() - self.committed;
        let kept = self.committed + rng.index(open + 1);
        let mut loss = Loss::default();
        let (mut written, mut torn) = (BTreeSet::new(), BTreeSet::new());
        let mut cut = BTreeSet::new();
        let all: Vec<Pending> = self.pending.drain(..).collect();
        self.committed = 0;
        let fates = fates(&all[..kept], rng);
        for (index, mut pending) in all.into_iter().enumerate() {
            if let Some((_, bytes)) = pending.op.content_of().filter(|_| pending.by_user) {
                written.insert(ContentHash::of(bytes));
            }
            if index >= kept {
                loss.of_users |= pending.by_user;
                continue;
            }
            let data = pending.op.data_of().map(|(ino, bytes)| (ino, bytes.len()));
            let fate = data.and_then(|(ino, len)| Some((*fates.get(&ino)?, len)));
            // Where a file ends early, nothing follows.
            if let Some((ino, _)) = data {
                if pending.op.appends() && cut.contains(&ino) {
                    loss.of_users |= pending.by_user;
                    continue;
                }
                cut.remove(&ino);
            }
            match fate.filter(|_| !pending.synced) {
                Some((Fate::Skipped, _)) => {
                    loss.of_users |= pending.by_user;
                    continue;
                }
                Some((Fate::Torn(part), len)) => {
                    loss.of_users |= pending.by_user;
                    // What is left of the file passes for its user's edit of what is lost.
                    let content = pending.op.content_of().filter(|_| pending.by_user);
                    torn.extend(content.map(|(_, bytes)| ContentHash::of(bytes)));
                    cut.extend(data.map(|(ino, _)| ino));
                    let part = len as u64 * part / 100;
                    pending.op.tear(usize::try_from(part).unwrap_or(0));
                }
                Some((Fate::Whole, _)) | None => {}
            }
            self.durable.apply(pending.op);
        }
        let is_there = |content: &ContentHash| {
            let mut is_there = false;
            self.durable.walk(ROOT, &[], &is_of_users, &mut |_, inode| {
                is_there |= inode.entry().node.content() == Some(*content);
            });
            is_there
        };
        let lost = written.into_iter().filter(|content| !is_there(content));
        loss.contents = lost.chain(torn).collect();
        (self.durable.clone(), loss)
    }
}

/// Draws what becomes of each inode with bytes that are not durable.
fn fates(kept: &[Pending], rng: &mut Rng) -> BTreeMap<u64, Fate> {
    let mut fates = BTreeMap::new();
    for pending in kept.iter().filter(|pending| !pending.synced) {
        let Some((ino, _)) = pending.op.data_of() else {
            continue;
        };
        let changes = kept.iter().filter(|other| other.op.ino() == Some(ino)).count();
        let in_place = matches!(pending.op, Op::Write { .. });
        fates.entry(ino).or_insert_with(|| match rng.below(4) {
            0 => Fate::Whole,
            1 => Fate::Torn(0),
            2 if in_place && changes == 1 => Fate::Skipped,
            _ => Fate::Torn(rng.below(100)),
        });
    }
    fates
}
