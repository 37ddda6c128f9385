//! Thumbnails. The daemon decodes an image and encodes a smaller one, so the browser never parses the synced bytes.

mod scale;

use std::collections::VecDeque;
use std::sync::Mutex;

use axum::body::{Body, Bytes};
use axum::http::{Response, StatusCode};
use image::ImageError;
use maud::{Markup, html};
use p2p_sync_proto::conflict::split_name;
use tokio::sync::Semaphore;

use super::content::Content;
use crate::guard::Refusal;
use crate::query::Query;
use crate::ui::icon;
use crate::{Site, frame, locked};

/// The largest image file that is read.
pub(super) const MAX_FILE: u64 = 32 << 20;
/// The longest side of a thumbnail, of a preview and of a photo in the viewer.
const SMALL: u32 = 320;
const LARGE: u32 = 1_280;
const FULL: u32 = 1_920;
/// Bytes of a folder's cache: several pages of thumbnails.
const MAX_CACHED: usize = 8 << 20;
/// What an entry of the cache takes besides its image.
const ENTRY_BYTES: usize = 256;

/// One image is decoded at a time in the whole process, which bounds the memory and leaves processors for sync.
static DECODING: Semaphore = Semaphore::const_new(1);

/// A folder's thumbnails.
#[derive(Debug)]
pub(crate) struct Thumbnails {
    cache: Mutex<Cache>,
    /// Bounds the image files in memory.
    reading: Semaphore,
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
struct Cache(VecDeque<((String, u32), Thumbnail)>);

#[derive(Debug, Clone)]
struct Thumbnail {
    media_type: &'static str,
    bytes: Bytes,
}

impl Cache {
    fn get(&self, key: &(String, u32)) -> Option<Thumbnail> {
        let found = self.0.iter().find(|(known, _)| known == key);
        found.map(|(_, thumbnail)| thumbnail.clone())
    }

    fn insert(&mut self, key: (String, u32), thumbnail: Thumbnail) {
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

/// Returns an entry's icon, covered by the thumbnail at `url` if there is one.
pub(super) fn small(is_dir: bool, path: &[u8], url: Option<&str>) -> Markup {
    let symbol = if is_dir {
        "folder"
    } else {
        super::symbols::of(path)
    };
    html! {
        span.thumb.busy[is_dir].idle[!is_dir] {
            (icon(symbol))
            @if let Some(url) = url { img src=(url) alt="" loading="lazy"; }
        }
    }
}

/// Returns the preview of the image whose thumbnail is at `url`. The script shows the text if it cannot be loaded.
pub(crate) fn large(url: &str, description: &str) -> Markup {
    picture(url, "large", description)
}

pub(super) fn picture(url: &str, size: &str, description: &str) -> Markup {
    html! {
        div.picture {
            img src={ (url) "&size=" (size) } alt=(description) loading="lazy";
            p.faint { "No preview: the image is too large, damaged, or not stored on a connected device." }
        }
    }
}

pub(super) async fn serve(site: &Site, query: &Query) -> Result<Response<Body>, Refusal> {
    let (_, content) = Content::of(site, query, MAX_FILE).await?;
    if content.size > MAX_FILE {
        return Err(too_large());
    }
    let side = match &*query.text("size") {
        "full" => FULL,
        "large" => LARGE,
        _ => SMALL,
    };
    let key = (content.tag.clone(), side);
    let cached = locked(&site.thumbnails.cache).get(&key);
    let thumbnail = match cached {
        Some(thumbnail) => thumbnail,
        None => {
            // The file is read outside the turn, so that a hanging disk blocks no other folder's thumbnails.
            let _reading = site.thumbnails.reading.acquire().await;
            let bytes = content.start(MAX_FILE).await?;
            let turn = DECODING.acquire().await;
            let made = tokio::task::spawn_blocking(move || {
                // A browser that leaves does not stop the decoder, so the turn ends here.
                let _turn = turn;
                make(&bytes, side)
            });
            let thumbnail = made.await.map_err(|_| unreadable())??;
            locked(&site.thumbnails.cache).insert(key, thumbnail.clone());
            thumbnail
        }
    };
    Ok(frame::typed(thumbnail.media_type, thumbnail.bytes))
}

fn make(bytes: &[u8], side: u32) -> Result<Thumbnail, Refusal> {
    let refusal = |error| match error {
        ImageError::Limits(_) => too_large(),
        _ => unreadable(),
    };
    let (media_type, encoded) = scale::scale(bytes, side).map_err(refusal)?;
    Ok(Thumbnail {
        media_type,
        bytes: encoded.into(),
    })
}

fn too_large() -> Refusal {
    let why = "This image is too large for a preview. Download it instead.";
    Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, why)
}

fn unreadable() -> Refusal {
    let why = "Previews need an intact JPEG, PNG, GIF or WebP image.";
    Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, why)
}

#[cfg(test)]
mod tests {
    use image::DynamicImage;
    use image::codecs::jpeg::JpegEncoder;

    use super::*;

    #[test]
    fn a_photo_is_scaled_and_turned_upright() {
        let photo = DynamicImage::new_rgb8(640, 320);
        let mut jpeg = Vec::new();
        photo.write_with_encoder(JpegEncoder::new(&mut jpeg)).unwrap();
        // An Exif segment whose only tag says: rotate by 90 degrees.
        let exif =
            b"\xff\xe1\0\x22Exif\0\0MM\0\x2a\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0";
        let turned = [&jpeg[..2], exif, &jpeg[2..]].concat();
        for (bytes, size) in [(jpeg, (320, 160)), (turned, (160, 320))] {
            let shown = image::load_from_memory(&make(&bytes, SMALL).unwrap().bytes).unwrap();
            assert_eq!((shown.width(), shown.height()), size);
        }
    }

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
