//! Routes the commands and inputs about the folder's files.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::publish::withdrawing;
use crate::engine::io::{CommandError, CommandId, FolderCommand, Reply};
use crate::engine::replica::vault::OTHER_GROUP;
use crate::rel_path::RelPath;

impl Parts {
    /// Executes a command; returns its reply, unless that follows later.
    pub(super) fn folder_command(
        &mut self,
        id: CommandId,
        command: FolderCommand,
        cx: &mut Context<'_>,
    ) -> Result<Option<Reply>, CommandError> {
        let Self { global, folder, .. } = self;
        Ok(Some(match command {
            FolderCommand::Flush => Reply::Done,
            FolderCommand::PauseUntil(wall_ms) => {
                folder.state.pause_until(wall_ms, cx);
                Reply::Done
            }
            FolderCommand::Override => {
                folder.check_may_override(global)?;
                Reply::Overridden(self.override_group(cx))
            }
            FolderCommand::Withdraw(paths) => {
                withdrawing::check(&folder.state, global)?;
                let (drafts, report) = withdrawing::draft_chosen(folder, &paths, global, cx);
                self.publish_drafts(drafts, cx);
                Reply::Withdrawn(report)
            }
            FolderCommand::DecideHeld { within, accept } => {
                Reply::Paths(self.decide_held(within.as_ref(), accept, cx)?)
            }
            FolderCommand::ResolveLeftovers { keep } => Reply::Count(self.resolve_leftovers(keep, cx)?),
            FolderCommand::UnlockOutdated(path) => {
                Reply::Paths(folder.outdated.waive(path.as_ref(), &folder.state, global, cx)?)
            }
            FolderCommand::Include(dirs) => folder.include(&dirs, cx).map(|()| Reply::Done)?,
            FolderCommand::Exclude(request) => {
                folder.exclude(id, request, global, cx)?;
                return Ok(None);
            }
            FolderCommand::CheckCopies(check) => {
                (self.check_commands).start((id, check), global, folder, &mut self.peers, cx);
                return Ok(None);
            }
            FolderCommand::Scrub(paths) => {
                folder.state.check_may_scrub()?;
                folder.scrub.start(id, paths, cx.store())?;
                return Ok(None);
            }
            FolderCommand::AcceptDamage(path) => {
                folder.state.check_may_scrub()?;
                folder.accept_damage(&path, global, cx).map(|()| Reply::Done)?
            }
            FolderCommand::BeginMerge(change) => {
                let (auto_merge, deps) = folder.split_auto_merge();
                Reply::MergeBegun(auto_merge.begin_merge(change, deps, global, cx)?.into())
            }
            FolderCommand::ImportVault(group, events) => {
                global.replica.has_vault_of(group).ok_or(OTHER_GROUP)?;
                Reply::Count(self.import(&events, cx))
            }
        }))
    }

    pub(super) fn set_opt_in(&mut self, is_opt_in: bool, cx: &mut Context<'_>) {
        let folder = &mut self.folder;
        if folder.selection.set_opt_in(is_opt_in, &mut folder.ignoring, cx) {
            folder.cancel_excluded(&self.global, cx);
        }
    }

    pub(super) fn migrate_exclusions(&mut self, mut dirs: Vec<RelPath>, cx: &mut Context<'_>) {
        if !self.folder.selection.is_stored {
            dirs.retain(|dir| self.global.wants_dir(dir, cx.store()));
            self.folder.selection.add_exclusions(&dirs, cx);
            self.folder.cancel_excluded(&self.global, cx);
        }
    }
}
