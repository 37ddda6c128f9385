//! Lists and resolves conflicts: paths with several current versions.
//!
//! A resolution is applied to the folder like a user's edit: the chosen file is written and the conflict
//! copies are removed, each only if the disk still matches the store. The scanner then publishes the result
//! as this device's edit. The installer keeps every file that it replaces or removes, whereas deleting a copy
//! in a file manager may destroy the only copy of its bytes.
//!
//! After a crash some conflict copies may remain or reappear; repeating the command finishes the job.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::engine::lineage::former_versions;
use p2p_sync_core::engine::merging::{Ancestor, MergeChange, common_ancestor};
use p2p_sync_core::engine::{InstallAction, InstallJob, StateView as _};
use p2p_sync_core::fold::{PathState, Version};
use p2p_sync_core::ids::{ContentHash, Dot};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint, Node};
use p2p_sync_folder::installer::{Installer, Kept};
use p2p_sync_proto::conflict::split_name;

use super::lookup;
use super::merging::Merges;
use super::source::Source;
use super::source::writing::done;
use crate::sync::api::history::{
    Conflict, ConflictChoice, ConflictPage, ConflictVersion, ConflictsWanted, NewFile, OwnFile,
};
use crate::sync::api::{ControlError, run_to_end};
use p2p_sync_daemon_store::StoreView;

/// Names that are tried for a copy that becomes a file of its own.
const MAX_NAMES: u32 = 1_000;

/// What stands at a path that has conflict copies.
struct Standing {
    state: PathState,
    /// The file; `None` if it was deleted, or a directory took its name.
    file: Option<Version>,
    /// The copies with their names, newest first.
    copies: Vec<(RelPath, Version)>,
}

impl Standing {
    fn of(view: &StoreView, path: &RelPath) -> Option<Self> {
        let state = view.path_state(path)?;
        let shown = state.shown.iter();
        let mut copies: Vec<(RelPath, Version)> = shown
            .filter_map(|(name, dot)| Some((name.clone(), state.head(*dot)?.clone())))
            .collect();
        copies.sort_by_key(|(_, version)| std::cmp::Reverse(version.order()));
        let is_copy = |version: &Version| copies.iter().any(|(_, copy)| copy.dot == version.dot);
        let winner = state.winner().filter(|winner| winner.entry.is_some());
        let file = winner.filter(|winner| !is_copy(winner)).cloned();
        (!copies.is_empty()).then_some(Self { state, file, copies })
    }

    fn ids(&self) -> BTreeSet<String> {
        let copies = self.copies.iter().map(|(_, version)| version);
        let versions = self.file.iter().chain(copies);
        versions.map(|version| lookup::id_of(version.dot)).collect()
    }

    fn copy(&self, path: &RelPath, id: &str) -> Result<&(RelPath, Version), ControlError> {
        let found = self
            .copies
            .iter()
            .find(|(_, version)| lookup::id_of(version.dot) == id);
        found.ok_or_else(|| ControlError::NoVersion(format!("{path} has no conflict copy {id}")))
    }
}

/// What is to be done in the folder.
#[derive(Debug, Default)]
struct Plan {
    /// New files, whose contents are needed.
    puts: Vec<InstallJob>,
    /// Copies that go.
    removals: Vec<InstallJob>,
    own: Vec<OwnFile>,
    /// What the path is to have in the ledger afterwards, if that changes.
    node: Option<Node>,
    /// The file's new contents if they are a merge. The engine removes the merged copies.
    merge: Option<MergeChange>,
    /// All copies that go, merged or not.
    gone: Vec<RelPath>,
}

/// Lists and resolves conflicts.
#[derive(Debug, Clone)]
pub(crate) struct Conflicts {
    pub(super) source: Arc<Source>,
    pub(super) merges: Merges,
}

impl Conflicts {
    pub(crate) async fn list(&self, wanted: ConflictsWanted) -> Result<ConflictPage, ControlError> {
        let mut page = self
            .source
            .blocking(move |source| source.read(|view| Ok(page(view, &source.old_versions, &wanted))))
            .await?;
        let mut versions = Vec::new();
        for each in page.conflicts.iter_mut().flat_map(|each| &mut each.versions) {
            versions.push(&mut each.version);
            versions.extend(&mut each.ancestor);
        }
        self.source.add_roles(versions.into_iter()).await?;
        Ok(page)
    }

    /// Carries out a user's decision about a conflict; returns the files that copies became.
    pub(crate) async fn settle(&self, choice: ConflictChoice) -> Result<Vec<OwnFile>, ControlError> {
        let this = self.clone();
        run_to_end(async move { this.run_settle(choice).await }).await
    }

    async fn run_settle(&self, choice: ConflictChoice) -> Result<Vec<OwnFile>, ControlError> {
        for path in std::iter::once(&choice.path).chain(choice.own.iter().map(|own| &own.path)) {
            self.source.handle.may_write(path.clone()).await?;
        }
        let _permit = self.source.begin_restore()?;
        let choice = Arc::new(choice);
        let plan = {
            let choice = Arc::clone(&choice);
            self.source
                .blocking(move |source| source.read(|view| plan(view, &source.installer, &choice)))
                .await?
        };
        if let Some(node) = &plan.node {
            self.source
                .check_write(choice.path.clone(), node, plan.merge.is_some())
                .await?;
        }
        let bytes = match &choice.file {
            NewFile::Content(bytes) => Some(Arc::from(bytes.as_slice())),
            NewFile::Same | NewFile::Version(_) => None,
        };
        match plan.merge {
            Some(change) => self.merges.write_merge(change, bytes, plan.puts.clone()).await?,
            None => self.source.put_files(bytes, plan.puts.clone()).await?,
        }
        for (job, outcome) in self.source.change(plan.removals.clone()).await? {
            // Sync removes a copy by itself once the file with the same content is published.
            let path = job.path.clone();
            if self
                .source
                .blocking(move |source| Ok(source.installer.is_taken(&path)))
                .await?
            {
                done(&job.path, outcome)?;
            }
        }
        let changed = plan.puts.iter().chain(&plan.removals);
        self.source
            .handle
            .scan_paths(changed.map(|job| job.path.clone()).collect());
        self.source.recorded(&choice.path, &plan.gone, plan.node).await?;
        Ok(plan.own)
    }
}

fn page(view: &StoreView, old_versions: &Kept, wanted: &ConflictsWanted) -> ConflictPage {
    let (mut paths, limit) = match wanted {
        ConflictsWanted::Of(path) => (vec![origin(view, path)], 1),
        ConflictsWanted::After(after, limit) => (
            view.paths_with_copies(after.as_ref(), limit.saturating_add(1)),
            *limit,
        ),
    };
    let more = paths.len() > limit;
    paths.truncate(limit);
    let conflicts = paths
        .into_iter()
        .filter_map(|path| conflict(view, old_versions, path));
    ConflictPage {
        conflicts: conflicts.collect(),
        more,
    }
}

/// Returns the path that this is a conflict copy of, or the path itself.
fn origin(view: &StoreView, path: &RelPath) -> RelPath {
    if Standing::of(view, path).is_some() {
        return path.clone();
    }
    let installed = view.installed(path).and_then(|installed| installed.copy_of);
    let origin = installed.or_else(|| view.copy_origin(path));
    origin.unwrap_or_else(|| path.clone())
}

fn conflict(view: &StoreView, old_versions: &Kept, path: RelPath) -> Option<Conflict> {
    let standing = Standing::of(view, &path)?;
    let shown = |version: &Version| lookup::standing_row(view, old_versions, version, &standing.state);
    let heads = |version: &Version| standing.state.heads_with(version.node());
    // Callers read the ancestor by this path.
    let is_in_history = |version: &Version| {
        view.version(&path, version.dot).is_some()
            || former_versions(view, &path)
                .values()
                .flatten()
                .any(|former| former.dot == version.dot)
    };
    let file = standing.file.as_ref().map(|file| ConflictVersion {
        version: shown(file),
        copy: None,
        ancestor: None,
    });
    let copies = standing.copies.iter().map(|(name, copy)| {
        let ancestor = standing
            .file
            .as_ref()
            .map(|file| common_ancestor(view, &path, &heads(file), &heads(copy)));
        let mut version = shown(copy);
        // Where a directory took the name, the version that would be the file is a copy.
        version.current = false;
        version.conflict = true;
        ConflictVersion {
            version,
            copy: Some(name.clone()),
            ancestor: match ancestor {
                Some(Ancestor::Found(version)) if is_in_history(&version) => Some(shown(&version)),
                _ => None,
            },
        }
    });
    let versions = file.into_iter().chain(copies).collect();
    Some(Conflict { path, versions })
}

/// Finds out what a choice means on disk; fails if anything that it touches is not as the store has it.
fn plan(view: &StoreView, installer: &Installer, choice: &ConflictChoice) -> Result<Plan, ControlError> {
    let path = &choice.path;
    let standing = Standing::of(view, path).ok_or_else(|| ControlError::NoConflict { path: path.clone() })?;
    if standing.ids() != choice.seen {
        return Err(ControlError::Changed { path: path.clone() });
    }
    let mut plan = Plan::default();
    let mut gone = choice.give_up.clone();
    for own in &choice.own {
        let (_, version) = standing.copy(path, &own.version)?;
        let place = free_name(view, installer, &own.path, &plan.own)?;
        plan.puts.extend(put(place.clone(), version.entry.clone()));
        plan.own.push(OwnFile {
            version: own.version.clone(),
            path: place,
        });
        gone.insert(own.version.clone());
    }
    if let NewFile::Version(id) = &choice.file {
        gone.insert(id.clone());
    }
    if let NewFile::Content(bytes) = &choice.file {
        let merged = choice.give_up.iter().map(|id| Ok(standing.copy(path, id)?.1.dot));
        let merged = merged.collect::<Result<Vec<Dot>, ControlError>>()?;
        // Bytes that replace a link or a deleted file are an ordinary edit.
        plan.merge = MergeChange::manual(view, path, &merged, bytes).ok();
    }
    if let Some(entry) = new_entry(&standing, choice)? {
        let mut job = put(path.clone(), Some(entry.clone()));
        if let (Some(job), Some(installed)) = (&mut job, view.installed(path)) {
            if installed.entry.node.is_dir() {
                let why =
                    "a directory has this name; keep the conflict copy as a separate file instead".to_owned();
                return Err(ControlError::NotChanged {
                    path: path.clone(),
                    why,
                });
            }
            check(installer, path, &installed.fingerprint)?;
            job.expect = Some(installed.fingerprint);
        }
        plan.node = Some(entry.node);
        plan.puts.extend(job.filter(|_| plan.merge.is_none()));
    }
    for id in gone {
        let (name, _) = standing.copy(path, &id)?;
        let installed = view
            .installed(name)
            .ok_or_else(|| ControlError::CopyMissing { path: name.clone() })?;
        check(installer, name, &installed.fingerprint)?;
        plan.gone.push(name.clone());
        if plan.merge.is_some() && choice.give_up.contains(&id) {
            continue;
        }
        plan.removals.push(InstallJob {
            path: name.clone(),
            expect: Some(installed.fingerprint),
            action: InstallAction::Remove,
        });
    }
    Ok(plan)
}

pub(super) fn put(path: RelPath, entry: Option<Entry>) -> Option<InstallJob> {
    let action = InstallAction::Put {
        entry: entry?,
        keep: true,
    };
    Some(InstallJob {
        path,
        expect: None,
        action,
    })
}

pub(super) fn check(
    installer: &Installer,
    path: &RelPath,
    fingerprint: &Fingerprint,
) -> Result<(), ControlError> {
    if installer.stands(path, fingerprint) {
        return Ok(());
    }
    let path = path.clone();
    Err(match installer.database_obstacle(&path) {
        Some(why) => ControlError::NotChanged {
            path,
            why: why.to_owned(),
        },
        None => ControlError::Changed { path },
    })
}

/// Returns what the file becomes; `None`: it stays.
fn new_entry(standing: &Standing, choice: &ConflictChoice) -> Result<Option<Entry>, ControlError> {
    let bytes = match &choice.file {
        NewFile::Same => return Ok(None),
        NewFile::Version(id) => return Ok(standing.copy(&choice.path, id)?.1.entry.clone()),
        NewFile::Content(bytes) => bytes,
    };
    let copies = standing.copies.iter().map(|(_, version)| version);
    let mut modes = standing.file.iter().chain(copies);
    let mode = modes.find_map(|version| Some(version.entry.as_ref()?.mode));
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    Ok(Some(Entry {
        node: Node::File {
            content: ContentHash::of(bytes),
            size: bytes.len() as u64,
        },
        mode: mode.unwrap_or(0o644),
        mtime_ns: i64::try_from(now.unwrap_or_default().as_nanos()).unwrap_or(i64::MAX),
    }))
}

/// Returns a path if nothing has it, else the same with the first number that is free.
pub(super) fn free_name(
    view: &StoreView,
    installer: &Installer,
    wanted: &RelPath,
    others: &[OwnFile],
) -> Result<RelPath, ControlError> {
    let is_free = |path: &RelPath| {
        let is_live = view.path_state(path).is_some_and(|state| state.is_live(path));
        let is_known = is_live || view.installed(path).is_some() || view.copy_origin(path).is_some();
        !is_known && !installer.is_taken(path) && others.iter().all(|other| other.path != *path)
    };
    let (stem, extension) = split_name(wanted.file_name());
    let numbered = (2..MAX_NAMES).map_while(|number| {
        let name = [stem, format!(" {number}").as_bytes(), extension].concat();
        wanted.with_file_name(&name).ok()
    });
    let found = std::iter::once(wanted.clone()).chain(numbered).find(is_free);
    found.ok_or_else(|| ControlError::NotChanged {
        path: wanted.clone(),
        why: "no unused file name is available".to_owned(),
    })
}
