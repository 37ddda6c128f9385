//! Chooses a file's icon by its extension.

use p2p_sync_proto::conflict::split_name;

/// Each icon's name and extensions.
const TYPES: [(&str, &str); 8] = [
    (
        "image",
        "jpg jpeg png gif webp heic avif svg tif tiff bmp dng psd",
    ),
    ("text", "txt md pdf odt doc docx rtf epub"),
    ("table", "csv tsv ods xls xlsx"),
    ("slides", "odp ppt pptx"),
    ("video", "mp4 m4v mov mkv webm avi mpg"),
    ("audio", "mp3 m4a flac ogg opus wav aac"),
    ("archive", "zip tar gz tgz bz2 xz zst 7z rar iso"),
    ("code", "c h cpp go rs py js ts sh html css json toml yaml xml"),
];

pub(super) fn of(path: &[u8]) -> &'static str {
    let extension = split_name(path)
        .1
        .rsplit(|byte| *byte == b'.')
        .next()
        .unwrap_or_default();
    let matches = |known: &str| extension.eq_ignore_ascii_case(known.as_bytes());
    let found = TYPES.iter().find(|(_, known)| known.split(' ').any(matches));
    found.map_or("file", |(symbol, _)| symbol)
}
