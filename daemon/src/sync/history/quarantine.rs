//! The quarantine: unauthorized writes whose bytes may still be on this device.
//!
//! It has no storage of its own. Unauthorized items are among their path's mentions. The install that
//! reverted a write kept its bytes as an old version, which expires like any other. Accepting a write
//! restores it. The user's decision is stored with the mention, so a re-evaluated mention is listed again.
//!
//! The writes of a device that was removed without a cut are not reverted where they are installed. The engine holds those
//! entries, and publishes or releases them itself. Such a decision applies to all held entries below its path.
//!
//! A crash may lose the decision after the bytes were deleted or published; repeating the command fixes that.

use std::collections::BTreeSet;
use std::sync::Arc;

use p2p_sync_core::engine::{Cause, QUARANTINE_HELD, StateView as _};
use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::{ContentHash, Dot};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::error_chain;
use p2p_sync_folder::installer::{Kept, KeptFile};

use super::events::Events;
use super::lookup;
use super::rewind::Rewinder;
use super::source::{Source, settling};
use crate::sync::api::history::{
    Accepted, Dropped, PathVersion, QuarantinePage, QuarantinePlace, Quarantined, RestoreStep,
};
use crate::sync::api::{ControlError, blocking, run_to_end};
use p2p_sync_daemon_store::{StoreView, StoreWriter};

/// Mentions read at once.
const ROWS: usize = 256;
/// Mentions read for one page; after that the page ends with what was found.
const MAX_LOOKED_AT: usize = 10_000;

/// Lists, accepts and drops the versions in quarantine.
#[derive(Debug, Clone)]
pub(crate) struct Quarantine {
    pub(super) source: Arc<Source>,
    pub(super) rewinder: Rewinder,
    pub(super) writer: Arc<StoreWriter>,
}

impl Quarantine {
    /// Lists at most `limit` versions, from the one after a place.
    pub(crate) async fn list(
        &self,
        after: Option<QuarantinePlace>,
        limit: usize,
    ) -> Result<QuarantinePage, ControlError> {
        let list =
            move |source: &Source| source.read(|view| Ok(page(view, &source.old_versions, after, limit)));
        self.source.blocking(list).await
    }

    /// Passes a decision about the held entries at and below a path, or all, to the engine, unless another version than the held
    /// one is wanted. Returns the paths that it concerns.
    async fn decide_held(
        &self,
        within: Option<RelPath>,
        wanted: Option<String>,
        accept: bool,
    ) -> Result<Vec<RelPath>, ControlError> {
        if let Some(id) = wanted {
            let path = within.clone().ok_or_else(no_path)?;
            let is_installed = move |view: &StoreView| {
                let versions = of_path(view, &path);
                let version = &versions[by_id(&versions, &path, &id)?..][..1];
                Ok(stand(view, &settling::places(view, &path, version), version))
            };
            if !self
                .source
                .blocking(move |source| source.read(is_installed))
                .await?
            {
                return Ok(Vec::new());
            }
        }
        self.source.handle.decide_held(within, accept).await
    }

    /// Restores the newest or the wanted version of a path, and lists it no more. Without a path, accepts all held entries.
    pub(crate) async fn accept(
        &self,
        path: Option<RelPath>,
        wanted: Option<String>,
    ) -> Result<Accepted, ControlError> {
        match path.clone() {
            Some(path) => self.source.handle.may_write(path).await?,
            None => self.source.handle.may_restore().await?,
        }
        let held = self.decide_held(path.clone(), wanted.clone(), true).await?;
        if !held.is_empty() {
            let read = move |source: &Source| {
                source.read(|view| Ok(accepted(view, &source.old_versions, path, held)))
            };
            let (accepted, settled) = self.source.blocking(read).await?;
            self.settle(settled).await?;
            return Ok(accepted);
        }
        self.accept_version(path.ok_or_else(no_path)?, wanted).await
    }

    async fn accept_version(&self, path: RelPath, wanted: Option<String>) -> Result<Accepted, ControlError> {
        self.undone(&path).await?;
        let _permit = self.source.begin_restore()?;
        let (version, settled, is_contained) = {
            let path = path.clone();
            self.source
                .blocking(move |source| {
                    source.read(|view| chosen(view, &source.old_versions, &path, wanted.as_deref()))
                })
                .await?
        };
        let Some(entry) = version.entry.clone() else {
            return Err(nothing(&path));
        };
        let mut total = match is_contained {
            true => RestoreStep::default(),
            false => self.rewinder.restore_entry(path.clone(), entry, false).await?,
        };
        if let Some(problem) = total.problems.pop() {
            return Err(if problem.not_at_hand {
                ControlError::NotAtHand
            } else {
                ControlError::Read(problem.reason)
            });
        }
        self.settle(vec![(path, settled)]).await?;
        Ok(Accepted {
            version: Some(version),
            unchanged: total.restored == 0,
            held: 0,
        })
    }

    /// Waits until the folder has none of the bytes in quarantine of a path any more: what is accepted or dropped before
    /// would be undone, or kept, after it.
    async fn undone(&self, path: &RelPath) -> Result<(), ControlError> {
        let of = path.clone();
        let (versions, places) = self
            .source
            .blocking(move |source| {
                source.read(|view| {
                    let versions = of_path(view, &of);
                    let places = settling::places(view, &of, &versions);
                    Ok((versions, places))
                })
            })
            .await?;
        if versions.is_empty() {
            return Err(nothing(path));
        }
        let cause = self.source.driver.cause(path.clone()).await?;
        let is_held =
            matches!(cause, Cause::Parked { reason: Some(reason), .. } if reason == QUARANTINE_HELD);
        if is_held || self.source.settled(places.clone()).await? {
            return Ok(());
        }
        let stands = move |source: &Source| source.read(|view| Ok(stand(view, &places, &versions)));
        if self.source.blocking(stands).await? {
            return Err(ControlError::Changing { path: path.clone() });
        }
        Ok(())
    }

    async fn settle(&self, items: Vec<(RelPath, Vec<Dot>)>) -> Result<(), ControlError> {
        let writer = Arc::clone(&self.writer);
        blocking(move || {
            let settled = writer.settle(items);
            settled.map_err(|error| ControlError::Failed(error_chain(&error)))
        })
        .await
    }

    /// Deletes the bytes of the wanted or of all versions of a path, and lists them no more.
    pub(crate) async fn drop_versions(
        &self,
        path: Option<RelPath>,
        wanted: Option<String>,
    ) -> Result<Dropped, ControlError> {
        let this = self.clone();
        run_to_end(async move { this.run_drop(path, wanted).await }).await
    }

    async fn run_drop(&self, path: Option<RelPath>, wanted: Option<String>) -> Result<Dropped, ControlError> {
        // Held entries only become ordinary quarantined versions: a repository or a missing file may still need their bytes.
        let held = self.decide_held(path.clone(), wanted.clone(), false).await?.len() as u64;
        if held > 0 {
            return Ok(Dropped {
                held,
                ..Dropped::default()
            });
        }
        self.erase(path.ok_or_else(no_path)?, wanted).await
    }

    async fn erase(&self, path: RelPath, wanted: Option<String>) -> Result<Dropped, ControlError> {
        self.undone(&path).await?;
        let of = path.clone();
        let read = move |source: &Source| {
            source.read(|view| forget(view, &source.old_versions, &of, wanted.as_deref()))
        };
        let (dropped, dots) = self.source.blocking(read).await?;
        self.settle(vec![(path, dots)]).await?;
        Ok(dropped)
    }
}

/// The versions that a user has decided about, by path.
type Settled = Vec<(RelPath, Vec<Dot>)>;

/// Describes the held entries that the engine has just published; `named` is the path that the user gave.
fn accepted(
    view: &StoreView,
    old_versions: &Kept,
    named: Option<RelPath>,
    held: Vec<RelPath>,
) -> (Accepted, Settled) {
    let count = held.len() as u64;
    let replaced = |path: RelPath| {
        let heads = view.path_state(&path).unwrap_or_default().heads;
        let dots = heads.iter().flat_map(|head| lineage(view, &path, head)).collect();
        (path, dots)
    };
    let settled: Settled = held.into_iter().map(replaced).collect();
    let version = || {
        let (_, dots) = settled.iter().find(|(path, _)| Some(path) == named.as_ref())?;
        let unsettled = view.unsettled_of(named.as_ref()?);
        let newest = dots
            .iter()
            .filter(|dot| unsettled.contains(dot))
            .max_by_key(|dot| dot.seq)?;
        Some(lookup::void_row(
            view,
            old_versions,
            &Events::default().version(view, *newest)?,
        ))
    };
    let accepted = Accepted {
        version: version(),
        unchanged: false,
        held: count,
    };
    (accepted, settled)
}

/// Returns what is in quarantine after a place.
pub(super) fn page(
    view: &StoreView,
    old_versions: &Kept,
    after: Option<QuarantinePlace>,
    limit: usize,
) -> QuarantinePage {
    let mut page = QuarantinePage {
        next: after,
        ..QuarantinePage::default()
    };
    let mut events = Events::default();
    let mut looked_at = 0;
    loop {
        let rows = view.unsettled(page.next.as_ref(), ROWS);
        if rows.is_empty() {
            page.next = None;
            return page;
        }
        for (path, dot) in rows {
            if let Some(version) = put(view, &mut events, &path, dot) {
                page.items.push(Quarantined {
                    version: lookup::void_row(view, old_versions, &version),
                    event: version.event,
                    path: path.clone(),
                });
            }
            page.next = Some((path, dot));
            looked_at += 1;
            if page.items.len() >= limit || looked_at >= MAX_LOOKED_AT {
                return page;
            }
        }
    }
}

/// Returns the Put that a mention is; `None` if it is none, or if the same was published since by a device that may.
fn put(view: &StoreView, events: &mut Events, path: &RelPath, dot: Dot) -> Option<Version> {
    let version = events.version(view, dot)?;
    let node = version.node()?;
    let again = |same: Dot| {
        let same = view.version(path, same);
        same.is_some_and(|same| same.entry == version.entry && same.order() > version.order())
    };
    let is_republished = view.versions_with(path, node).into_iter().any(again);
    (!is_republished).then_some(version)
}

/// Returns whether the bytes of one of these versions stand at one of these places.
fn stand(view: &StoreView, places: &BTreeSet<RelPath>, versions: &[Version]) -> bool {
    let contents: BTreeSet<ContentHash> = versions
        .iter()
        .filter_map(|version| version.node()?.content())
        .collect();
    let installed = places.iter().filter_map(|place| view.installed(place));
    let mut found = installed.filter_map(|installed| installed.entry.node.content());
    found.any(|content| contents.contains(&content))
}

/// Returns what is in quarantine of a path, newest first.
fn of_path(view: &StoreView, path: &RelPath) -> Vec<Version> {
    let mut events = Events::default();
    let dots = view.unsettled_of(path);
    let mut versions: Vec<Version> = dots
        .into_iter()
        .filter_map(|dot| put(view, &mut events, path, dot))
        .collect();
    versions.sort_by_key(|version| std::cmp::Reverse((version.order(), version.dot)));
    versions
}

/// Returns the place of the version that is meant by an id, or the beginning of one.
fn by_id(versions: &[Version], path: &RelPath, id: &str) -> Result<usize, ControlError> {
    let ids: Vec<String> = versions
        .iter()
        .map(|version| lookup::id_of(version.dot))
        .collect();
    lookup::named(ids.iter().map(String::as_str), id).ok_or_else(|| {
        ControlError::NoVersion(format!(
            "Quarantined version {id} of {path} is unknown or ambiguous"
        ))
    })
}

fn no_path() -> ControlError {
    ControlError::NoVersion("No file of a removed device is held here; name a quarantined file".to_owned())
}

fn nothing(path: &RelPath) -> ControlError {
    ControlError::NoVersion(format!("{path} has no quarantined versions"))
}

/// Returns the version that is meant, and what is decided with it: the versions it replaced, too. The flag is set if the user named
/// no version, and the current file is a later edit of this one, which a restore would revert.
fn chosen(
    view: &StoreView,
    old_versions: &Kept,
    path: &RelPath,
    wanted: Option<&str>,
) -> Result<(PathVersion, Vec<Dot>, bool), ControlError> {
    let versions = of_path(view, path);
    let at = wanted.map_or(Ok(0), |id| by_id(&versions, path, id))?;
    let version = versions.get(at).ok_or_else(|| nothing(path))?;
    let is_edit = |later: &Version| later.base.contains(&version.dot);
    let is_contained =
        wanted.is_none() && view.installed(path).is_some() && view.versions_of(path).iter().any(is_edit);
    Ok((
        lookup::void_row(view, old_versions, version),
        lineage(view, path, version),
        is_contained,
    ))
}

/// Returns a version and those without authority that it replaced, one after another.
fn lineage(view: &StoreView, path: &RelPath, version: &Version) -> Vec<Dot> {
    let unsettled: BTreeSet<Dot> = view.unsettled_of(path).into_iter().collect();
    let mut events = Events::default();
    let mut found = BTreeSet::from([version.dot]);
    let mut next = version.base.clone();
    while let Some(dot) = next.pop() {
        if unsettled.contains(&dot) && found.insert(dot) {
            let before = events.version(view, dot);
            next.extend(before.map(|version| version.base).unwrap_or_default());
        }
    }
    found.into_iter().collect()
}

/// Removes the kept files of versions in quarantine; returns what went, and what is decided with it.
fn forget(
    view: &StoreView,
    old_versions: &Kept,
    path: &RelPath,
    wanted: Option<&str>,
) -> Result<(Dropped, Vec<Dot>), ControlError> {
    let mut versions = of_path(view, path);
    if let Some(id) = wanted {
        let at = by_id(&versions, path, id)?;
        versions.swap(0, at);
        let others = versions.split_off(1);
        let dropped = &versions[0];
        // What another one in quarantine is, too, is still wanted.
        if others.iter().any(|other| other.node() == dropped.node()) {
            let row = lookup::void_row(view, old_versions, dropped);
            let dots = vec![dropped.dot];
            let versions = vec![row];
            return Ok((
                Dropped {
                    versions,
                    ..Dropped::default()
                },
                dots,
            ));
        }
    }
    if versions.is_empty() {
        return Err(nothing(path));
    }
    let rows = versions
        .iter()
        .map(|version| lookup::void_row(view, old_versions, version));
    let rows: Vec<PathVersion> = rows.collect();
    let io = |source| ControlError::Io {
        path: old_versions.path().to_owned(),
        source,
    };
    let mut files = old_versions.all().map_err(io)?;
    files.extend(old_versions.of_path(path).map_err(io)?);
    let files = files_of(view, old_versions, path, &versions, files);
    let purged = old_versions.forget(&files).map_err(io)?;
    let dropped = Dropped {
        versions: rows,
        files: purged.files,
        bytes: purged.bytes,
        held: 0,
    };
    Ok((dropped, versions.iter().map(|version| version.dot).collect()))
}

/// Returns those of the kept files that hold one of these versions, at the path or as a conflict copy, and nothing that
/// counts.
fn files_of(
    view: &StoreView,
    old_versions: &Kept,
    path: &RelPath,
    versions: &[Version],
    mut files: Vec<KeptFile>,
) -> Vec<KeptFile> {
    let copies = versions
        .iter()
        .flat_map(|version| lookup::copy_names(view, path, version));
    let places: BTreeSet<RelPath> = copies.chain([path.clone()]).collect();
    files.retain(|file| {
        if !file.path.as_ref().is_some_and(|at| places.contains(at)) {
            return false;
        }
        let Some(node) = lookup::entry_of(old_versions, file).map(|entry| entry.node) else {
            return false;
        };
        let counts = !view.versions_with(path, &node).is_empty();
        !counts && versions.iter().any(|version| version.node() == Some(&node))
    });
    files
}

#[cfg(test)]
mod tests;
