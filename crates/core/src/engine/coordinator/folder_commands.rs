//! Routes the commands and inputs about the folder's files.

use super::Dispatch;
use crate::engine::folder::publish::absent::AbsentDrafts;
use crate::engine::folder::publish::withdrawing;
use crate::engine::io::{AbsentChanges, CommandError, CommandId, FolderCommand, Reply};
use crate::engine::replica::vault::OTHER_GROUP;
use crate::rel_path::RelPath;

impl Dispatch<'_, '_> {
    /// Executes a command; returns its reply, unless that follows later.
    pub(super) fn folder_command(
        &mut self,
        id: CommandId,
        command: FolderCommand,
    ) -> Result<Option<Reply>, CommandError> {
        let (global, folder) = (&self.parts.global, &mut self.parts.folder);
        Ok(Some(match command {
            FolderCommand::Flush => Reply::Done,
            FolderCommand::PauseUntil(wall_ms) => {
                folder.state.pause_until(wall_ms, self.cx);
                Reply::Done
            }
            FolderCommand::Override => {
                folder.check_may_override(global)?;
                Reply::Overridden(self.parts.override_group(self.cx))
            }
            FolderCommand::Withdraw(paths) => {
                withdrawing::check(&folder.state, global)?;
                let (drafts, report) = withdrawing::draft_chosen(folder, &paths, global, self.cx);
                self.parts.publish_drafts(drafts, self.cx);
                Reply::Withdrawn(report)
            }
            FolderCommand::DecideHeld { within, accept } => {
                Reply::Paths(self.parts.decide_held(within.as_ref(), accept, self.cx)?)
            }
            FolderCommand::ResolveLeftovers { keep } => {
                Reply::Count(self.parts.resolve_leftovers(keep, self.cx)?)
            }
            FolderCommand::UnlockOutdated(path) => Reply::Paths(folder.outdated.waive(
                path.as_ref(),
                &folder.state,
                global,
                self.cx,
            )?),
            FolderCommand::Include(dirs) => folder.include(&dirs, self.cx).map(|()| Reply::Done)?,
            FolderCommand::Exclude(request) => {
                folder.exclude(id, request, global, self.cx)?;
                return Ok(None);
            }
            FolderCommand::Trim(request) => {
                folder.selection.begin_trim(id, request, &folder.state, global)?;
                return Ok(None);
            }
            FolderCommand::ChangeAbsent(changes) => self.change_absent(changes)?,
            FolderCommand::CheckCopies(check) => {
                let (peers, commands) = (&mut self.parts.peers, &mut self.parts.check_commands);
                commands.start((id, check), global, folder, peers, self.cx);
                return Ok(None);
            }
            FolderCommand::Scrub(paths) => {
                folder.state.check_may_scrub()?;
                folder.scrub.start(id, paths, self.cx.store())?;
                return Ok(None);
            }
            FolderCommand::AcceptDamage(path) => {
                folder.state.check_may_scrub()?;
                folder
                    .accept_damage(&path, global, self.cx)
                    .map(|()| Reply::Done)?
            }
            FolderCommand::BeginMerge(change) => {
                let (auto_merge, deps) = folder.split_auto_merge();
                Reply::MergeBegun(auto_merge.begin_merge(change, deps, global, self.cx)?.into())
            }
            FolderCommand::ImportVault(group, events) => {
                global.replica.has_vault_of(group).ok_or(OTHER_GROUP)?;
                Reply::Count(self.parts.import(&events, self.cx))
            }
        }))
    }

    fn change_absent(&mut self, changes: AbsentChanges) -> Result<Reply, CommandError> {
        let parts = &mut *self.parts;
        let mut drafts = AbsentDrafts::new(changes, &parts.folder.state, &parts.global)?;
        while let Some(draft) = drafts.next(&mut parts.folder, &parts.global, &parts.peers, self.cx.store()) {
            parts.publish_draft(draft, self.cx);
        }
        Ok(Reply::Skipped(drafts.skipped))
    }

    pub(super) fn set_opt_in(&mut self, is_opt_in: bool) {
        let folder = &mut self.parts.folder;
        match (folder.selection.rules.is_opt_in(), is_opt_in) {
            (false, true) => {
                folder.selection.opt_in(self.cx);
                folder.cancel_excluded(&self.parts.global, self.cx);
            }
            (true, false) => folder.selection.include(&[], &mut folder.ignoring, self.cx),
            _ => {}
        }
    }

    pub(super) fn migrate_exclusions(&mut self, mut dirs: Vec<RelPath>) {
        if !self.parts.folder.selection.is_stored {
            dirs.retain(|dir| self.parts.global.wants_dir(dir, self.cx.store()));
            self.parts.folder.selection.add_exclusions(&dirs, self.cx);
            self.parts.folder.cancel_excluded(&self.parts.global, self.cx);
        }
    }
}
