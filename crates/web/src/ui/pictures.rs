//! Image previews.

use maud::{Markup, html};

/// Returns the preview of the image whose thumbnail is at `url`. The script shows the text if it cannot be loaded.
pub(crate) fn large(url: &str, description: &str) -> Markup {
    picture(url, "large", description)
}

pub(crate) fn picture(url: &str, size: &str, description: &str) -> Markup {
    html! {
        div.picture {
            img src={ (url) "&size=" (size) } alt=(description) loading="lazy";
            p.faint { "No preview: the image is too large, damaged, or not stored on a connected device." }
        }
    }
}
