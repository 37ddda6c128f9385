//! The choice between light and dark pages. The device stores it, because the web UI's port, and so the browser's storage, can
//! change with every start.

use maud::{Markup, html};

use crate::http::Query;
use crate::ui::remembered;

pub(super) const KEY: &str = "web.theme";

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
