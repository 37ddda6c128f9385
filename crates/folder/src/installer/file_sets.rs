//! Protects local programs from installs. A locked file or an open database is not replaced, moved or removed, companions are
//! never touched for a peer, and a database never meets the log or journal of another version.

use std::io;

use p2p_sync_core::engine::{InstallAction, InstallJob, InstallOutcome};
use p2p_sync_core::file_set::sqlite::{MAGIC, Sidecar, is_database_size};
use p2p_sync_core::file_set::{IN_USE, Role, WITHHELD};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::fs::{FileType, OFlags};

use super::change::Spot;
use super::session::{Missing, Session};
use super::versions::Keep;
use super::{Effect, Installer};
use crate::file_set::locks::{Claimed, Lock, OpenWatch, WHOLE, is_open_elsewhere};
use crate::file_set::wal::Wal;
use crate::file_set::{git_role, has_hot_journal, head, head_at, is_companion, is_database, is_locked};
use crate::journal::{Intent, IntentAction, Tx};
use crate::scrub::is_media_error;
use crate::vfs::Handle;

const INTERRUPTED: &str = "the database has an interrupted transaction; open it once with its program";
const LOG_LEFT: &str = "the database was not closed cleanly; open and close it once with its program";
const NOT_RESTORED: &str = "It is a program's log or lock file; restore the file that it belongs to";

/// Keeps other programs away from a file while it is exchanged.
#[derive(Debug)]
pub(super) struct Guard {
    _claimed: Claimed,
    opens: Option<OpenWatch>,
}

impl Guard {
    fn was_opened(&self) -> bool {
        self.opens.as_ref().is_some_and(OpenWatch::was_opened)
    }
}

/// Returns the entries that an intent expects at its path and at its source.
pub(super) fn taken_by(intent: &Intent) -> impl Iterator<Item = (&RelPath, &Fingerprint)> {
    let source = intent.from.as_ref().map(|(path, expect)| (path, expect));
    intent
        .expect
        .iter()
        .map(|expect| (&intent.path, expect))
        .chain(source)
}

pub(super) fn in_use() -> InstallOutcome {
    InstallOutcome::Failed(IN_USE.to_owned())
}

fn failed(error: impl Into<io::Error>) -> InstallOutcome {
    InstallOutcome::Failed(format!(
        "Cannot prepare the database for the update: {}",
        error.into()
    ))
}

impl Installer {
    /// Returns why a database cannot be treated as one file: it has a write-ahead log. `None` for any other path.
    #[must_use]
    pub fn database_obstacle(&self, path: &RelPath) -> Option<&'static str> {
        Wal::open(&self.root, path).ok()??;
        Some(if is_locked(&self.root, path)? {
            IN_USE
        } else {
            LOG_LEFT
        })
    }

    /// Returns whether this device has the version with a fingerprint: as a file, or as a database with its write-ahead log.
    #[must_use]
    pub fn has_version(&self, path: &RelPath, fingerprint: &Fingerprint) -> bool {
        let is_snapshot = || {
            let stat = self.root.lstat(path).ok().flatten();
            stat.is_some_and(|stat| {
                let file = stat.fingerprint();
                // A snapshot has the time of the log if that is later.
                let snapshot = Fingerprint {
                    mtime_ns: file.mtime_ns.max(fingerprint.mtime_ns),
                    ctime_ns: 0,
                    ..file
                };
                *fingerprint == snapshot
            })
        };
        self.stands(path, fingerprint) || (is_snapshot() && self.database_obstacle(path).is_some())
    }

    /// Applies the log that a crashed writer left to its database.
    pub(super) fn checkpoint(&self, path: &RelPath) -> Result<(), InstallOutcome> {
        if self.database_obstacle(path) == Some(LOG_LEFT)
            && let Some(stat) = self.root.lstat(path).map_err(failed)?
        {
            self.claim(path, &stat.fingerprint())?;
        }
        Ok(())
    }

    /// Ends a job without touching the disk if its path has a companion, or would get one.
    pub(super) fn withhold_companion(
        &self,
        job: &InstallJob,
        put: IntentAction,
    ) -> Result<(), InstallOutcome> {
        let incoming = || match &job.action {
            InstallAction::Put { entry, .. } => match (entry.node.content()?, entry.node.size()) {
                (_, 0) => Some(Vec::new()),
                (content, _) => head(&self.own.tmp.get().open_file(content.to_hex()).ok()?).ok(),
            },
            _ => None,
        };
        let (root, path) = (&self.root, &job.path);
        if !is_companion(root, path, || head_at(root, path)) && !is_companion(root, path, incoming) {
            return Ok(());
        }
        Err(match job.action {
            _ if put == IntentAction::Restore => InstallOutcome::Failed(NOT_RESTORED.to_owned()),
            InstallAction::Move { .. } => in_use(),
            InstallAction::Remove => InstallOutcome::Done(None),
            InstallAction::Put { .. } | InstallAction::SetMeta { .. } => InstallOutcome::Done(Some(WITHHELD)),
        })
    }

    /// Claims the files that an intent takes from their paths. The error is the outcome of an intent that must not go on.
    pub(super) fn guard(
        &self,
        intent: &Intent,
        session: &mut Session<'_>,
    ) -> Result<Vec<Guard>, InstallOutcome> {
        let mut guards = Vec::new();
        if intent.action == IntentAction::SetMeta {
            return Ok(guards);
        }
        // A client that saves by renaming leaves its path empty for a moment.
        if self.has_git_lock(&intent.path)
            || self.is_open_by_client(&intent.path)
            || session.has_writer(&intent.path)
        {
            return Err(in_use());
        }
        for (path, expect) in taken_by(intent) {
            guards.extend(self.claim_with(path, expect, session.served.take(path)?)?);
        }
        if intent
            .new
            .as_ref()
            .is_some_and(|entry| is_database_size(entry.node.size()))
        {
            self.retire_orphans(&intent.path, intent.tx).map_err(failed)?;
        }
        if guards.iter().any(Guard::was_opened) {
            return Err(in_use());
        }
        Ok(guards)
    }

    /// Claims a file that is not synced but moves with its directory. A sidecar is never taken from its database.
    pub(super) fn guard_untracked(&self, path: &RelPath) -> io::Result<Option<Guard>> {
        let root = &self.root;
        let has_database = Sidecar::by_name(path).is_some_and(|(_, database)| self.is_taken(&database));
        if has_database && is_companion(root, path, || head_at(root, path)) {
            return Err(io::Error::other(IN_USE));
        }
        let Some(stat) = root.lstat(path)? else {
            return Ok(None);
        };
        self.claim(path, &stat.fingerprint())
            .map_err(|outcome| match outcome {
                InstallOutcome::Failed(why) => io::Error::other(why),
                _ => io::Error::other(IN_USE),
            })
    }

    /// Undoes a change if the file was opened in the instant before. A database's program would pair the old file with the new
    /// one's log, and a file server's client would save over a version that it has not seen.
    pub(super) fn undo_if_opened(
        &self,
        guards: &[Guard],
        intent: &Intent,
        effect: Effect,
        session: &mut Session<'_>,
    ) -> Effect {
        let is_replaced = matches!(effect.outcome, InstallOutcome::Done(_)) && effect.displaced.is_some();
        let mut was_opened = || match guards {
            [database @ Guard { opens: Some(_), .. }] => database.was_opened(),
            _ => !session.served.seal(&intent.path),
        };
        if !is_replaced || intent.from.is_some() || !was_opened() {
            return effect;
        }
        let Ok(dir) = session.parent(&intent.path, Missing::Fail) else {
            return effect;
        };
        let spot = Spot {
            dir,
            path: &intent.path,
        };
        match intent.action {
            IntentAction::Remove => self.return_removed(&intent.tx.slot(), &spot, session),
            _ => self.put_back(intent, &spot, session, InstallOutcome::Changed),
        }
    }

    /// Returns whether git is about to replace a file, based on the content that it has now.
    fn has_git_lock(&self, path: &RelPath) -> bool {
        self.root.dir().kernel().is_some()
            && matches!(
                git_role(&self.root, path),
                Some(Role::Ref | Role::RefTable | Role::StackList | Role::Boundary | Role::Index)
            )
            && RelPath::parse([path.as_bytes(), b".lock"].concat())
                .is_ok_and(|lock| matches!(self.root.lstat(&lock), Ok(Some(_))))
    }

    pub(super) fn claim(
        &self,
        path: &RelPath,
        expect: &Fingerprint,
    ) -> Result<Option<Guard>, InstallOutcome> {
        self.claim_with(path, expect, None)
    }

    fn claim_with(
        &self,
        path: &RelPath,
        expect: &Fingerprint,
        file: Option<Handle>,
    ) -> Result<Option<Guard>, InstallOutcome> {
        if self.is_open_by_client(path) {
            return Err(in_use());
        }
        // Only the kernel has locks. A file that cannot be opened is left to the checks of the install itself.
        let may_be_locked = FileType::from_raw_mode(expect.mode) == FileType::RegularFile
            && self.root.dir().kernel().is_some();
        let Some(Ok(file)) = may_be_locked.then(|| file.map_or_else(|| self.root.open_file(path), Ok)) else {
            return Ok(None);
        };
        let stat = file.stat().map_err(failed)?;
        let is_database = || match is_database(&self.root, path, &file, stat.size) {
            // A bad sector must not prevent the file's repair.
            Err(error) if is_media_error(&error) => Ok(false),
            other => other.map_err(failed),
        };
        if stat.file_type() == FileType::RegularFile && is_database()? {
            return self.claim_database(path, file).map(Some);
        }
        let _claimed = Claimed::new(file).ok_or_else(in_use)?;
        Ok(Some(Guard {
            _claimed,
            opens: None,
        }))
    }

    /// Claims a database and makes it self-contained. Commits from its log change its fingerprint, so the install then finds a
    /// local change.
    fn claim_database(&self, path: &RelPath, file: Handle) -> Result<Guard, InstallOutcome> {
        if Lock::Exclusive.is_blocked(&file, WHOLE) {
            return Err(in_use());
        }
        let dir = self.root.open_parent(path).map_err(failed)?;
        let file = dir
            .open(path.file_name(), OFlags::RDWR | OFlags::NONBLOCK)
            .unwrap_or(file);
        let opens = OpenWatch::new(&file);
        // An idle connection in rollback mode holds no lock.
        if is_open_elsewhere(path.file_name(), &file.stat().map_err(failed)?)
            || opens.as_ref().is_some_and(OpenWatch::was_opened)
        {
            return Err(in_use());
        }
        let claimed = Claimed::new(file).ok_or_else(in_use)?;
        if has_hot_journal(&self.root, path).map_err(failed)? {
            return Err(InstallOutcome::Failed(INTERRUPTED.to_owned()));
        }
        if let Some(wal) = Wal::open(&self.root, path).map_err(failed)? {
            wal.apply(claimed.file()).map_err(failed)?;
            claimed.file().sync_if_it_can().map_err(failed)?;
        }
        for sidecar in self.sidecars(path, Some(MAGIC)) {
            dir.remove(sidecar.file_name())
                .and_then(|()| dir.sync_if_it_can())
                .map_err(failed)?;
        }
        Ok(Guard {
            _claimed: claimed,
            opens,
        })
    }

    /// Moves the sidecars that a deleted database left at a path to the old versions.
    fn retire_orphans(&self, path: &RelPath, tx: Tx) -> io::Result<()> {
        for sidecar in self.sidecars(path, None) {
            if self.root.lstat(path)?.is_some_and(|stat| stat.size > 0) {
                break;
            }
            let dir = self.root.open_parent(path)?;
            let item = Keep {
                slot: std::str::from_utf8(sidecar.file_name()).map_err(io::Error::other)?,
                tx,
                path: Some(&sidecar),
                fingerprint: dir.stat_at(sidecar.file_name())?.fingerprint(),
                content: None,
                noted_on: None,
            };
            for place in self.own.kept.keep(&dir, &[item])?.places {
                place?.iter().for_each(|place| self.own.kept.unpin(place));
            }
            dir.sync_if_it_can()?;
        }
        Ok(())
    }

    /// Returns the existing sidecars of a path, for a database that begins with these bytes.
    fn sidecars(&self, path: &RelPath, database: Option<&[u8]>) -> Vec<RelPath> {
        let existing = Sidecar::ALL.into_iter().filter_map(|kind| {
            let sidecar = kind.of(path)?;
            kind.is_confirmed(&head_at(&self.root, &sidecar)?, database)
                .then_some(sidecar)
        });
        existing.collect()
    }
}
