//! Warnings about a rebuilt database, lost changes, held files, leftovers, revived directories, hidden edits and a recovering lock voter.

use std::time::{Duration, UNIX_EPOCH};

use p2p_sync_core::engine::{HiddenEdit, LostChanges, RevivedDir, StateView, Status, SyncEngine};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::{counted, escape};

use crate::sync::api::{Warning, warning};
use crate::sync::event_loop::EventLoop;

/// How long a rebuild or a loss is reported. Deleting the damaged database ends its report early.
const REPORT_FOR: Duration = Duration::from_secs(24 * 3600);
const MAX_REVIVED: usize = 5;

impl EventLoop {
    pub(super) fn healing_warnings(&self, status: &Status) -> Vec<Warning> {
        let mut list = Vec::new();
        let mut warn = |code, message| list.push(Warning::new(code, message));
        if self.engine.is_rebuilding() {
            let alone = if status.role.is_some() {
                "start the daemon once with --rebind"
            } else {
                "start a new group with: syncctl leave --yes"
            };
            warn(
                Code::DATABASE_REBUILDING,
                format!(
                    "The database was damaged or lost. Sync resumes when other members have supplied the ledger: bring them \
                 online, or run: syncctl peers connect ADDRESS. If they are gone for good, {alone}"
                ),
            );
        } else if let Some((path, at)) = &self.services.damaged_copy
            && at.elapsed().unwrap_or_default() < REPORT_FOR
            && path.exists()
        {
            warn(
                Code::DATABASE_REBUILT,
                format!(
                    "The database was damaged or lost and has been rebuilt. Check the disk, then delete {}*",
                    path.display()
                ),
            );
        }
        if let Some(lost) = LostChanges::of(&self.engine)
            && let at = UNIX_EPOCH + Duration::from_millis(lost.wall_ms)
            && at.elapsed().unwrap_or_default() < REPORT_FOR
        {
            warn(
                Code::CHANGES_LOST,
                format!(
                    "This device lost its unsent changes to {} ({}{}). Check whether it also deleted files that you still need: syncctl log",
                    counted(lost.files, "file", "files"),
                    escape(lost.example.as_bytes()),
                    if lost.files > 1 { ", \u{2026}" } else { "" }
                ),
            );
        }
        if let Some(offline) = self.engine.voter_recovery() {
            let next = if offline.is_empty() {
                "It votes again within two minutes".to_owned()
            } else {
                format!(
                    "It votes again after syncing with {}. To skip the wait, an owner can run: syncctl voters set DEVICE --force",
                    offline.join(", ")
                )
            };
            warn(
                Code::VOTER_RECOVERING,
                format!("This lock voter lost its record of granted locks. {next}"),
            );
        }
        list.extend(held(&self.engine));
        list.extend(left_over(&self.engine));
        list.extend(waiting_deletions(&self.engine, status));
        if self.fatal.is_none() {
            let edits = HiddenEdit::all(&self.engine, clock::now().wall_ms, &self.services.view);
            list.extend(edits.iter().map(hidden_edit));
            list.extend(revived(&self.engine, &self.services.view));
        }
        list
    }
}

fn held(engine: &SyncEngine) -> Option<Warning> {
    let paths = engine.held_entries();
    let next = match paths.iter().all(|path| engine.may_write(path)) {
        true => "To share them all: syncctl quarantine accept .",
        false => {
            "This device's role or mode forbids sharing them: change it, or copy them out. To revert them: syncctl quarantine drop ."
        }
    };
    let example = escape(paths.last()?.as_bytes());
    let entries = counted(paths.len() as u64, "entry", "entries");
    let more = if paths.len() > 1 { ", \u{2026}" } else { "" };
    Some(warning!(
        QUARANTINE_HELD,
        "A removed device changed {entries} here that the group has not accepted ({example}{more}). To review them: \
         syncctl quarantine list. {next}"
    ))
}

fn left_over(engine: &SyncEngine) -> Option<Warning> {
    let paths = engine.leftovers();
    let example = escape(paths.first()?.as_bytes());
    let files = counted(
        paths.len() as u64,
        "file that had been deleted is",
        "files that had been deleted are",
    );
    let more = if paths.len() > 1 { ", \u{2026}" } else { "" };
    Some(warning!(
        LEFTOVERS,
        "{files} only in this folder ({example}{more}). To share again: syncctl leftovers keep. To remove: syncctl leftovers discard"
    ))
}

/// Names the first revived directories, without those inside another.
fn revived(engine: &SyncEngine, view: &dyn StateView) -> Vec<Warning> {
    let mut named: Vec<(&RelPath, &RevivedDir)> = Vec::new();
    for (path, dir) in RevivedDir::all(engine, view) {
        let age = Duration::from_millis(clock::now().wall_ms.saturating_sub(dir.wall_ms));
        if named.len() == MAX_REVIVED {
            break;
        } else if age < REPORT_FOR && !named.iter().any(|(above, _)| path.is_below(above)) {
            named.push((path, dir));
        }
    }
    let warnings = named.into_iter().map(|(path, dir)| {
        warning!(
            DIRECTORY_CONFLICT,
            "{} was deleted on one device and changed on another, so only the changed files are left in it. To restore the \
             others: syncctl undo {}",
            escape(path.as_bytes()),
            &dir.deletion.to_hex()[..12]
        )
    });
    warnings.collect()
}

fn waiting_deletions(engine: &SyncEngine, status: &Status) -> Option<Warning> {
    let count = engine.held_deletions().len() as u64;
    (count > status.deletions_held).then(|| {
        warning!(
            DELETIONS_WAITING,
            "{} while the daemon was stopped. That is published when a member connects",
            counted(count, "entry was deleted", "entries were deleted")
        )
    })
}

fn hidden_edit(edit: &HiddenEdit) -> Warning {
    let [from, to] = [&edit.from, &edit.to].map(|path| escape(path.as_bytes()));
    warning!(
        EDIT_HIDDEN,
        "An edit of {from} followed a move into a hidden directory, and is now in {to}"
    )
}
