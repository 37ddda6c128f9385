//! The style sheet, script and icon.

pub(crate) const SCRIPT: &str = concat!(include_str!("assets/live.js"), include_str!("assets/files.js"));
pub(crate) const ICON: &str = include_str!("assets/icon.svg");
const STYLE: &str = concat!(include_str!("assets/style.css"), include_str!("assets/files.css"));
const DARK: &str = include_str!("assets/dark.css");

pub(crate) fn stylesheet(theme: &str) -> String {
    match theme {
        "light" => STYLE.to_owned(),
        "dark" => format!("{STYLE}{DARK}"),
        _ => format!("{STYLE}@media (prefers-color-scheme: dark) {{\n{DARK}}}\n"),
    }
}
