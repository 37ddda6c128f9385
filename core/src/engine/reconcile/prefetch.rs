//! Fetches of contents that no path needs yet, because their versions are published only once the bytes are here.

use super::Work;
use crate::ids::ContentHash;

impl Work {
    /// Registers a fetch; returns `false` if the content is already being fetched.
    pub(in crate::engine) fn start_prefetch(&mut self, content: ContentHash, size: u64) -> bool {
        if self.is_fetching(&content) {
            return false;
        }
        self.fetching.insert(content, (size, Vec::new()));
        self.fetching_bytes += size;
        true
    }

    /// Keeps a complete temporary file until [`Work::unpin`].
    pub(in crate::engine) fn pin(&mut self, content: ContentHash) {
        *self.held.entry(content).or_default() += 1;
    }

    /// Releases a temporary file. If a path needs it by now, that path's fetch finds it in place.
    pub(in crate::engine) fn unpin(&mut self, content: ContentHash) {
        if self.release(content).is_none() {
            return;
        }
        if self.wanted.contains_key(&content) {
            self.unused.remove(&content);
            self.failed.insert(content);
        } else {
            self.unused.insert(content);
        }
    }
}
