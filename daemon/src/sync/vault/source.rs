//! The folder as the vault's writer sees it: the durable ledger, and the contents that are not kept back.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, PoisonError};

use futures::executor::block_on;
use p2p_sync_core::content::Manifest;
use p2p_sync_core::engine::{StateView as _, VaultAccess, VaultErasure};
use p2p_sync_core::fold::PathState;
use p2p_sync_core::ids::{ContentHash, DeviceId, EventId, GroupId};
use p2p_sync_core::ledger::{Body, EventKind, Item, Put, SignedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_vault::{Content, Cursor, Error, File, Snapshot, Source, Step};

use super::{FolderFacts, Shared, lock};
use crate::sync::adapters::SharedStore;
use crate::sync::api::ControlError;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_daemon_transfer::{ChunkId, Provider};

/// A page of events ends with the one that takes it to this size.
const PAGE_BYTES: usize = 1 << 20;

/// The services that the task reads from.
#[derive(Debug)]
pub(crate) struct Local {
    pub(crate) device: DeviceId,
    pub(crate) store: SharedStore,
    pub(crate) provider: Provider,
}

impl Shared {
    fn with_local<T>(&self, read: impl FnOnce(&Local) -> T) -> Option<T> {
        self.local
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .as_ref()
            .map(read)
    }

    /// Reads the store in one transaction. A failed read looks like an empty result, which must not count as a backup.
    pub(super) fn read<T>(&self, read: impl FnOnce(&StoreView) -> T) -> Result<T, Error> {
        let read = self.with_local(|local| local.store.read(|view| (view.together(read), view.failed())));
        match read.ok_or(Error::Cancelled)? {
            (result, false) => Ok(result),
            (_, true) => Err(Error::Folder("The database cannot be read".to_owned())),
        }
    }
}

impl FolderFacts {
    pub(crate) fn ledger_of(author_bytes: &[(DeviceId, u64)], device: DeviceId) -> (u64, u64) {
        let sum = |is_own| {
            author_bytes
                .iter()
                .filter(|(id, _)| (*id == device) == is_own)
                .map(|(_, bytes)| bytes)
                .sum()
        };
        (sum(true), sum(false))
    }
}

/// The source of one update.
pub(super) struct Folder<'a> {
    pub(super) shared: &'a Shared,
    pub(super) group: GroupId,
    pub(super) progress: &'a (dyn Fn(Step, u64, u64) -> Result<(), Error> + Sync),
    /// Makes the vault a source, since imported events start downloads.
    pub(super) before_import: &'a (dyn Fn() + Sync),
    /// The facts of the last snapshot.
    pub(super) facts: Mutex<FolderFacts>,
}

impl Source for Folder<'_> {
    fn access(&self) -> Result<VaultAccess, Error> {
        wait(self.shared.handle.vault_access(self.group))
    }

    fn erasure(&self) -> Result<VaultErasure, Error> {
        wait(self.shared.handle.vault_erasure())
    }

    fn dates(&self) -> Result<HashMap<u64, u64>, Error> {
        self.shared.read(|view| {
            let (timeline, events) = super::archive::date_events(view);
            let date = |(arrival, log, seq)| Some((arrival, timeline.date(log, seq)?));
            events.into_iter().filter_map(date).collect()
        })
    }

    fn snapshot(&self, since: Option<Cursor>, also: &[RelPath]) -> Result<Snapshot, Error> {
        let mut facts = lock(&self.shared.facts).clone();
        let device = self
            .shared
            .with_local(|local| local.device)
            .ok_or(Error::Cancelled)?;
        let snapshot = self.shared.read(|view| {
            facts.ledger = FolderFacts::ledger_of(&view.author_bytes(), device);
            lock(&self.facts).clone_from(&facts);
            let since = since.filter(|(arrival, id)| view.id_at(*arrival) == Some(*id));
            let mut files = Vec::new();
            let mut add = |path: &RelPath, state: &PathState| {
                for node in state.standing().filter_map(|version| version.node()) {
                    if let Node::File { content, size } = *node {
                        files.push(File {
                            path: path.clone(),
                            content,
                            size,
                        });
                    }
                }
            };
            match since.and_then(|(arrival, _)| changed_paths(view, arrival)) {
                Some(mut paths) => {
                    paths.extend(also.iter().cloned());
                    paths
                        .iter()
                        .for_each(|path| add(path, &view.path_state(path).unwrap_or_default()));
                }
                None => view.for_each_state(add),
            }
            let (cursor, since) = (view.last_event()?, since.map_or(0, |(arrival, _)| arrival));
            Some(Snapshot {
                cursor,
                since,
                files,
                gap: facts.halt.or(facts.unread),
            })
        });
        snapshot?.ok_or_else(|| Error::Folder("This device is not in a group yet".to_owned()))
    }

    fn events(&self, after: u64) -> Result<Vec<(u64, SignedEvent)>, Error> {
        self.shared.read(|view| view.events_after(after, PAGE_BYTES))
    }

    fn position(&self, earlier: Option<Cursor>) -> Result<(Option<Cursor>, bool), Error> {
        self.shared.read(|view| {
            (
                view.last_event(),
                earlier.is_some_and(|(arrival, id)| view.id_at(arrival) == Some(id)),
            )
        })
    }

    fn has_event(&self, id: EventId) -> Result<bool, Error> {
        self.shared.read(|view| view.has_event(id))
    }

    fn import(&self, events: &[SignedEvent]) -> Result<u64, Error> {
        (self.before_import)();
        let waiting = wait(self.shared.handle.import_from_vault(self.group, events.to_vec()))?;
        wait(self.shared.handle.wait_until_stored()).map(|()| waiting)
    }

    fn manifest(&self, content: ContentHash) -> Option<Manifest> {
        self.shared.read(|view| view.manifest(&content)).ok()?
    }

    fn chunk(&self, content: Content, index: u64) -> Option<Vec<u8>> {
        let chunk = ChunkId::new(content.hash, content.size, index)?;
        self.shared.with_local(|local| chunk.read_from(&local.provider))?
    }

    fn progress(&self, step: Step, done: u64, total: u64) -> Result<(), Error> {
        (self.progress)(step, done, total)
    }
}

/// Returns the paths that the events after one have changed; `None` if that may be any, as after a change of roles or locks.
fn changed_paths(view: &StoreView, mut after: u64) -> Option<BTreeSet<RelPath>> {
    let mut paths = BTreeSet::new();
    loop {
        let page = view.events_after(after, PAGE_BYTES);
        let Some((last, _)) = page.last() else {
            return Some(paths);
        };
        after = *last;
        for (_, event) in page {
            let header = p2p_sync_core::ledger::Header::from_bytes(&event.header).ok();
            header.filter(|header| header.kind == EventKind::Work)?;
            for item in Body::from_bytes(&event.body).ok()?.items {
                match item {
                    Item::Put(Put { path, .. }) | Item::Del { path, .. } | Item::Discard { path, .. } => {
                        paths.insert(path);
                    }
                    Item::LockBreak { .. } => return None,
                    _ => {}
                }
            }
        }
    }
}

/// Returns the number of files that have had these contents. Each content counts at its first path, so a rename adds nothing.
pub(crate) fn count_files(view: &StoreView, contents: &BTreeSet<ContentHash>) -> u64 {
    let (mut unseen, mut paths, mut after) = (contents.clone(), BTreeSet::new(), 0);
    while let page @ [.., (last, _)] = &view.events_after(after, PAGE_BYTES)[..] {
        for item in page
            .iter()
            .flat_map(|(_, it)| Body::from_bytes(&it.body))
            .flat_map(|body| body.items)
        {
            if let Item::Put(put) = item
                && put.entry.node.content().is_some_and(|it| unseen.remove(&it))
            {
                paths.insert(put.path);
            }
        }
        after = *last;
    }
    paths.len() as u64
}

/// Waits for a request to the event loop.
fn wait<T>(request: impl Future<Output = Result<T, ControlError>>) -> Result<T, Error> {
    block_on(request).map_err(|error| match error {
        ControlError::Stopping | ControlError::Failed(_) => Error::Folder("Sync has stopped".to_owned()),
        error => Error::Folder(error.to_string()),
    })
}
