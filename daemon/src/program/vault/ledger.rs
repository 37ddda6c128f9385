//! Computes a folder's tree from the events in a vault, with the engine's own checks, in a temporary store.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

use p2p_sync_core::engine::{Backup, EngineConfig, Rebuilder, StateView as _};
use p2p_sync_core::fold::WriteOrder;
use p2p_sync_core::fold::names::{self, Here};
use p2p_sync_core::ledger::{Item, SignedEvent, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_vault::Archive;
use tempfile::TempDir;

use super::ExportError;
use super::resuming::TEMPORARY;
use crate::sync::vault::archive::{date_events, replay};
use p2p_sync_daemon_store::{Store, StoreError, StoreView};
use p2p_sync_daemon_support::identity;

/// A directory that exists only because of its contents.
const IMPLIED_DIR: Entry = Entry {
    node: Node::Dir,
    mode: 0o755,
    mtime_ns: 0,
};

/// A change that follows a gap in its author's log, or that an unfinished backup has not logged.
struct Late {
    order: WriteOrder,
    wall_ms: u64,
    path: RelPath,
    entry: Option<Entry>,
    is_moved: bool,
}

impl Late {
    fn all_in(event: VerifiedEvent, rebuilder: &Rebuilder) -> impl Iterator<Item = Self> {
        let (order, header) = ((event.header.hlc, event.id), event.header);
        event.body.items.into_iter().filter_map(move |item| {
            let (path, entry, is_moved) = match item {
                Item::Put(put) => (put.path, Some(put.entry), put.moved_from.is_some()),
                Item::Del { path, .. } => (path, None, false),
                _ => return None,
            };
            let wall_ms = header.wall_ms;
            rebuilder.may_write(&header.author, &path).then_some(Self {
                order,
                wall_ms,
                path,
                entry,
                is_moved,
            })
        })
    }
}

/// A group's rebuilt store. Its fields are dropped in this order, so the files are closed before they are deleted.
pub(super) struct Ledger {
    view: StoreView,
    _store: Store,
    _dir: TempDir,
    /// The events that are forged, or follow a gap.
    pub(super) skipped: u64,
    /// The genuine changes of members among those, in order. They cannot be merged, so the latest of a path counts.
    late: Vec<Late>,
    /// The saves of an unfinished backup whose contents are stored, in order.
    upcoming: Vec<Late>,
}

impl Ledger {
    /// Applies events in a store below `dir`, where the names may be stored anyway, or else in the temporary directory.
    pub(super) fn rebuild(
        archive: &Archive,
        mut events: Vec<SignedEvent>,
        dir: &Path,
    ) -> Result<Self, ExportError> {
        let group = archive.group();
        if !events.iter().any(|event| event.id().as_group() == group) {
            return Err("The vault has no backup yet, or the start of its history is lost"
                .to_owned()
                .into());
        }
        let open = |parent: &Path| {
            let dir = tempfile::Builder::new().prefix(TEMPORARY).tempdir_in(parent)?;
            Ok::<_, ExportError>((Store::open(&dir.path().join("store.sqlite"))?, dir))
        };
        let (store, dir) = open(dir).or_else(|_| open(&std::env::temp_dir()))?;
        let config = EngineConfig::passive(identity::random32()?, identity::random32()?, String::new());
        let (mut rebuilder, view) = (Rebuilder::new(config, Backup::empty(group)), store.view()?);
        let skipped = replay(&mut rebuilder, (&store, &view), &mut events)?;
        let refused = events.iter().filter(|it| !view.has_event(it.id()));
        let late = refused
            .filter_map(|it| it.verify(&group).ok())
            .flat_map(|it| Late::all_in(it, &rebuilder))
            .collect();
        let mut upcoming = Vec::new();
        let genuine = archive.upcoming().iter().filter_map(|it| it.verify(&group).ok());
        // A moved file is still at its old path.
        for save in genuine
            .flat_map(|it| Late::all_in(it, &rebuilder))
            .filter(|it| !it.is_moved)
        {
            if let Some(Node::File {
                content,
                size: size @ 1..,
            }) = save.entry.as_ref().map(|it| &it.node)
                && archive.has((*content, *size))?
            {
                upcoming.push(save);
            }
        }
        upcoming.sort_by_key(|it| it.order);
        Ok(Self {
            view,
            _store: store,
            _dir: dir,
            skipped,
            late,
            upcoming,
        })
    }

    /// Returns the ledger of the events before a time, dated as for `rewind`; `None` if there are none.
    pub(super) fn before(
        self,
        archive: &Archive,
        time: SystemTime,
        dir: &Path,
    ) -> Result<Option<Self>, ExportError> {
        let (timeline, mut all) = date_events(&self.view);
        let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let time_ms = u64::try_from(since.as_millis()).unwrap_or(u64::MAX);
        let moment = timeline.before(time_ms);
        all.retain(|(_, log, seq)| {
            moment
                .later_events()
                .get(log)
                .is_some_and(|later| *seq < later.start)
        });
        let events = Vec::from_iter(
            all.into_iter()
                .filter_map(|(_, log, seq)| Some(self.view.event(log, seq)?.event)),
        );
        self.check()?;
        let earlier = |all: Vec<Late>| Vec::from_iter(all.into_iter().filter(|it| it.wall_ms < time_ms));
        let (late, upcoming) = (earlier(self.late), earlier(self.upcoming));
        (!events.is_empty())
            .then(|| {
                Ok(Self {
                    late,
                    upcoming,
                    ..Self::rebuild(archive, events, dir)?
                })
            })
            .transpose()
    }

    /// Returns the paths whose latest change follows a gap, with its result.
    pub(super) fn after_gaps(&self) -> BTreeMap<&RelPath, Option<&Entry>> {
        self.latest(&self.late)
    }

    /// Returns the files whose latest save is part of an unfinished backup.
    pub(super) fn unfinished(&self) -> BTreeMap<&RelPath, Option<&Entry>> {
        self.latest(&self.upcoming)
    }

    fn latest<'a>(&self, changes: &'a [Late]) -> BTreeMap<&'a RelPath, Option<&'a Entry>> {
        let is_latest = |it: &&Late| {
            self.view
                .versions_of(&it.path)
                .iter()
                .all(|known| known.order() < it.order)
        };
        changes
            .iter()
            .filter(is_latest)
            .map(|it| (&it.path, it.entry.as_ref()))
            .collect()
    }

    /// Returns every entry and conflict copy, each after its directory.
    pub(super) fn tree(&self) -> Result<Vec<(RelPath, Entry)>, ExportError> {
        let mut tree = BTreeMap::new();
        self.view.together(|view| {
            let mut live = Vec::new();
            view.for_each_state(|path, state| {
                let copies = state
                    .shown
                    .iter()
                    .filter_map(|(name, dot)| Some((name.clone(), state.head(*dot)?.entry.clone()?)));
                tree.extend(copies);
                if let Here::Version(winner) = names::resolve(state, false).here {
                    live.push((path.clone(), winner.entry.clone()));
                }
            });
            for (path, mut entry) in live {
                if entry.as_ref().is_some_and(|it| !it.node.is_dir())
                    && view.next_live_below(Some(&path), None).is_some()
                {
                    let state = view.path_state(&path).unwrap_or_default();
                    entry = match names::resolve(&state, true).here {
                        Here::Version(dir) => dir.entry.clone(),
                        Here::ImpliedDir | Here::Nothing => None,
                    };
                }
                tree.extend(entry.map(|entry| (path, entry)));
            }
        });
        for (path, entry) in self.after_gaps() {
            tree.remove(path);
            tree.extend(entry.map(|it| (path.clone(), it.clone())));
        }
        for (path, entry) in self.unfinished() {
            // The deletions of that backup are not applied, so a directory or a file may be in the way.
            let is_dir = |path: &RelPath| tree.get(path).map(|it| it.node.is_dir());
            if is_dir(path) != Some(true) && path.ancestors().all(|it| is_dir(&it) != Some(false)) {
                tree.extend(entry.map(|it| (path.clone(), it.clone())));
            }
        }
        let parents: Vec<_> = tree
            .keys()
            .filter_map(RelPath::parent)
            .filter(|dir| !tree.contains_key(dir))
            .collect();
        for dir in parents
            .iter()
            .flat_map(|dir| dir.ancestors().chain([dir.clone()]))
        {
            tree.entry(dir).or_insert(IMPLIED_DIR);
        }
        self.check().map(|()| tree.into_iter().collect())
    }

    /// Returns the versions of a file that have any bytes, newest first.
    pub(super) fn versions(&self, path: &RelPath) -> Vec<Entry> {
        let mut versions = self.view.versions_of(path);
        versions.sort_by_key(|version| std::cmp::Reverse(version.order()));
        let late = (self.late.iter().chain(&self.upcoming))
            .rev()
            .filter(|it| it.path == *path)
            .filter_map(|it| it.entry.clone());
        let entries = late.chain(versions.into_iter().filter_map(|version| version.entry));
        entries.filter(|entry| entry.node.size() > 0).collect()
    }

    /// Returns whether any event has changed a path.
    pub(super) fn has_had(&self, path: &RelPath) -> bool {
        !self.view.versions_of(path).is_empty()
    }

    /// A failed read looks like an empty result.
    fn check(&self) -> Result<(), ExportError> {
        (!self.view.failed())
            .then_some(())
            .ok_or_else(|| StoreError::Refused.into())
    }
}
