//! Reconciles existing files with the ledger: a joiner's held files, unrecorded installs, and own writes that lost authority.

use super::Joining;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unpublished::WaitsFor;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, JoinChoice, Output, RecoveredInstall, Reply};
use crate::ids::Dot;
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Joining {
    /// Publishes the held files, or lets the group's versions replace them.
    pub(in crate::engine) fn release_held(
        &mut self,
        choice: JoinChoice,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        for (path, change) in folder.unpublished.take_all(WaitsFor::JoinChoice) {
            match choice {
                JoinChoice::KeepBoth => folder.unpublished.insert(WaitsFor::Event, path, change),
                JoinChoice::PreferGroup => {
                    let Some(after) = change.after else { continue };
                    cx.keep_manifest(&after);
                    folder.record_unversioned(&path, &after, cx);
                    folder.update_need(&path, global, cx);
                }
            }
        }
        self.compared();
        folder.join.begin_release();
        folder.join.finish(&folder.state, &folder.unpublished, cx);
    }

    /// Handles the user's choice about held files.
    pub(in crate::engine) fn resolve_join(
        &mut self,
        id: CommandId,
        choice: JoinChoice,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let reply = if folder.unpublished.waiting(WaitsFor::JoinChoice).is_empty() {
            Err(CommandError::Invalid(
                "No files await a choice between the local and the group's version",
            ))
        } else {
            self.release_held(choice, global, folder, cx);
            Ok(Reply::Done)
        };
        cx.emit(Output::Reply { id, reply });
    }

    /// Records a finished install, unless the store is newer.
    pub(in crate::engine) fn recover_install(
        &self,
        install: RecoveredInstall,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let RecoveredInstall {
            path,
            before,
            now: there,
            moved_from,
        } = install;
        if let (Some(from), Some((entry, fingerprint))) = (&moved_from, &there)
            && entry.node.is_dir()
        {
            return folder.recover_dir_rename(from, &path, (entry, fingerprint.ino), global, cx);
        }
        if global.is_newer_than_recovery(
            &path,
            before,
            there.as_ref().map(|(entry, _)| &entry.node),
            cx.store(),
        ) {
            return;
        }
        let installed = there.map(|(entry, fingerprint)| {
            let want = global
                .want(&path, cx.store())
                .filter(|want| want.entry.node == entry.node);
            let (dots, copy_of) = match want {
                Some(want) => (want.dots, want.copy_of),
                None => cx
                    .store()
                    .versions_of_installed(&path, &entry.node, moved_from.as_ref()),
            };
            let row = Installed {
                entry,
                fingerprint,
                dots,
                copy_of,
            };
            global.with_bits_on_disk(&path, row, cx.store())
        });
        if let Some(Installed { entry, dots, .. }) = &installed
            && global.replica.was_gone(&path, &entry.node, dots, cx.store())
        {
            return;
        }
        // It may have been installed for a group that this device has left since: the scan finds it and treats it as the
        // user's.
        let foreign = |there: &Installed| there.dots.is_empty() && !there.entry.node.is_dir();
        if self.must_compare && installed.as_ref().is_some_and(foreign) {
            return;
        }
        if installed.is_some() && !self.must_compare {
            folder.recover_made_dirs(&path, global, cx);
        }
        folder.replace_row(&path, installed, global, cx);
    }

    /// Before the folder is compared with the group's, drops the installed row of a path if none of its versions counts: this
    /// device wrote the file while it was not a member, and the group's version must not replace it. The comparison then
    /// lets the user choose, as the files may be those that a cut was meant to undo. Later, reports the file as
    /// rejected if a role change has overtaken its publication, and it cannot be published again.
    pub(in crate::engine) fn doubt_own(
        &mut self,
        path: &RelPath,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let Some(have) = cx.store().installed(path) else {
            return;
        };
        let counts = |dot: &Dot| {
            let origin = have.copy_of.as_ref().unwrap_or(path);
            cx.store().version(origin, *dot).is_some()
        };
        let is_own =
            have.dots.iter().any(|dot| global.replica.is_own(dot.device)) && !have.dots.iter().any(counts);
        // A removed device also compares its folder before it syncs again, and may get the Revoke before its new Grant.
        if is_own && (self.is_about_to_compare(folder) || folder.state.phase == Phase::Removed) {
            folder.record_installed(path, None, cx);
        } else if is_own
            && !have.entry.node.is_dir()
            && folder.state.takes_changes()
            && !global.replica.may_write(path)
        {
            folder.notify_rejected(path, cx);
        }
    }
}
