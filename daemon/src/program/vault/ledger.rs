//! Computes a folder's tree from the events in a vault, with the engine's own checks, in a temporary store.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

use p2p_sync_core::engine::{Backup, EngineConfig, Rebuilder, StateView as _};
use p2p_sync_core::fold::names::{self, Here};
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::ledger::SignedEvent;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use tempfile::TempDir;

use super::ExportError;
use crate::sync::vault::archive::{date_events, replay};
use p2p_sync_daemon_store::{Store, StoreError, StoreView};
use p2p_sync_daemon_support::identity;

/// A directory that exists only because of its contents.
const IMPLIED_DIR: Entry = Entry {
    node: Node::Dir,
    mode: 0o755,
    mtime_ns: 0,
};

/// A group's rebuilt store. Its fields are dropped in this order, so the files are closed before they are deleted.
pub(super) struct Ledger {
    view: StoreView,
    _store: Store,
    _dir: TempDir,
    group: GroupId,
    /// The events that are forged, or follow a gap.
    pub(super) skipped: u64,
}

impl Ledger {
    /// Applies events in a store below `dir`, where the names may be stored anyway, or else in the temporary directory.
    pub(super) fn rebuild(group: GroupId, events: Vec<SignedEvent>, dir: &Path) -> Result<Self, ExportError> {
        if !events.iter().any(|event| event.id().as_group() == group) {
            return Err("The vault has no backup yet, or the start of its history is lost"
                .to_owned()
                .into());
        }
        let open = |parent: &Path| {
            let dir = tempfile::Builder::new()
                .prefix(".export-in-progress-")
                .tempdir_in(parent)?;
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
        let skipped = replay(&mut rebuilder, (&store, &view), events)?;
        Ok(Self {
            view,
            _store: store,
            _dir: dir,
            group,
            skipped,
        })
    }

    /// Returns the ledger of the events before a time, dated as for `rewind`; `None` if there are none.
    pub(super) fn before(self, time: SystemTime, dir: &Path) -> Result<Option<Self>, ExportError> {
        let (timeline, mut all) = date_events(&self.view);
        let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let moment = timeline.before(u64::try_from(since.as_millis()).unwrap_or(u64::MAX));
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
        (!events.is_empty())
            .then(|| Self::rebuild(self.group, events, dir))
            .transpose()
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
        let entries = versions.into_iter().filter_map(|version| version.entry);
        entries.filter(|entry| entry.node.size() > 0).collect()
    }

    /// A failed read looks like an empty result.
    fn check(&self) -> Result<(), ExportError> {
        (!self.view.failed())
            .then_some(())
            .ok_or_else(|| StoreError::Refused.into())
    }
}
