//! Creates, lists and revokes invites.

use std::fmt::Write as _;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, device_text, role, short};
use qrcode::{Color, EcLevel, QrCode};
use tonic::Status;

use super::new_device::arrival;
use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::{ANOTHER_NETWORK, MEMBERS, SHARE};
use crate::sections::{locks, sharing};
use crate::state::Site;
use crate::time;
use crate::ui::{self, Mood, icon};

/// The lifetimes that an invite can have, in hours; the first is the default.
const LIFETIMES: [(u32, &str); 3] = [(24, "1 day"), (1, "1 hour"), (168, "1 week")];
/// Rows of light around a code, without which readers do not find it.
const EDGE: usize = 4;

/// Returns the fields for an invite's lifetime and address.
pub(super) fn options(visitor: &Visitor, entered: &Query) -> Markup {
    html! {
        label for="hours" { "Expires after" }
        select id="hours" name="hours" { @for (hours, label) in LIFETIMES { option value=(hours) selected[entered.number("hours") == hours] { (label) } } }
        details open[!entered.text("address").is_empty()] {
            summary { "The other device is on another network" }
            p { a href=(visitor.at(ANOTHER_NETWORK)) { "Check whether it can reach this device" } ", and set up port forwarding or a relay." }
            label for="public" { "Public address of this device" }
            input id="public" name="address" type="text" value=(entered.text("address")) placeholder="home.example.org:22010" autocapitalize="none";
            p.hint { "Needed only if you have forwarded a port on your router yourself." }
        }
    }
}

/// Returns the form for a new invite, and the open ones.
pub(super) async fn sections(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let open = sharing::open(site).await?;
    let default = if site.is_send_only() {
        v1::Role::Viewer
    } else {
        v1::Role::Editor
    };
    let has_vault = site.vault().await.is_some();
    let fields = html! {
        (sharing::whose(default, sharing::is_owner(site)))
        (options(visitor, &Query::default()))
        div.acts {
            button { (icon("plus")) "Create invite" }
            @if !visitor.base.is_empty() {
                a.button.quiet href=(visitor.at(SHARE)) { "Share with a known device" }
            }
        }
    };
    Ok(html! {
        section {
            h2 { "Invite a device" }
            p.faint { "An invite lets one device join this folder." }
            @if has_vault { p.faint { (p2p_sync_proto::vault::HISTORY_NOTICE) } }
            (visitor.form("/invite", &fields))
        }
        @if !open.is_empty() {
            section { h2 { "Open invites" } ul.rows { @for invite in &open { (row(visitor, invite)) } } }
        }
    })
}

fn row(visitor: &Visitor, invite: &v1::Invite) -> Markup {
    let content = html! {
        div.title {
            strong { @if let Some(to) = visitor.device.offered_to.get(&invite.key) { "Offered to " (visitor.name_of(to)) ", " (visitor.device.progress_of(&invite.key)) }
                @else { (short(&invite.key)) } }
            (ui::badge(Mood::Idle, role(invite.role()).unwrap_or("none")))
        }
        p {
            @if let Some(device) = &invite.made_by { "By " (device_text(device)) ", " }
            @match invite.expires_at {
                Some(at) => { "expires " span.nowrap { (time::local(at)) } },
                None => "never expires",
            }
            @if invite.max_uses > 1 { ", used " (invite.uses) " of " (invite.max_uses) " times" }
        }
    };
    let verb = if visitor.device.offered_to.contains_key(&invite.key) {
        "Withdraw"
    } else {
        "Revoke"
    };
    let action = link("/invite/revoke", "key", invite.key.as_bytes());
    ui::row(
        &html! {},
        &content,
        &visitor.form(&action, &html! { button.quiet { (verb) } }),
    )
}

/// Reads a form with [`sharing::whose`] and [`options`].
pub(super) fn request(form: &Query) -> v1::CreateInviteRequest {
    let chosen = LIFETIMES.iter().find(|(hours, _)| *hours == form.number("hours"));
    let (hours, _) = chosen.unwrap_or(&LIFETIMES[0]);
    v1::CreateInviteRequest {
        role: sharing::role_of(form),
        valid_for: Some(prost_types::Duration {
            seconds: i64::from(*hours) * 3_600,
            nanos: 0,
        }),
        max_uses: 1,
        extra_addresses: form
            .text("address")
            .split_whitespace()
            .map(str::to_owned)
            .collect(),
        ..Default::default()
    }
}

/// Creates an invite, and shows its ticket this once.
pub(crate) async fn create(site: &Site, visitor: &Visitor, form: &Query) -> Result<Markup, Status> {
    let invite = site
        .rpcs
        .control()
        .create_invite(request(form))
        .await?
        .into_inner();
    let dependence = locks::dependence(site).await;
    let back = html! {
        @if invite.role() != v1::Role::Viewer { (dependence) }
        (arrival::watch(std::iter::once(&*invite.key)))
        div.acts { a.button.quiet href=(visitor.at(MEMBERS)) { "Back to devices" } }
    };
    show(visitor, &invite, &back)
}

/// Shows a refused form again with what was entered, so that a second attempt grants no more than the first.
pub(crate) fn refused(site: &Site, visitor: &Visitor, form: &Query, error: &Status) -> Markup {
    let role = v1::Role::try_from(sharing::role_of(form)).unwrap_or(v1::Role::Viewer);
    let fields = html! {
        (sharing::whose(role.max(v1::Role::Viewer), sharing::is_owner(site)))
        (options(visitor, form))
        (ui::submit("Create invite", &visitor.at(MEMBERS)))
    };
    ui::dialog("Invite a device", Some(error), &visitor.form("/invite", &fields))
}

/// An invite without a short ticket gets no QR code.
pub(super) fn show(
    visitor: &Visitor,
    invite: &v1::CreateInviteResponse,
    footer: &Markup,
) -> Result<Markup, Status> {
    let until = invite.expires_at.map(time::local).unwrap_or_default();
    let content = html! {
        p {
            "It grants the role " strong { (role(invite.role()).unwrap_or("none")) } " and expires at "
            span.nowrap { (until) } ". Share it privately: anyone who has it can join. It is shown only once."
        }
        div.ticket data-reload=(visitor.at("/")) {
            @if !invite.short_ticket.is_empty() { (code(&invite.short_ticket)?) }
            div {
                label for="ticket" { "Invite" }
                textarea id="ticket" rows="8" readonly { (invite.ticket) }
                div.acts { button type="button" data-copy="ticket" hidden { (icon("copy")) span aria-live="polite" { "Copy" } } }
            }
        }
        p {
            "On the other device, choose " strong { "Join a folder" } " or " strong { "Join a device" } "," " and paste the invite."
        }
        @if invite.private_only {
            p.faint { "The invite has only private addresses. A device on another network needs " a href=(visitor.at(ANOTHER_NETWORK)) { "a forwarded port or a relay" } "." }
        }
        (footer)
    };
    Ok(ui::dialog("Single-use invite", None, &content))
}

pub(crate) async fn revoke_listed(site: &Site, visitor: &Visitor, query: &Query) -> Result<String, Status> {
    sharing::revoke(site, query.text("key")).await?;
    Ok(match visitor.device.offered_to.get(&query.text("key")) {
        Some(to) => format!("Withdrew the offer to {}.", visitor.name_of(to)),
        None => "Invite revoked.".to_owned(),
    })
}

/// Returns the checkbox that revokes a folder's open invites when a device is removed.
pub(super) fn revoke_option(value: &str, folder: &str, invites: &[v1::Invite], is_checked: bool) -> Markup {
    html! {
        @if !invites.is_empty() {
            label.check {
                input type="checkbox" name="revoke" value=(value) checked[is_checked];
                span {
                    "Revoke " (counted(invites.len() as u64, "unused invite", "unused invites")) " to " (folder)
                    span.hint { "Otherwise it can join with any that it has received." }
                }
            }
        }
    }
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
        svg.code viewBox={ "0 0 " (side) " " (side) } role="img" aria-label="The invite as a QR code" shape-rendering="crispEdges" {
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
