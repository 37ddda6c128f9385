//! Line icons on a 24 by 24 grid. They are inline, so they take the text's colour and need no request.

use maud::{Markup, html};

const CIRCLE: &str = "M3 12a9 9 0 1 0 18 0a9 9 0 1 0-18 0";
const PAGE: &str = "M6 3h8l5 5v12l-1 1H6l-1-1V4zM14 3v5h5";
const FOLDER: &str = "M3 6l1-1h5l2 3h9l1 1v9l-1 1H4l-1-1z";
const PADLOCK: &str = "M6 11h12l1 1v8l-1 1H6l-1-1v-8z";

/// Each icon's name, outline and detail.
#[rustfmt::skip]
const ICONS: &[(&str, &str, &str)] = &[
    ("alert", "M12 3.5L22 20H2z", "M12 10v4M12 17v.1"),
    ("archive", "M3 4h18v5H3z", "M5 9v11h14V9M10 13h4"),
    ("audio", "M4 18a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0-5 0M14 16a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0-5 0", "M9 18V6l10-2v12"),
    ("back", "", "M20 12H4M10 6l-6 6 6 6"),
    ("calendar", "M4 5h16v16H4z", "M4 10h16M8 3v4M16 3v4"),
    ("check", "", "M5 12.5l4.5 4.5L19 7"),
    ("chevron", "", "M7 10l5 5 5-5"),
    ("clock", CIRCLE, "M12 7v5l3 2"),
    ("close", "", "M6 6l12 12M18 6L6 18"),
    ("code", "", "M8 7l-5 5 5 5M16 7l5 5-5 5"),
    ("copy", "M9 9h11v12H9z", "M5 15H4V3h11v2"),
    ("dashboard", "", "M4 4h6v8H4zM14 4h6v4h-6zM4 16h6v4H4zM14 12h6v8h-6z"),
    ("device", "M5 5h14v11H5z", "M2 19.5h20"),
    ("dots", "", "M11.5 4.5h1v1h-1zM11.5 11.5h1v1h-1zM11.5 18.5h1v1h-1z"),
    ("download", "", "M12 4v11M7 11l5 5 5-5M4 20h16"),
    ("error", CIRCLE, "M9 9l6 6M15 9l-6 6"),
    ("file", PAGE, ""),
    ("folder", FOLDER, ""),
    ("forward", "", "M4 12h16M14 6l6 6-6 6"),
    ("health", "", "M2 12h5l3-8 4 16 3-8h5"),
    ("image", "M3 4h18v16H3z", "M3 17l6-6 5 5 2-2 5 5M16 8.5v.1"),
    ("inbox", "M6 5h12l3 8v6H3v-6z", "M3 13h5l1.5 3h5l1.5-3h5"),
    ("info", CIRCLE, "M12 11v5M12 8v.1"),
    ("join", "", "M14 4h6v16h-6M3 12h12M11 8l4 4-4 4"),
    ("key", "M3 16a4.5 4.5 0 1 0 9 0a4.5 4.5 0 1 0-9 0", "M11 12.5L20 4M17 7l3 3"),
    ("link", "", "M10 7l2-2a4.9 4.9 0 0 1 7 7l-2 2M14 17l-2 2a4.9 4.9 0 0 1-7-7l2-2M9 15l6-6"),
    ("lock", PADLOCK, "M8 11V7a4 4 0 0 1 8 0v4"),
    ("log", "", "M9 6h11M9 12h11M9 18h11M4.5 6v.1M4.5 12v.1M4.5 18v.1"),
    ("members", "M5 8a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0", "M2 20a6.5 5.5 0 0 1 13 0M16 4.5a3.6 3.6 0 0 1 0 7M18 15q4 1 4 5"),
    ("merge", "", "M6 3v18M6 5q0 9 13 9M16 10l4 4-4 4"),
    ("offline", CIRCLE, "M5.7 5.7l12.6 12.6"),
    ("pause", "", "M9 5v14M15 5v14"),
    ("pencil", "M4 20l1-5L16 4l4 4L9 19z", ""),
    ("play", "M7 4.5L19 12 7 19.5z", ""),
    ("plus", "", "M12 5v14M5 12h14"),
    ("restore", "", "M4 9a8.5 8.5 0 1 1 0 6M3.5 4v5.5H9"),
    ("search", "M4 10.5a6.5 6.5 0 1 0 13 0a6.5 6.5 0 1 0-13 0", "M15.5 15.5L21 21"),
    ("settings", "", "M3 6h18M3 12h18M3 18h18M8 3.5v5M16 9.5v5M10 15.5v5"),
    ("sign-out", "", "M10 4H4v16h6M9 12h12M17 8l4 4-4 4"),
    ("slides", "M3 4h18v12H3z", "M12 16v4M8 20h8"),
    ("sync", "", "M4 10a8.3 8.3 0 0 1 15.5-2M20 3.5v5h-5M20 14a8.3 8.3 0 0 1-15.5 2M4 20.5v-5h5"),
    ("table", "M3 4h18v16H3z", "M3 9.5h18M3 15h18M9 4v16"),
    ("text", PAGE, "M9 13h6M9 17h6"),
    ("trash", "", "M4 7h16M9 7V4h6v3M6 7l1 14h10l1-14"),
    ("unlock", PADLOCK, "M8 11V7a4 4 0 0 1 7.5-2"),
    ("upload", "", "M12 16V5M7 9l5-5 5 5M4 20h16"),
    ("video", "M3 6h13v12H3z", "M16 10l5-3v10l-5-3"),
];

/// Returns a decorative icon; the text beside it must carry the meaning.
pub(crate) fn icon(name: &str) -> Markup {
    let found = ICONS.iter().find(|(known, ..)| *known == name);
    debug_assert!(found.is_some(), "no icon is named {name}");
    html! {
        @if let Some((_, outline, detail)) = found {
            svg.icon viewBox="0 0 24 24" aria-hidden="true" { path d={ (outline) (detail) } {} }
        }
    }
}
