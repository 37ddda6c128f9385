//! Fetches of contents that no path needs yet, because their versions are published only once the bytes are here.

use super::Work;
use crate::engine::context::Context;
use crate::engine::io::{InstallAction, InstallJob};
use crate::ids::ContentHash;
use crate::rel_path::{OWN_DIR, RelPath};
use crate::tree::{Entry, Node};

/// Returns the content whose temporary file has this path.
pub(in crate::engine::folder) fn temporary_content(path: &RelPath) -> Option<ContentHash> {
    let name = path.as_bytes().strip_prefix(OWN_DIR)?.strip_prefix(b"/tmp/")?;
    ContentHash::from_hex(std::str::from_utf8(name).ok()?).ok()
}

impl InstallJob {
    /// Returns a fetched content, if this job only makes it durable. Such a job is a Put at the path of the temporary file.
    #[must_use]
    pub fn content_to_flush(&self) -> Option<ContentHash> {
        temporary_content(&self.path)
    }

    fn flush(content: ContentHash, size: u64) -> Option<Self> {
        let path = RelPath::parse([OWN_DIR, b"/tmp/", content.to_hex().as_bytes()].concat()).ok()?;
        let entry = Entry {
            node: Node::File { content, size },
            mode: 0o600,
            mtime_ns: 0,
        };
        Some(Self {
            path,
            expect: None,
            action: InstallAction::Put { entry, keep: true },
        })
    }
}

impl Work {
    /// Keeps a complete temporary file until [`Work::unpin`].
    pub(in crate::engine::folder) fn pin(&mut self, content: ContentHash) {
        self.temp_files.add_users(content, 1);
    }

    /// Releases a temporary file. If a path needs it by now, that path's fetch finds it in place.
    pub(in crate::engine::folder) fn unpin(&mut self, content: ContentHash) {
        if !self.temp_files.release(&content) {
            return;
        }
        self.unpack_takers(&content);
        if self.is_wanted(&content) {
            self.temp_files.reclaim(content);
        } else {
            self.temp_files.discard([content]);
        }
    }

    /// Starts making pinned contents of these sizes durable.
    pub(in crate::engine::folder) fn flush_contents(
        &mut self,
        contents: impl Iterator<Item = (ContentHash, u64)>,
        cx: &mut Context<'_>,
    ) {
        for (content, size) in contents {
            self.temp_files.mark_durable(content);
            if let Some(job) = InstallJob::flush(content, size) {
                self.installs.add_unrecorded(job);
            }
        }
        self.installs.start_unrecorded(cx);
    }
}
