//! The placeholder that a failed folder shows instead of its files, members and other views.

use maud::html;
use p2p_sync_proto::v1::{self, FailureKind};

use crate::auth::Visitor;
use crate::http::Reply;
use crate::paths::{MEMBERS, MOVE};
use crate::sections::frame::VIEWS;
use crate::state::Site;
use crate::ui;

/// Returns `None` unless the folder has failed and the path is in the navigation.
pub(crate) fn view(site: &Site, folder: &v1::Folder, visitor: &Visitor, path: &str) -> Option<Reply> {
    site.status().folder.filter(|it| !it.failure.is_empty())?;
    let &(place, title, icon) = VIEWS.iter().find(|(place, ..)| *place == path)?;
    let known = visitor.device.last_known.get(&folder.name);
    let members = known
        .filter(|_| place == MEMBERS)
        .map_or(&[][..], |it| &it.members);
    let view = html! {
        (ui::heading(title, "", &html! {}))
        section {
            (ui::empty(icon, "Sync stopped", "This page is available again when sync resumes."))
            div.acts {
                @if matches!(site.snapshot().failure(), FailureKind::Gone | FailureKind::Replaced) { a.button href=(visitor.at(MOVE)) { "Locate folder" } }
                a.button.quiet href=(visitor.at("/")) { "See why" }
            }
        }
        @if !members.is_empty() {
            section {
                h2 { "Other members when it last ran" }
                dl.facts { @for (device, role) in members { dt { (visitor.name_of(device)) } dd { (role) } } }
            }
        }
    };
    Some(Reply::view(title, place, view))
}
