//! Determines whether a document is open, from its lock files and the running processes.
//!
//! A crashed program leaves its lock file behind, and LibreOffice reuses that file unchanged when it reopens
//! the document. So neither the existence nor the age of a lock file is conclusive.

mod libre_office;

use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::Duration;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use p2p_sync_folder::file_set::is_locked;
use p2p_sync_folder::lock_files::Conventions;
use p2p_sync_folder::vfs::Root;
use p2p_sync_platform::ext::{MetadataExt as _, OsStrExt as _};

use self::libre_office::{is_of_here, is_open_in_one};

/// How long a lock file counts of whose program nothing can be seen, as on a network share. LibreOffice makes it anew with each
/// save.
const UNSEEN: Duration = Duration::from_hours(24);
/// How long LibreOffice may be without its record lock after it wrote the lock file, while it opens or saves the document.
const RELOCKING: Duration = Duration::from_secs(60);

/// What the lock files say about a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Look {
    /// There is none.
    Closed,
    /// There is one whose program does not have the document open, but may take it over.
    Left,
    /// A program has the document open.
    Open,
}

pub(super) fn place(folder: &Path, path: &RelPath) -> PathBuf {
    folder.join(OsStr::from_bytes(path.as_bytes()))
}

/// Lists the directory of a path.
pub(super) fn beside(folder: &Path, path: &RelPath) -> Vec<RelPath> {
    let dir = path
        .parent()
        .map_or_else(|| folder.to_owned(), |dir| place(folder, &dir));
    let entries = fs::read_dir(dir).into_iter().flatten().filter_map(Result::ok);
    entries
        .filter_map(|entry| path.with_file_name(entry.file_name().as_bytes()).ok())
        .collect()
}

/// Returns the lock files of a document, and what each says. With a Samba bridge, a client's lock file counts only if its program
/// does not keep the document open: otherwise the handle is better evidence, because it ends with a crashed client.
pub(super) fn look(
    folder: &Path,
    conventions: &Conventions,
    document: &RelPath,
    has_bridge: bool,
) -> Vec<(RelPath, Look)> {
    look_as(
        p2p_sync_platform::users::user_id(),
        folder,
        conventions,
        document,
        has_bridge,
    )
}

fn look_as(
    user: u32,
    folder: &Path,
    conventions: &Conventions,
    document: &RelPath,
    has_bridge: bool,
) -> Vec<(RelPath, Look)> {
    let lock_files = conventions.lock_files_of(document, || beside(folder, document));
    let looks = lock_files.into_iter().filter_map(|(path, keeps_open)| {
        let lock_file = place(folder, &path);
        let found = fs::symlink_metadata(&lock_file).ok()?;
        // Clients write as the daemon's user.
        let is_of_client = || found.uid() == user && !is_of_here(&lock_file, &found);
        let is_open = found.is_file()
            && !(has_bridge && keeps_open && is_of_client())
            && is_live(&lock_file, &found, folder, document, user);
        Some((path, if is_open { Look::Open } else { Look::Left }))
    });
    looks.collect()
}

fn is_live(lock_file: &Path, found: &Metadata, folder: &Path, document: &RelPath, user: u32) -> bool {
    let now = clock::now();
    let booted_ms = now.wall_ms.saturating_sub(now.boot.as_millis());
    let written_ms = found.modified().map_or(0, clock::wall_ms);
    let age = Duration::from_millis(now.wall_ms.saturating_sub(written_ms));
    if is_of_here(lock_file, found) {
        if user == 0 || user == found.uid() {
            return is_open_in_one(&place(folder, document), written_ms, booted_ms);
        }
        // Another user's processes are hidden, but their record locks are not.
        if let Some(is_held) = Root::open(folder)
            .ok()
            .and_then(|root| is_locked(&root, document))
        {
            return is_held || age < RELOCKING;
        }
    }
    written_ms >= booted_ms && age < UNSEEN
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::SystemTime;

    use super::*;

    fn look_at(user: u32, folder: &Path, document: &RelPath) -> Look {
        let looks = look_as(user, folder, &Conventions::default(), document, false);
        looks
            .into_iter()
            .map(|(_, look)| look)
            .max()
            .unwrap_or(Look::Closed)
    }

    fn document_of(folder: &Path, lock_file: &RelPath) -> Option<RelPath> {
        Conventions::default().document_of(lock_file, || beside(folder, lock_file))
    }

    #[test]
    fn another_users_document_is_open_while_it_has_a_record_lock() {
        let dir = tempfile::tempdir().unwrap();
        let looks = || look_at(u32::MAX, dir.path(), &RelPath::parse("plan.odt").unwrap());
        let document = File::create(dir.path().join("plan.odt")).unwrap();
        let path = dir.path().join(".~lock.plan.odt#");
        let here = p2p_sync_platform::process::host_name();
        fs::write(&path, format!(",ben,{here},22.12.2026 10:00,file:///home/ben;")).unwrap();
        assert_eq!(looks(), Look::Open);
        File::open(&path)
            .unwrap()
            .set_modified(SystemTime::now() - 2 * RELOCKING)
            .unwrap();
        assert_eq!(looks(), Look::Left);
        rustix::fs::fcntl_lock(&document, rustix::fs::FlockOperation::LockExclusive).unwrap();
        assert_eq!(looks(), Look::Open);
    }

    #[test]
    fn a_lock_file_from_before_the_machine_started_or_of_a_program_that_is_gone_is_only_left() {
        let dir = tempfile::tempdir().unwrap();
        let document = RelPath::parse("plan.odt").unwrap();
        let looks = || look_at(p2p_sync_platform::users::user_id(), dir.path(), &document);
        assert_eq!(looks(), Look::Closed);
        let path = dir.path().join(".~lock.plan.odt#");
        fs::write(&path, ",ben,elsewhere,22.12.2026 10:00,file:///home/ben;").unwrap();
        assert_eq!(looks(), Look::Open);
        let lock_file = File::options().write(true).open(&path).unwrap();
        lock_file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(looks(), Look::Left);
        // No LibreOffice that runs is older than this one.
        let here = p2p_sync_platform::process::host_name();
        fs::write(&path, format!(",ben,{here},22.12.2026 10:00,file:///home/ben;")).unwrap();
        lock_file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(looks(), Look::Left);
        fs::write(dir.path().join("~$plan.odt"), "ben").unwrap();
        assert_eq!(looks(), Look::Open);
    }

    #[test]
    fn a_bridge_overrides_only_the_lock_files_of_its_clients() {
        let (dir, document) = (tempfile::tempdir().unwrap(), RelPath::parse("plan.dwg").unwrap());
        fs::write(dir.path().join("plan.dwl"), "ben").unwrap();
        let look = |user| look_as(user, dir.path(), &Conventions::default(), &document, true)[0].1;
        assert_eq!(
            [p2p_sync_platform::users::user_id(), u32::MAX].map(look),
            [Look::Left, Look::Open]
        );
    }

    #[test]
    fn the_document_is_found_beside_its_lock_file() {
        let dir = tempfile::tempdir().unwrap();
        let rel = |text: &str| RelPath::parse(text).unwrap();
        fs::create_dir(dir.path().join("docs")).unwrap();
        for name in ["docs/Q1 budget.docx", "docs/~$ budget.docx"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let found = document_of(dir.path(), &rel("docs/~$ budget.docx"));
        assert_eq!(found, Some(rel("docs/Q1 budget.docx")));
        assert_eq!(document_of(dir.path(), &rel("~$ budget.docx")), None);
    }
}
