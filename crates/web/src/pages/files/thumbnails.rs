//! Thumbnails. The daemon decodes an image and encodes a smaller one, so the browser never parses the synced bytes.

mod scale;

use axum::body::Body;
use axum::http::{Response, StatusCode};
use image::ImageError;
use maud::{Markup, html};
use tokio::sync::Semaphore;

use super::symbols;
use crate::http::{Query, Refusal, typed};
use crate::state::content::Content;
use crate::state::thumbnails::{MAX_FILE, Thumbnail};
use crate::state::{Site, locked};
use crate::ui::icon;

/// The longest side of a thumbnail, of a preview and of a photo in the viewer.
const SMALL: u32 = 320;
const LARGE: u32 = 1_280;
const FULL: u32 = 1_920;

/// One image is decoded at a time in the whole process, which bounds the memory and leaves processors for sync.
static DECODING: Semaphore = Semaphore::const_new(1);

/// Returns an entry's icon, covered by the thumbnail at `url` if there is one.
pub(super) fn small(is_dir: bool, path: &[u8], url: Option<&str>) -> Markup {
    let symbol = if is_dir { "folder" } else { symbols::of(path) };
    html! {
        span.thumb.busy[is_dir].idle[!is_dir] {
            (icon(symbol))
            @if let Some(url) = url { img src=(url) alt="" loading="lazy"; }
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
    let cached = locked(&site.shared.thumbnails.cache).get(&key);
    let thumbnail = match cached {
        Some(thumbnail) => thumbnail,
        None => {
            // The file is read outside the turn, so that a hanging disk blocks no other folder's thumbnails.
            let _reading = site.shared.thumbnails.reading.acquire().await;
            let bytes = content.start(MAX_FILE).await?;
            let turn = DECODING.acquire().await;
            let made = tokio::task::spawn_blocking(move || {
                // A browser that leaves does not stop the decoder, so the turn ends here.
                let _turn = turn;
                make(&bytes, side)
            });
            let thumbnail = made.await.map_err(|_| unreadable())??;
            locked(&site.shared.thumbnails.cache).insert(key, thumbnail.clone());
            thumbnail
        }
    };
    Ok(typed(thumbnail.media_type, thumbnail.bytes))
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
}
