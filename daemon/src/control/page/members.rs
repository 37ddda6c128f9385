//! The members view, including invites.

use std::fmt::Write as _;
use std::time::Duration;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::control_service_server::ControlService as _;
use p2p_sync_proto::v1::member_service_server::MemberService as _;
use p2p_sync_proto::words::{counted, device_text, escape, role, short, way};
use qrcode::{Color, EcLevel, QrCode};
use tonic::{Request, Status};

use super::query::Query;
use super::sessions::Visitor;
use super::{Site, questions, time};
use crate::network::host_port;

/// How long an invite of this page is good.
const INVITE_LIFE: Duration = Duration::from_secs(24 * 3_600);
/// Rows of light around a code, without which readers do not find it.
const EDGE: usize = 4;

/// Returns the view.
pub(super) async fn view(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let request = Request::new(v1::ListMembersRequest {});
    let members = site.rpcs.list_members(request).await?.into_inner().members;
    let (members, former): (Vec<_>, Vec<_>) = members
        .into_iter()
        .partition(|member| member.role() != v1::Role::Unspecified);
    let connections = site.rpcs.peer_list();
    Ok(html! {
        section {
            h1 { (counted(members.len() as u64, "device", "devices")) }
            ul.devices { @for member in &members { (line(member, &connections.peers)) } }
        }
        @if !connections.relays.is_empty() {
            section {
                h2 { "Relays" }
                ul.devices { @for relay in &connections.relays { (relay_line(relay)) } }
            }
        }
        section {
            h2 { "Invite a device" }
            p { "An invite lets one device join and expires after 24 hours." }
            (visitor.form("/invite", &html! { (questions::roles("role")) button { "Create invite" } }))
        }
        @if !former.is_empty() {
            section {
                h2 { "Former members" }
                ul.devices { @for member in &former { (line(member, &[])) } }
            }
        }
    })
}

fn relay_line(relay: &v1::Relay) -> Markup {
    let address = relay.address.parse().map(|address| host_port(&address));
    html! {
        li {
            strong { (address.unwrap_or_default()) }
            span.way { (relay.state().label()) }
            (last_error(relay.last_error.as_ref()))
        }
    }
}

fn last_error(error: Option<&v1::ConnectionError>) -> Markup {
    html! { @if let Some(error) = error { p { "Last error: " (escape(error.message.as_bytes())) } } }
}

fn line(member: &v1::Member, peers: &[v1::Peer]) -> Markup {
    let device = member.device.clone().unwrap_or_default();
    let peer = peers
        .iter()
        .find(|peer| peer.device.as_ref().is_some_and(|other| other.id == device.id));
    let health = peer.and_then(|peer| peer.health.clone()).unwrap_or_default();
    let standing = match (member.this_device, member.connected) {
        (true, _) => "this device",
        _ if role(member.role()).is_none() => "no longer syncing",
        (_, true) => "connected",
        _ => "offline",
    };
    let removed = member.removed_by.as_ref().map(device_text);
    html! {
        li {
            strong { (device_text(&device)) }
            span.way { (role(member.role()).unwrap_or("not a member")) }
            p {
                (short(&device.id)) ", " (standing)
                @if let Some(peer) = peer.filter(|peer| peer.state() == v1::PeerState::Connected) {
                    " " (way(peer, peers))
                } @else if let Some(seen) = health.last_seen {
                    ", last seen " (time::local(seen))
                }
                @if let Some(backlog) = health.backlog() { ", " (backlog) }
                @if !member.scopes.is_empty() {
                    ", can write to " (member.scopes.iter().map(|path| escape(path)).collect::<Vec<_>>().join(", "))
                }
                @if let Some(by) = removed {
                    ", removed by " (by)
                    @if !member.removal_reason.is_empty() { ": " (escape(member.removal_reason.as_bytes())) }
                }
            }
            (last_error(health.last_error.as_ref()))
        }
    }
}

/// Makes an invite, and shows its ticket this once.
pub(super) async fn invite(site: &Site, visitor: &Visitor, form: &Query) -> Result<Markup, Status> {
    let request = v1::CreateInviteRequest {
        role: i32::try_from(form.number("role")).unwrap_or_default(),
        valid_for: prost_types::Duration::try_from(INVITE_LIFE).ok(),
        max_uses: 1,
        ..Default::default()
    };
    let invite = site.rpcs.create_invite(Request::new(request)).await?.into_inner();
    let until = invite.expires_at.map(time::local).unwrap_or_default();
    Ok(html! {
        section {
            h1 { "Single-use invite" }
            p {
                "This ticket grants the role " (role(invite.role()).unwrap_or("none")) " and expires at " (until)
                ". Share it privately: anyone who has it can join. It is shown only once."
            }
            @if invite.private_only {
                p { "It has only private addresses. A device on another network needs a forwarded port or a relay." }
            }
            (code(&invite.short_ticket)?)
            p { "Or run on the other device:" }
            pre tabindex="0" { "syncctl join " (invite.ticket) }
            p { a href=(visitor.at("/members")) { "Back to members" } }
        }
    })
}

/// Returns a text as a QR code. Capital letters take little more than half of the room, and a ticket may have them.
fn code(text: &str) -> Result<Markup, Status> {
    let code = QrCode::with_error_correction_level(text.to_ascii_uppercase(), EcLevel::L)
        .map_err(|error| Status::internal(format!("Cannot make a QR code: {error}")))?;
    let width = code.width();
    let mut dark = String::new();
    for (at, colour) in code.to_colors().into_iter().enumerate() {
        if colour == Color::Dark {
            let _ = write!(dark, "M{} {}h1v1h-1z", at % width + EDGE, at / width + EDGE);
        }
    }
    let side = width + 2 * EDGE;
    Ok(html! {
        svg.code viewBox={ "0 0 " (side) " " (side) } role="img" aria-label="The ticket as a QR code" shape-rendering="crispEdges" {
            path fill="#fff" d={ "M0 0h" (side) "v" (side) "h-" (side) "z" } {}
            path fill="#000" d=(dark) {}
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_has_its_corners_within_a_light_edge() {
        let code = code("p2ps1abc").unwrap().0;
        assert!(code.contains(r#"viewBox="0 0 29 29""#), "{code}");
        assert!(
            code.contains("M4 4h1v1h-1z") && code.contains("M24 4h1v1h-1z"),
            "{code}"
        );
        assert!(!code.contains("M3 ") && !code.contains("M25 "), "{code}");
    }
}
