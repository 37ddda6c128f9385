//! Finds out whether any process still has a replaced file open or mapped. Unlinking such a file would lose later writes.
//!
//! `/proc` does not show other users or containers, and leases need the file's owner. But Linux reports the deletion of a
//! directory to inotify only once the last file that was open in it is closed. So the file is moved to `probes/<name>/<day>/`,
//! linked back to its place, and that directory is removed. Each probe first checks, with a descriptor of its own, that the
//! kernel behaves this way.
//!
//! A second probe would miss descriptors that were opened before the first. Therefore `probes/<name>` stays until the file is
//! closed, and after a restart it makes the answer unknown.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_platform::fs::{Mode, OFlags, traits};
use p2p_sync_platform::watch::ReleaseWatch;

use super::inventory::if_present;
use super::{Kept, day_text, lock};
use crate::vfs::{Handle, lstat_at};
use crate::work_dir::make_dir;

const PROBES: &str = "probes";

/// What becomes of a probed version that is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// It may stay, so it must survive a power failure during the probe.
    Kept,
    /// It is removed at once, so the probe needs no `fsync`.
    Removed,
}

/// The probes of files that are still open.
#[derive(Debug, Default)]
pub(super) struct Probes {
    watch: Option<ReleaseWatch>,
    /// Names of versions by watch descriptor.
    open: BTreeMap<i32, Vec<u8>>,
}

impl Probes {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn is_known_open(&self, name: &[u8]) -> bool {
        self.open.values().any(|open| open == name)
    }

    /// Returns whether a plain version is open; `None` if that cannot be determined.
    pub(super) fn is_open(&mut self, kept: &Kept, day: u32, name: &[u8], fate: Fate) -> Option<bool> {
        if kept.dir.get().kernel().is_none() || !traits(kept.dir.get().kind()).tracks_open_files {
            return None;
        }
        if !self.is_known_open(name)
            && let Err(error) = self.start(kept, &day_text(day), name, fate)
        {
            tracing::debug!(%error, "Cannot check whether an old version is open");
            return None;
        }
        self.poll(kept);
        Some(self.is_known_open(name))
    }

    /// Ends the probes of files that were closed; returns whether there were any.
    pub(super) fn poll(&mut self, kept: &Kept) -> bool {
        let closed = self.read_events();
        self.end(kept, &closed);
        !closed.is_empty()
    }

    /// Closes the watch if it is idle; a user may have only a few.
    pub(super) fn release(&mut self) {
        if self.open.is_empty() {
            self.watch = None;
        }
    }

    fn end(&mut self, kept: &Kept, closed: &[i32]) {
        for name in closed.iter().filter_map(|watch| self.open.remove(watch)) {
            // A marker that stays only delays packing.
            let _ = kept
                .dir
                .get()
                .open_dir(PROBES)
                .and_then(|probes| probes.remove_dir(name));
        }
    }

    fn read_events(&self) -> Vec<i32> {
        self.watch
            .as_ref()
            .map(ReleaseWatch::released)
            .unwrap_or_default()
    }

    fn start(&mut self, kept: &Kept, day: &str, name: &[u8], fate: Fate) -> io::Result<()> {
        let home = kept.dir.get().open_dir(day)?;
        let own_descriptor = home.open(name, OFlags::PATH)?;
        let probes = make_dir(&kept.dir.get(), PROBES.as_bytes())?;
        probes.make_dir(name, Mode::RWXU)?;
        let marker = probes.open_dir(name)?;
        let watch = self.relink(kept, &marker, day, name);
        put_back(kept, &marker, name, fate)?;
        let watch = watch.inspect_err(|_| {
            let _ = probes.remove_dir(name);
        })?;
        let closed = self.read_events();
        self.end(kept, &closed);
        if closed.contains(&watch) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        drop(own_descriptor);
        self.open.insert(watch, name.to_vec());
        Ok(())
    }

    /// Moves a file into a new watched directory and links it back.
    fn relink(&mut self, kept: &Kept, marker: &Handle, day: &str, name: &[u8]) -> io::Result<i32> {
        let releases = self.watch.take().map_or_else(ReleaseWatch::new, Ok)?;
        let releases = &*self.watch.insert(releases);
        let (home, dir) = (kept.dir.get().open_dir(day)?, make_dir(marker, day.as_bytes())?);
        let path = kept.path.join(PROBES).join(OsStr::from_bytes(name)).join(day);
        let watch = releases.add(&path)?;
        let _relinking = lock(&kept.relinking);
        home.rename(name, &dir, name)?;
        if let Err(error) = dir.add_name(name, &home, name) {
            dir.rename(name, &home, name)?;
            return Err(error.into());
        }
        Ok(watch)
    }
}

/// Empties the directory of a probe, leaving the file at its place.
fn put_back(kept: &Kept, marker: &Handle, name: &[u8], fate: Fate) -> io::Result<()> {
    for day in marker.names()? {
        let (home, dir) = (make_dir(&kept.dir.get(), &day)?, marker.open_dir(&day)?);
        if lstat_at(&home, name)?.is_none() {
            if_present(dir.rename(name, &home, name))?;
        }
        if fate == Fate::Kept {
            home.sync_if_it_can()?;
        }
        if_present(dir.remove(name))?;
        drop(dir);
        marker.remove_dir(&day)?;
    }
    Ok(())
}

impl Kept {
    /// Finishes interrupted probes, and removes the markers of plain files that no longer exist.
    pub(super) fn recover_probes(&self) -> io::Result<()> {
        let Some(probes) = if_present(self.dir.get().open_dir(PROBES))? else {
            return Ok(());
        };
        for name in probes.names()? {
            put_back(self, &probes.open_dir(&name)?, &name, Fate::Kept)?;
            let is_in = |day| {
                self.dir
                    .get()
                    .open_dir(day_text(day))
                    .is_ok_and(|dir| dir.stat_at(&name).is_ok())
            };
            if !self.days()?.into_iter().any(is_in) {
                probes.remove_dir(&name)?;
            }
        }
        Ok(())
    }
}
