//! Installs of files that are written without a pause. The engine recognises databases by size alone; for other files of such
//! a size their rule changes only when a version is installed.

use std::time::Duration;

use super::GlobalState;
use crate::engine::context::Store;
use crate::engine::replica::versions::Want;
use crate::engine::timers;
use crate::file_set::sqlite::is_database_size;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Entry;

/// The most versions by which a fetched state may lag behind and still be installed.
const MAX_LAG: usize = 1_024;

impl GlobalState {
    /// Returns for how much longer a file that lost a conflict counts as being written here. It stays until its writer pauses:
    /// replaced between two saves, it would fork again and add a conflict copy each time.
    pub(in crate::engine) fn busy_for(&self, path: &RelPath, now: Now, store: Store<'_>) -> Option<Duration> {
        let state = store.path_state(path).filter(|state| !state.shown.is_empty())?;
        let have = store.installed(path)?;
        let mut lost = state.shown.iter().map(|(_, dot)| dot);
        lost.find(|dot| have.dots.contains(dot) && self.replica.is_own(dot.device))?;
        let written_ms = u64::try_from(have.entry.mtime_ns / 1_000_000).unwrap_or_default();
        let age = Duration::from_millis(written_ms.abs_diff(now.wall_ms));
        (age < timers::WRITER_PAUSE).then(|| timers::WRITER_PAUSE - age)
    }

    /// Returns the entry to install, given the content that was fetched. That is the wanted one, or the fetched state of a
    /// database if its only writer has moved on meanwhile: a device that fetches more slowly would never get any.
    pub(in crate::engine) fn want_with(
        &self,
        path: &RelPath,
        fetched: Option<ContentHash>,
        store: Store<'_>,
    ) -> Option<Want> {
        let want = self.want(path, store)?;
        let overtaken = fetched
            .filter(|fetched| want.content() != Some(*fetched) && is_database_size(want.entry.node.size()));
        overtaken
            .and_then(|content| earlier_state(path, &want, content, store))
            .or(Some(want))
    }
}

/// Returns the version with a content from which the wanted one descends, if it is newer than the installed one.
fn earlier_state(path: &RelPath, want: &Want, content: ContentHash, store: Store<'_>) -> Option<Want> {
    if want.copy_of.is_some() {
        return None;
    }
    let installed = store.installed(path).map(|have| have.dots).unwrap_or_default();
    let state = store.path_state(path)?;
    if installed.iter().any(|dot| state.head(*dot).is_some()) {
        return None;
    }
    let mut version = store.version(path, want.dot?)?;
    for _ in 0..MAX_LAG {
        let [base] = version.base[..] else {
            return None;
        };
        if base.device != version.dot.device || installed.contains(&base) {
            return None;
        }
        version = store
            .version(path, base)
            .filter(|version| !version.standing.fenced)?;
        if version.node()?.content() == Some(content) {
            return Some(Want {
                entry: Entry {
                    mode: want.entry.mode,
                    ..version.entry?
                },
                dots: vec![base],
                dot: Some(base),
                copy_of: None,
            });
        }
    }
    None
}
