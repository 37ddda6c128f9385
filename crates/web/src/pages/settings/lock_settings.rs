//! Shows and changes a folder's lock policies and lock voters.

use maud::{Markup, html};
use p2p_sync_proto::v1::{self, LockPolicy};
use p2p_sync_proto::words::{device_text, listed};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::sections::locks::{self, POLICIES};
use crate::state::{Site, empty, group};
use crate::ui;

pub(crate) const POLICY: &str = "/locks/policy";
pub(crate) const VOTERS: &str = "/locks/voters";

fn names(voters: &v1::ListVotersResponse) -> String {
    listed(
        voters
            .voters
            .iter()
            .flat_map(|it| &it.device)
            .map(device_text)
            .collect(),
    )
    .unwrap_or_default()
}

pub(super) async fn section(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let policies = site
        .rpcs
        .lock()
        .list_policies(empty())
        .await?
        .into_inner()
        .policies;
    let voters = site.rpcs.lock().list_voters(empty()).await?.into_inner();
    let is_owner = site.role() == v1::Role::Owner;
    let reset = html! { button.quiet name="policy" value=(i32::from(LockPolicy::Auto)) { "Make optional" } };
    Ok(html! {
        p.faint { "These apply to all devices." @if !is_owner { " Only an owner can change them." } }
        @if policies.is_empty() { p { "Locks are optional in the whole folder." } } @else {
            table {
                thead { tr { th { "In" } th { "Locks are" } th { span.unseen { "Action" } } } }
                tbody {
                    @for it in &policies {
                        tr {
                            td {
                                (locks::place(&it.path))
                                @if it.policy() != LockPolicy::Auto && locks::is_missing(site, &it.path).await {
                                    " " (ui::badge(ui::Mood::Look, "not found here"))
                                }
                            }
                            td { (locks::label(it.policy())) }
                            td.right { @if is_owner && it.policy() != LockPolicy::Auto { (visitor.form(&link(POLICY, "path", &it.path), &reset)) } }
                        }
                    }
                }
            }
        }
        @if is_owner { details { summary { "Choose where locks are required" } (visitor.form(POLICY, &policy_fields())) } }
        p { "Locks are granted by " (names(&voters)) @if voters.automatic() { " (chosen automatically)" } "." }
        @if is_owner { details { summary { "Choose the devices that grant locks" } (visitor.form(VOTERS, &voter_fields(site, &voters))) } }
    })
}

fn policy_fields() -> Markup {
    html! {
        label for="lock-directory" { "Directory, or / for the whole folder" }
        input #lock-directory name="directory" type="text" required autocomplete="off" autocapitalize="none";
        @for (policy, label, about) in POLICIES { (ui::radio("policy", policy.into(), policy == LockPolicy::Required, label, about)) }
        p.hint { "The setting belongs to this path. If the directory is renamed or moved, set it again." }
        div.acts { button.quiet { "Apply to directory" } }
    }
}

fn voter_fields(site: &Site, current: &v1::ListVotersResponse) -> Markup {
    let votes = |id: &str| {
        current
            .voters
            .iter()
            .flat_map(|it| &it.device)
            .any(|it| it.id == id)
    };
    html! {
        p.hint { "Tick one, three or five devices that are usually on. Locking needs more than half of them online." }
        @for member in site.status().device.into_iter().chain(group::other_devices(site)) {
            label.check { input type="checkbox" name="device" value=(member.id) checked[votes(&member.id)]; (device_text(&member)) }
        }
        div.acts {
            button.quiet { "Use these devices" }
            @if !current.automatic() { button.quiet name="automatic" value="1" { "Choose automatically" } }
        }
    }
}

/// Refuses a directory that does not exist: a policy for a mistyped name would protect nothing.
async fn typed_directory(site: &Site, form: &Query) -> Result<Vec<u8>, Status> {
    let (typed, root) = (form.text("directory"), site.root().join(""));
    if typed.is_empty() {
        return Err(Status::invalid_argument(
            "Enter a directory, or / for the whole folder.",
        ));
    }
    let path = Vec::from(
        typed
            .strip_prefix(&*root.to_string_lossy())
            .unwrap_or(&typed)
            .trim_matches('/'),
    );
    site.rpcs
        .choose()
        .list_parts(v1::ListPartsRequest { path: path.clone() })
        .await?;
    Ok(path)
}

pub(crate) async fn set_policy(site: &Site, query: &Query, form: &Query) -> Result<String, Status> {
    let path = match query.get("path") {
        Some(listed) => listed.to_vec(),
        None => typed_directory(site, form).await?,
    };
    let wanted = v1::PathPolicy {
        path,
        policy: form.number("policy").try_into().unwrap_or_default(),
    };
    let notice = format!("Locks are now {}.", locks::describe(&wanted));
    site.rpcs
        .lock()
        .set_policy(v1::SetPolicyRequest { policy: Some(wanted) })
        .await?;
    Ok(notice)
}

pub(crate) async fn set_voters(site: &Site, form: &Query) -> Result<String, Status> {
    let automatic = form.number("automatic") == 1;
    let devices: Vec<String> = form
        .all("device")
        .filter(|_| !automatic)
        .map(|id| String::from_utf8_lossy(id).into_owned())
        .collect();
    if !automatic && !matches!(devices.len(), 1 | 3 | 5) {
        return Err(Status::invalid_argument("Tick one, three or five devices."));
    }
    let request = v1::SetVotersRequest {
        devices,
        force: false,
        automatic,
    };
    match site.rpcs.lock().set_voters(request).await {
        Ok(set) => Ok(format!(
            "Locks are now granted by {}.",
            names(&set.into_inner().voters.unwrap_or_default())
        )),
        Err(status) if status.code() == tonic::Code::AlreadyExists => {
            Ok("These devices already grant locks.".to_owned())
        }
        Err(status) if status.code() == tonic::Code::Unavailable => Err(Status::unavailable(
            "The chosen devices, and more than half of the current ones, must be online and not paused.",
        )),
        Err(status) => Err(status),
    }
}
