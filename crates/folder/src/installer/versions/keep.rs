//! Moves replaced files to the old versions.

use std::io;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::fs::{FileType, Mode, OFlags, clone_file};

use super::index::Record;
use super::{Kept, day_number, day_text, millis, named, place, version_name};
use crate::free_space::Reserve;
use crate::installer::session::writable;
use crate::journal::Tx;
use crate::vfs::Handle;
use crate::work_dir::make_dir;

/// The suffix of a copy that is being written, next to the directories of the days.
pub(super) const UNFINISHED: &str = ".copy";

/// A file to keep.
#[derive(Debug)]
pub(in crate::installer) struct Keep<'k> {
    pub(in crate::installer) slot: &'k str,
    pub(in crate::installer) tx: Tx,
    pub(in crate::installer) path: Option<&'k RelPath>,
    pub(in crate::installer) fingerprint: Fingerprint,
    pub(in crate::installer) content: Option<ContentHash>,
    /// The day in whose index the file is already listed, because an earlier attempt to move it failed.
    pub(in crate::installer) noted_on: Option<u32>,
}

/// The result of keeping files.
#[derive(Debug)]
pub(in crate::installer) struct KeepOutcome {
    /// The day in whose index all of the files are listed; `None` if some may be missing.
    pub(in crate::installer) noted_on: Option<u32>,
    /// The new path of each file, or `None` if the file was missing. After an error, a file is still in its slot.
    pub(in crate::installer) places: Vec<io::Result<Option<RelPath>>>,
}

impl Kept {
    /// Lists the slot of an install as a place of this content.
    pub(in crate::installer) fn hold_slot(&self, tx: Tx, content: ContentHash) {
        self.state().slots.insert((content, tx));
    }

    pub(in crate::installer) fn release_slot(&self, tx: Tx, content: ContentHash) {
        self.state().slots.remove(&(content, tx));
    }

    /// Returns the day and name of the version to which a slot was recently moved.
    pub(super) fn follow_slot(&self, slot: &RelPath) -> Option<(u32, Vec<u8>)> {
        let prefix = named(Tx::of_name(str::from_utf8(slot.file_name()).ok()?)?, b"");
        self.state()
            .pinned
            .iter()
            .rfind(|(_, name)| name.starts_with(&prefix))
            .cloned()
    }

    /// Moves files from their slots to today's versions. A failure does not stop the others.
    pub(in crate::installer) fn keep(&self, tmp: &Handle, items: &[Keep<'_>]) -> io::Result<KeepOutcome> {
        let now = self.dir.get().wall();
        self.see_leap(millis(now));
        let day = day_number(now);
        let dir = make_dir(&self.dir.get(), day_text(day).as_bytes())?;
        let unnoted = items.iter().filter(|item| item.noted_on != Some(day));
        let records: Vec<Record> = unnoted.map(|item| Record::of(item, millis(now))).collect();
        let mut noted_on = Some(day);
        let offsets = self.append(day, &dir, &records).unwrap_or_else(|error| {
            // The files are moved anyway, so that they can be pruned to free disk space.
            tracing::warn!(%error, "Cannot write to the index of old versions; will retry");
            let mut state = self.state();
            for item in items.iter().filter(|item| item.noted_on != Some(day)) {
                state.unindexed.add(item.tx, day, Record::of(item, millis(now)));
            }
            noted_on = None;
            Vec::new()
        });
        let places = items.iter().map(|item| self.keep_one(tmp, item, day, &dir));
        let places = places.collect();
        let mut state = self.state();
        state.grown += items.iter().map(|item| item.fingerprint.size).sum::<u64>();
        state.needs_full_pass |= offsets.len() < items.len();
        for offset in offsets {
            state.add_recent((day, offset));
        }
        Ok(KeepOutcome { places, noted_on })
    }

    fn keep_one(&self, tmp: &Handle, item: &Keep<'_>, day: u32, dir: &Handle) -> io::Result<Option<RelPath>> {
        let name = version_name(item.tx, item.path);
        // Locked first, so that a reader who finds the slot empty can follow it.
        let mut state = self.state();
        let moved = match writable(tmp, || tmp.rename(item.slot, dir, &name)) {
            Ok(()) => true,
            // The temporary directory was emptied.
            Err(p2p_sync_platform::Errno::NOENT) => false,
            Err(e) => return Err(e.into()),
        };
        if let Some(content) = item.content {
            state.slots.remove(&(content, item.tx));
        }
        if !moved {
            return Ok(None);
        }
        if FileType::from_raw_mode(item.fingerprint.mode) != FileType::Symlink {
            state.pinned.insert((day, name.clone()));
        }
        drop(state);
        let copy = item.tx.to_hex() + UNFINISHED;
        if let Err(error) = self.separate(dir, &name, &copy) {
            tracing::warn!(%error, "Cannot copy an old version that has another hard link");
            // The next start removes what remains.
            let _ = self.dir.get().remove(&copy);
        }
        Ok(Some(place(day, &name).ok_or(io::ErrorKind::InvalidData)?))
    }

    /// Replaces a version that has another hard link by a copy, so that a write through that link does not change it.
    fn separate(&self, dir: &Handle, name: &[u8], copy: &str) -> io::Result<()> {
        let stat = dir.stat_at(name)?;
        if stat.links < 2 || stat.file_type() != FileType::RegularFile {
            return Ok(());
        }
        let (source, top) = (dir.open_file(name)?, self.dir.get());
        let target = top.open(copy, OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)?;
        let files = target.kernel().zip(source.kernel());
        if files.is_none_or(|(to, from)| clone_file(to, from).is_err()) {
            self.check_space(Reserve::Default, stat.size)?;
            io::copy(
                &mut io::BufReader::with_capacity(super::HASH_BUFFER, &source),
                &mut &target,
            )?;
        }
        target.set_time(stat.mtime_ns)?;
        target.set_mode(Mode::from_raw_mode(stat.mode & 0o777))?;
        target.sync_if_it_can()?;
        if source.stat()?.fingerprint() != stat.fingerprint() {
            return Err(io::Error::other("it changed meanwhile"));
        }
        Ok(top.rename(copy, dir, name)?)
    }
}
