//! Changes the folder, one intent at a time: check the path, exchange or rename, then check the replaced entry.

mod move_dir;
mod put_dir;
mod set_meta;
mod spot;

use std::io;

use p2p_sync_core::engine::{InstallContext, InstallOutcome};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Fingerprint};
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::{FileType, Mode, RenameFlags};

pub(super) use self::set_meta::set_entry_meta;
pub(super) use self::spot::Spot;
use super::session::{DIR_CHANGED, Missing, Session, movable, writable};
use super::{Effect, Installer, Step, meta, names, slots};
use crate::journal::{Intent, IntentAction};
use crate::vfs::{MOUNTED, Stat, is_dir_fingerprint, lstat_at};

/// The maximum number of attempts to put an entry back while another program keeps replacing the path.
const PUT_BACK_TRIES: u32 = 8;
/// The maximum number of names returned for a directory that cannot be removed because it is not empty.
const HOLDS_MAX: usize = 64;

/// Why a change ended early.
enum Stop {
    /// Ended with this outcome; nothing was replaced.
    Outcome(InstallOutcome),
    /// An operation failed.
    Io(&'static str, io::Error),
}

impl Stop {
    fn io<E: Into<io::Error>>(action: &'static str) -> impl FnOnce(E) -> Self {
        move |e| Self::Io(action, e.into())
    }

    /// The error for a path whose directory cannot be opened.
    fn no_way(e: io::Error) -> Self {
        if e.kind() == io::ErrorKind::CrossesDevices {
            return Self::Outcome(InstallOutcome::Failed(MOUNTED.to_owned()));
        }
        if Errno::from_io_error(&e) == Some(DIR_CHANGED) {
            return Self::Outcome(InstallOutcome::Failed(InstallContext::DIR_CHANGED.to_owned()));
        }
        Self::Io("open the directory", e)
    }
}

const CHANGED: Stop = Stop::Outcome(InstallOutcome::Changed);

/// Opens the directory of an entry that must exist.
fn existing_spot<'p>(path: &'p RelPath, session: &mut Session<'_>) -> Result<Spot<'p>, Stop> {
    match session.parent(path, Missing::Fail) {
        Ok(dir) => Ok(Spot { dir, path }),
        Err(e)
            if matches!(
                Errno::from_io_error(&e),
                Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
            ) =>
        {
            Err(CHANGED)
        }
        Err(e) => Err(Stop::no_way(e)),
    }
}

impl Installer {
    /// Executes an intent. The intent and its slot must be durable.
    pub(super) fn change(&self, intent: &Intent, session: &mut Session<'_>) -> Effect {
        let guards = match self.guard(intent, session) {
            Ok(guards) => guards,
            Err(outcome) => {
                return Effect {
                    unused: true,
                    ..Effect::of(outcome)
                };
            }
        };
        let effect = self.try_change(intent, session);
        let mut effect = self.undo_if_opened(&guards, intent, effect, session);
        if let InstallOutcome::NotEmpty(holds) = &mut effect.outcome {
            *holds = self.held_in(&intent.path);
        }
        effect
    }

    /// Returns some entries of a directory, for display.
    fn held_in(&self, dir: &RelPath) -> Vec<RelPath> {
        let names = self.root.open_dir(Some(dir)).and_then(|dir| dir.names());
        let mut paths: Vec<RelPath> = names
            .unwrap_or_default()
            .iter()
            .filter_map(|name| dir.join(name).ok())
            .collect();
        paths.sort();
        paths.truncate(HOLDS_MAX);
        paths
    }

    fn try_change(&self, intent: &Intent, session: &mut Session<'_>) -> Effect {
        let result = match (intent.action, &intent.new) {
            (IntentAction::Put | IntentAction::Restore, Some(entry)) if entry.node.is_dir() => {
                self.put_dir(intent, entry, session)
            }
            (IntentAction::Put | IntentAction::Restore, Some(_)) => self.put(intent, session),
            (IntentAction::SetMeta, Some(entry)) => self.set_meta(intent, entry, session),
            (IntentAction::Move, Some(entry)) if entry.node.is_dir() => self.move_dir(intent, session),
            (IntentAction::Move, Some(entry)) => self.move_here(intent, entry, session),
            (IntentAction::Remove, _) => self.remove(intent, session),
            (IntentAction::Recorded, _) | (_, None) => Err(Stop::Outcome(InstallOutcome::Failed(
                "The journal record has no entry".to_owned(),
            ))),
        };
        let outcome = match result {
            Ok(effect) => return effect,
            Err(Stop::Outcome(outcome)) => outcome,
            Err(Stop::Io(action, e)) if e.kind() == io::ErrorKind::CrossesDevices => {
                InstallOutcome::Failed(format!(
                    "Cannot {action}: it is on a different file system or under a different encryption \
                     policy than .p2p-sync; see docs/disks.md"
                ))
            }
            Err(Stop::Io(action, e)) => InstallOutcome::Failed(format!("Cannot {action}: {e}")),
        };
        Effect {
            unused: true,
            ..Effect::of(outcome)
        }
    }

    fn spot<'p>(&self, path: &'p RelPath, session: &mut Session<'_>) -> Result<Spot<'p>, Stop> {
        let _ = self;
        session
            .restrict_above(path)
            .map_err(Stop::io("preserve the permissions of the renamed directory"))?;
        match session.parent(path, Missing::MakeNew) {
            Ok(dir) => Ok(Spot { dir, path }),
            // A user replaced an ancestor by a file or link.
            Err(e) if matches!(Errno::from_io_error(&e), Some(Errno::NOTDIR | Errno::LOOP)) => Err(CHANGED),
            Err(e) => Err(Stop::no_way(e)),
        }
    }

    fn put(&self, intent: &Intent, session: &mut Session<'_>) -> Result<Effect, Stop> {
        if self.collides_too_often(&intent.path) {
            let why = "Cannot replace the file: its identity changes on every attempt";
            return Err(Stop::Outcome(InstallOutcome::Failed(why.to_owned())));
        }
        let spot = self.spot(&intent.path, session)?;
        let now = spot.room(&self.root, session)?;
        // The daemon's own directory is not scanned for unknown files: a copy that an earlier state left there is kept as a
        // version.
        let left_behind = intent.path.is_own() && now.is_some_and(|now| !is_dir_fingerprint(&now));
        if !meta::is_expected(intent.expect.as_ref(), now.as_ref()) && !left_behind {
            return Err(CHANGED);
        }
        self.at(Step::Checked, &intent.path);
        let slot = intent.tx.slot();
        let Some(old) = now else {
            match writable(&spot.dir, || {
                slots::rename_new(&self.own.tmp.get(), slot.as_bytes(), &spot.dir, spot.name())
            }) {
                Ok(()) => {}
                Err(Errno::EXIST) => return Err(CHANGED),
                Err(Errno::NOENT | Errno::INVAL | Errno::ILSEQ)
                    if matches!(lstat_at(&self.own.tmp.get(), slot.as_bytes()), Ok(Some(_))) =>
                {
                    let why = io::Error::other(names::INVALID);
                    return Err(Stop::Io("move the file into place", why));
                }
                Err(Errno::NAMETOOLONG) => {
                    let why = io::Error::other(names::TOO_LONG);
                    return Err(Stop::Io("move the file into place", why));
                }
                Err(e) => return Err(Stop::Io("move the file into place", e.into())),
            }
            session.touch(&intent.path);
            return Ok(Effect::of(InstallOutcome::Done(Some(
                self.fingerprint_after(&spot, intent),
            ))));
        };
        self.swap_in(intent, &spot, &old, session)
    }

    /// Exchanges the slot with the entry at the path, and checks the entry that was replaced.
    fn swap_in(
        &self,
        intent: &Intent,
        spot: &Spot<'_>,
        old: &Fingerprint,
        session: &mut Session<'_>,
    ) -> Result<Effect, Stop> {
        match self.swap(intent, spot) {
            Ok(()) => {}
            Err(Errno::NOENT | Errno::EXIST) => return Err(CHANGED),
            Err(Errno::NOTEMPTY) => return Err(Stop::Outcome(InstallOutcome::NotEmpty(Vec::new()))),
            Err(e) => return Err(Stop::Io("move the file into place", e.into())),
        }
        session.touch(&intent.path);
        self.at(Step::Changed, &intent.path);
        let slot = intent.tx.slot();
        let out =
            lstat_at(&self.own.tmp.get(), slot.as_bytes()).map_err(Stop::io("inspect the replaced file"))?;
        let out = out.map(|s| s.fingerprint());
        let mut effect = Effect::of(InstallOutcome::Done(Some(self.fingerprint_after(spot, intent))));
        match out {
            Some(out) if is_dir_fingerprint(old) && is_dir_fingerprint(&out) => {
                match self.own.tmp.get().remove_dir(&slot) {
                    Ok(()) => session.forget_dirs(),
                    Err(_) => {
                        effect = self.put_back(intent, spot, session, InstallOutcome::NotEmpty(Vec::new()));
                    }
                }
            }
            Some(out) if meta::is_moved(old, &out) => effect.displaced = Some(out),
            Some(_) => effect = self.put_back(intent, spot, session, InstallOutcome::Changed),
            None if is_dir_fingerprint(old) => session.forget_dirs(),
            None => {}
        }
        Ok(effect)
    }

    /// Exchanges the slot and the path. On file systems without exchange, the old entry is moved aside first. The path is then
    /// empty for an instant, and a file that a user creates there in that instant stays.
    pub(super) fn swap(&self, intent: &Intent, spot: &Spot<'_>) -> Result<(), Errno> {
        let (slot, aside) = (intent.tx.slot(), intent.tx.aside());
        let tmp = &self.own.tmp.get();
        let swap = || {
            match self.exchange(&slot, spot) {
                // overlayfs cannot move a directory of its lower layer.
                Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP | Errno::XDEV) => {}
                other => return other,
            }
            let old = lstat_at(&spot.dir, spot.name()).ok().flatten();
            if let Some(old) = old.filter(Stat::is_dir) {
                return self.replace_dir(&slot, spot, &old);
            }
            slots::rename_new(&spot.dir, spot.name(), tmp, aside.as_bytes())?;
            self.at(Step::Aside, spot.path);
            if let Err(e) = slots::rename_new(tmp, slot.as_bytes(), &spot.dir, spot.name()) {
                if slots::rename_new(tmp, aside.as_bytes(), &spot.dir, spot.name()).is_err() {
                    self.keep_unknown(&aside, intent.tx, Some(spot.path))
                        .map_err(|_| Errno::IO)?;
                }
                return Err(e);
            }
            slots::rename_new(tmp, aside.as_bytes(), tmp, slot.as_bytes())
        };
        movable(&spot.dir, spot.name(), || movable(tmp, slot.as_bytes(), swap))
    }

    /// Replaces a directory by the slot, which is possible only if the directory is empty.
    fn replace_dir(&self, slot: &str, spot: &Spot<'_>, old: &Stat) -> Result<(), Errno> {
        spot.dir.remove_dir(spot.name())?;
        self.at(Step::Aside, spot.path);
        slots::rename_new(&self.own.tmp.get(), slot.as_bytes(), &spot.dir, spot.name()).inspect_err(|_| {
            // Without the directory, it would look as if a user had removed it. An entry that a user created there meanwhile
            // stays.
            let _ = slots::new_dir(&spot.dir, spot.name(), Mode::from_raw_mode(old.mode));
        })
    }

    fn exchange(&self, slot: &str, spot: &Spot<'_>) -> Result<(), Errno> {
        #[cfg(test)]
        if self.plain {
            return Err(Errno::INVAL);
        }
        // In this order, watchers see the old file leave and then the new one arrive. In the other, Nautilus drops it from its view.
        spot.dir
            .rename_with(spot.name(), &self.own.tmp.get(), slot, RenameFlags::EXCHANGE)
    }

    /// Returns the path to the user whose data came out of an exchange. The new entry was visible in the folder for an instant,
    /// and a program may have it open, so it is not reused as verified content.
    pub(super) fn put_back(
        &self,
        intent: &Intent,
        spot: &Spot<'_>,
        session: &mut Session<'_>,
        outcome: InstallOutcome,
    ) -> Effect {
        let slot = intent.tx.slot();
        self.at(Step::PutBack, &intent.path);
        session.touch(&intent.path);
        for _ in 0..PUT_BACK_TRIES {
            match self.swap(intent, spot) {
                Ok(()) => return self.after_put_back(intent, spot, session, outcome),
                // The user removed the path meanwhile; the data saved before that is put back.
                Err(Errno::NOENT) => {
                    if slots::rename_new(&self.own.tmp.get(), slot.as_bytes(), &spot.dir, spot.name()).is_ok()
                    {
                        return Effect::of(outcome);
                    }
                }
                Err(Errno::EXIST) => {}
                Err(_) => break,
            }
        }
        self.put_beside(&slot, spot.path, session, outcome)
    }

    fn after_put_back(
        &self,
        intent: &Intent,
        spot: &Spot<'_>,
        session: &mut Session<'_>,
        outcome: InstallOutcome,
    ) -> Effect {
        let slot = intent.tx.slot();
        let out = lstat_at(&self.own.tmp.get(), slot.as_bytes())
            .ok()
            .flatten()
            .map(|s| s.fingerprint());
        let ours = intent
            .staged
            .zip(out)
            .filter(|(staged, out)| meta::is_untouched(staged, out));
        match (ours, out) {
            (Some((_, out)), _) if FileType::from_raw_mode(out.mode) == FileType::RegularFile => Effect {
                displaced: Some(out),
                ..Effect::of(outcome)
            },
            (Some(_), _) if super::stage::remove_tmp(&self.own.tmp.get(), slot.as_bytes()).is_ok() => {
                Effect::of(outcome)
            }
            (None, None) => Effect::of(outcome),
            // A second save was replaced. Both belong to the user, and neither may be lost.
            _ => self.put_beside(&slot, spot.path, session, outcome),
        }
    }

    /// Puts a slot with a user's data beside the path, as the last resort against losing it.
    pub(super) fn put_beside(
        &self,
        slot: &str,
        path: &RelPath,
        session: &mut Session<'_>,
        outcome: InstallOutcome,
    ) -> Effect {
        self.note_collision(path);
        match self.keep_beside(&self.own.tmp.get(), slot.as_bytes(), path, session) {
            Ok(_) => Effect::of(outcome),
            Err(error) => {
                tracing::warn!(%error, slot, "A file that was saved while being updated remains in .p2p-sync/tmp");
                Effect {
                    stuck: true,
                    ..Effect::of(outcome)
                }
            }
        }
    }

    /// Returns the fingerprint of the entry at the path after the install. If the entry was already changed, returns the
    /// fingerprint of what was installed, so that the scanner finds the difference.
    fn fingerprint_after(&self, spot: &Spot<'_>, intent: &Intent) -> Fingerprint {
        let _ = self;
        let staged = intent.staged.unwrap_or_default();
        match spot.placed(&self.root) {
            Ok(Some(now)) => meta::as_installed(&staged, now),
            _ => staged,
        }
    }

    fn remove(&self, intent: &Intent, session: &mut Session<'_>) -> Result<Effect, Stop> {
        const DONE: Effect = Effect::of(InstallOutcome::Done(None));
        const GONE: Stop = Stop::Outcome(InstallOutcome::Gone);
        let dir = match session.parent(&intent.path, Missing::Fail) {
            Ok(dir) => dir,
            Err(_) if matches!(self.root.lstat(&intent.path), Ok(None)) => return Err(GONE),
            Err(e) => return Err(Stop::no_way(e)),
        };
        let spot = Spot {
            dir,
            path: &intent.path,
        };
        // A user deleted the entry first. It is reported as the user's deletion, because the path may still be wanted here for
        // another reason.
        let Some(now) = spot
            .fingerprint(&self.root)
            .map_err(Stop::io("inspect the path"))?
        else {
            return Err(GONE);
        };
        if !meta::is_expected(intent.expect.as_ref(), Some(&now)) {
            return Err(CHANGED);
        }
        self.at(Step::Checked, &intent.path);
        session.touch(&intent.path);
        if is_dir_fingerprint(&now) {
            let mut removed = writable(&spot.dir, || spot.dir.remove_dir(spot.name()));
            if matches!(removed, Err(Errno::NOTEMPTY | Errno::EXIST))
                && self.clear_leftovers(&spot, intent.tx)
            {
                removed = writable(&spot.dir, || spot.dir.remove_dir(spot.name()));
            }
            session.forget_dirs();
            return match removed {
                Ok(()) => Ok(DONE),
                Err(Errno::NOTEMPTY | Errno::EXIST) => {
                    Err(Stop::Outcome(InstallOutcome::NotEmpty(Vec::new())))
                }
                Err(Errno::NOENT) => Err(GONE),
                Err(Errno::NOTDIR) => Err(CHANGED),
                Err(e) => Err(Stop::Io("remove the directory", e.into())),
            };
        }
        let slot = intent.tx.slot();
        match writable(&spot.dir, || {
            slots::rename_new(&spot.dir, spot.name(), &self.own.tmp.get(), slot.as_bytes())
        }) {
            Ok(()) => {}
            Err(Errno::NOENT) => return Err(GONE),
            Err(e) => return Err(Stop::Io("remove the file", e.into())),
        }
        self.at(Step::Changed, &intent.path);
        let out =
            lstat_at(&self.own.tmp.get(), slot.as_bytes()).map_err(Stop::io("inspect the removed file"))?;
        match out.map(|s| s.fingerprint()) {
            Some(out) if meta::is_moved(&now, &out) => Ok(Effect {
                displaced: Some(out),
                ..DONE
            }),
            _ => Ok(self.return_removed(&slot, &spot, session)),
        }
    }

    /// Puts a user's save that was removed by mistake back at its path, or beside it if the path is taken.
    pub(super) fn return_removed(&self, slot: &str, spot: &Spot<'_>, session: &mut Session<'_>) -> Effect {
        self.at(Step::PutBack, spot.path);
        let back = writable(&spot.dir, || {
            slots::rename_new(&self.own.tmp.get(), slot.as_bytes(), &spot.dir, spot.name())
        });
        match back {
            Ok(()) => Effect::of(InstallOutcome::Changed),
            Err(_) => self.put_beside(slot, spot.path, session, InstallOutcome::Changed),
        }
    }

    fn move_here(&self, intent: &Intent, entry: &Entry, session: &mut Session<'_>) -> Result<Effect, Stop> {
        let Some((from, from_expect)) = &intent.from else {
            return Err(CHANGED);
        };
        let source = existing_spot(from, session)?;
        let spot = self.spot(&intent.path, session)?;
        let there = source
            .fingerprint(&self.root)
            .map_err(Stop::io("inspect the path"))?;
        if !meta::is_expected(Some(from_expect), there.as_ref()) || is_dir_fingerprint(from_expect) {
            return Err(CHANGED);
        }
        let is_respelled = source.is_respelled(&spot, &self.root);
        let replaced = match is_respelled {
            true => {
                session
                    .check_name(&intent.path)
                    .map_err(Stop::io("use the name"))?;
                None
            }
            false => match self.clear_way(intent, &spot, session)? {
                Ok(replaced) => replaced,
                Err(effect) => return Ok(effect),
            },
        };
        self.at(Step::Checked, &intent.path);
        let moved = writable(&source.dir, || {
            writable(&spot.dir, || match is_respelled {
                true => self.respell(intent, &source, &spot),
                false => slots::rename_new(&source.dir, source.name(), &spot.dir, spot.name()),
            })
        });
        session.touch(from);
        session.touch(&intent.path);
        self.at(Step::Changed, &intent.path);
        let out = match moved {
            Ok(()) => spot
                .placed(&self.root)
                .map_err(Stop::io("inspect the moved file"))?,
            Err(_) => None,
        };
        if out.is_some_and(|out| meta::is_moved(from_expect, &out)) {
            let fingerprint = match set_entry_meta(self, &spot, entry, from_expect, session.context) {
                Ok(fingerprint) => fingerprint,
                // The user changed the file just now: the moved state is reported, and the scanner finds the difference.
                Err(Errno::STALE | Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => *from_expect,
                // A failed move must be undone, or it would look like the user's own change.
                Err(e) if slots::rename_new(&spot.dir, spot.name(), &source.dir, source.name()).is_ok() => {
                    let outcome =
                        InstallOutcome::Failed(format!("Cannot set permissions and modification time: {e}"));
                    return Ok(self.after_no_move(intent, &spot, session, replaced, outcome));
                }
                Err(_) => *from_expect,
            };
            session.touch_itself(&intent.path);
            return Ok(Effect {
                displaced: replaced,
                ..Effect::of(InstallOutcome::Done(Some(fingerprint)))
            });
        }
        let outcome = match moved {
            Ok(()) | Err(Errno::NOENT | Errno::EXIST) => InstallOutcome::Changed,
            Err(e) => InstallOutcome::Failed(format!("Cannot move the file: {e}")),
        };
        if moved.is_ok() {
            // The moved file was saved in that instant. If its old path is taken by now, it is safe where it is.
            let _ = slots::rename_new(&spot.dir, spot.name(), &source.dir, source.name());
        }
        Ok(self.after_no_move(intent, &spot, session, replaced, outcome))
    }

    /// Changes the spelling of a name where the file system ignores it. The entry is moved aside first, because it occupies its new
    /// name.
    fn respell(&self, intent: &Intent, from: &Spot<'_>, to: &Spot<'_>) -> Result<(), Errno> {
        let (tmp, slot) = (&self.own.tmp.get(), intent.tx.slot());
        slots::rename_new(&from.dir, from.name(), tmp, slot.as_bytes())?;
        slots::rename_new(tmp, slot.as_bytes(), &to.dir, to.name()).inspect_err(|_| {
            // If this fails too, recovery handles the intent.
            let _ = slots::rename_new(tmp, slot.as_bytes(), &from.dir, from.name());
        })
    }

    /// Restores the entry that a failed move was to replace.
    fn after_no_move(
        &self,
        intent: &Intent,
        spot: &Spot<'_>,
        session: &mut Session<'_>,
        replaced: Option<Fingerprint>,
        outcome: InstallOutcome,
    ) -> Effect {
        let effect = replaced.map(|_| self.return_removed(&intent.tx.slot(), spot, session));
        Effect {
            outcome: outcome.clone(),
            ..effect.unwrap_or(Effect::of(outcome))
        }
    }

    /// Moves the entry that a move is to replace into the slot. The inner error ends the move.
    fn clear_way(
        &self,
        intent: &Intent,
        spot: &Spot<'_>,
        session: &mut Session<'_>,
    ) -> Result<Result<Option<Fingerprint>, Effect>, Stop> {
        let now = spot.room(&self.root, session)?;
        if !meta::is_expected(intent.expect.as_ref(), now.as_ref()) {
            return Err(CHANGED);
        }
        if now.is_none() {
            return Ok(Ok(None));
        }
        let effect = self.remove(intent, session)?;
        Ok(match effect.outcome {
            InstallOutcome::Done(_) => Ok(effect.displaced),
            _ => Err(effect),
        })
    }
}
