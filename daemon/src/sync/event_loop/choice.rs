//! Selective sync, and files that exist only on this device.

use std::collections::BTreeSet;

use p2p_sync_core::engine::{
    Command, CommandError, EvictionReport, ExcludeRequest, FolderCommand, FolderMode, Input, Reply,
    SelectionError, StateView as _, SyncEngine,
};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::pattern_of;
use tokio::sync::oneshot;

use super::{EventLoop, IgnoreState, LoopError, Waiting};
use crate::sync::api::selection::Amount;
use crate::sync::api::{ControlError, ReplyTo, Warning, other_members, own_reply, warning};
use crate::sync::handle::LoopHandle;
use crate::sync::history::choice::Selection;
use crate::sync::history::tree::live_children;
use p2p_sync_daemon_store::StoreView;

/// The number of local-only files that the warning names.
const MAX_LISTED: usize = 20;
/// The number of entries that each status looks at to find those that opt-in mode excludes.
const MAX_VISITED: usize = 200;

impl LoopHandle {
    /// Returns which directories this device leaves out.
    pub(crate) async fn selection(&self) -> Result<Selection, ControlError> {
        self.read(|this| {
            Ok(Selection {
                rules: this.ignore.rules.clone().ok_or(ControlError::NotReady)?,
                dirs: this.ignore.omitted_dirs(&this.engine),
                included: this.engine.included_dirs().cloned(),
                source: this.services.changing.now.rule_source(),
            })
        })
        .await?
    }

    /// Fails if directories cannot be excluded now.
    pub(crate) async fn may_choose(&self) -> Result<(), ControlError> {
        self.read(EventLoop::may_not_choose).await?.map_or(Ok(()), Err)
    }

    /// Excludes directories; returns when their eviction has ended.
    pub(crate) async fn exclude(&self, request: ExcludeRequest) -> Result<EvictionReport, ControlError> {
        let reply = self.command(FolderCommand::Exclude(request)).await;
        own_reply(reply.map_err(refusal)?, |reply| match reply {
            Reply::Excluded(report) => Some(report),
            _ => None,
        })
    }

    /// Returns the files and bytes that the running eviction has removed.
    pub(crate) async fn evicted(&self) -> Result<Amount, ControlError> {
        self.read(|this| {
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
    pub(crate) async fn include(&self, dirs: Vec<RelPath>) -> Result<(), ControlError> {
        self.call(|this, reply| {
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
    pub(crate) async fn set_opt_in(&self, is_opt_in: bool) -> Result<bool, ControlError> {
        self.call(move |this, reply| this.set_opt_in(is_opt_in, reply))
            .await?
    }
}

fn refusal(error: ControlError) -> ControlError {
    let ControlError::Command(CommandError::Selection(error)) = error else {
        return error;
    };
    match error {
        SelectionError::Busy => ControlError::Choosing,
        SelectionError::NoDirectory(path) => ControlError::NoDirectory { path: Some(path) },
        SelectionError::ExcludedAbove { path, above } => ControlError::LeftOutAbove { path, above },
        SelectionError::TooMany => {
            CommandError::Invalid("Too many excluded or included directories; name their parent instead")
                .into()
        }
        _ => ControlError::NotReady,
    }
}

impl IgnoreState {
    /// Returns the directories that are excluded, or ignored as a whole.
    pub(super) fn omitted_dirs(&self, engine: &SyncEngine) -> BTreeSet<RelPath> {
        let ignored = self.rules.iter().flat_map(|rules| rules.whole_dirs());
        ignored.chain(engine.excluded_dirs().iter().cloned()).collect()
    }

    /// Returns the non-empty directories of the group's folder that this device does not download. In opt-in mode, adds the
    /// outermost entries that are not included.
    pub(super) fn left_out(&self, engine: &SyncEngine, view: &StoreView) -> Vec<RelPath> {
        let has_entries = |dir: &RelPath| view.next_live_below(Some(dir), None).is_some();
        let mut out: BTreeSet<RelPath> = self
            .omitted_dirs(engine)
            .into_iter()
            .filter(has_entries)
            .collect();
        if let Some(included) = engine.included_dirs() {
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
        if is_opt_in == self.engine.included_dirs().is_some() {
            let _ = reply.send(Ok(false));
            return Ok(());
        }
        let status = self.engine.status();
        if is_opt_in && status.role.is_some() && other_members(&status).next().is_some() {
            let _ = reply.send(Err(CommandError::AlreadyInGroup.into()));
            return Ok(());
        }
        self.input(Input::OptIn(is_opt_in))?;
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
