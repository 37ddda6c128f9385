//! Renames a directory with everything in it.

use std::io;

use p2p_sync_core::engine::{InstallContext, InstallOutcome, RecoveredInstall};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint};

use super::{CHANGED, Stop, existing_spot};
use crate::installer::session::{Session, movable, writable};
use crate::installer::{Effect, Installer, Step, slots};
use crate::journal::Intent;

impl Installer {
    pub(super) fn move_dir(&self, intent: &Intent, session: &mut Session<'_>) -> Result<Effect, Stop> {
        // Recovery recognizes the directory by its inode.
        let (from, expect) = intent
            .from
            .as_ref()
            .filter(|_| self.volume().keeps_inodes)
            .ok_or(CHANGED)?;
        if !matches!(self.is_as_recorded(from, &intent.path, session.context), Ok(true)) {
            return Err(CHANGED);
        }
        let source = existing_spot(from, session)?;
        let target = self.spot(&intent.path, session)?;
        let found = source.dir.stat_at(source.name()).map_err(|_| CHANGED)?;
        if target.room(&self.root, session)?.is_some() || found.fingerprint() != *expect {
            return Err(CHANGED);
        }
        self.at(Step::Checked, &intent.path);
        let rename = || slots::rename_new(&source.dir, source.name(), &target.dir, target.name());
        movable(&source.dir, source.name(), || writable(&target.dir, rename))
            .map_err(Stop::io("rename the directory"))?;
        session.forget_dirs();
        self.root.forget_listings();
        session.touch(from);
        session.touch(&intent.path);
        // A user has put another entry at the old path in that instant.
        let is_other = target
            .dir
            .stat_at(target.name())
            .is_ok_and(|moved| moved.ino != expect.ino);
        if is_other && slots::rename_new(&target.dir, target.name(), &source.dir, source.name()).is_ok() {
            return Err(CHANGED);
        }
        Ok(Effect {
            date_ns: found.mtime_ns,
            ..Effect::of(InstallOutcome::Done(Some(*expect)))
        })
    }

    /// Returns whether a directory holds all of its recorded entries unchanged, otherwise only entries that stay ignored, and no
    /// file that a program has locked.
    fn is_as_recorded(&self, from: &RelPath, to: &RelPath, context: &InstallContext) -> io::Result<bool> {
        let Some((recorded, rules)) = context.moved_entries.get(from).zip(context.rules.as_ref()) else {
            return Ok(false);
        };
        let (mut dirs, mut count) = (vec![(from.clone(), to.clone())], 1);
        while let Some((from, to)) = dirs.pop() {
            let dir = self.root.open_dir(Some(&from))?;
            for name in dir.names()? {
                let (Ok(old), Ok(new)) = (from.join(&name), to.join(&name)) else {
                    return Ok(false);
                };
                let stat = dir.stat_at(&name)?;
                let found = stat.fingerprint();
                let is_expected = match recorded.get(&old) {
                    // The scan that follows reads a file whose change time differs.
                    Some(row) => {
                        Fingerprint {
                            ctime_ns: row.ctime_ns,
                            ..found
                        } == *row
                    }
                    None => rules.is_ignored(&old, stat.is_dir()) && rules.is_ignored(&new, stat.is_dir()),
                };
                if !is_expected || self.claim(&old, &found).is_err() {
                    return Ok(false);
                }
                if recorded.contains_key(&old) {
                    count += 1;
                    dirs.extend(stat.is_dir().then_some((old, new)));
                }
            }
        }
        Ok(count == recorded.len())
    }

    /// Returns the rename of a directory if it happened before a crash. It is atomic, so there is nothing to complete or undo.
    pub(in crate::installer) fn recover_dir_move(
        &self,
        intent: &Intent,
        session: &mut Session<'_>,
    ) -> io::Result<Option<RecoveredInstall>> {
        let (Some((from, expect)), Some(entry)) = (&intent.from, &intent.new) else {
            return Ok(None);
        };
        let moved = self
            .root
            .lstat(&intent.path)?
            .filter(|stat| stat.is_dir() && stat.ino == expect.ino);
        Ok(moved.map(|stat| {
            session.touch(from);
            session.touch(&intent.path);
            let entry = Entry {
                mtime_ns: stat.mtime_ns,
                ..entry.clone()
            };
            RecoveredInstall {
                path: intent.path.clone(),
                before: None,
                now: Some((entry, *expect)),
                moved_from: Some(from.clone()),
            }
        }))
    }
}
