//! Computes a folder's tree from the events in a vault, with the engine's own checks, in a temporary store.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

use p2p_sync_core::engine::{Backup, EngineConfig, Rebuilder, StateView as _};
use p2p_sync_core::fold::WriteOrder;
use p2p_sync_core::fold::names::{self, Here};
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::ledger::{Item, SignedEvent, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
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

/// A change that follows a gap in its author's log.
struct Late {
    order: WriteOrder,
    wall_ms: u64,
    path: RelPath,
    entry: Option<Entry>,
}

impl Late {
    fn all_in(event: VerifiedEvent, rebuilder: &Rebuilder) -> impl Iterator<Item = Self> {
        let (order, header) = ((event.header.hlc, event.id), event.header);
        event.body.items.into_iter().filter_map(move |item| {
            let (path, entry) = match item {
                Item::Put(put) => (put.path, Some(put.entry)),
                Item::Del { path, .. } => (path, None),
                _ => return None,
            };
            let wall_ms = header.wall_ms;
            rebuilder.may_write(&header.author, &path).then_some(Self {
                order,
                wall_ms,
                path,
                entry,
            })
        })
    }
}

/// A group's rebuilt store. Its fields are dropped in this order, so the files are closed before they are deleted.
pub(super) struct Ledger {
    view: StoreView,
    _store: Store,
    _dir: TempDir,
    group: GroupId,
    /// The events that are forged, or follow a gap.
    pub(super) skipped: u64,
    /// The genuine changes of members among those, in order. They cannot be merged, so the latest of a path counts.
    late: Vec<Late>,
}

impl Ledger {
    /// Applies events in a store below `dir`, where the names may be stored anyway, or else in the temporary directory.
    pub(super) fn rebuild(
        group: GroupId,
        mut events: Vec<SignedEvent>,
        dir: &Path,
    ) -> Result<Self, ExportError> {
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
        let config = EngineConfig {
            secret: identity::random32()?,
            name: String::new(),
            seed: identity::random32()?,
            trust_lan: false,
            lan_pairing: false,
            delete_guard: None,
            automatic_locks: false,
            keeps_modes: true,
        };
        let (mut rebuilder, view) = (Rebuilder::new(config, Backup::empty(group)), store.view()?);
        let skipped = replay(&mut rebuilder, (&store, &view), &mut events)?;
        let refused = events.iter().filter(|it| !view.has_event(it.id()));
        let late = refused
            .filter_map(|it| it.verify(&group).ok())
            .flat_map(|it| Late::all_in(it, &rebuilder))
            .collect();
        Ok(Self {
            view,
            _store: store,
            _dir: dir,
            group,
            skipped,
            late,
        })
    }

    /// Returns the ledger of the events before a time, dated as for `rewind`; `None` if there are none.
    pub(super) fn before(self, time: SystemTime, dir: &Path) -> Result<Option<Self>, ExportError> {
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
        let late = Vec::from_iter(self.late.into_iter().filter(|it| it.wall_ms < time_ms));
        (!events.is_empty())
            .then(|| {
                Ok(Self {
                    late,
                    ..Self::rebuild(self.group, events, dir)?
                })
            })
            .transpose()
    }

    /// Returns the paths whose latest change follows a gap, with its result.
    pub(super) fn after_gaps(&self) -> BTreeMap<&RelPath, Option<&Entry>> {
        let is_latest = |it: &&Late| {
            self.view
                .versions_of(&it.path)
                .iter()
                .all(|known| known.order() < it.order)
        };
        self.late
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
        let late = self
            .late
            .iter()
            .rev()
            .filter(|it| it.path == *path)
            .filter_map(|it| it.entry.clone());
        let entries = late.chain(versions.into_iter().filter_map(|version| version.entry));
        entries.filter(|entry| entry.node.size() > 0).collect()
    }

    /// A failed read looks like an empty result.
    fn check(&self) -> Result<(), ExportError> {
        (!self.view.failed())
            .then_some(())
            .ok_or_else(|| StoreError::Refused.into())
    }
}
