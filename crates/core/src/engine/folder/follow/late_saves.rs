//! Gives a file's name to the later of two conflicting saves, if the earlier one was published last.
//!
//! The fold orders saves by their events, so one that was made while the daemon was stopped or paused beats all that others made
//! since. Only its own device knows when it was written. That device replaces it with an import of the same bytes, which cannot
//! win. Every release computes the same result from that.

use super::{FollowDeps, Followers};
use crate::engine::context::Store;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::file_set::git::GitDir;
use crate::fold::Version;
use crate::ledger::{Item, Put, PutFlags};
use crate::lock::Token;
use crate::rel_path::RelPath;

/// Saves that are closer together than this keep the order of their events.
const MIN_LATE_MS: u64 = 10_000;

impl Followers {
    /// Notes a path that has a new conflict, which no automatic merge will end.
    pub(in crate::engine) fn note_conflict(&mut self, path: &RelPath) {
        self.conflicts.insert(path.clone());
    }

    /// Drafts the events that turn this device's late saves into conflict copies.
    pub(in crate::engine) fn yield_late_saves(
        &mut self,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Vec<Draft> {
        let mut drafts: Vec<Draft> = Vec::new();
        if deps.state.phase != Phase::Running || deps.state.is_suspended() {
            return drafts;
        }
        for path in std::mem::take(&mut self.conflicts) {
            if let Some(Version {
                dot,
                entry: Some(entry),
                ..
            }) = self.late_save(&path, deps, global, store)
            {
                let author = global.replica.author_name(dot, store);
                let mut draft = drafts
                    .pop_if(|it| !it.is_full() && it.author == author)
                    .unwrap_or_default();
                draft.author = author;
                draft.add(Item::Put(Put {
                    path: path.clone(),
                    entry,
                    base: Vec::new(),
                    flags: PutFlags {
                        import: true,
                        metadata: false,
                    },
                    moved_from: None,
                }));
                draft.add(Item::Discard {
                    path,
                    drop: vec![dot],
                });
                drafts.push(draft);
            }
        }
        drafts
    }

    /// Returns the winner of a path if this device saved it well before another device saved a loser.
    fn late_save(
        &self,
        path: &RelPath,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Option<Version> {
        let (state, replica) = (store.path_state(path)?, &global.replica);
        let is_save = |it: &&Version| {
            !it.import
                && it.origins.is_empty()
                && it.standing.token == Token::default()
                && it.node().is_some_and(|node| node.size() > 0)
        };
        let own = state
            .winner()
            .filter(|it| is_save(it) && replica.is_own(it.dot.device))?;
        let row = store
            .installed(path)
            .filter(|row| row.dots == [own.dot] && !row.is_set_aside())?;
        let ms = |ns: i64| u64::try_from(ns / 1_000_000).unwrap_or_default();
        // A program can set any modification time, so each side gets the reading that favours the present winner.
        let saved_ms = ms(row.fingerprint.stat().ctime_ns?.max(row.entry.mtime_ns));
        let is_later = |other: &Version| {
            let written_ms = other.entry.as_ref().map_or(0, |entry| ms(entry.mtime_ns));
            written_ms.min(other.hlc.wall_ms()) > saved_ms + MIN_LATE_MS
        };
        // An import has no base, by which it could follow a rename.
        let stays = |it: &Version| {
            self.router(deps.dir_moves)
                .route(path, it, replica, store)
                .is_none()
        };
        let yields = state.heads.iter().filter(is_save).any(is_later)
            && state.heads.iter().all(|head| head.entry.is_some() && stays(head))
            && replica.mode.receives()
            && replica.may_write(path)
            && global.is_free(path, store)
            && global.open_fences(path, store).is_empty()
            && !deps.unpublished.is_waiting(path)
            && !deps.renames.covers(path)
            && !deps.mass.is_rewrite_pending(path, store)
            && GitDir::member(path, |entry| store.is_live(entry)).is_none();
        yields.then(|| own.clone())
    }
}
