//! Selective sync, and files that exist only on this device.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::engine::{
    AbsentChanges, Command, CommandError, CopyCheck, CopyState, EvictionReport, Fact, FileAt, FolderCommand,
    FolderMode, Input, Reply, SelectionError, StateView as _, SyncEngine,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::pattern_of;
use tokio::sync::oneshot;

use super::{EventLoop, IgnoreState, LoopError, Waiting, room};
use crate::sync::api::selection::Amount;
use crate::sync::api::{ControlError, FetchState, ReplyTo, Warning, other_members, own_reply, warning};
use crate::sync::handle::LoopHandle;
use crate::sync::history::cache::Shortage;
use crate::sync::history::choice::Selection;
use crate::sync::history::tree::live_children;
use p2p_sync_daemon_store::StoreView;

/// The number of local-only files that the warning names.
const MAX_LISTED: usize = 20;
/// The number of entries that each status looks at to find those that opt-in mode excludes.
const MAX_VISITED: usize = 200;

/// The requests about selective sync.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SelectionHandle<'h>(&'h LoopHandle);

impl LoopHandle {
    pub(crate) const fn selection(&self) -> SelectionHandle<'_> {
        SelectionHandle(self)
    }
}

impl SelectionHandle<'_> {
    /// Returns what this device leaves out, and the limits of its disk.
    pub(crate) async fn get(self) -> Result<Selection, ControlError> {
        let read = |this: &EventLoop| {
            let changing = &this.services.changing;
            Ok(Selection {
                ignore: this.ignore.rules.clone().ok_or(ControlError::NotReady)?,
                rules: this.engine.selection().clone(),
                source: changing.now.rule_source(),
                reserve: changing.reserve.clone(),
                cache: room::cache_limit(this),
                pending: room::pending(&this.engine),
                shortage: room::shortage(this),
            })
        };
        self.0.read(read).await?
    }

    /// Returns the sizes if a folder that was joined does not fit.
    pub(crate) async fn shortage(self) -> Result<Option<Shortage>, ControlError> {
        self.0.read(room::shortage).await
    }

    /// Fails if the selection cannot be changed now.
    pub(crate) async fn may_choose(self) -> Result<(), ControlError> {
        self.0.read(EventLoop::may_not_choose).await?.map_or(Ok(()), Err)
    }

    /// Runs an exclusion or a trim to its end.
    pub(crate) async fn evict(self, command: FolderCommand) -> Result<EvictionReport, ControlError> {
        own_reply(
            self.0.command(command).await.map_err(refusal)?,
            |reply| match reply {
                Reply::Excluded(report) => Some(report),
                _ => None,
            },
        )
    }

    /// Deletes the partial downloads of earlier runs that no path needs any more, and gives opt-in mode its cache.
    pub(crate) async fn finish_exclusion(self, is_whole_folder: bool) -> Result<(), ControlError> {
        let finish = move |this: &mut EventLoop| {
            room::drop_unneeded(this);
            match is_whole_folder {
                true => room::choose_cache(this),
                false => Ok(()),
            }
        };
        self.0.run(finish).await
    }

    /// Returns whether a path is excluded, and neither downloading nor kept from that by a pause.
    pub(crate) async fn needs_request(self, path: RelPath) -> Result<bool, ControlError> {
        let read = move |EventLoop { engine, .. }: &EventLoop| {
            engine.selection().lies_in_exclusion(&path)
                && !engine.is_paused()
                && engine.remaining(&path).files == 0
        };
        self.0.read(read).await
    }

    /// Downloads a path before all others, and returns what remains of it.
    pub(crate) async fn fetch_first(self, path: RelPath) -> Result<FetchState, ControlError> {
        self.0.run(move |this| this.fetch_first(&path)).await
    }

    /// Returns the paths of those files that no connected member would download.
    pub(crate) async fn unsynced(self, files: Vec<(FileAt, u64)>) -> Result<BTreeSet<RelPath>, ControlError> {
        let check = FolderCommand::CheckCopies(CopyCheck::Saves(files));
        let mut lacking = own_reply(self.0.command(check).await?, |reply| match reply {
            Reply::Copies(report) => Some(report.lacking),
            _ => None,
        })?;
        lacking.retain(|_, state| *state < CopyState::Missing);
        Ok(lacking.into_keys().collect())
    }

    /// Returns the files that the restore of a device's held changes, or of a listed one, would have to download.
    pub(crate) async fn to_restore(
        self,
        device: DeviceId,
        listed: Option<u64>,
    ) -> Result<Vec<(FileAt, u64)>, ControlError> {
        let read = move |EventLoop { engine, services, .. }: &EventLoop| {
            services.view.together(|view| {
                let files = match listed {
                    Some(change) => {
                        engine
                            .preview_listed((device, change), view)
                            .unwrap_or_default()
                            .1
                    }
                    None => engine.contents_to_restore(Some(device), view),
                };
                let absent = files
                    .into_iter()
                    .filter(|(path, _)| view.installed(path).is_none());
                absent
                    .map(|(path, (content, size))| (FileAt { path, content }, size))
                    .collect()
            })
        };
        self.0.read(read).await
    }

    /// Names the files that the next such restore need not download.
    pub(crate) fn set_kept_by_members(self, files: Vec<FileAt>) {
        let files = files.into_iter().map(|file| (file.path, file.content)).collect();
        self.0.post(|this| {
            this.record(Fact::KeptByMembers(files));
            Ok(())
        });
    }

    /// Publishes changes of entries that are not here; returns those that were skipped, with the reasons.
    pub(crate) async fn change_absent(
        self,
        changes: AbsentChanges,
    ) -> Result<BTreeMap<RelPath, &'static str>, ControlError> {
        own_reply(
            self.0.command(FolderCommand::ChangeAbsent(changes)).await?,
            |reply| match reply {
                Reply::Skipped(skipped) => Some(skipped),
                _ => None,
            },
        )
    }

    /// Returns the files and bytes that the running eviction has removed.
    pub(crate) async fn evicted(self) -> Result<Amount, ControlError> {
        self.0
            .read(|this| {
                let mut amount = Amount::default();
                this.engine
                    .evicted()
                    .iter()
                    .for_each(|(.., file)| amount.add(file.size));
                amount
            })
            .await
    }

    /// Ends exclusions; returns when that is durable.
    pub(crate) async fn include(self, dirs: Vec<RelPath>) -> Result<(), ControlError> {
        self.0
            .call(|this, reply| {
                let patterns = dirs.iter().filter_map(pattern_of).collect();
                let (to, mut answered) = oneshot::channel();
                this.submit(FolderCommand::Include(dirs).into(), Waiting::Done(to))?;
                // A refusal does not wait for the store.
                if let Ok(Err(error)) = answered.try_recv() {
                    let _ = reply.send(Err(refusal(error)));
                    return Ok(());
                }
                this.input(Input::DropMovedPatterns(patterns))?;
                this.rescan_when_stored(reply)
            })
            .await?
    }

    /// Starts or ends the opt-in mode; returns whether that was a change.
    pub(crate) async fn set_opt_in(self, is_opt_in: bool) -> Result<bool, ControlError> {
        self.0
            .call(move |this, reply| this.set_opt_in(is_opt_in, reply))
            .await?
    }
}

fn refusal(error: ControlError) -> ControlError {
    let ControlError::Command(CommandError::Selection(error)) = error else {
        return error;
    };
    match error {
        SelectionError::Busy => ControlError::Choosing,
        SelectionError::NoDirectory(path) => ControlError::NoEntry(path),
        SelectionError::TooMany => {
            CommandError::Invalid("Too many excluded or included directories; name their parent instead")
                .into()
        }
        SelectionError::NotReady => ControlError::NotReady,
    }
}

impl IgnoreState {
    /// Returns the directories that are excluded, or ignored as a whole.
    pub(super) fn omitted_dirs(&self, engine: &SyncEngine) -> BTreeSet<RelPath> {
        let ignored = self.rules.iter().flat_map(|rules| rules.whole_dirs());
        ignored
            .chain(engine.selection().excluded().iter().cloned())
            .collect()
    }

    /// Returns the files and non-empty directories of the group's folder that this device does not download. In opt-in mode, adds the
    /// outermost entries that are not included.
    pub(super) fn left_out(&self, engine: &SyncEngine, view: &StoreView) -> Vec<RelPath> {
        let has_entries = |dir: &RelPath| view.next_live_below(Some(dir), None).is_some();
        let is_absent_file = |path: &RelPath| {
            let state = view.path_state(path).unwrap_or_default();
            let is_file = state
                .winner()
                .and_then(|it| it.node())
                .is_some_and(|node| !node.is_dir());
            is_file && view.installed(path).is_none()
        };
        let mut out: BTreeSet<RelPath> = self
            .omitted_dirs(engine)
            .into_iter()
            .filter(|path| has_entries(path) || is_absent_file(path))
            .collect();
        if engine.selection().is_opt_in() {
            let included = engine.selection().included();
            let above: BTreeSet<RelPath> = included.iter().flat_map(RelPath::ancestors).collect();
            let dirs = std::iter::once(None).chain(above.iter().map(Some));
            let visited = dirs.flat_map(|dir| live_children(view, dir)).take(MAX_VISITED);
            let is_present = |path: &RelPath| view.installed(path).is_some() && !has_entries(path);
            out.extend(visited.filter(|path| engine.is_excluded(path) && !is_present(path)));
        }
        out.into_iter().collect()
    }
}

impl EventLoop {
    fn set_opt_in(&mut self, is_opt_in: bool, reply: ReplyTo<bool>) -> Result<(), LoopError> {
        if is_opt_in == self.engine.selection().is_opt_in() {
            let _ = reply.send(Ok(false));
            return Ok(());
        }
        let status = self.engine.status();
        let is_shared = status.role.is_some() && other_members(&status).next().is_some();
        if is_opt_in && is_shared && !self.engine.awaits_room() {
            let _ = reply.send(Err(CommandError::AlreadyInGroup.into()));
            return Ok(());
        }
        self.input(Input::OptIn(is_opt_in))?;
        room::check(self)?;
        if self.may_not_choose().is_some() {
            // There can be no scan yet. A join that follows is stored after this setting.
            let _ = reply.send(Ok(true));
            return Ok(());
        }
        let (done, stored) = oneshot::channel();
        tokio::spawn(async move {
            let stored = stored.await.unwrap_or(Err(ControlError::Stopping));
            let _ = reply.send(stored.map(|()| true));
        });
        self.rescan_when_stored(done)
    }

    /// Requests a full scan; like every reply of the engine, `reply` follows once all earlier writes are durable.
    fn rescan_when_stored(&mut self, reply: ReplyTo<()>) -> Result<(), LoopError> {
        self.submit(Command::Rescan { path: None }, Waiting::Done(reply))
    }

    /// Adds exclusions for the ignore patterns that an earlier release wrote for `syncctl choose without`. The patterns stay: a
    /// hand-written one looks the same, and keeps files private.
    pub(super) fn migrate_exclusions(&mut self) -> Result<(), LoopError> {
        let rules = self.ignore.rules.iter();
        let named = rules.flat_map(|rules| rules.whole_dirs()).collect();
        self.input(Input::FormerExclusions(named))
    }

    pub(super) fn local_only_warning(&self) -> Option<Warning> {
        let count = self.engine.local_only().count();
        let subject = match count {
            0 => return None,
            1 => "1 file exists".to_owned(),
            _ => format!("{count} files exist"),
        };
        let mut names: Vec<String> = self
            .engine
            .local_only()
            .take(MAX_LISTED)
            .map(ToString::to_string)
            .collect();
        names.extend((count > MAX_LISTED).then(|| format!("and {} more", count - MAX_LISTED)));
        let why = match self.engine.mode() {
            FolderMode::ReceiveOnly => "because its folder is receive-only",
            FolderMode::SendReceive | FolderMode::SendOnly => "because its role may not add files there",
        };
        Some(warning!(
            LOCAL_ONLY,
            "{subject} only on this device, {why}: {}",
            names.join(", ")
        ))
    }
}
