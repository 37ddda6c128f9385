//! Computes a folder's tree from the events in a vault, with the engine's own checks, in a temporary store.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::SystemTime;

use p2p_sync_core::engine::rewind::Timeline;
use p2p_sync_core::engine::{Backup, DELETE_GUARD, EngineConfig, Rebuilder, StateView as _};
use p2p_sync_core::fold::names::{self, Here};
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::ledger::{Body, Header, Item, SignedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use p2p_sync_folder::clock;
use p2p_sync_proto::words::{escape, number};
use tempfile::TempDir;

use super::{ExportError, local_time};
use crate::store::{Store, StoreError, StoreView};
use crate::support::identity;

/// The events of one transaction end with the one that takes them to this size.
const PAGE_BYTES: usize = 1 << 20;
const DAY_MS: u64 = 24 * 3_600_000;
const MAX_NAMES: usize = 3;
/// A directory that exists only because of its contents.
const IMPLIED_DIR: Entry = Entry {
    node: Node::Dir,
    mode: 0o755,
    mtime_ns: 0,
};

/// What a user needs to recognise a group.
#[derive(Debug)]
pub(super) struct Summary {
    group: GroupId,
    /// The founder's name; `None` if the first event is lost.
    name: Option<String>,
    newest_ms: Option<u64>,
    /// Some of the folder's top-level names, the most recently changed first.
    pub(super) names: Vec<String>,
    /// The size and the start of the last mass deletion on its last day.
    deleted: Option<(usize, u64)>,
}

impl Summary {
    pub(super) fn of(group: GroupId, events: &[SignedEvent]) -> Self {
        let mut first = events.iter().filter(|event| event.id().as_group() == group);
        let items = first
            .find_map(|event| event.verify(&group).ok())
            .map(|event| event.body.items);
        let name = items.into_iter().flatten().find_map(|item| match item {
            Item::Genesis(genesis) => Some(escape(genesis.name.as_bytes())),
            _ => None,
        });
        let newest_first = || {
            let parse = |it: &SignedEvent| {
                Some((
                    Header::from_bytes(&it.header).ok()?.wall_ms,
                    Body::from_bytes(&it.body).ok()?.items,
                ))
            };
            events.iter().rev().filter_map(parse)
        };
        let mut names = Vec::new();
        for item in newest_first().flat_map(|(_, items)| items) {
            match item {
                _ if names.len() == MAX_NAMES => break,
                Item::Put(put) => names.extend(
                    put.path
                        .components()
                        .next()
                        .map(escape)
                        .filter(|top| !names.contains(top)),
                ),
                _ => {}
            }
        }
        let newest_ms = newest_first().next().map(|(time, _)| time);
        let last_day = newest_first().take_while(|(time, _)| Some(time.saturating_add(DAY_MS)) >= newest_ms);
        Self {
            group,
            name,
            newest_ms,
            names,
            deleted: last_mass_deletion(last_day),
        }
    }

    /// Points out a recent mass deletion, which may be why the user restores.
    pub(super) fn deletions(&self) -> Option<String> {
        let (count, start_ms) = self.deleted?;
        let time = jiff::Timestamp::from_millisecond(start_ms.cast_signed()).ok()?;
        let time = time
            .to_zoned_datetime(jiff::tz::TimeZone::system())
            .strftime("%Y-%m-%d %H:%M:%S");
        Some(format!(
            "{} paths were deleted shortly before the last backup. To get them, export with --at '{time}'",
            number(count as u64)
        ))
    }
}

/// Returns the size and the start of the newest series of deletions that other devices would hold back. A save ends a series.
fn last_mass_deletion(newest_first: impl Iterator<Item = (u64, Vec<Item>)>) -> Option<(usize, u64)> {
    let (mut count, mut start_ms) = (0, 0);
    for (time, items) in newest_first {
        let deletions = items
            .iter()
            .filter(|item| matches!(item, Item::Del { moved_to: None, .. }))
            .count();
        if deletions > 0 {
            (count, start_ms) = (count + deletions, time);
        } else if items.iter().any(|item| matches!(item, Item::Put(_))) {
            if count > DELETE_GUARD {
                break;
            }
            count = 0;
        }
    }
    (count > DELETE_GUARD).then_some((count, start_ms))
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "group {}", &self.group.to_hex()[..16])?;
        if let Some(name) = &self.name {
            write!(f, " (founded by {name})")?;
        }
        match self.newest_ms {
            Some(ms) => write!(f, ", last changed {}", local_time(ms.cast_signed())),
            None => write!(f, ", without any backup"),
        }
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
        // A later grant can lift the limit that a removal had put on a log.
        let skipped = loop {
            let (offered, mut failed) = (events.len(), 0);
            let mut rest = std::mem::take(&mut events).into_iter().peekable();
            while rest.peek().is_some() {
                let (mut page, mut size) = (Vec::new(), 0);
                while let Some(event) = rest.next_if(|_| size < PAGE_BYTES) {
                    size += event.len();
                    page.push(event);
                }
                let (batch, refused) = view.together(|view| rebuilder.offer(&mut page, clock::now(), view));
                batch.map_or(Ok(()), |batch| store.write(&batch.writes))?;
                events.append(&mut page);
                failed += refused;
            }
            if events.len() == offered {
                break failed;
            }
        };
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
        let (mut timeline, mut all, mut after) = (Timeline::default(), Vec::new(), 0);
        while let page @ [.., (last, ..)] = &self.view.headers_after(after)[..] {
            for (_, _, log, header) in page {
                timeline.add(*log, header, clock::now().wall_ms, &self.view);
                all.push((*log, header.seq));
            }
            after = *last;
        }
        let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let moment = timeline.before(u64::try_from(since.as_millis()).unwrap_or(u64::MAX));
        all.retain(|(log, seq)| {
            moment
                .later_events()
                .get(log)
                .is_some_and(|later| *seq < later.start)
        });
        let events = Vec::from_iter(
            all.into_iter()
                .filter_map(|(log, seq)| Some(self.view.event(log, seq)?.event)),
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
