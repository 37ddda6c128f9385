//! Answers the file browser: missing, matching, past and deleted entries, and the bytes of a version.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::rewind::Moment;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;
use p2p_sync_core::tree::{Entry, Node};
use tokio::sync::oneshot;

use super::events::Events;
use super::lookup::path_then;
use super::renames::Renamed;
use super::{History, lookup};
use crate::sync::api::ControlError;
use crate::sync::api::files::{Deleted, FilesCommand, Listed, MAX_MATCHES, NameFilter, OpenVersion};
use crate::sync::api::history::Pick;
use p2p_sync_daemon_store::StoreView;

/// Deletions this close before that of their directory count as part of it.
const SAME_DELETION_MS: u64 = 60_000;

impl History {
    /// Runs a command in a task of its own. Reads end when their caller has gone.
    pub(crate) fn browse(self: &Arc<Self>, command: FilesCommand) {
        let this = Arc::clone(self);
        tokio::spawn(async move {
            match command {
                FilesCommand::Missing(dir, reply) => {
                    let list = move |view: &StoreView| listed(view.missing_children(dir.as_ref()));
                    answer(reply, this.query(list)).await;
                }
                FilesCommand::IgnoredButRecorded(reply) => answer(reply, this.ignored_but_recorded()).await,
                FilesCommand::Withdrawable(scope, reply) => answer(reply, this.withdrawable(scope)).await,
                FilesCommand::LocalSize(reply) => answer(reply, this.local_size()).await,
                FilesCommand::Backlogs(report, query, reply) => {
                    answer(reply, this.query(move |view| report.backlogs(view, &query))).await;
                }
                FilesCommand::SavedBy(dots, reply) => {
                    answer(
                        reply,
                        this.query(move |view| super::events::saved_by(view, &dots)),
                    )
                    .await;
                }
                FilesCommand::Search(dir, filter, reply) => {
                    answer(reply, this.query(move |view| search(view, dir.as_ref(), &filter))).await;
                }
                FilesCommand::Before(dir, time, reply) => {
                    let history = Arc::clone(&this);
                    let list = move |view: &StoreView| {
                        before(
                            view,
                            dir.as_ref(),
                            &history.dates(view).timeline.before(lookup::millis(time)),
                        )
                    };
                    answer(reply, this.query(list)).await;
                }
                FilesCommand::Entry {
                    path,
                    before,
                    follows_renames,
                    reply,
                } => {
                    answer(reply, this.entry(path, before, follows_renames)).await;
                }
                FilesCommand::Children(dir, before, reply) => {
                    answer(reply, this.children(dir, before)).await;
                }
                FilesCommand::Deleted {
                    dir,
                    filter,
                    skip,
                    limit,
                    reply,
                } => {
                    let history = Arc::clone(&this);
                    let list =
                        move |view: &StoreView| deleted(view, dir.as_ref(), &filter, skip, limit, &history);
                    answer(reply, this.query(list)).await;
                }
                FilesCommand::Locate(contents, reply) => answer(reply, this.locate(contents)).await,
                FilesCommand::ExplainMissing(path, pick, reply) => {
                    answer(reply, this.explain_pick(path, pick)).await;
                }
                FilesCommand::LastCopies(reply) => answer(reply, this.last_copies()).await,
                FilesCommand::Rewind(command, reply) => super::rewind::run(this, command, reply).await,
                FilesCommand::PreviewRestore(path, time, reply) => {
                    answer(reply, this.preview_restore(path, time)).await;
                }
                FilesCommand::Open(path, pick, most, reply) => {
                    answer(reply, this.open_version(path, pick, most)).await;
                }
                FilesCommand::BeginUpload(request, reply) => answer(reply, this.begin_upload(request)).await,
                FilesCommand::FinishUpload(upload, reply) => {
                    drop(reply.send(this.finish_upload(*upload).await));
                }
                FilesCommand::MakeDirectory(path, reply) => drop(reply.send(this.make_directory(path).await)),
                FilesCommand::Rename(moves, reply) => drop(reply.send(this.rename(moves).await)),
                FilesCommand::PreviewDelete(paths, reply) => answer(reply, this.preview_delete(paths)).await,
                FilesCommand::Delete(paths, state, reply) => {
                    drop(reply.send(this.delete(paths, state).await));
                }
                FilesCommand::WaitUntilPublished(path, node, reply) => {
                    answer(reply, this.wait_until_published(path, node)).await;
                }
            }
        });
    }

    pub(crate) async fn query<T: Send + 'static>(
        self: &Arc<Self>,
        query: impl FnOnce(&StoreView) -> T + Send + 'static,
    ) -> Result<T, ControlError> {
        self.blocking(move |this| this.read(|view| Ok(view.together(query))))
            .await
    }

    async fn open_version(
        self: &Arc<Self>,
        path: RelPath,
        pick: Option<Pick>,
        most: u64,
    ) -> Result<OpenVersion, ControlError> {
        let _permit = self.reading.acquire().await.map_err(|_| ControlError::Stopping)?;
        let entry = match pick {
            Some(pick) => self.picked(path.clone(), pick).await?.entry,
            None => self.entry(path.clone(), None, false).await?.entry,
        };
        let Some(Node::File { content, size }) = entry.map(|entry| entry.node) else {
            let why = format!("This version of {path} is not a regular file");
            return Err(ControlError::NoVersion(why));
        };
        let (file, held) = if (1..=most).contains(&size) {
            let (file, _, held) = self.open(content, size).await?;
            (Some(file), Some(held))
        } else {
            (None, None)
        };
        Ok(OpenVersion {
            file,
            size,
            content,
            guard: Box::new(held),
        })
    }
}

pub(super) async fn answer<T>(mut reply: oneshot::Sender<T>, work: impl Future<Output = T>) {
    let result = tokio::select! {
        () = reply.closed() => return,
        result = work => result,
    };
    let _ = reply.send(result);
}

pub(super) fn listed(entries: BTreeMap<RelPath, Option<Entry>>) -> Vec<Listed> {
    let entries = entries.into_iter();
    entries.map(|(path, entry)| Listed { path, entry }).collect()
}

fn search(view: &StoreView, dir: Option<&RelPath>, filter: &NameFilter) -> Vec<Listed> {
    let mut found = Vec::new();
    view.for_each_containing(dir, filter.ascii_part(), |path, entry| {
        if filter.matches(&path) && !path.is_own() {
            found.push(Listed { path, entry });
        }
        found.len() < MAX_MATCHES
    });
    found
}

/// Like a restore by time, this follows a rename of the directory. The children are returned below its present name.
pub(super) fn before(view: &StoreView, dir: Option<&RelPath>, moment: &Moment) -> Vec<Listed> {
    let source = dir.map(|dir| path_then(view, dir, moment));
    let depth = source.as_ref().map_or(0, |source| source.components().count());
    let mut children = BTreeMap::new();
    let mut after = None;
    while let Some(path) = view.next_with_history(source.as_ref(), after.as_ref()) {
        after = Some(path.clone());
        let Some(entry) = moment.version_at(view, &path).and_then(|version| version.entry) else {
            continue;
        };
        let mut names = path.components().skip(depth);
        let (Some(name), is_deeper) = (names.next(), names.next().is_some()) else {
            continue;
        };
        let below = |dir: Option<&RelPath>| dir.map_or_else(|| RelPath::parse(name), |dir| dir.join(name));
        let Ok(child) = below(dir) else { continue };
        let known: &mut Option<Entry> = children.entry(child).or_default();
        if is_deeper {
            known.take_if(|entry| !entry.node.is_dir());
            // One entry proves that the subdirectory existed; skip the others.
            let last = below(source.as_ref()).and_then(|child| child.join(&[0xff; RelPath::MAX_COMPONENT]));
            after = after.max(last.ok());
        } else {
            *known = Some(entry);
        }
    }
    listed(children)
}

fn below<'a, T>(
    all: &'a BTreeMap<RelPath, T>,
    dir: &'a RelPath,
) -> impl Iterator<Item = (&'a RelPath, &'a T)> {
    let end = dir.below_range().1;
    let after = all.range((Bound::Excluded(dir), Bound::Unbounded));
    let near = after.take_while(move |(other, _)| other.as_bytes() < &end[..]);
    near.filter(move |(other, _)| other.is_below(dir))
}

/// The deletion of a path.
struct Deletion {
    hlc: Hlc,
    dot: Dot,
    time_ms: u64,
    /// The time of the newest version that it deleted.
    written_ms: u64,
}

fn deletions(view: &StoreView, dir: Option<&RelPath>, history: &History) -> BTreeMap<RelPath, Deletion> {
    let (mut all, dates) = (BTreeMap::new(), history.dates(view));
    view.for_each_deleted(dir, |path, version| {
        let written = version
            .base
            .iter()
            .filter_map(|dot| dates.timeline.date(dot.device, dot.seq));
        let deletion = Deletion {
            hlc: version.hlc,
            dot: version.dot,
            time_ms: dates.timeline.date_of(version),
            written_ms: written.max().unwrap_or(0),
        };
        all.insert(path, deletion);
    });
    all
}

/// Returns when the deletion of a directory began. That is after the last save in it, which a restore to that time must include.
fn began(all: &BTreeMap<RelPath, Deletion>, dir: &RelPath, time_ms: u64) -> u64 {
    // The deletion itself changes the times of subdirectories.
    let files = below(all, dir).filter(|(path, _)| below(all, path).next().is_none());
    let written_ms = files.map(|(_, it)| it.written_ms).max().unwrap_or(0);
    let times = below(all, dir).map(|(_, it)| it.time_ms);
    times
        .filter(|time| *time > written_ms && time.saturating_add(SAME_DELETION_MS) >= time_ms)
        .fold(time_ms, u64::min)
}

pub(super) fn deleted(
    view: &StoreView,
    dir: Option<&RelPath>,
    filter: &NameFilter,
    skip: usize,
    limit: usize,
    history: &History,
) -> Vec<Deleted> {
    let all = deletions(view, dir, history);
    let mut matching: Vec<_> = all.iter().filter(|(path, _)| filter.matches(path)).collect();
    // The sort is stable, so the paths of one event stay in order.
    matching.sort_by_key(|(_, deletion)| Reverse(deletion.hlc));
    let has_old_version = |path: &RelPath| {
        let mut contents = view
            .versions_of(path)
            .into_iter()
            .filter_map(|it| it.node()?.content());
        contents.any(|content| !history.old_versions.with_content(&content, 1).is_empty())
    };
    // A withdrawal deleted nothing here if this device keeps the file, or never had it.
    let was_removed_here = |path: &RelPath| {
        !history.installer.is_taken(path)
            && (has_old_version(path) || below(&all, path).any(|(it, _)| has_old_version(it)))
    };
    let (mut events, mut renamed) = (Events::default(), None);
    let mut row = |path: &RelPath,
                   Deletion {
                       hlc, dot, time_ms, ..
                   }: &Deletion| {
        let is_kept = events.is_withdrawal(view, *dot) && !was_removed_here(path);
        if is_kept || events.is_move(view, *dot) || view.next_live_below(Some(path), None).is_some() {
            return None;
        }
        let puts = view.versions_of(path).into_iter().filter(|it| it.entry.is_some());
        let last = puts.max_by_key(|version| (version.order(), version.dot))?;
        if last.entry.as_ref()?.node.is_dir() {
            let renamed = renamed.get_or_insert_with(|| Renamed::of(view));
            if events.is_dir_move(view, *dot, path)
                || renamed.reappeared(view, path, hlc.wall_ms().saturating_sub(SAME_DELETION_MS))
            {
                return None;
            }
        }
        Some(Deleted {
            path: path.clone(),
            version: lookup::id_of(last.dot),
            entry: last.entry?,
            by: dot.device,
            seq: dot.seq,
            time_ms: *time_ms,
            began_ms: began(&all, path, *time_ms),
        })
    };
    // A deleted directory stands for the entries that went with it, except in a search and in its own list.
    let mut parents: BTreeMap<RelPath, Option<u64>> = BTreeMap::new();
    let rows = matching.into_iter().filter_map(|(path, deletion)| {
        let parent = path.parent().filter(|it| filter.is_empty() && Some(it) != dir);
        let began_ms = parent.and_then(|parent| {
            *parents.entry(parent).or_insert_with_key(|parent| {
                let listed = row(parent, all.get(parent)?)?;
                listed.entry.node.is_dir().then_some(listed.began_ms)
            })
        });
        if began_ms.is_some_and(|began_ms| deletion.time_ms >= began_ms) {
            return None;
        }
        row(path, deletion)
    });
    rows.skip(skip).take(limit).collect()
}
