//! Compares what a folder needs with the space on its disk: after a join, and to size the cache.
//!
//! The disk is asked on the event loop's thread, but only until a join's downloads have begun and when opt-in mode starts.

use std::fs::File;

use p2p_sync_core::engine::{Input, SyncEngine};
use p2p_sync_proto::words::size;

use super::{EventLoop, LoopError};
use crate::sync::api::selection::Amount;
use crate::sync::api::{Warning, warning};
use crate::sync::history::cache::{Shortage, cached_files};

/// Returns what is still to be downloaded.
pub(super) fn pending(engine: &SyncEngine) -> Amount {
    let status = engine.status();
    Amount {
        files: status.files_needed,
        bytes: status.bytes_needed,
    }
}

fn room(this: &EventLoop) -> Option<u64> {
    let changing = &this.services.changing;
    changing.reserve.room(File::open(&changing.now.folder).ok()?)
}

/// Returns the sizes if the downloads after a join wait because they do not fit.
pub(super) fn shortage(this: &EventLoop) -> Option<Shortage> {
    let pending = this.engine.awaits_room().then(|| pending(&this.engine))?;
    let (needed, room) = (pending.on_disk(), room(this)?);
    // What is left in opt-in mode was chosen, and checked then.
    let is_short = pending.bytes > 0 && needed > room && !this.engine.selection().is_opt_in();
    is_short.then_some(Shortage { needed, room })
}

pub(super) fn warning(this: &EventLoop) -> Option<Warning> {
    let Shortage { needed, room } = shortage(this)?;
    Some(warning!(
        FOLDER_TOO_LARGE,
        "Nothing is downloaded, because the folder needs {} and this disk has room for {}",
        size(needed),
        size(room)
    ))
}

/// Starts the downloads after a join once they fit.
pub(super) fn check(this: &mut EventLoop) -> Result<(), LoopError> {
    if this.engine.awaits_room() && shortage(this).is_none() {
        choose_cache(this)?;
        this.input(Input::HasRoom)?;
    }
    Ok(())
}

/// In opt-in mode, gives half of the room to the cache, in addition to the excluded files that the folder already has.
pub(super) fn choose_cache(this: &mut EventLoop) -> Result<(), LoopError> {
    let rules = this.engine.selection();
    let Some(room) = rules.is_opt_in().then(|| room(this)).flatten() else {
        return Ok(());
    };
    let present: u64 = cached_files(&this.services.view, rules)
        .map(|(_, size)| size)
        .sum();
    this.input(Input::DefaultCache(present + room / 2))
}

pub(super) fn cache_limit(this: &EventLoop) -> Option<u64> {
    let limit = this.services.changing.now.cache.or(this.engine.default_cache());
    limit.filter(|_| !this.engine.selection().is_empty())
}

/// Deletes the partial downloads of earlier runs that no path needs. The others wait until the folder is in sync.
pub(super) fn drop_unneeded(this: &mut EventLoop) {
    let engine = &this.engine;
    let is_unneeded =
        |content: &mut _| !engine.uses_content(content) && engine.paths_lacking(content).next().is_none();
    let unneeded = this.left.extract_if(.., is_unneeded).collect();
    this.drop_content(unneeded);
}
