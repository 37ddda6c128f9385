//! The choice between light and dark pages. The device stores it, because the web UI's port, and so the browser's storage, can
//! change with every start.

use maud::{Markup, html};
use tonic::Status;

use crate::adding::as_user;
use crate::folders::FolderSource;
use crate::query::Query;
use crate::sessions::Visitor;

pub(super) const SAVE: &str = "/this-device/theme";
const KEY: &str = "web.theme";
const STYLE: &str = concat!(include_str!("../style.css"), include_str!("../files.css"));
const DARK: &str = include_str!("../dark.css");

pub(crate) fn stylesheet(theme: &str) -> String {
    match theme {
        "light" => STYLE.to_owned(),
        "dark" => format!("{STYLE}{DARK}"),
        _ => format!("{STYLE}@media (prefers-color-scheme: dark) {{\n{DARK}}}\n"),
    }
}

pub(super) fn form(visitor: &Visitor, theme: &str) -> Markup {
    let fields = html! {
        label for=(KEY) { "Theme" }
        div.acts {
            select id=(KEY) name=(KEY) {
                @for (value, name) in [("", "Follow the browser"), ("light", "Light"), ("dark", "Dark")] {
                    option value=(value) selected[value == theme] { (name) }
                }
            }
            button.quiet { "Apply" }
        }
    };
    visitor.form(SAVE, &fields)
}

pub(super) async fn save(
    device: &dyn FolderSource,
    visitor: &Visitor,
    form: &Query,
) -> Result<String, Status> {
    let change = [(KEY.to_owned(), form.text(KEY))].into();
    device.edit_device(as_user(visitor, change), None).await?;
    Ok("Theme saved.".to_owned())
}
