//! Contents that were superseded by a newer version while they were fetched. Their chunks are reused: a large file that a program
//! keeps writing to would never arrive if the fetch of each version started from nothing.

use std::collections::BTreeMap;

use super::temp_files::TempFiles;
use crate::content::CHUNK_SIZE;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

/// The contents being fetched, and the superseded ones.
#[derive(Debug, Default)]
pub(super) struct Overtaken {
    fetched: BTreeMap<RelPath, Fetched>,
    /// Superseded contents whose chunks can be reused, with the number of paths that need each.
    bases: BTreeMap<ContentHash, usize>,
}

#[derive(Debug)]
struct Fetched {
    content: ContentHash,
    /// The content that was fetched before it, in part or whole.
    base: Option<ContentHash>,
}

impl Overtaken {
    /// Removes a path; returns the superseded content that it no longer needs.
    pub(super) fn forget(&mut self, path: &RelPath) -> Option<ContentHash> {
        let base = self.fetched.remove(path)?.base?;
        let count = self.bases.get_mut(&base)?;
        *count -= 1;
        if *count == 0 {
            self.bases.remove(&base);
        }
        Some(base)
    }

    /// Returns whether the fetch for a path continues a superseded one.
    pub(super) fn has_base(&self, path: &RelPath) -> bool {
        self.fetched
            .get(path)
            .is_some_and(|fetched| fetched.base.is_some())
    }

    /// Returns whether the chunks of a content may still be reused.
    pub(super) fn is_base(&self, content: &ContentHash) -> bool {
        self.bases.contains_key(content)
    }

    /// Records that a content is fetched for a path; returns the content that was fetched for it before.
    pub(super) fn start(
        &mut self,
        path: &RelPath,
        content: ContentHash,
        size: u64,
        temp_files: &mut TempFiles,
    ) -> Option<ContentHash> {
        let before = self.fetched.get(path);
        if let Some(same) = before.filter(|before| before.content == content) {
            return same.base;
        }
        let base = before.map(|before| before.content);
        temp_files.discard(self.forget(path));
        if size > CHUNK_SIZE {
            if let Some(base) = base {
                *self.bases.entry(base).or_default() += 1;
            }
            let fetched = Fetched { content, base };
            self.fetched.insert(path.clone(), fetched);
        } else {
            temp_files.discard(base);
        }
        base
    }
}
