//! The placeholder that a failed folder shows instead of its files, members and other views.

use maud::html;
use p2p_sync_proto::v1;

use super::admin::MEMBERS;
use super::frame::{Reply, VIEWS};
use super::lifecycle::{MOVE, RESTORED};
use super::sessions::Visitor;
use super::{Site, ui};

/// Returns `None` unless the folder has failed and the path is in the navigation.
pub(super) fn view(site: &Site, folder: &v1::Folder, visitor: &Visitor, path: &str) -> Option<Reply> {
    let failure = Some(site.rpcs.last_status().folder?.failure).filter(|why| !why.is_empty())?;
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
                @if is_missing(&failure) { a.button href=(visitor.at(MOVE)) { "Locate folder" } }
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

/// Returns whether a failure is that the folder is not at its path.
pub(super) fn is_missing(failure: &str) -> bool {
    failure.contains("syncctl folder move") && !failure.contains(RESTORED)
}

/// Returns whether a failure is that nothing is at the folder's path.
pub(super) fn is_gone(failure: &str) -> bool {
    failure.contains("Sync resumes when it is put back")
}
