//! Shares folders with a device, changes its roles, and removes it from several folders at once.

use maud::{Markup, html};
use p2p_sync_proto::v1::{self, Role};
use p2p_sync_proto::words::{self, device_text, listed, short};
use tonic::Status;

use super::{Page, REMOVE, Share};
use crate::http::{Query, Reply, link};
use crate::pages::members::{self, invites};
use crate::paths::DASHBOARD;
use crate::sections::devices::url;
use crate::sections::sharing::{self, ROLES};
use crate::state::ask;
use crate::ui::{self, original};

fn field(folder: &v1::Folder) -> String {
    format!("role.{}", folder.name)
}

pub(super) fn fields(page: &Page<'_>, entered: Option<&Query>) -> Markup {
    html! {
        @for share in &page.shares { (row(page, share, entered)) }
        @for label in &page.stopped { p.faint { (label) " is not running." } }
    }
}

/// Making an owner is left to the member's dialog: an owner can remove this device.
fn row(page: &Page<'_>, share: &Share<'_>, entered: Option<&Query>) -> Markup {
    let (name, base) = (field(share.folder), page.list.base(share.folder));
    let offer = share
        .invites
        .iter()
        .filter(|it| page.list.device.offered_to.contains_key(&it.key))
        .max_by_key(|it| it.role);
    let current = share
        .member
        .as_ref()
        .map(v1::Member::role)
        .or(offer.map(v1::Invite::role))
        .unwrap_or_default();
    let chosen = entered
        .filter(|form| is_edited(form, &name))
        .map_or(current.into(), |form| form.text(&name).parse().unwrap_or(0));
    let choices = ROLES
        .into_iter()
        .filter(|(role, ..)| *role == current || *role < share.own_role);
    html! {
        label for=(name) { (share.label) @if share.member.is_none() && offer.is_some() { " " (ui::badge(ui::Mood::Busy, "Offered")) } }
        @if share.member.is_some() { input type="hidden" name="member" value=(share.folder.name); }
        input type="hidden" name=(original(&name)) value=(i32::from(current));
        select id=(name) name=(name) disabled[!share.may_manage()] {
            @if share.member.is_none() { option value="0" { "Not shared" } }
            @for (role, label, about) in choices { option value=(i32::from(role)) selected[i32::from(role) == chosen] { (label) " (" (about) ")" } }
        }
        p.hint {
            @if !share.may_manage() { "Only an owner" @if current < Role::Admin { " or admin" } " can change this. " }
            @if let Some(member) = &share.member {
                @if let Some(scopes) = listed(members::scopes(member)) { "Writes only in " (scopes) ". " }
                a href={ (base) (link("/log", "device", member.device.clone().unwrap_or_default().name.as_bytes())) } { "Its changes" }
                @if share.may_manage() {
                    " \u{b7} " a href={ (base) (page.link("/member")) } { "More options" }
                    " \u{b7} " a href=(link(&page.link(REMOVE), "only", share.folder.name.as_bytes())) { "Stop sharing\u{2026}" }
                }
            } @else if let Some(offer) = offer {
                @if page.list.device.queued.contains(&offer.key) { "It gets the offer when it connects." }
                @else if page.list.device.declined.contains(&offer.key) { strong { "It has declined." } }
                @else { "It has not accepted yet." }
                " Choose Not shared to withdraw the offer."
            } @else if share.may_manage() { "Choose a role to offer it. The device has a week to accept." }
        }
    }
}

fn is_edited(form: &Query, name: &str) -> bool {
    form.get(name).is_some() && form.number(name) != form.number(&original(name))
}

pub(crate) fn gives_role(form: &Query, folder: &v1::Folder) -> bool {
    is_edited(form, &field(folder)) && form.number(&field(folder)) != 0
}

/// Saves only the edited roles, so that an outdated page does not undo a later change.
pub(super) async fn save(page: &Page<'_>, form: &Query) -> Vec<Result<String, Status>> {
    let mut results = Vec::new();
    for folder in &page.list.folders {
        let name = field(folder);
        if is_edited(form, &name) {
            let choice = form
                .with("role", &form.text(&name))
                .with("device", &page.device.id);
            results.push(set_role(page, folder, &choice).await);
        }
    }
    results
}

async fn set_role(page: &Page<'_>, folder: &v1::Folder, choice: &Query) -> Result<String, Status> {
    let (name, label) = (device_text(&page.device), page.list.label(folder));
    let share = page.shared().find(|it| it.folder == folder);
    let share = match (share, choice.number("role")) {
        (None, _) if choice.all("member").any(|it| it == folder.name.as_bytes()) => {
            return Err(Status::aborted(format!(
                "{label} has stopped, or {name} is no longer a member."
            )));
        }
        (None, 0) => {
            sharing::withdraw(page.folders, page.list, folder, &page.device.id).await?;
            return Ok(format!("Withdrew the offer of {label}."));
        }
        (None, _) => return sharing::offer_one(page.folders, page.list, folder, choice).await,
        (Some(_), 0) => {
            return Err(Status::aborted(format!(
                "{name} has already accepted {label}. Choose Stop sharing."
            )));
        }
        (Some(share), _) => share,
    };
    let request = v1::ChangeRoleRequest {
        device: page.device.id.clone(),
        role: sharing::role_of(choice),
        scopes: share.member.clone().unwrap_or_default().scopes,
        now: false,
    };
    let changed = ask(Some(share.site.rpcs.member().change_role(request)))
        .await
        .map_err(|error| share.failure(&error))?;
    Ok(format!(
        "{name} now has the role {} in {label}.",
        words::role(changed.get_ref().role()).unwrap_or("none")
    ))
}

/// Describes the folders from which this device cannot remove it.
fn out_of_reach(page: &Page<'_>) -> Vec<String> {
    let foreign = page
        .shared()
        .filter(|it| !it.may_manage())
        .map(|it| format!("It stays in {}; ask an owner of that folder.", it.label));
    let stopped = page
        .stopped
        .iter()
        .map(|label| format!("{label} is not running; check its members once it runs."));
    let removed = page
        .list
        .device
        .removed
        .iter()
        .filter(|(_, members)| members.contains(&page.device.id));
    let removed = removed.map(|(label, _)| {
        format!(
            "It stays in the removed folder {}, and gets its files if you add that again.",
            words::escape(label.as_bytes())
        )
    });
    foreign.chain(stopped).chain(removed).collect()
}

pub(super) fn removal(page: &Page<'_>, query: &Query) -> Reply {
    let is_partial = query.get("only").is_some();
    let is_meant = |share: &Share<'_>| {
        query
            .get("only")
            .is_none_or(|name| name == share.folder.name.as_bytes())
    };
    let name = device_text(&page.device);
    let fields = html! {
        fieldset {
            legend { "Remove it from" }
            @for share in page.shared().filter(|it| it.may_manage()) {
                label.check { input type="checkbox" name="from" value=(share.folder.name) checked[is_meant(share)]; (share.label) }
            }
        }
        @for share in &page.shares { (invites::revoke_option(&share.folder.name, &share.label, &share.invites, is_meant(share))) }
        ul.effects {
            @for line in out_of_reach(page) { li { strong { (line) } } }
            li { (name) " (" (short(&page.device.id)) ") stops receiving updates, and keeps its files. It needs new invites to come back." }
            li { "Its locks end. " (members::LATER_CHANGES) }
            li { "If it helps grant locks, locking may be unavailable until another device takes over." }
        }
        (members::removal_controls(if is_partial { "Stop sharing" } else { "Remove device" }, &url(&page.device)))
    };
    let title = format!(
        "{} {name}",
        if is_partial { "Stop sharing with" } else { "Remove" }
    );
    let view = ui::dialog(&title, None, &page.visitor.form(&page.link(REMOVE), &fields));
    Reply::view(title, DASHBOARD, view)
}

pub(super) async fn remove(page: &Page<'_>, query: &Query, form: &Query) -> Reply {
    let mut results = Vec::new();
    for share in &page.shares {
        let is_ticked = |field| form.all(field).any(|name| name == share.folder.name.as_bytes());
        if is_ticked("revoke") {
            let revoked = ask(Some(sharing::revoke_all(&share.site, &share.invites))).await;
            results.push(
                revoked
                    .map(|()| format!("Revoked the unused invites to {}.", share.label))
                    .map_err(|error| share.failure(&error)),
            );
        }
        if is_ticked("from") {
            match ask(Some(members::revoke(&share.site, query, form))).await {
                Ok((name, warning)) => {
                    results.push(Ok(format!("Removed {name} from {}.", share.label)));
                    results.extend(warning.map(|text| Err(Status::unavailable(text))));
                }
                Err(error) => results.push(Err(share.failure(&error))),
            }
        }
    }
    results.extend(
        out_of_reach(page)
            .into_iter()
            .map(|line| Err(Status::aborted(line))),
    );
    Reply::done(DASHBOARD, ui::summary(results))
}
