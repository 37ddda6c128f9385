//! Leaves a folder's group after a preview, as `syncctl leave` does.

use maud::{Markup, html};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape, number, role, short};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::SETTINGS;
use crate::state::{Site, empty, group};
use crate::ui;

/// Last copies that are named.
const NAMED: usize = 10;

pub(crate) async fn preview(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let status = site.status();
    let mut others = group::members(site).await?;
    others.retain(|member| !member.this_device && member.role() != v1::Role::Unspecified);
    let is_only_owner =
        status.role() == v1::Role::Owner && others.iter().all(|it| it.role() != v1::Role::Owner);
    let last_copies = last_copies(site, visitor).await;
    let fields = html! {
        p { "The other members keep syncing this folder. Your other folders are not affected." }
        ul.effects {
            li { "This device first sends its remaining changes to another member, and releases its locks." }
            li { "It then stops being a member. Its files are kept, but no longer sync." }
            @if status.has_warning(Code::RECOVERY_UNREAD) {
                li {
                    strong { "The recovery phrase is erased. " }
                    a href=(visitor.at("/recovery")) { "Back it up" } " first."
                }
            }
            (last_copies)
            li { "It needs a new invite to come back." }
        }
        @if is_only_owner && !others.is_empty() {
            label for="successor" { "Next owner" }
            select id="successor" name="successor" required aria-describedby="successor-hint" {
                option value="" { "Choose a device" }
                @for member in &others {
                    @let device = member.device.clone().unwrap_or_default();
                    option value=(device.id) {
                        (device_text(&device)) " (" (role(member.role()).unwrap_or_default()) ", " (short(&device.id)) ")"
                    }
                }
            }
            p.hint id="successor-hint" { "It gets full control of this folder. A viewer also starts to share its own files in it." }
        }
        (ui::confirm("Leave folder", &visitor.at(SETTINGS)))
    };
    Ok(ui::dialog(
        "Leave the folder",
        None,
        &visitor.form("/leave-group", &fields),
    ))
}

/// Returns a list item about the deleted files that only this device can restore, if there are any.
pub(super) async fn last_copies(site: &Site, visitor: &Visitor) -> Markup {
    let found = site.rpcs.availability().list_last_copies(empty()).await;
    let found = found.map(tonic::Response::into_inner).unwrap_or_default();
    let more = found.total.saturating_sub(NAMED as u64);
    html! {
        @if found.total > 0 {
            li {
                strong { (found.summary()) ". " } "To keep them for the other devices, "
                a href=(visitor.at("/deleted")) { "restore them" } " first."
                ul {
                    @for file in found.files.iter().take(NAMED) {
                        li { a href=(link(&visitor.at("/file"), "path", &file.path)) { (escape(&file.path)) } }
                    }
                    @if more > 0 { li { "and " (number(more)) " more" } }
                }
            }
        }
    }
}

pub(crate) async fn leave(site: &Site, form: &Query) -> Result<String, Status> {
    let request = v1::LeaveRequest {
        force: false,
        successor: form.text("successor"),
    };
    let left = site.rpcs.control().leave(request).await?.into_inner();
    let mut lines = vec!["This device left the folder. Its files were kept.".to_owned()];
    if !left.new_owner.is_empty() {
        lines.push(format!("{} is now an owner.", escape(left.new_owner.as_bytes())));
    }
    if !left.unverified.is_empty() {
        let reason = escape(left.unverified.as_bytes());
        lines.push(format!("Some files may be intact only here: {reason}."));
    }
    if left.still_listed {
        lines.push("The other devices were not told. Remove this device on one of them.".to_owned());
    }
    Ok(lines.join("\n"))
}
