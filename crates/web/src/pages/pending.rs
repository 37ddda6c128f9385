//! Prompts that need a decision: join requests, held deletions and files, and conflicts.

pub(crate) mod conflicts;
pub(crate) mod leftovers;
pub(crate) mod mass_change;
pub(crate) mod withheld;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use maud::{Markup, html};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape, short};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::SETTINGS;
use crate::sections::attention::Questions;
use crate::sections::{Call, sharing};
use crate::state::{Now, Site, empty};

pub(crate) async fn load(site: &Arc<Site>, now: &Arc<Now>, call: &Call) -> Result<Questions, Status> {
    let requests = site
        .rpcs
        .control()
        .list_join_requests(empty())
        .await?
        .into_inner()
        .requests;
    let state = fingerprint(now, &requests);
    if call.query.text("state") == state {
        return Ok(Questions::Unchanged);
    }
    let (own, now, visitor) = (Arc::clone(site), Arc::clone(now), call.visitor.clone());
    let list = site
        .run(async move { list(&own, &now, &requests, &visitor).await })
        .await??;
    Ok(Questions::Changed(
        html! { span hidden data-state=(state) {} (list) },
    ))
}

/// Returns whether an applied mass change has yet to be accepted.
fn has_applied(now: &Now) -> bool {
    now.status.has_warning(Code::MASS_CHANGE_APPLIED) || now.status.has_warning(Code::FILES_REVERTED)
}

fn fingerprint(now: &Now, requests: &[v1::JoinRequested]) -> String {
    let (folder, mut hasher) = (now.folder(), DefaultHasher::new());
    let warnings = now.status.warnings.iter();
    let listed = warnings.filter(|it| it.code == Code::FILES_WITHHELD || it.code == Code::LEFTOVERS);
    (folder.deletions_held, folder.join_held, folder.conflicts).hash(&mut hasher);
    (
        requests
            .iter()
            .flat_map(|it| &it.device)
            .map(|it| &it.id)
            .collect::<Vec<_>>(),
        has_applied(now),
        listed.map(|it| &it.message).collect::<Vec<_>>(),
    )
        .hash(&mut hasher);
    for change in folder.mass_changes.iter().chain(&folder.applied_mass_changes) {
        let device = change.device.as_ref().map(|it| &it.id);
        (device, change.count, change.held, change.change).hash(&mut hasher);
    }
    hasher.finish().to_string()
}

async fn list(
    site: &Site,
    now: &Now,
    requests: &[v1::JoinRequested],
    visitor: &Visitor,
) -> Result<Markup, Status> {
    let folder = now.folder();
    // Accepting would also confirm the device's held changes.
    let may_accept = folder.mass_changes.is_empty() && has_applied(now);
    let applied = mass_change::applied(
        visitor,
        &folder.applied_mass_changes,
        may_accept,
        site.may_write(),
    );
    Ok(html! {
        @for request in requests { (newcomer(site, visitor, request)) }
        @for change in &folder.mass_changes { (mass_change::question(site, visitor, change)) }
        @if folder.deletions_held > 0 { (deletions(site, visitor, folder.deletions_held)) }
        @if folder.join_held > 0 { (held(visitor, &folder)) }
        @if now.status.has_warning(Code::LEFTOVERS) { (leftovers::question(site, visitor).await?) }
        @if now.status.has_warning(Code::FILES_WITHHELD) { section { (crate::sections::withheld::table(site, visitor).await?) } }
        @if folder.conflicts > 0 { (conflicts::view(site, visitor).await?) }
        @if has_applied(now) { (applied) }
        @else if !applied.0.is_empty() { details.more { summary #earlier { "Earlier large changes" } (applied) } }
    })
}

fn newcomer(site: &Site, visitor: &Visitor, request: &v1::JoinRequested) -> Markup {
    let device = request.device.clone().unwrap_or_default();
    let (name, id) = (escape(device.name.as_bytes()), short(&device.id));
    let field = format!("code-{id}");
    html! {
        section {
            h2 { (name) " wants to join" }
            p { "Device ID: " (id) ". To approve it, enter the six digits shown on that device." }
            (visitor.form("/approve", &html! {
                input type="hidden" name="device" value=(device.id);
                label for=(field) { "Six-digit code" }
                input.short id=(field) name="code" type="text" inputmode="numeric" pattern="[0-9]{6}" maxlength="6"
                    autocomplete="off" required;
                (sharing::whose(if site.is_send_only() { v1::Role::Viewer } else { v1::Role::Editor }, sharing::is_owner(site)))
                button { "Approve" }
                button.quiet formaction=(visitor.at("/refuse")) formnovalidate { "Reject" }
            }))
        }
    }
}

fn deletions(site: &Site, visitor: &Visitor, held: u64) -> Markup {
    let missing = &site.snapshot().held_deletions;
    let more = held.saturating_sub(missing.len() as u64);
    html! {
        section {
            h2 { "Did you mean to delete " (counted(held, "item", "items")) "?" }
            p { "These files are unexpectedly missing here. The other devices keep their copies until you \
                confirm." }
            @if !missing.is_empty() {
                ul.effects {
                    @for path in missing { li { (escape(path)) } }
                    @if more > 0 { li { "and " (more) " more" } }
                }
            }
            (visitor.form("/deletions", &html! {
                @if site.is_send_only() {
                    p {
                        "A send-only folder downloads nothing. To restore them, first "
                        a href=(visitor.at(SETTINGS)) { "change the direction" } "."
                    }
                } @else { button name="answer" value="restore" { "No, restore them" } }
                button.quiet.danger name="answer" value="delete" { "Yes, delete them everywhere" }
            }))
        }
    }
}

fn held(visitor: &Visitor, folder: &v1::FolderStatus) -> Markup {
    html! {
        section {
            h2 { (counted(folder.join_held, "local file differs", "local files differ")) " from the shared version" }
            p { "These files existed before this device joined. Replaced files are kept as old versions." }
            (visitor.form("/held", &html! {
                button name="answer" value="both" { "Keep both" }
                button.quiet name="answer" value="group" { "Use the shared version" }
            }))
        }
    }
}

/// Lets a device in.
pub(crate) async fn approve(site: &Site, form: &Query) -> Result<String, Status> {
    let request = v1::ApproveJoinRequest {
        device: form.text("device"),
        code: form.text("code"),
        role: i32::try_from(form.number("role")).unwrap_or_default(),
        person: String::new(),
    };
    let approved = site.rpcs.control().approve_join(request).await?.into_inner();
    let device = approved.device.unwrap_or_default();
    Ok(format!("{} joined the folder.", escape(device.name.as_bytes())))
}

/// Turns a device down.
pub(crate) async fn refuse(site: &Site, form: &Query) -> Result<String, Status> {
    let device = form.text("device");
    let request = v1::RefuseJoinRequest { device };
    site.rpcs.control().refuse_join(request).await?;
    Ok("Join request rejected. The device can request again.".to_owned())
}

/// Answers about the mass changes of a device.
pub(crate) async fn review(site: &Site, form: &Query) -> Result<String, Status> {
    mass_change::answer(site, form, restores(form)?).await
}

fn restores(form: &Query) -> Result<bool, Status> {
    match form.text("answer").as_str() {
        "restore" => Ok(true),
        "delete" => Ok(false),
        _ => Err(no_answer()),
    }
}

/// Answers about deletions that are held.
pub(crate) async fn confirm(site: &Site, form: &Query) -> Result<String, Status> {
    let restore = restores(form)?;
    let request = v1::ConfirmDeletesRequest {
        restore,
        ..Default::default()
    };
    site.rpcs.control().confirm_deletes(request).await?;
    Ok(if restore {
        "The files are being restored."
    } else {
        "The missing files are being deleted on the other devices."
    }
    .to_owned())
}

/// Decides about files that a join found.
pub(crate) async fn choose(site: &Site, form: &Query) -> Result<String, Status> {
    let choice = match form.text("answer").as_str() {
        "both" => v1::JoinChoice::KeepBoth,
        "group" => v1::JoinChoice::PreferGroup,
        _ => return Err(no_answer()),
    };
    let request = v1::JoinRequest {
        choice: choice.into(),
        ..Default::default()
    };
    site.rpcs.control().join(request).await?;
    Ok("Your choice is being applied.".to_owned())
}

fn no_answer() -> Status {
    Status::invalid_argument("No option was selected.")
}
