//! Lists a folder's members, changes their roles and removes them.

pub(crate) mod another_network;
pub(crate) mod backlog;
pub(crate) mod invites;
pub(crate) mod new_device;
pub(crate) mod other_device;

use maud::{Markup, html};
use p2p_sync_daemon_support::address::host_port;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, device_text, escape, role, short, unaware_of_removal};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::MEMBERS;
use crate::sections::devices::{self, Standing, last_error};
use crate::sections::sharing::{self, ROLES};
use crate::state::{Now, Site, empty, group};
use crate::ui::{self, Mood};

/// What a removal does to the changes that have not reached this device.
const LATER_CHANGES: &str = "A device that has later changes from it keeps those files, and asks whether to accept them; any others are rejected.";

/// The part that the script refreshes.
pub(crate) const LIVE: &str = "/members/now";

/// Returns the member whose full id is in the query.
async fn find(site: &Site, query: &Query) -> Result<(v1::Member, v1::Device), Status> {
    let id = query.text("device");
    let mut members = group::members(site)
        .await?
        .into_iter()
        .filter(|it| it.role() != v1::Role::Unspecified);
    let found = members.find_map(|member| {
        let device = member.device.clone().filter(|device| device.id == id)?;
        Some((member, device))
    });
    found.ok_or_else(|| Status::not_found("This device is not a member of the folder."))
}

fn may_manage(own: v1::Role, member: &v1::Member) -> bool {
    !member.this_device && (own == v1::Role::Owner || (own == v1::Role::Admin && member.role() < own))
}

fn own_role(site: &Site) -> v1::Role {
    site.role()
}

pub(crate) async fn view(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let connect = html! {
        label for="address" { "Address" }
        div.acts {
            input id="address" name="address" type="text" placeholder="nas.local:22010" required autocapitalize="none";
            button.quiet { "Connect" }
        }
    };
    Ok(html! {
        (ui::heading("Devices", "The devices that sync this folder.", &html! {}))
        div.columns {
            div data-live=(visitor.at(LIVE)) { (list(site, visitor).await?) }
            div {
                @if own_role(site) >= v1::Role::Admin {
                    (invites::sections(site, visitor).await?)
                } @else {
                    section { h2 { "Invite a device" } p.faint { "Only admins and owners can invite and manage devices." } }
                }
                section {
                    h2 { "Connect to a member" }
                    p.faint { "Use this if a member is running but is not found automatically." }
                    (visitor.form("/connect", &connect))
                }
            }
        }
    })
}

pub(crate) async fn list(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let is_member = |member: &v1::Member| member.role() != v1::Role::Unspecified;
    let (mut members, former): (Vec<_>, Vec<_>) =
        group::members(site).await?.into_iter().partition(is_member);
    members.sort_by_cached_key(|it| (!it.this_device, it.device.as_ref().map(device_text)));
    let now = Now::of(site).await?;
    if now.folder().state() == v1::FolderState::Removed {
        return Ok(
            html! { section { (ui::empty("offline", "This device was removed", "To sync again, enter a new invite under Activity.")) } },
        );
    }
    let (standings, relays) = (Standing::all(&now, visitor, None), site.snapshot().relays.clone());
    Ok(html! {
        section {
            h2 { (counted(members.len() as u64, "device", "devices")) }
            table.members {
                thead { tr { th { "Device" } th { "Role" } th { "State" } th { span.unseen { "Actions" } } } }
                tbody { @for member in &members { (row(visitor, now.status.role(), member, &standings)) } }
            }
        }
        @if !relays.is_empty() {
            section { h2 { "Relays" } ul.rows { @for relay in &relays { (relay_row(relay)) } } }
        }
        @if !former.is_empty() {
            section { h2 { "Former members" } ul.rows { @for member in &former { (former_row(member)) } } }
        }
    })
}

fn row(visitor: &Visitor, own: v1::Role, member: &v1::Member, standings: &[Standing]) -> Markup {
    let device = member.device.clone().unwrap_or_default();
    let name = ROLES.iter().find(|(role, ..)| *role == member.role());
    let standing = standings.iter().find(|it| it.device.id == device.id);
    html! {
        tr {
            td { @if let Some(it) = standing { a href=(devices::url(&device)) { strong { (it.name) } } } @else { strong { (device_text(&device)) } } }
            td { (name.map_or("", |it| it.1)) @if !member.scopes.is_empty() { " in " (scopes(member).join(", ")) } }
            td {
                @if let Some(it) = standing { (ui::badge(it.mood, &it.label())) (it.details(&html! {}, visitor, MEMBERS)) }
                @else if member.this_device { (ui::badge(Mood::Idle, "This device")) }
            }
            td.right {
                @if may_manage(own, member) {
                    a.button.quiet href=(link(&visitor.at("/member"), "device", device.id.as_bytes()))
                        aria-label={ "Manage " (device_text(&device)) } { "Manage" }
                }
            }
        }
    }
}

fn former_row(member: &v1::Member) -> Markup {
    let device = member.device.clone().unwrap_or_default();
    let content = html! {
        strong { (device_text(&device)) }
        p {
            (short(&device.id)) ", no longer syncing"
            @if let Some(by) = member.removed_by.as_ref().filter(|by| by.id != device.id) { ", removed by " (device_text(by)) }
            @if !member.removal_reason.is_empty() { ": " (escape(member.removal_reason.as_bytes())) }
        }
    };
    ui::row(&ui::tile(Mood::Idle, "offline"), &content, &html! {})
}

fn relay_row(relay: &v1::Relay) -> Markup {
    let address = relay.address.parse().map(|address| host_port(&address));
    let mood = match relay.state() {
        v1::RelayState::Up => Mood::Well,
        v1::RelayState::Down => Mood::Bad,
        _ => Mood::Busy,
    };
    let content = html! {
        div.title { strong { (address.unwrap_or_default()) } (ui::badge(mood, relay.state().label())) }
        (last_error(relay.last_error.as_ref()))
    };
    ui::row(&ui::tile(mood, "link"), &content, &html! {})
}

fn scopes(member: &v1::Member) -> Vec<String> {
    member.scopes.iter().map(|path| escape(path)).collect()
}

pub(crate) async fn details(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let (member, device) = find(site, query).await?;
    let own = own_role(site);
    let address = |to| link(to, "device", device.id.as_bytes());
    let fields = html! {
        p.faint { "Device ID: " code { (device.id) } }
        p { a href=(devices::url(&device)) { "Its other folders, addresses and bandwidth limits" } }
        fieldset {
            legend { "Role" }
            @for (role, name, about) in ROLES {
                @if own == v1::Role::Owner || role < v1::Role::Admin {
                    (ui::radio("role", role.into(), role == member.role(), name, about))
                }
            }
        }
        label for="scopes" { "Limit writing to these directories (optional)" }
        textarea id="scopes" name="scopes" rows="3" aria-describedby="scopes-hint" { (scopes(&member).join("\n")) }
        p.hint id="scopes-hint" { "One per line. The device can still read the whole folder. Changes apply once it learns of them." }
        div.acts {
            button { "Save" }
            a.button.quiet href=(visitor.at(MEMBERS)) { "Cancel" }
            a.button.quiet.danger href=(visitor.at(&address("/member/remove"))) { "Remove device\u{2026}" }
        }
    };
    Ok(ui::dialog(
        &device_text(&device),
        None,
        &visitor.form(&address("/member"), &fields),
    ))
}

/// Reads the scopes of a form. A line that was left as shown keeps its bytes, which need not be printable.
fn scopes_of(form: &Query, member: &v1::Member) -> Vec<Vec<u8>> {
    let text = form.text("scopes");
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let scope = |line: &str| {
        let known = member.scopes.iter().find(|scope| escape(scope).trim() == line);
        known.cloned().unwrap_or_else(|| line.trim_matches('/').into())
    };
    lines.map(scope).collect()
}

pub(crate) async fn change_role(site: &Site, query: &Query, form: &Query) -> Result<String, Status> {
    let (member, device) = find(site, query).await?;
    let request = v1::ChangeRoleRequest {
        device: device.id.clone(),
        role: sharing::role_of(form),
        scopes: scopes_of(form, &member),
        now: false,
    };
    let changed = site.rpcs.member().change_role(request).await?.into_inner();
    let role = role(changed.role()).unwrap_or("none");
    Ok(format!("{} now has the role {role}.", device_text(&device)))
}

pub(crate) async fn removal(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let (member, device) = find(site, query).await?;
    let name = device_text(&device);
    let locks = site.rpcs.lock().list_locks(empty()).await?.into_inner();
    let is_it = |other: &v1::Device| other.id == device.id;
    let held = locks
        .locks
        .iter()
        .flat_map(|lock| &lock.holder)
        .filter(|it| is_it(it))
        .count();
    let is_voter = locks.voters.iter().flat_map(|voter| &voter.device).any(is_it);
    let fields = html! {
        ul.effects {
            li { (name) " (" (short(&device.id)) ") stops receiving updates. It keeps the files that it already has." }
            li {
                "Its changes that have reached this device are kept. " (LATER_CHANGES)
                @if !member.connected { " " strong { "It is offline, and may have changes that have not synced." } }
            }
            @if held > 0 { li { "Its " (counted(held as u64, "lock ends", "locks end")) "." } }
            @if is_voter { li { "It helps grant locks, so locking may be unavailable until another device takes over." } }
            @if let Some(warning) = unaware_of_removal(&site.peers(), std::slice::from_ref(&device)) { li { strong { (warning) "." } } }
            li { "It needs an invite to come back, and stays in any other folder that it shares." }
        }
        (invites::revoke_option("1", "this folder", &sharing::open(site).await?, true))
        (removal_controls("Remove device", &visitor.at(MEMBERS)))
    };
    let form = visitor.form(&link("/member/remove", "device", device.id.as_bytes()), &fields);
    Ok(ui::dialog(
        &format!("Remove {name} from this folder"),
        None,
        &form,
    ))
}

fn removal_controls(button: &str, back: &str) -> Markup {
    html! {
        label for="reason" { "Reason (optional, visible to all members)" }
        input id="reason" name="reason" type="text" autocomplete="off";
        (ui::confirm(button, back))
    }
}

pub(crate) async fn remove(site: &Site, query: &Query, form: &Query) -> Result<String, Status> {
    // First, so that it cannot rejoin in between. A failure must not keep the device in.
    let revoked = async {
        if form.get("revoke").is_none() {
            return Ok(());
        }
        sharing::revoke_all(site, &sharing::open(site).await?).await
    }
    .await;
    let (name, unaware) = revoke(site, query, form).await?;
    let open = revoked
        .err()
        .map(|error| format!("An invite is still open: {}", error.message()));
    let warnings: Vec<_> = unaware.into_iter().chain(open).collect();
    let notice = format!("Removed {name} from this folder.");
    Ok(if warnings.is_empty() {
        notice
    } else {
        ui::warning(&format!("{notice} {}.", warnings.join(". ")))
    })
}

/// Returns the removed device's name, and a warning about ended invites and about members that do not know yet.
async fn revoke(site: &Site, query: &Query, form: &Query) -> Result<(String, Option<String>), Status> {
    let (_, device) = find(site, query).await?;
    let request = v1::RemoveMemberRequest {
        devices: vec![device.id.clone()],
        reason: form.text("reason"),
        ..Default::default()
    };
    let mut warnings = site
        .rpcs
        .member()
        .remove_member(request)
        .await?
        .into_inner()
        .consequences;
    let name = device_text(&device);
    warnings.extend(unaware_of_removal(&site.peers(), &[device]));
    Ok((name, (!warnings.is_empty()).then(|| warnings.join(". "))))
}

pub(crate) async fn connect(site: &Site, form: &Query) -> Result<String, Status> {
    let address = form.text("address");
    let notice = format!("Connecting to {}.", escape(address.as_bytes()));
    site.rpcs
        .control()
        .connect_peer(v1::ConnectPeerRequest { address })
        .await?;
    Ok(notice)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::encoded;

    #[test]
    fn saving_a_role_keeps_scopes_that_cannot_be_typed() {
        let member = v1::Member {
            scopes: vec![b"caf\xe9".to_vec(), b"docs ".to_vec()],
            ..Default::default()
        };
        let text = format!("{}\r\n\r\n/photos/", scopes(&member).join("\r\n"));
        let form = Query::parse(format!("scopes={}", encoded(text.as_bytes())).as_bytes());
        assert_eq!(scopes_of(&form, &member), [&b"caf\xe9"[..], b"docs ", b"photos"]);
    }
}
