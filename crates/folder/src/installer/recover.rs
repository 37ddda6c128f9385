//! Recovery of the installs that a crash left open. What had happened follows from the entries at the path and in the slot.
//!
//! T is the entry at the path and S the one in the slot; `new` and `old` are recognised by inode, size and time:
//!
//! | T | S | conclusion and action |
//! |---|---|---|
//! | `new` | `old`, its inode with other bytes, or nothing | it was installed; `old` becomes a version, or goes beside the path |
//! | `new` | another entry | a save came out of the exchange: it goes back to the path |
//! | `old`, or absent as expected | `new` | the install is done now |
//! | `old` | nothing | nothing had happened; the content is fetched again |
//! | other | `new` | a user's edit before the exchange: S is removed |
//! | other or absent | `old`, or nothing where nothing was expected | a user's edit after the exchange: reported as done |
//! | other | another entry | two saves: S goes beside the path |

use p2p_sync_core::engine::{InstallOutcome, RecoveredInstall};
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::Errno;

use super::change::{Spot, set_entry_meta};
use super::session::{Missing, Session, writable};
use super::{
    Displaced, Effect, InstallToken, Installer, InstallerError, Recovery, Unfinished, meta, slots, stage,
};
use crate::journal::{Intent, IntentAction};
use crate::vfs::{Modes, PathError, is_dir_fingerprint, lstat_at, times};

/// The maximum number of attempts for one intent; a user changes the same directory in the same instant only by chance.
const TRIES: u32 = 10;

/// The observed state of one intent.
struct Case<'i> {
    intent: &'i Intent,
    target: Option<Fingerprint>,
    slot: Option<Fingerprint>,
}

impl Case<'_> {
    fn is_new(&self, fingerprint: Option<Fingerprint>) -> bool {
        self.intent
            .staged
            .zip(fingerprint)
            .is_some_and(|(staged, now)| meta::is_untouched(&staged, &now))
    }

    fn is_old(&self, fingerprint: Option<Fingerprint>) -> bool {
        self.intent
            .expect
            .zip(fingerprint)
            .is_some_and(|(old, now)| meta::is_moved(&old, &now))
    }

    /// Returns whether this is the old inode, even if it was written to since.
    fn is_old_inode(&self, fingerprint: Option<Fingerprint>) -> bool {
        self.intent
            .expect
            .zip(fingerprint)
            .is_some_and(|(old, now)| old.ino == now.ino)
    }
}

impl Installer {
    /// Examines the installs that the last run left open; to be called once, before anything is installed or scanned.
    ///
    /// # Errors
    /// [`InstallerError`]; nothing is lost in that case, and the call can be repeated.
    pub fn recover(&self) -> Result<Recovery, InstallerError> {
        let mut recovery = Recovery {
            installs: Vec::new(),
            displaced: Vec::new(),
            token: InstallToken::default(),
        };
        if self.journal.open_installs().is_empty() {
            return Ok(recovery);
        }
        self.check_root()?;
        let mut session = Session::new(self);
        for intent in self.journal.open_installs() {
            if self.journal.is_open(intent.tx) {
                beside_users(|| {
                    // An open directory may have been removed since.
                    session.forget_dirs();
                    self.recover_one(intent, &mut session, &mut recovery)
                })
                .map_err(PathError::of("recover", self.root.full(&intent.path)))?;
            }
        }
        // No install has been deferred yet.
        self.own.kept.retry_index(self.root.instant());
        if !session.make_durable().is_empty() {
            let e = std::io::Error::other("Cannot flush the change to disk");
            return Err(PathError::of("sync", self.root.path())(e).into());
        }
        Ok(recovery)
    }

    fn recover_one(
        &self,
        intent: &Intent,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<()> {
        self.recover_aside(intent, session, recovery)?;
        let mut case = Case {
            intent,
            target: self.root.lstat(&intent.path)?.map(|s| s.fingerprint()),
            slot: lstat_at(&self.own.tmp.get(), intent.tx.slot().as_bytes())?.map(|s| s.fingerprint()),
        };
        if case
            .slot
            .zip(case.target)
            .is_some_and(|(slot, target)| slot.ino == target.ino)
        {
            // A rename by link and unlink was interrupted; both names refer to the same file, so either can be removed.
            stage::remove_tmp(&self.own.tmp.get(), intent.tx.slot().as_bytes())?;
            case.slot = None;
        }
        if self.recover_version(&case, session, recovery)? {
            return Ok(());
        }
        let effect = match intent.action {
            IntentAction::Put | IntentAction::Restore => self.recover_put(&case, session, recovery)?,
            IntentAction::SetMeta => self.recover_meta(&case, session),
            IntentAction::Move if intent.new.as_ref().is_some_and(|entry| entry.node.is_dir()) => {
                recovery.installs.extend(self.recover_dir_move(intent, session)?);
                Effect::of(InstallOutcome::Changed)
            }
            IntentAction::Move => self.recover_move(&case, session, recovery)?,
            IntentAction::Remove => self.recover_remove(&case, session, recovery)?,
            IntentAction::Recorded => Effect {
                displaced: self.dispose_old(&case, session, recovery)?,
                ..Effect::of(InstallOutcome::Changed)
            },
        };
        // A restore counts as the user's edit, so the scan publishes it.
        let is_install = intent.action != IntentAction::Restore;
        if let (InstallOutcome::Done(fingerprint), true) = (&effect.outcome, is_install) {
            let source = intent
                .from
                .as_ref()
                .filter(|_| intent.action == IntentAction::Move);
            if let Some((from, fingerprint)) = source {
                recovery.installs.push(RecoveredInstall {
                    path: from.clone(),
                    before: Some(*fingerprint),
                    now: None,
                    moved_from: None,
                });
            }
            let fingerprint =
                fingerprint.map(|fingerprint| times::installed(fingerprint, times::now_ns(&self.root)));
            let now = intent.new.clone().zip(fingerprint);
            recovery.installs.push(RecoveredInstall {
                path: intent.path.clone(),
                before: intent.expect,
                now,
                moved_from: source.map(|(from, _)| from.clone()),
            });
        }
        if !effect.stuck {
            let (tx, path) = (intent.tx, intent.path.clone());
            recovery.token.entries.push(Unfinished {
                tx,
                content: self.settle_slot(intent, self.hold_slot(intent), effect.displaced),
                path,
                displaced: effect.displaced,
                noted_on: None,
            });
        }
        Ok(())
    }

    /// Checks whether the old entry has already become a version, and whether it was written to since. If it was not, a program
    /// may still write to it: returns whether the version is now watched, so that the install must not be closed yet.
    fn recover_version(
        &self,
        case: &Case<'_>,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<bool> {
        let Intent {
            tx,
            path,
            expect,
            staged,
            action,
            ..
        } = case.intent;
        if let (Some(old), None) = (expect, case.slot)
            && let Some(version) = self.own.kept.find_version(*tx, path)?
        {
            // If the old entry was put back, the kept version is the new one.
            let file = self.root.lstat(&version)?.map(|stat| stat.fingerprint());
            self.own
                .kept
                .note_recovered(*tx, &version, path, &file.unwrap_or(*old))?;
            let now = file.map(|file| file.ino);
            let kept = staged.as_ref().filter(|staged| Some(staged.ino) == now);
            let fingerprint = kept.unwrap_or(old);
            let displaced = self.check_version(&version, fingerprint, path, session)?;
            let is_over = displaced.is_some() || now.is_none() || is_dir_fingerprint(fingerprint);
            recovery.displaced.extend(displaced);
            // As long as the store does not have the install, there is more to recover.
            if !is_over && *action == IntentAction::Recorded {
                self.watch(*tx, path.clone(), version, *fingerprint);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Handles an old entry that was moved aside because names cannot be exchanged: it goes back if its path is free.
    fn recover_aside(
        &self,
        intent: &Intent,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<()> {
        let aside = intent.tx.aside();
        if lstat_at(&self.own.tmp.get(), aside.as_bytes())?.is_none() {
            return Ok(());
        }
        let slot = intent.tx.slot();
        let tmp = &self.own.tmp.get();
        if lstat_at(tmp, slot.as_bytes())?.is_none() {
            return Ok(slots::rename_new(tmp, aside.as_bytes(), tmp, slot.as_bytes())?);
        }
        let dir = session.parent(&intent.path, Missing::Make)?;
        match writable(&dir, || {
            slots::rename_new(tmp, aside.as_bytes(), &dir, intent.path.file_name())
        }) {
            Ok(()) => {
                session.touch(&intent.path);
                Ok(())
            }
            Err(Errno::EXIST) => self.show(&aside, intent, session, recovery),
            Err(e) => Err(e.into()),
        }
    }

    /// Puts a file with a user's data beside the path.
    fn show(
        &self,
        slot: &str,
        intent: &Intent,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<()> {
        let kept_at = self.keep_beside(&self.own.tmp.get(), slot.as_bytes(), &intent.path, session)?;
        recovery.displaced.push(Displaced {
            path: intent.path.clone(),
            kept_at,
        });
        Ok(())
    }

    fn recover_put(
        &self,
        case: &Case<'_>,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<Effect> {
        let Some(staged) = case.intent.staged else {
            return Ok(self.recover_mkdir(case, session));
        };
        let slot = case.intent.tx.slot();
        let slot_is_new = case.is_new(case.slot);
        let happened = |fingerprint| Effect::of(InstallOutcome::Done(Some(fingerprint)));
        if let Some(target) = case.target.filter(|_| case.is_new(case.target)) {
            if case.slot.is_some_and(|s| !is_dir_fingerprint(&s)) && !case.is_old_inode(case.slot) {
                let dir = session.parent(&case.intent.path, Missing::Make)?;
                let spot = Spot {
                    dir,
                    path: &case.intent.path,
                };
                return Ok(self.put_back(case.intent, &spot, session, InstallOutcome::Changed));
            }
            let displaced = self.dispose_old(case, session, recovery)?;
            return Ok(Effect {
                displaced,
                ..happened(meta::as_installed(&staged, target))
            });
        }
        if slot_is_new {
            let as_expected = match case.target {
                None => case.intent.expect.is_none(),
                Some(_) => case.is_old(case.target),
            };
            let parent = self.root.open_parent(&case.intent.path);
            if as_expected && parent.is_err_and(|e| e.kind() == std::io::ErrorKind::NotFound) {
                // A user may have renamed the directory. The engine repeats the install once it knows where.
                self.journal
                    .abandoned(&[case.intent.tx])
                    .map_err(std::io::Error::other)?;
                self.unstage(case.intent);
                return Ok(Effect::of(InstallOutcome::Changed));
            }
            if as_expected {
                let again = Intent {
                    expect: case.target,
                    ..case.intent.clone()
                };
                let effect = self.change(&again, session);
                if effect.unused {
                    self.drop_new(case.intent)?;
                }
                return Ok(effect);
            }
            self.drop_new(case.intent)?;
            return Ok(Effect::of(InstallOutcome::Changed));
        }
        let Some(in_slot) = case.slot else {
            // Slots are durable before their intents. So where nothing was expected, the new entry must have been moved to the
            // path.
            let edited_after = case.intent.expect.is_none() && !self.journal.was_damaged();
            return Ok(if edited_after {
                happened(staged)
            } else {
                Effect::of(InstallOutcome::ContentMissing)
            });
        };
        if case.is_old_inode(Some(in_slot)) {
            let displaced = self.dispose_old(case, session, recovery)?;
            return Ok(Effect {
                displaced,
                ..happened(staged)
            });
        }
        if case.target.is_none() {
            let dir = session.parent(&case.intent.path, Missing::Make)?;
            let spot = Spot {
                dir,
                path: &case.intent.path,
            };
            return Ok(self.return_removed(&slot, &spot, session));
        }
        self.show(&slot, case.intent, session, recovery)?;
        Ok(Effect::of(InstallOutcome::Changed))
    }

    /// Removes a slot that is no longer wanted, after closing its intent: after another crash, recovery would take an open intent
    /// without a slot as completed.
    fn drop_new(&self, intent: &Intent) -> std::io::Result<()> {
        self.journal
            .abandoned(&[intent.tx])
            .map_err(std::io::Error::other)?;
        stage::remove_tmp(&self.own.tmp.get(), intent.tx.slot().as_bytes())
    }

    /// Decides what becomes of the old entry in the slot: a version, or, if it was written to since, a file beside the path.
    fn dispose_old(
        &self,
        case: &Case<'_>,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<Option<Fingerprint>> {
        let slot = case.intent.tx.slot();
        match case.slot {
            None => Ok(None),
            Some(fingerprint) if is_dir_fingerprint(&fingerprint) => {
                if stage::remove_tmp(&self.own.tmp.get(), slot.as_bytes()).is_err() {
                    self.show(&slot, case.intent, session, recovery)?;
                }
                Ok(None)
            }
            Some(fingerprint) if case.is_old(case.slot) => Ok(Some(fingerprint)),
            Some(fingerprint) if case.intent.action == IntentAction::Recorded && case.is_new(case.slot) => {
                Ok(Some(fingerprint))
            }
            Some(_) => {
                self.show(&slot, case.intent, session, recovery)?;
                Ok(None)
            }
        }
    }

    fn recover_mkdir(&self, case: &Case<'_>, session: &mut Session<'_>) -> Effect {
        match case.target {
            Some(target) if is_dir_fingerprint(&target) => {
                let again = Intent {
                    expect: None,
                    ..case.intent.clone()
                };
                self.change(&again, session)
            }
            Some(_) | None => Effect::of(InstallOutcome::Changed),
        }
    }

    fn recover_meta(&self, case: &Case<'_>, session: &mut Session<'_>) -> Effect {
        let unchanged = Effect::of(InstallOutcome::Changed);
        let (Some(entry), Some(old), Some(now)) = (&case.intent.new, case.intent.expect, case.target) else {
            return unchanged;
        };
        // A write sets the time to one that is neither the old nor the new one.
        let ours = (now.mtime_ns == old.mtime_ns || meta::is_time(now.mtime_ns, entry.mtime_ns))
            && meta::is_mode_of_ours(self.modes, entry, old.mode, now.mode);
        // Only the engine knows whether a directory's local permissions are to stay.
        let may_open =
            entry.node.is_dir() && self.modes == Modes::Full && entry.mode & !now.mode & 0o077 != 0;
        if now.ino != old.ino || now.size != old.size || !ours || may_open {
            return unchanged;
        }
        self.change(
            &Intent {
                expect: Some(now),
                ..case.intent.clone()
            },
            session,
        )
    }

    fn recover_move(
        &self,
        case: &Case<'_>,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<Effect> {
        let (Some((_, from_expect)), Some(entry)) = (&case.intent.from, &case.intent.new) else {
            return Ok(Effect::of(InstallOutcome::Changed));
        };
        let moved = case
            .target
            .filter(|t| t.ino == from_expect.ino && t.size == from_expect.size);
        if let Some(target) = moved {
            let displaced = self.dispose_old(case, session, recovery)?;
            let untouched = (target.mtime_ns == from_expect.mtime_ns
                || meta::is_time(target.mtime_ns, entry.mtime_ns))
                && meta::is_mode_of_ours(self.modes, entry, from_expect.mode, target.mode);
            if !untouched {
                return Ok(Effect {
                    displaced,
                    ..Effect::of(InstallOutcome::Done(Some(*from_expect)))
                });
            }
            let dir = session.parent(&case.intent.path, Missing::Fail)?;
            let spot = Spot {
                dir,
                path: &case.intent.path,
            };
            let mut fingerprint = target;
            if !meta::has_meta(self.modes, entry, &target) {
                match set_entry_meta(self, &spot, entry, &target, session.context) {
                    Ok(set) => fingerprint = set,
                    // A user changed the file just now.
                    Err(Errno::STALE | Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => {}
                    Err(e) => return Err(e.into()),
                }
                session.touch_itself(&case.intent.path);
            }
            return Ok(Effect {
                displaced,
                ..Effect::of(InstallOutcome::Done(Some(fingerprint)))
            });
        }
        // The move had not happened, but the entry to be replaced may already have been removed.
        self.undo_remove(case, session, recovery)
    }

    fn recover_remove(
        &self,
        case: &Case<'_>,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<Effect> {
        if case.slot.is_some() && case.is_old_inode(case.slot) {
            let displaced = self.dispose_old(case, session, recovery)?;
            return Ok(Effect {
                displaced,
                ..Effect::of(InstallOutcome::Done(None))
            });
        }
        let was_file = case
            .intent
            .expect
            .as_ref()
            .is_some_and(|old| !is_dir_fingerprint(old));
        if !was_file && case.slot.is_none() && case.target.is_none() {
            return Ok(Effect::of(InstallOutcome::Done(None)));
        }
        // A file stays in its slot until the store has its removal. If neither the slot nor the path has it, either the store has
        // the removal and the user may have created and deleted another file there since, or the user had deleted the file
        // before. The scan will find out.
        self.undo_remove(case, session, recovery)
    }

    fn undo_remove(
        &self,
        case: &Case<'_>,
        session: &mut Session<'_>,
        recovery: &mut Recovery,
    ) -> std::io::Result<Effect> {
        if case.slot.is_some() {
            let slot = case.intent.tx.slot();
            if case.target.is_some() {
                self.show(&slot, case.intent, session, recovery)?;
            } else {
                let dir = session.parent(&case.intent.path, Missing::Make)?;
                return Ok(self.return_removed(
                    &slot,
                    &Spot {
                        dir,
                        path: &case.intent.path,
                    },
                    session,
                ));
            }
        }
        Ok(Effect::of(InstallOutcome::Changed))
    }
}

/// Runs an operation that examines the disk and acts on the result, and repeats it if a user created or removed an entry in
/// between. Each attempt examines the disk again, and so sees what an earlier one did.
fn beside_users(mut act: impl FnMut() -> std::io::Result<()>) -> std::io::Result<()> {
    for _ in 1..TRIES {
        match act() {
            Err(e) if is_of_a_user(&e) => {}
            result => return result,
        }
    }
    act()
}

fn is_of_a_user(e: &std::io::Error) -> bool {
    matches!(
        Errno::from_io_error(e),
        Some(Errno::NOENT | Errno::NOTDIR | Errno::EXIST | Errno::NOTEMPTY | Errno::LOOP | Errno::STALE)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_a_user_got_in_the_way_of_is_tried_again_and_no_other() {
        let run = |errno: Errno, fails: u32| {
            let mut tries = 0;
            let result = beside_users(|| {
                tries += 1;
                if tries <= fails { Err(errno.into()) } else { Ok(()) }
            });
            (result.is_ok(), tries)
        };
        // A directory that was removed just then, by a user whose daemon had just started.
        assert_eq!(run(Errno::NOENT, 3), (true, 4));
        assert_eq!(run(Errno::NOENT, u32::MAX), (false, TRIES));
        assert_eq!(run(Errno::IO, 1), (false, 1));
    }
}
