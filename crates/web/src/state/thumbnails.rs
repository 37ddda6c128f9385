//! The cache of thumbnails, and the files that can have one.

use std::collections::VecDeque;
use std::sync::Mutex;

use axum::body::Bytes;
use p2p_sync_proto::conflict::split_name;
use tokio::sync::Semaphore;

/// The largest image file that is read.
pub(crate) const MAX_FILE: u64 = 32 << 20;
/// Bytes of a folder's cache: several pages of thumbnails.
const MAX_CACHED: usize = 8 << 20;
/// What an entry of the cache takes besides its image.
const ENTRY_BYTES: usize = 256;

/// A folder's thumbnails.
#[derive(Debug)]
pub(crate) struct Thumbnails {
    pub(crate) cache: Mutex<Cache>,
    /// Bounds the image files in memory.
    pub(crate) reading: Semaphore,
}

impl Default for Thumbnails {
    fn default() -> Self {
        Self {
            cache: Mutex::default(),
            reading: Semaphore::new(2),
        }
    }
}

/// Recent thumbnails, oldest first, by content tag and size.
#[derive(Debug, Default)]
pub(crate) struct Cache(VecDeque<((String, u32), Thumbnail)>);

#[derive(Debug, Clone)]
pub(crate) struct Thumbnail {
    pub(crate) media_type: &'static str,
    pub(crate) bytes: Bytes,
}

impl Cache {
    pub(crate) fn get(&self, key: &(String, u32)) -> Option<Thumbnail> {
        let found = self.0.iter().find(|(known, _)| known == key);
        found.map(|(_, thumbnail)| thumbnail.clone())
    }

    pub(crate) fn insert(&mut self, key: (String, u32), thumbnail: Thumbnail) {
        self.0.push_back((key, thumbnail));
        let mut total = 0;
        let fitting = self.0.iter().rev().take_while(|(_, thumbnail)| {
            total += thumbnail.bytes.len() + ENTRY_BYTES;
            total <= MAX_CACHED
        });
        let excess = self.0.len() - fitting.count();
        self.0.drain(..excess);
    }
}

fn has_extension(path: &[u8], extensions: &[&str]) -> bool {
    let extension = split_name(path).1;
    extensions
        .iter()
        .any(|known| extension.eq_ignore_ascii_case(known.as_bytes()))
}

pub(crate) fn is_image(path: &[u8]) -> bool {
    has_extension(path, &[".jpg", ".jpeg", ".png", ".gif", ".webp"])
}

/// Returns whether a page should request a file's thumbnail.
pub(crate) fn is_offered(path: &[u8], size: u64) -> bool {
    is_image(path) && (1..=MAX_FILE).contains(&size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_drops_its_oldest_entries() {
        let mut cache = Cache::default();
        let thumbnail = Thumbnail {
            media_type: "image/png",
            bytes: vec![0; MAX_CACHED / 3].into(),
        };
        let key = |number| (String::new(), number);
        (0..3).for_each(|number| cache.insert(key(number), thumbnail.clone()));
        assert_eq!(
            [0, 1, 2].map(|number| cache.get(&key(number)).is_some()),
            [false, true, true]
        );
    }
}
