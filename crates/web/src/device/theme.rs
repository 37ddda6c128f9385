//! The choice between light and dark pages. The device stores it, because the web UI's port, and so the browser's storage, can
//! change with every start.

use maud::{Markup, html};

use crate::query::Query;
use crate::sync_settings::remembered;

pub(super) const KEY: &str = "web.theme";
const STYLE: &str = concat!(include_str!("../style.css"), include_str!("../files.css"));
const DARK: &str = include_str!("../dark.css");

pub(crate) fn stylesheet(theme: &str) -> String {
    match theme {
        "light" => STYLE.to_owned(),
        "dark" => format!("{STYLE}{DARK}"),
        _ => format!("{STYLE}@media (prefers-color-scheme: dark) {{\n{DARK}}}\n"),
    }
}

pub(super) fn fields(current: &str, entered: Option<&Query>) -> Markup {
    let (theme, hidden) = remembered(KEY, current, entered);
    html! {
        (hidden)
        label for=(KEY) { "Theme" }
        select id=(KEY) name=(KEY) {
            @for (value, name) in [("", "Follow the browser"), ("light", "Light"), ("dark", "Dark")] {
                option value=(value) selected[value == theme] { (name) }
            }
        }
    }
}
