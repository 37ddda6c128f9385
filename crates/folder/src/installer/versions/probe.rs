//! Finds out whether any process still has a replaced file open or mapped. Unlinking such a file would lose later writes.
//!
//! `/proc` does not show other users or containers, and leases need the file's owner. But Linux reports the deletion of a
//! directory to inotify only once the last file that was open in it is closed. So the file is moved to `probes/<name>/<day>/`,
//! linked back to its place, and that directory is removed. Each probe first checks, with a descriptor of its own, that the
//! kernel behaves this way.
//!
//! A second probe would miss descriptors that were opened before the first. Therefore `probes/<name>` stays until the file is
//! closed, and after a restart it makes the answer unknown.
//!
//! Several files can share the directory of the first, and then all count as open while one is. The markers of the others are
//! empty files, which take no block.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_platform::fs::{Mode, OFlags, traits};
use p2p_sync_platform::watch::ReleaseWatch;

use super::inventory::{Item, if_present};
use super::{Kept, day_text, lock};
use crate::installer::stage::remove_tmp;
use crate::vfs::{Handle, lstat_at};
use crate::work_dir::make_dir;

const PROBES: &str = "probes";
/// The least that a file counts towards the size of a shared probe.
const MIN_SIZE: u64 = 32 << 10;

/// What becomes of a probed version that is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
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
    open: BTreeMap<i32, Vec<Vec<u8>>>,
}

impl Probes {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn is_known_open(&self, name: &[u8]) -> bool {
        self.open.values().flatten().any(|open| open == name)
    }

    /// Returns whether a plain version is open; `None` if that cannot be determined.
    pub(super) fn is_open(&mut self, kept: &Kept, day: u32, name: &[u8]) -> Option<bool> {
        (self.is_known_open(name) || self.try_start(kept, day, &[name], Fate::Kept)).then(|| {
            self.poll(kept);
            self.is_known_open(name)
        })
    }

    /// Probes plain versions that are about to be removed, together up to `shared_size` bytes. [`Self::is_known_open`] has the results.
    pub(super) fn start_all(&mut self, kept: &Kept, items: &[&Item], shared_size: u64) {
        let markers = kept
            .dir
            .get()
            .open_dir(PROBES)
            .ok()
            .and_then(|probes| probes.names().ok());
        let markers = BTreeSet::from_iter(markers.unwrap_or_default());
        let mut items = items
            .iter()
            .filter(|item| !markers.contains(&item.record.name))
            .peekable();
        while let Some(first) = items.next() {
            let (mut names, mut size) = (vec![&first.record.name[..]], first.record.size.max(MIN_SIZE));
            while let Some(item) = items.next_if(|item| {
                size = size.saturating_add(item.record.size.max(MIN_SIZE));
                item.day == first.day && size <= shared_size
            }) {
                names.push(&item.record.name);
            }
            if !self.try_start(kept, first.day, &names, Fate::Removed) {
                for name in &names[1..] {
                    self.try_start(kept, first.day, &[name], Fate::Removed);
                }
            }
        }
        self.poll(kept);
    }

    fn try_start(&mut self, kept: &Kept, day: u32, names: &[&[u8]], fate: Fate) -> bool {
        let dir = kept.dir.get();
        dir.kernel().is_some()
            && traits(dir.kind()).tracks_open_files
            && (self.start(kept, &day_text(day), names, fate))
                .inspect_err(|error| tracing::debug!(%error, "Cannot check whether an old version is open"))
                .is_ok()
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
        for names in closed.iter().filter_map(|watch| self.open.remove(watch)) {
            remove_markers(kept, &names);
        }
    }

    fn read_events(&self) -> Vec<i32> {
        self.watch
            .as_ref()
            .map(ReleaseWatch::released)
            .unwrap_or_default()
    }

    fn start(&mut self, kept: &Kept, day: &str, names: &[&[u8]], fate: Fate) -> io::Result<()> {
        let (first, home) = (names[0], kept.dir.get().open_dir(day)?);
        let own_descriptor = home.open(first, OFlags::PATH)?;
        let probes = make_dir(&kept.dir.get(), PROBES.as_bytes())?;
        probes.make_dir(first, Mode::RWXU)?;
        let marker = probes.open_dir(first)?;
        let mark = |name| probes.open(name, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL);
        let watch = self
            .watch_dir(kept, &marker, day, first)
            .and_then(|(watch, dir)| {
                relink(kept, &home, &dir, first)?;
                for name in &names[1..] {
                    // As with a probe that cannot start, the answer for this file is unknown.
                    let _ = mark(name).map(|_| relink(kept, &home, &dir, name));
                }
                Ok(watch)
            });
        put_back(kept, &marker, fate)?;
        let watch = watch.inspect_err(|_| remove_markers(kept, &[first]))?;
        let closed = self.read_events();
        self.end(kept, &closed);
        if closed.contains(&watch) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        drop(own_descriptor);
        self.open
            .insert(watch, names.iter().map(|name| name.to_vec()).collect());
        Ok(())
    }

    /// Creates and watches the directory of a probe, in the marker with this name.
    fn watch_dir(
        &mut self,
        kept: &Kept,
        marker: &Handle,
        day: &str,
        name: &[u8],
    ) -> io::Result<(i32, Handle)> {
        let releases = self.watch.take().map_or_else(ReleaseWatch::new, Ok)?;
        let releases = &*self.watch.insert(releases);
        let dir = make_dir(marker, day.as_bytes())?;
        let path = kept.path.join(PROBES).join(OsStr::from_bytes(name)).join(day);
        Ok((releases.add(&path)?, dir))
    }
}

/// Moves a file into the directory of a probe, and links it back.
fn relink(kept: &Kept, home: &Handle, dir: &Handle, name: &[u8]) -> io::Result<()> {
    let _relinking = lock(&kept.relinking);
    home.rename(name, dir, name)?;
    if let Err(error) = dir.add_name(name, home, name) {
        dir.rename(name, home, name)?;
        return Err(error.into());
    }
    Ok(())
}

/// Empties the directory of a probe, leaving its files at their places.
fn put_back(kept: &Kept, marker: &Handle, fate: Fate) -> io::Result<()> {
    for day in marker.names()? {
        let (home, dir) = (make_dir(&kept.dir.get(), &day)?, marker.open_dir(&day)?);
        for name in dir.names()? {
            if lstat_at(&home, &name)?.is_none() {
                if_present(dir.rename(&name, &home, &name))?;
            }
            if fate == Fate::Kept {
                home.sync_if_it_can()?;
            }
            if_present(dir.remove(&name))?;
        }
        drop(dir);
        marker.remove_dir(&day)?;
    }
    Ok(())
}

/// Removes markers if it can: one that stays only delays packing.
fn remove_markers(kept: &Kept, names: &[impl AsRef<[u8]>]) {
    if let Ok(probes) = kept.dir.get().open_dir(PROBES) {
        for name in names {
            let _ = remove_tmp(&probes, name.as_ref());
        }
    }
}

impl Kept {
    /// Finishes interrupted probes, and removes the markers of plain files that no longer exist.
    pub(super) fn recover_probes(&self) -> io::Result<()> {
        let Some(probes) = if_present(self.dir.get().open_dir(PROBES))? else {
            return Ok(());
        };
        for name in probes.names()? {
            if probes.stat_at(&name)?.is_dir() {
                put_back(self, &probes.open_dir(&name)?, Fate::Kept)?;
            }
            let is_in = |day| {
                self.dir
                    .get()
                    .open_dir(day_text(day))
                    .is_ok_and(|dir| dir.stat_at(&name).is_ok())
            };
            if !self.days()?.into_iter().any(is_in) {
                remove_tmp(&probes, &name)?;
            }
        }
        Ok(())
    }
}
