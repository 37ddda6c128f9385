//! Expires the copies of saves, and removes them at a user's request.

use std::collections::BTreeSet;
use std::io;
use std::time::SystemTime;

use p2p_sync_core::engine::purging::PurgeJob;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::Saves;
use super::order::Rank;
use super::table::{Form, Reach, Save};
use crate::installer::versions::policy::DAY_MS;
use crate::installer::versions::{Kept, Maintenance, Prune, Purged, millis};

impl Kept {
    /// Expires the copies of own saves, and repeats those that were interrupted or did not fit. `is_in_folder` returns whether a
    /// recorded file has a content.
    ///
    /// # Errors
    /// If a copy cannot be removed.
    pub fn maintain_saves(
        &self,
        job: &Maintenance,
        is_in_folder: &dyn Fn(&ContentHash) -> bool,
        now: SystemTime,
        stop: &dyn Fn() -> bool,
    ) -> io::Result<()> {
        let Some(saves) = self.saves.get() else {
            return Ok(());
        };
        let (now_ms, clock) = (millis(now), self.see_clock(millis(now)));
        let (mut doomed, mut missing) = (Vec::new(), Vec::new());
        saves.share();
        let all = saves
            .table()
            .select(|_, save| !matches!(save.form, Form::Due { .. }));
        for (content, save) in all.into_iter().take_while(|_| !stop()) {
            let is_present =
                save.reach != Reach::Ignored && (saves.is_in_place(&save) || is_in_folder(&content));
            let gone_ms = (!is_present).then(|| save.gone_ms.unwrap_or(now_ms));
            if gone_ms != save.gone_ms {
                saves.table().update(&content, |save| save.gone_ms = gone_ms);
            }
            // The status reports a lost copy for a day.
            let limit = if save.form.is_stored() {
                job.retention.keep.as_millis()
            } else {
                DAY_MS.into()
            };
            let is_expired = gone_ms.is_some_and(|ms| u128::from(clock.age(ms, now_ms)) >= limit);
            if saves.budget == 0 || save.is_obsolete() || (is_expired && !job.is_frozen) {
                doomed.push((content, save));
            } else if is_present && !save.form.is_stored() {
                missing.push(content);
            }
        }
        // Ranks are final only now that every replaced save is known.
        let table = saves.table();
        let is_newest = |content: &ContentHash| {
            (table.get(content)).is_some_and(|save| table.order.rank(content, save) == Rank::Newest)
        };
        doomed
            .retain(|(content, _)| saves.budget == 0 || job.retention.keep.is_zero() || !is_newest(content));
        drop(table);
        saves.remove(&doomed)?;
        saves.copy_all(&missing, false, stop);
        let mut writer = saves.writer()?;
        writer.trim()?;
        writer.flush()
    }
}

impl Saves {
    /// Lets members fetch the copies of the files that are in the folder now, if it is shared.
    pub fn share(&self) {
        let private = self
            .table()
            .select(|_, save| save.reach == Reach::Private && save.gone_ms.is_none());
        for (content, save) in private {
            if self.is_shared() && self.is_in_place(&save) {
                self.table().update(&content, |save| {
                    if save.reach == Reach::Private {
                        save.reach = Reach::Shared;
                    }
                });
            }
        }
        self.flush();
    }

    /// Returns the number of copies with their disk space, and the budget.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn usage(&self) -> io::Result<(Purged, u64)> {
        let writer = self.writer()?;
        let bytes = writer.used();
        let files = self
            .table()
            .order
            .len()
            .saturating_sub(writer.store.running.len()) as u64;
        Ok((Purged { files, bytes }, self.budget))
    }

    /// Removes the copies that a member holds, or with [`Prune::all`] all of them.
    pub(in crate::installer::versions) fn prune(&self, prune: &Prune) -> io::Result<Purged> {
        let now_ms = self.now_ms();
        let mut doomed = self.table().select(|_, save| {
            save.form.is_stored()
                && (prune.all || save.is_held)
                && prune
                    .path
                    .as_ref()
                    .is_none_or(|dir| save.path == *dir || save.path.is_below(dir))
                && u128::from(now_ms.saturating_sub(save.saved_ms)) >= prune.older_than.as_millis()
        });
        doomed.retain(|(_, save)| prune.all || !self.is_in_place(save));
        let bytes = self.writer()?.space_of(&doomed)?;
        if !prune.dry_run {
            self.remove(&doomed)?;
        }
        Ok(Purged {
            files: doomed.len() as u64,
            bytes,
        })
    }

    /// Returns the saves that a purge covers, and the paths of those that have a copy.
    pub(in crate::installer::versions) fn covered(
        &self,
        job: &PurgeJob,
    ) -> (BTreeSet<ContentHash>, Vec<RelPath>) {
        let covered = self
            .table()
            .select(|content, it| job.covers(Some(&it.path), Some(*content), it.saved_ms));
        let stored = covered.iter().filter(|(_, save)| save.form.is_stored());
        let paths = stored.map(|(_, save)| save.path.clone()).collect();
        (covered.into_iter().map(|(content, _)| content).collect(), paths)
    }

    /// Removes the copies and the records of these contents.
    pub(in crate::installer::versions) fn erase(&self, contents: &BTreeSet<ContentHash>) -> io::Result<()> {
        let doomed = self.table().select(|content, _| contents.contains(content));
        self.remove(&doomed)
    }

    fn remove(&self, doomed: &[(ContentHash, Save)]) -> io::Result<()> {
        let mut writer = self.writer()?;
        for (content, _) in doomed {
            // A copy may have been completed while this waited for the lock.
            let form = self.table().get(content).map(|save| save.form);
            writer.remove_copy(content, form.unwrap_or(Form::Missing))?;
            self.table().forget(*content);
        }
        writer.remove_all_unused()?;
        drop(writer);
        self.flush();
        Ok(())
    }
}
