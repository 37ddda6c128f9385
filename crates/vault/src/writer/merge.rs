//! Merges small log objects, so that one request lists the log.
//!
//! **An object is deleted only if each of its records is in two greater objects**, ordered by size and name. The two greatest copies
//! of a record therefore survive any number of devices that merge and delete at once.

use std::collections::{HashMap, HashSet};

use super::log::Batch;
use super::{COPIES, Depth, Source, Step, Writer};
use crate::Error;
use crate::index::Witness;
use crate::storage::{Kind, ObjectId};

/// Objects below this size are merged once there are more than so many.
const SMALL: u32 = 256 << 10;
const MAX_SMALL: usize = 200;
/// How long the merged copies must have been known. A cloud drive may otherwise deliver the deletions first, and reading an object
/// back at once may only reach a cache.
pub(super) const GRACE_MS: u64 = crate::HOUR_MS;

impl Writer {
    /// Returns whether objects remain that a later call will delete.
    pub(super) fn merge(&mut self, source: &dyn Source, depth: Depth) -> Result<bool, Error> {
        let small = self.index.logs_below(SMALL)?;
        // Without deletions, merging would only add objects. A verification tries again.
        let is_refused = self.index.get::<i64>("refused")?.is_some();
        if small.len() <= MAX_SMALL || (is_refused && depth == Depth::Listing) {
            return Ok(false);
        }
        // Finding the copies of all records takes long, so it is not repeated while only the grace period is missing.
        let waiting = self
            .merged
            .filter(|(until_ms, count)| self.observed_ms < *until_ms && small.len() <= count + MAX_SMALL);
        if waiting.is_some() && depth == Depth::Listing {
            return Ok(true);
        }
        let count = small.len();
        let has_merged = self.merge_small(source, small)?;
        self.merged = has_merged.then_some((self.observed_ms + GRACE_MS, count));
        Ok(has_merged)
    }

    fn merge_small(&self, source: &dyn Source, small: Vec<(ObjectId, u64)>) -> Result<bool, Error> {
        let (mut unmerged, mut has_merged, mut verified) = (Vec::new(), false, HashMap::new());
        for (id, size) in small {
            source.progress(Step::Checking, 0, 0)?;
            let copies = self.index.greater_copies((id, size))?;
            if copies.iter().any(|it| it.len() < COPIES as usize) {
                unmerged.push((id, size));
            } else if !self.are_dependable(&copies, &mut verified)? {
                has_merged = true;
            } else if !self.try_delete(id)? {
                return Ok(false);
            }
        }
        if unmerged.len() <= MAX_SMALL {
            return Ok(has_merged);
        }
        let (mut batch, mut seen) = (Batch::new(COPIES), HashSet::new());
        for (id, size) in unmerged {
            source.progress(Step::Checking, 0, 0)?;
            // If it was damaged meanwhile, it stays, and the next verification finds that.
            for signed in self.read_log(id, size)?.unwrap_or_default().0 {
                if seen.insert(signed.id()) {
                    self.log_signed(source, signed, &mut batch)?;
                }
            }
        }
        self.flush(source, &mut batch).map(|()| true)
    }

    /// Returns whether enough copies of each record are old, and can still be read.
    fn are_dependable(
        &self,
        copies: &[Vec<Witness>],
        verified: &mut HashMap<[u8; 32], bool>,
    ) -> Result<bool, Error> {
        for witnesses in copies {
            let mut sound = 0;
            for &(name, size, _) in witnesses
                .iter()
                .filter(|(.., seen)| seen + GRACE_MS <= self.observed_ms)
            {
                let is_sound = match verified.get(&name) {
                    Some(is_sound) => *is_sound,
                    None => self.read_log(Kind::Log.named(name), size)?.is_ok(),
                };
                verified.insert(name, is_sound);
                sound += u32::from(is_sound);
            }
            if sound < COPIES {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
