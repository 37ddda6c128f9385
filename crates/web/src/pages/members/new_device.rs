//! Shares several folders with one device: by a bundle of invites if it is new, and by offers otherwise.

pub(crate) mod arrival;

use std::collections::BTreeMap;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{escape, short};
use tonic::Status;

use super::invites;
use crate::auth::Visitor;
use crate::http::{Query, Reply};
use crate::paths::{ADD_DEVICE, DASHBOARD};
use crate::sections::sharing;
use crate::state::{Folders, List, group};
use crate::ui;

const TITLE: &str = "Add a device";

/// A refused form is shown again with the reason.
pub(crate) async fn answer(folders: &Folders, list: &List, visitor: &Visitor, form: Option<&Query>) -> Reply {
    if form.is_none() && !list.folders.iter().any(|folder| may_invite(folders, folder)) {
        let advice = html! {
            p { "Only a folder's owners and admins can share it. Ask one of them for an invite, or add a folder of your own." }
            div.acts { a.button.quiet href=(DASHBOARD) { "Back to the dashboard" } }
        };
        return ui::dialog_page(TITLE, DASHBOARD, None, &advice);
    }
    let mut error = None;
    if let Some(form) = form {
        let chosen: Vec<_> = list
            .folders
            .iter()
            .filter(|folder| is_ticked(form, folder))
            .collect();
        let shared = if chosen.is_empty() {
            Err(Status::invalid_argument("Tick at least one folder."))
        } else if form.text("device").is_empty() {
            invite(folders, list, visitor, &chosen, form).await
        } else {
            offer(folders, list, &chosen, form).await
        };
        match shared {
            Ok(reply) => return reply,
            Err(status) => error = Some(status),
        }
    }
    let fields = fields(folders, list, visitor, form.unwrap_or(&Query::default()));
    ui::dialog_page(
        TITLE,
        DASHBOARD,
        error.as_ref(),
        &visitor.form(ADD_DEVICE, &fields),
    )
}

fn may_invite(folders: &Folders, folder: &v1::Folder) -> bool {
    folders
        .site(&folder.name)
        .is_some_and(|site| site.role() >= v1::Role::Admin)
}

pub(crate) fn is_ticked(form: &Query, folder: &v1::Folder) -> bool {
    form.all("share").any(|name| name == folder.name.as_bytes())
}

fn fields(folders: &Folders, list: &List, visitor: &Visitor, entered: &Query) -> Markup {
    let members = list
        .folders
        .iter()
        .flat_map(|folder| group::peers_by_id(folders, folder));
    let known: BTreeMap<_, _> = members
        .filter_map(|(id, peer)| Some((id, peer.device?)))
        .collect();
    let role = v1::Role::try_from(sharing::role_of(entered))
        .ok()
        .filter(|role| *role != v1::Role::Unspecified);
    html! {
        @if !known.is_empty() {
            label for="device" { "Device" }
            select id="device" name="device" {
                option value="" { "A new device" }
                @for (id, device) in &known {
                    option value=(id) selected[entered.text("device") == *id] { (visitor.name_of(device)) " (" (short(id)) ")" }
                }
            }
            p.hint { "A new device gets one invite for all folders. A known one gets offers on its dashboard, now or when it connects within a week." }
        }
        fieldset {
            legend { "Folders to share" }
            @for folder in &list.folders {
                @let may_invite = may_invite(folders, folder);
                label.check {
                    input type="checkbox" name="share" value=(folder.name) checked[is_ticked(entered, folder)] disabled[!may_invite];
                    span {
                        (list.label(folder)) " "
                        span.hint { @if may_invite { (escape(&folder.path)) } @else { "Only its owners and admins can share it." } }
                    }
                }
            }
        }
        (sharing::whose(role.unwrap_or(v1::Role::Editor), folders.running(list).iter().any(|site| sharing::is_owner(site))))
        (invites::options(visitor, entered))
        (ui::submit("Share", DASHBOARD))
    }
}

/// Leaves out the folders that fail, and says so.
async fn invite(
    folders: &Folders,
    list: &List,
    visitor: &Visitor,
    chosen: &[&v1::Folder],
    form: &Query,
) -> Result<Reply, Status> {
    let (mut created, mut failures) = (Vec::new(), Vec::new());
    for folder in chosen {
        match create(folders, folder, form).await {
            Ok(invite) => created.push((list.label(folder), invite)),
            Err(error) => failures.push(format!(
                "{} is not included: {}",
                list.label(folder),
                error.message()
            )),
        }
    }
    let failure = Status::failed_precondition(failures.join("\n"));
    let Some((_, mut shown)) = created.first().cloned() else {
        return Err(failure);
    };
    if created.len() > 1 {
        shown.ticket =
            sharing::bundle_text(created.iter().map(|(label, invite)| (&**label, &*invite.ticket)));
        shown.short_ticket.clear();
    }
    let labels: Vec<&str> = created.iter().map(|(label, _)| &**label).collect();
    let footer = html! {
        p { "It is for " strong { (labels.join(", ")) } "." }
        @if !failures.is_empty() { (ui::notice(&ui::failure(&failure))) }
        (arrival::watch(created.iter().map(|(_, invite)| &*invite.key)))
        div.acts { a.button.quiet href=(DASHBOARD) { "Back to the dashboard" } }
    };
    Ok(Reply::view(
        TITLE,
        DASHBOARD,
        invites::show(visitor, &shown, &footer)?,
    ))
}

async fn create(
    folders: &Folders,
    folder: &v1::Folder,
    form: &Query,
) -> Result<v1::CreateInviteResponse, Status> {
    let request = invites::request(form);
    let created = folders.call(&folder.name, |site| async move {
        site.rpcs.control().create_invite(request).await
    });
    Ok(created.await?.into_inner())
}

async fn offer(
    folders: &Folders,
    list: &List,
    chosen: &[&v1::Folder],
    form: &Query,
) -> Result<Reply, Status> {
    let (mut lines, mut failed) = (Vec::new(), 0);
    for folder in chosen {
        let offered = sharing::offer_one(folders, list, folder, form).await;
        failed += usize::from(offered.is_err());
        lines.push(offered.unwrap_or_else(|error| error.message().to_owned()));
    }
    let (back, notice) = (DASHBOARD.to_owned(), lines.join("\n"));
    match failed {
        0 => Ok(Reply::Done { back, notice }),
        _ if failed == chosen.len() => Err(Status::failed_precondition(notice)),
        _ => Ok(Reply::done(back, ui::warning(&notice))),
    }
}
