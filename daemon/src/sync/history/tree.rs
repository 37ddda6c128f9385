//! The group's tree, now or at an earlier time, and the chunks of its files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::SystemTime;

use futures::future::OptionFuture;
use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::rewind::Moment;
use p2p_sync_core::fold::names::{self, Here};
use p2p_sync_core::fold::{PathState, Version};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};
use tokio::sync::mpsc;

use super::browsing::{before, listed};
use super::lookup;
use super::source::Source;
use crate::sync::api::ControlError;
use crate::sync::api::files::Listed;
use p2p_sync_daemon_store::StoreView;
use p2p_sync_daemon_transfer::ChunkId;

/// Reads the group's tree. A directory of `None` is the whole folder.
#[derive(Debug, Clone)]
pub(crate) struct Tree {
    pub(super) source: Arc<Source>,
}

impl Tree {
    /// Describes a path, now or before a time.
    pub(crate) async fn entry(
        &self,
        path: RelPath,
        time: Option<SystemTime>,
        follows_renames: bool,
    ) -> Result<Listed, ControlError> {
        let moment = OptionFuture::from(time.map(|time| self.source.moment(time)))
            .await
            .transpose()?;
        let missing = ControlError::NoVersion(match time {
            None => format!("No such file in the synced folder: {path}"),
            Some(_) => format!("{path} did not exist at that time"),
        });
        let find = move |view: &StoreView| match moment.as_ref().filter(|_| follows_renames) {
            Some(then) => entry(view, &lookup::path_then(view, &path, then), Some(then)),
            None => entry(view, &path, moment.as_ref()),
        };
        self.source.query(find).await?.ok_or(missing)
    }

    /// Lists all children of a directory, now or before a time.
    pub(crate) async fn children(
        &self,
        dir: Option<RelPath>,
        time: Option<SystemTime>,
    ) -> Result<Vec<Listed>, ControlError> {
        let moment = OptionFuture::from(time.map(|time| self.source.moment(time)))
            .await
            .transpose()?;
        let missing = ControlError::NoDirectory { path: dir.clone() };
        let list = move |view: &StoreView| children(view, dir.as_ref(), moment.as_ref());
        self.source.query(list).await?.ok_or(missing)
    }

    /// Reads a chunk from this device, a connected member or the vault.
    pub(crate) async fn read_chunk(&self, chunk: ChunkId) -> Result<Vec<u8>, ControlError> {
        let (reader, members) = self.source.handle.chunk_sources().await?;
        if let Some(bytes) = reader.read(chunk, members).await {
            return Ok(bytes);
        }
        let cached = self.source.blocking(move |source| {
            let size = chunk.whole_size().ok_or(ControlError::NotAtHand)?;
            let text = source.ancestors.read(&chunk.content);
            text.filter(|text| text.len() as u64 == size)
                .ok_or(ControlError::NotAtHand)
        });
        cached.await
    }

    /// Reads small chunks ahead, and passes on those that are found, with their positions.
    pub(crate) async fn read_chunks(
        &self,
        chunks: Vec<ChunkId>,
    ) -> Result<mpsc::Receiver<(u32, Vec<u8>)>, ControlError> {
        let (reader, members) = self.source.handle.chunk_sources().await?;
        // There is room for all, so that a stalled caller holds up no other reader.
        let (sender, found) = mpsc::channel(chunks.len().max(1));
        tokio::spawn(async move {
            tokio::select! {
                () = reader.read_many(chunks, &members, |at, bytes| drop(sender.try_send((at, bytes)))) => {}
                () = sender.closed() => {}
            }
        });
        Ok(found)
    }
}

/// Returns what is at a path now, or was there at a moment.
pub(super) fn entry(view: &StoreView, path: &RelPath, moment: Option<&Moment>) -> Option<Listed> {
    let entry = match moment {
        None => own_entry(view, path, &view.path_state(path).unwrap_or_default())
            .or_else(|| copy_entry(view, path).map(Some))?,
        Some(moment) => {
            let own = moment.version_at(view, path).and_then(|version| version.entry);
            match own {
                Some(entry) if entry.node.is_dir() => Some(entry),
                _ if lookup::had_children(view, path, moment) => None,
                _ => Some(own?),
            }
        }
    };
    Some(Listed {
        path: path.clone(),
        entry,
    })
}

/// Returns the children of a directory, sorted; `None` if it is not a directory.
fn children(view: &StoreView, dir: Option<&RelPath>, moment: Option<&Moment>) -> Option<Vec<Listed>> {
    if let Some(dir) = dir
        && entry(view, dir, moment)?
            .entry
            .is_some_and(|entry| !entry.node.is_dir())
    {
        return None;
    }
    if let Some(moment) = moment {
        return Some(before(view, dir, moment));
    }
    let mut children = BTreeMap::new();
    for path in live_children(view, dir).collect::<BTreeSet<_>>() {
        children.extend(with_copies(view, path));
    }
    Some(listed(children))
}

/// Returns what is at a path now, and its conflict copies.
pub(super) fn with_copies(view: &StoreView, path: RelPath) -> Vec<(RelPath, Option<Entry>)> {
    let state = view.path_state(&path).unwrap_or_default();
    let copies = state.shown.iter().filter(|(name, _)| !name.is_own());
    let copies =
        copies.filter_map(|(name, dot)| Some((name.clone(), Some(state.head(*dot)?.entry.clone()?))));
    let own = own_entry(view, &path, &state).map(|entry| (path, entry));
    own.into_iter().chain(copies).collect()
}

/// Returns the children of a directory that are live or have live paths below them. One may come twice.
pub(crate) fn live_children<'a>(
    view: &'a StoreView,
    dir: Option<&'a RelPath>,
) -> impl Iterator<Item = RelPath> + 'a {
    let mut after: Option<RelPath> = None;
    std::iter::from_fn(move || {
        let path = view.next_live_below(dir, after.as_ref())?;
        let above = path.ancestors().take_while(|above| Some(above) != dir).last();
        let last_below = (above.as_ref()).and_then(|child| child.join(&[0xff; RelPath::MAX_COMPONENT]).ok());
        after = last_below.max(Some(path.clone()));
        Some(above.unwrap_or(path))
    })
}

/// Returns `Some(None)` for a directory that exists only because of its contents.
fn own_entry(view: &StoreView, path: &RelPath, state: &PathState) -> Option<Option<Entry>> {
    let is_dir = state.winner().and_then(Version::node).is_some_and(Node::is_dir);
    let is_crowded = !is_dir && view.next_live_below(Some(path), None).is_some();
    match names::resolve(state, is_crowded).here {
        Here::Nothing => None,
        Here::ImpliedDir => Some(None),
        Here::Version(version) => Some(version.entry.clone()),
    }
}

fn copy_entry(view: &StoreView, path: &RelPath) -> Option<Entry> {
    let state = view.path_state(&view.copy_origin(path)?)?;
    let (_, dot) = state.shown.iter().find(|(name, _)| name == path)?;
    state.head(*dot)?.entry.clone()
}
