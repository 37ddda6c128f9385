//! Decides whether a lost content is worth a question, by who wrote it and when.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::window::{HOUR_MS, WINDOW_MS, elapsed_ms};
use super::{Env, MassChanges};
use crate::engine::folder::run_state::RunState;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::file_set::git::GitDir;
use crate::fold::Version;
use crate::ledger::annotation::Circumstances;
use crate::ledger::annotation::RewindContinued;
use crate::ledger::{DirMove, Item, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// The time for which a content is its writer's work in progress.
const OWN_WORK_MS: u64 = 24 * HOUR_MS;
/// The number of moves through which a content is traced to its writer.
const MAX_MOVES: usize = 8;
/// Names of directories with generated files.
const GENERATED: &str = "node_modules __pycache__ .venv .gradle build dist obj out target";
/// Files that exempt their directory, even if they were just deleted with it.
const MARKERS: [&[u8]; 3] = [b"CACHEDIR.TAG", b"pyvenv.cfg", b".p2psync-unguarded"];

/// The reason why a lost content is not worth a question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Excuse {
    /// The device itself wrote it recently, or returns to an earlier content.
    OwnWork,
    /// A tool can recreate it, or its directory is marked.
    Dispensable,
}

type EventWithMoves = (Arc<VerifiedEvent>, Vec<DirMove>);

/// Finds the excuses for the changes in one event.
pub(super) struct Excuses<'a> {
    pub(super) env: Env<'a>,
    circumstances: Circumstances,
    is_cancellation: bool,
    /// Whether the event returns to earlier contents on purpose.
    pub(super) is_rewind: bool,
    /// The directories in which the event writes files. A deletion there may be half of a rewrite under a new name.
    written_in: BTreeSet<Option<RelPath>>,
    events: BTreeMap<u64, Option<EventWithMoves>>,
    generated: BTreeMap<RelPath, bool>,
}

impl<'a> Excuses<'a> {
    pub(super) fn new(event: &VerifiedEvent, env: Env<'a>) -> Self {
        let written_in = event.body.items.iter().filter_map(|item| match item {
            Item::Put(put) if put.base.is_empty() && !put.entry.node.is_dir() => Some(put.path.parent()),
            _ => None,
        });
        Self {
            env,
            circumstances: event.annotations().pop().unwrap_or_default(),
            is_cancellation: event.is_cancellation(),
            is_rewind: event.is_rewind(),
            written_in: written_in.collect(),
            events: BTreeMap::new(),
            generated: BTreeMap::new(),
        }
    }

    /// Returns the excuse for replacing the version `before` of a path by `after`.
    pub(super) fn find(&mut self, path: &RelPath, before: &Version, after: &Version) -> Option<Excuse> {
        if self.circumstances.dispensable.contains(&after.dot.item)
            || path.ancestors().any(|dir| self.is_generated(dir, after.hlc))
        {
            return Some(Excuse::Dispensable);
        }
        (self.is_own_work(path, before, after) || self.env.store.is_revert(path, after))
            .then_some(Excuse::OwnWork)
    }

    /// Returns whether a device takes back its own version, which no other device has had.
    pub(super) fn is_cancelled(&self, before: &Version, after: &Version) -> bool {
        self.is_cancellation && before.dot.device == after.dot.device
    }

    fn is_generated(&mut self, dir: RelPath, now: Hlc) -> bool {
        *self.generated.entry(dir).or_insert_with_key(|dir| {
            let has = |name: &[u8]| {
                let versions = dir.join(name).map(|path| self.env.store.versions_of(&path));
                let versions = versions.unwrap_or_default().into_values();
                let last = versions.filter(|it| it.hlc <= now).max_by_key(Version::order);
                last.is_some_and(|last| last.entry.is_some() || elapsed_ms(last.hlc, now) <= WINDOW_MS)
            };
            let is_git_dir = || has(b"HEAD") && has(b"objects") && has(b"refs");
            GENERATED
                .split(' ')
                .chain([".git"])
                .any(|name| name.as_bytes() == dir.file_name())
                || MARKERS.into_iter().any(has)
                || is_git_dir()
        })
    }

    fn is_own_work(&mut self, path: &RelPath, before: &Version, after: &Version) -> bool {
        let Some((first, is_import)) = self.first_write(path.clone(), before, after) else {
            return false;
        };
        let age_ms = elapsed_ms(first.hlc, after.hlc);
        let dated_ms = first.entry.as_ref().map_or(0, |entry| entry.mtime_ns / 1_000_000);
        // A new file with an old date was copied or unpacked. It may be thrown away at once, but not overwritten.
        let is_written =
            !first.base.is_empty() || first.hlc.wall_ms().saturating_sub_signed(dated_ms) < OWN_WORK_MS;
        let is_removal = after.entry.is_none() && !self.written_in.contains(&path.parent());
        let is_recent = (is_written && age_ms < OWN_WORK_MS) || (is_removal && age_ms < HOUR_MS);
        (is_recent && !is_import) || (is_removal && self.circumstances.is_send_only)
    }

    /// Returns the version that brought a content into the folder, if `after` is by the same device, and whether that device
    /// had the file before it synced. Moves, touches and restores write no content.
    fn first_write(
        &mut self,
        mut path: RelPath,
        before: &Version,
        after: &Version,
    ) -> Option<(Version, bool)> {
        let (store, node) = (self.env.store, before.node()?);
        for _ in 0..MAX_MOVES {
            let versions = store.versions_with(&path, node).into_iter();
            let first = versions
                .filter_map(|dot| store.version(&path, dot))
                .min_by_key(Version::order);
            let first = first.filter(|first| first.dot.device == after.dot.device)?;
            let read = || store.event_of(first.dot).map(|event| (event.dir_moves(), event));
            let cached = self.events.entry(first.dot.seq);
            let (event, dir_moves) = cached
                .or_insert_with(|| read().map(|(moves, event)| (event, moves)))
                .as_ref()?;
            let Some(Item::Put(put)) = event.body.items.get(first.dot.item as usize) else {
                return None;
            };
            let in_dirs = dir_moves
                .iter()
                .filter_map(|moved| path.rebased(&moved.to, &moved.from));
            let mut sources = put.moved_from.iter().cloned().chain(in_dirs);
            if let Some(source) = sources.find(|source| !store.versions_with(source, node).is_empty()) {
                path = source;
                continue;
            }
            let is_import = first.import
                || event
                    .annotations::<Circumstances>()
                    .iter()
                    .any(|it| it.is_joining)
                || !self.env.replica.group.as_ref()?.had_second_device(first.hlc);
            return event.restore().is_none().then_some((first, is_import));
        }
        None
    }
}

/// Returns the repository that a change destroys, and that can therefore recreate nothing: git never deletes `HEAD` or
/// rewrites an object.
pub(super) fn destroyed_repository(path: &RelPath, is_deletion: bool, env: Env<'_>) -> Option<GitDir> {
    let name = path.file_name();
    let is_object = name.ends_with(b".pack") || (name.len() >= 38 && name.iter().all(u8::is_ascii_hexdigit));
    let is_fatal = if is_deletion { name == b"HEAD" } else { is_object };
    let git = is_fatal.then(|| GitDir::containing(path, |entry| env.store.has_history(entry)))??;
    (is_object || git.path() == path.parent().as_ref()).then_some(git)
}

impl MassChanges {
    /// Records in an event with local changes what only this device knows about them.
    pub(in crate::engine) fn note_circumstances(
        &mut self,
        draft: &mut Draft,
        state: &RunState,
        global: &GlobalState,
    ) {
        let mut facts = Circumstances::default();
        for (item, number) in draft.items.iter().zip(0..) {
            let (Item::Put(crate::ledger::Put { path, base, .. }) | Item::Del { path, base, .. }) = item
            else {
                continue;
            };
            facts.is_joining = state.is_joining();
            facts.is_from_start |=
                !self.has_caught_up && matches!(item, Item::Put(put) if !put.entry.node.is_dir());
            facts.is_send_only |= matches!(item, Item::Del { .. }) && !global.replica.mode.receives();
            if self.tracked.remove(path) && !base.is_empty() {
                facts.dispensable.insert(number);
            }
        }
        if facts != Circumstances::default() {
            draft.annotate(&facts);
        }
        let is_change = |item: &Item| matches!(item, Item::Put(_) | Item::Del { .. });
        if global.is_rewinding && draft.items.iter().any(is_change) {
            match self.rewind.take() {
                Some(rewind) => draft.annotate(&rewind),
                None => draft.annotate(&RewindContinued),
            }
        }
    }

    pub(in crate::engine) fn begin_rewind(&mut self, rewind: Option<crate::ledger::Rewind>) {
        self.rewind = rewind;
    }

    /// Notes that nothing waits to be published, so that later changes are not from the start.
    pub(in crate::engine) const fn caught_up(&mut self) {
        self.has_caught_up = true;
    }

    /// Records whether git can recreate a file.
    pub(in crate::engine) fn note_tracked(&mut self, path: &RelPath, is_tracked: bool) {
        let tracked = &mut self.tracked;
        tracked.remove(path);
        tracked.extend(is_tracked.then(|| path.clone()));
    }
}
