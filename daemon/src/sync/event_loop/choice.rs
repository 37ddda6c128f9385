//! Selective sync, and files that exist only on this device.

use std::collections::BTreeSet;

use p2p_sync_core::engine::{
    Command, CommandError, FolderCommand, FolderMode, Input, Reply, SelectionError, StateView as _,
    SyncEngine,
};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::pattern_of;
use tokio::sync::oneshot;

use super::{EventLoop, IgnoreState, LoopError, Waiting};
use crate::sync::api::{ChoiceCommand, ControlError, ReplyTo, Warning, other_members, own_reply, warning};
use crate::sync::history::choice::{Selection, SelectionAsk};
use crate::sync::history::tree::live_children;
use p2p_sync_daemon_store::StoreView;

/// The number of local-only files that the warning names.
const MAX_LISTED: usize = 20;
/// The number of entries that each status looks at to find those that opt-in mode excludes.
const MAX_VISITED: usize = 200;

fn refusal(error: CommandError) -> ControlError {
    let CommandError::Selection(error) = error else {
        return error.into();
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
    /// Starts the task for a `syncctl choose` command. A caller that has gone needs no answer.
    pub(super) fn choose(&self, command: ChoiceCommand) {
        let history = &self.services.history.selection;
        let selection = self.ignore.rules.clone().map(|rules| Selection {
            dirs: self.ignore.omitted_dirs(&self.engine),
            included: self.engine.included_dirs().cloned(),
            rules,
            source: self.services.changing.now.ignore.clone(),
        });
        match (command, selection) {
            (ChoiceCommand::List(dir, reply), Some(selection)) => history.list_parts(dir, selection, reply),
            (ChoiceCommand::List(_, reply), None) => drop(reply.send(Err(ControlError::NotReady))),
            (ChoiceCommand::TakeIn(dirs, reply), Some(selection)) => history.take_in(dirs, selection, reply),
            (ChoiceCommand::TakeIn(_, reply), None) => drop(reply.send(Err(ControlError::NotReady))),
            (ChoiceCommand::LeaveOut(dirs, steps), _) => match self.may_not_choose() {
                // The queue is empty, so there is room.
                Some(error) => drop(steps.try_send(Err(error))),
                None => history.leave_out(dirs, steps),
            },
        }
    }

    pub(super) fn selection_asked(&mut self, ask: SelectionAsk) -> Result<(), LoopError> {
        match ask {
            SelectionAsk::Exclude(request, to) => {
                let report = |reply| match reply {
                    Reply::Excluded(report) => Some(report),
                    _ => None,
                };
                let send = move |reply: Result<Reply, _>| {
                    drop(to.send(reply.map_err(refusal).and_then(|it| own_reply(it, report))))
                };
                self.submit(
                    FolderCommand::Exclude(request).into(),
                    Waiting::Then(Box::new(send)),
                )?;
            }
            SelectionAsk::Include(dirs, reply) => {
                let patterns = dirs.iter().filter_map(pattern_of).collect();
                let (to, mut answered) = oneshot::channel();
                self.submit(
                    FolderCommand::Include(dirs).into(),
                    Waiting::Then(Box::new(|it| drop(to.send(it)))),
                )?;
                // A refusal does not wait for the store.
                if let Ok(Err(error)) = answered.try_recv() {
                    drop(reply.send(Err(refusal(error))));
                    return Ok(());
                }
                self.input(Input::DropMovedPatterns(patterns))?;
                self.rescan_when_stored(reply)?;
            }
            SelectionAsk::Progress(reply) => {
                let sizes = self
                    .engine
                    .evicted()
                    .iter()
                    .map(|(.., fingerprint)| fingerprint.size);
                let _ = reply.send(sizes.fold((0, 0), |(files, bytes), size| (files + 1, bytes + size)));
            }
            SelectionAsk::ReloadRules => self.ignore.reload(&self.services),
            SelectionAsk::GroupRulesMissing(reason) => self.ignore.missing = reason,
        }
        Ok(())
    }

    pub(super) fn set_opt_in(&mut self, is_opt_in: bool, reply: ReplyTo<bool>) -> Result<(), LoopError> {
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
