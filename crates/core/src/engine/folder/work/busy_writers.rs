//! Suspends the installs that wait for a program to pause (`global::busy_files`).

use std::collections::BTreeMap;
use std::time::Duration;

use super::{NeedStage, Work};
use crate::engine::timers;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

const BUSY_WRITER: &str = "a program on this device keeps saving it; it is updated when the program pauses";

/// Since when each path has waited.
#[derive(Debug, Default)]
pub(in crate::engine) struct BusyWriters(BTreeMap<RelPath, BootInstant>);

impl BusyWriters {
    /// Suspends a path for `wait`. It counts as stuck only if the writer has gone on, since every fresh conflict waits once.
    pub(in crate::engine::folder) fn wait(
        &mut self,
        path: &RelPath,
        wait: Duration,
        work: &mut Work,
        now: BootInstant,
    ) {
        work.set_stage(path, NeedStage::Parked);
        work.retry.insert((now.after(wait), path.clone()));
        if now.since(*self.0.entry(path.clone()).or_insert(now)) > timers::WRITER_PAUSE {
            work.reasons.insert(path.clone(), BUSY_WRITER.into());
        }
    }

    /// Forgets the paths that need nothing any more.
    pub(in crate::engine::folder) fn prune(&mut self, work: &Work) {
        self.0.retain(|path, _| work.needs(path));
    }
}
