//! Shares several folders with one device: by a [`bundle`] of invites if it is new, and by offers otherwise.

pub(super) mod arrival;

use std::collections::BTreeMap;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape, role, short};
use tonic::Status;

use super::dashboard::DASHBOARD;
use super::folders::{Folders, List};
use super::frame::Reply;
use super::query::Query;
use super::sessions::Visitor;
use super::{bundle, invites, lifecycle, ui};

pub(super) const PATH: &str = "/add-device";
const TITLE: &str = "Add a device";

/// A refused form is shown again with the reason.
pub(super) async fn answer(folders: &Folders, list: &List, visitor: &Visitor, form: Option<&Query>) -> Reply {
    if form.is_none() && !list.folders.iter().any(|folder| may_invite(folders, folder)) {
        let advice = html! {
            p { "Only a folder's owners and admins can share it. Ask one of them for an invite, or add a folder of your own." }
            div.acts { a.button.quiet href=(DASHBOARD) { "Back to the dashboard" } }
        };
        return Reply::view(TITLE, DASHBOARD, ui::dialog(TITLE, None, &advice));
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
            invite(folders, list, &chosen, form).await
        } else {
            offer(folders, list, &chosen, form).await
        };
        match shared {
            Ok(reply) => return reply,
            Err(status) => error = Some(status),
        }
    }
    let fields = fields(folders, list, visitor, form.unwrap_or(&Query::default()));
    Reply::view(
        TITLE,
        DASHBOARD,
        ui::dialog(TITLE, error.as_ref(), &visitor.form(PATH, &fields)),
    )
}

fn may_invite(folders: &Folders, folder: &v1::Folder) -> bool {
    folders
        .site(&folder.name)
        .is_some_and(|site| site.rpcs.last_status().role() >= v1::Role::Admin)
}

pub(super) fn is_ticked(form: &Query, folder: &v1::Folder) -> bool {
    form.all("share").any(|name| name == folder.name.as_bytes())
}

fn fields(folders: &Folders, list: &List, visitor: &Visitor, entered: &Query) -> Markup {
    let members = list
        .folders
        .iter()
        .flat_map(|folder| lifecycle::members(folders, folder));
    let known: BTreeMap<_, _> = members
        .filter_map(|(id, peer)| Some((id, peer.device?)))
        .collect();
    let role = v1::Role::try_from(invites::role_of(entered))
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
        (invites::roles("role", role.unwrap_or(v1::Role::Editor)))
        (invites::options(entered))
        (ui::submit("Share", DASHBOARD))
    }
}

/// Leaves out the folders that fail, and says so.
async fn invite(
    folders: &Folders,
    list: &List,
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
        shown.ticket = bundle::text(created.iter().map(|(label, invite)| (&**label, &*invite.ticket)));
        shown.short_ticket.clear();
    }
    let labels: Vec<&str> = created.iter().map(|(label, _)| &**label).collect();
    let footer = html! {
        p { "It is for " strong { (labels.join(", ")) } "." }
        @if !failures.is_empty() { (ui::notice(&ui::failure(&failure))) }
        (arrival::watch(created.iter().map(|(_, invite)| &*invite.key)))
        div.acts { a.button.quiet href=(DASHBOARD) { "Back to the dashboard" } }
    };
    Ok(Reply::view(TITLE, DASHBOARD, invites::show(&shown, &footer)?))
}

async fn create(
    folders: &Folders,
    folder: &v1::Folder,
    form: &Query,
) -> Result<v1::CreateInviteResponse, Status> {
    let request = invites::request(form);
    let created = folders.call(&folder.name, |site| async move {
        site.rpcs.create_invite(request).await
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
        let offered = offer_one(folders, list, folder, form).await;
        failed += usize::from(offered.is_err());
        lines.push(offered.unwrap_or_else(|error| error.message().to_owned()));
    }
    let (back, notice) = (DASHBOARD.to_owned(), lines.join("\n"));
    match failed {
        0 => Ok(Reply::Done { back, notice }),
        _ if failed == chosen.len() => Err(Status::failed_precondition(notice)),
        _ => Ok(Reply::Done {
            back,
            notice: ui::warning(&notice),
        }),
    }
}

/// Offers a folder to the form's device, and returns the notice.
pub(super) async fn offer_one(
    folders: &Folders,
    list: &List,
    folder: &v1::Folder,
    form: &Query,
) -> Result<String, Status> {
    let request = v1::ShareFolderRequest {
        name: folder.name.clone(),
        device: form.text("device"),
        role: invites::role_of(form),
    };
    let (shared, is_queued) = folders.service()?.offer(request).await.map_err(|error| {
        let [name, label] = [&folder.name, &list.label(folder)].map(|it| format!("Cannot share {it} "));
        let why = error
            .message()
            .split(" a ticket instead: ")
            .next()
            .unwrap_or_default();
        let remedy = if why == error.message() { "" } else { " an invite." };
        Status::new(error.code(), why.replacen(&name, &label, 1) + remedy)
    })?;
    withdraw(
        folders,
        list,
        folder,
        &shared.device.clone().unwrap_or_default().id,
    )
    .await?;
    let role = role(shared.role()).unwrap_or("member");
    let device = device_text(&shared.device.unwrap_or_default());
    let when = if is_queued {
        " It gets the offer when it connects within a week."
    } else {
        ""
    };
    Ok(format!(
        "Offered {} to {device} as {role}.{when}",
        list.label(folder)
    ))
}

/// Revokes the offers of a folder that a device got before this request.
pub(super) async fn withdraw(
    folders: &Folders,
    list: &List,
    folder: &v1::Folder,
    device: &str,
) -> Result<(), Status> {
    let mut offered = list.device.offered_to.clone();
    offered.retain(|_, to| to.id == device);
    folders
        .call(&folder.name, |site| async move {
            let mut open = invites::open(&site).await?;
            open.retain(|it| offered.contains_key(&it.key));
            invites::revoke_all(&site, &open).await
        })
        .await
}
