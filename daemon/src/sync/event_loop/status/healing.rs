//! Warnings about a rebuilt database, lost changes, held files, leftovers, revived directories, hidden edits and a recovering lock voter.

use std::time::{Duration, UNIX_EPOCH};

use p2p_sync_core::engine::{HiddenEdit, LostChanges, RevivedDir, StateView, Status, SyncEngine};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use p2p_sync_proto::action::{advice, here};

use p2p_sync_proto::words::{counted, escape};

use crate::sync::api::{Warning, warning};
use crate::sync::event_loop::EventLoop;

/// How long a rebuild or a loss is reported. Deleting the damaged database ends its report early.
const REPORT_FOR: Duration = Duration::from_secs(24 * 3600);
const MAX_REVIVED: usize = 5;

impl EventLoop {
    pub(super) fn healing_warnings(&self, status: &Status) -> Vec<Warning> {
        let mut list = Vec::new();

        if self.engine.is_rebuilding() {
            let alone = match status.role {
                Some(_) => advice("If they are gone for good, start the daemon once with --rebind"),
                None => here("If they are gone for good, start a new group with", "leave --yes"),
            };
            let warning = warning!(
                DATABASE_REBUILDING,
                "The database was damaged or lost. Sync resumes when other members have supplied the ledger: bring them online"
            );
            list.push(warning.and(alone));
        } else if let Some((path, at)) = &self.services.damaged_copy
            && at.elapsed().unwrap_or_default() < REPORT_FOR
            && path.exists()
        {
            list.push(warning!(
                DATABASE_REBUILT,
                "The database was damaged or lost and has been rebuilt. Check the disk, then delete {}*",
                path.display()
            ));
        }
        if let Some(lost) = LostChanges::of(&self.engine)
            && let at = UNIX_EPOCH + Duration::from_millis(lost.wall_ms)
            && at.elapsed().unwrap_or_default() < REPORT_FOR
        {
            list.push(warning!(
                CHANGES_LOST,
                "This device lost its unsent changes to {} ({}{}). It may also have deleted files that you still need",
                counted(lost.files, "file", "files"),
                escape(lost.example.as_bytes()),
                if lost.files > 1 { ", \u{2026}" } else { "" }
            ));
        }
        if let Some(offline) = self.engine.voter_recovery() {
            let lost = "This device lost its record of granted locks. It grants locks again";
            list.push(match offline.is_empty() {
                true => warning!(VOTER_RECOVERING, "{lost} within two minutes").instead([]),
                false => warning!(
                    VOTER_RECOVERING,
                    "{lost} after syncing with {}",
                    offline.join(", ")
                ),
            });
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
        true => here("To share them all", "quarantine accept ."),
        false => here(
            "This device's role or mode forbids sharing them: change it, or copy them out. To revert them",
            "quarantine drop .",
        ),
    };
    let example = escape(paths.last()?.as_bytes());
    let entries = counted(paths.len() as u64, "entry", "entries");
    let more = if paths.len() > 1 { ", \u{2026}" } else { "" };
    Some(
        warning!(
            QUARANTINE_HELD,
            "A removed device changed {entries} here that the group has not accepted ({example}{more})"
        )
        .and(next),
    )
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
        "{files} only in this folder ({example}{more})"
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
            "{} was deleted on one device and changed on another, so only the changed files are left in it",
            escape(path.as_bytes())
        )
        .fill("EVENT", &dir.deletion.to_hex()[..12])
    });
    warnings.collect()
}

fn waiting_deletions(engine: &SyncEngine, status: &Status) -> Option<Warning> {
    let count = engine.held_deletions().len() as u64;
    (count > status.deletions_held).then(|| {
        warning!(
            DELETIONS_WAITING,
            "{} while p2p-sync was stopped. That is published when a member connects",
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
