//! Shows whether devices on other networks can reach this one, and sets up port mapping or a relay.

use maud::{Markup, html};
use p2p_sync_proto::v1::{self, RelayState};
use tonic::Status;

use crate::auth::{Visitor, as_user};
use crate::http::{Query, Reply, page_of};
use crate::paths::{ADD_DEVICE, ANOTHER_NETWORK, DASHBOARD, DEVICE, MEMBERS};
use crate::sections::{Call, manual};
use crate::state::{Folders, List, Site};
use crate::ui::{self, Mood};

pub(crate) const LIVE: &str = "/another-network/now";
const MAP_PORT: &str = "network.map_port";
const RELAYS: &str = "network.relays";

/// Serves [`ANOTHER_NETWORK`] and [`LIVE`], for one folder or for all.
pub(crate) async fn answer(
    folders: &Folders,
    list: &List,
    only: Option<&v1::Folder>,
    call: &Call,
) -> Result<Reply, Status> {
    let chosen = only.map_or(&list.folders[..], std::slice::from_ref);
    let states = states(folders, list, chosen);
    if call.path == LIVE {
        return Ok(Reply::Raw(page_of(&states)));
    }
    let (visitor, form) = (&call.visitor, call.form.as_ref());
    let mut error = None;
    if let Some(form) = form {
        match change(folders, chosen, visitor, form).await {
            Ok(notice) => return Ok(Reply::done(visitor.at(ANOTHER_NETWORK), notice)),
            Err(status) => error = Some(status),
        }
    }
    let (settings, _) = folders.service().device_settings().await?;
    let relay = html! {
        label for="relay" { "Relay address" }
        input id="relay" name="relay" type="text" value=(form.map(|it| it.text("relay")).unwrap_or_default()) required
            placeholder="/dns4/relay.example.org/tcp/22011/p2p/12D3Koo\u{2026}" autocapitalize="none" spellcheck="false";
        button.quiet { "Use this relay" }
    };
    let content = html! {
        p { "One of the two devices must be reachable from the Internet, or have a relay. This device is:" }
        div data-live=(visitor.at(LIVE)) data-no-reload aria-live="polite" { (states) }
        h2.group { "Forward a port" }
        @if settings.get(MAP_PORT).is_some_and(|it| it == "true") {
            p {
                "Your router is being asked to forward the port. If no address appears within a minute, it does not allow that. "
                "To stop asking, see " a href=(DEVICE) { "Device settings" } "."
            }
        } @else {
            p { "Most home routers do this on request. Anyone on the Internet can then connect, but only members get files." }
            (visitor.form(ANOTHER_NETWORK, &html! { button.quiet name="map_port" value="1" { "Ask the router" } }))
        }
        h2.group { "Use a relay" }
        p {
            "A " a href=(manual::link(visitor, "network.md#running-your-own-relay")) { "relay on a server" }
            " connects devices behind any router, and cannot read their files."
        }
        (visitor.form(ANOTHER_NETWORK, &relay))
        h2.group { "Then invite the device" }
        p { "An invite contains the addresses that this device has when you create it." }
        div.acts { a.button href=(only.map_or_else(|| ADD_DEVICE.to_owned(), |_| visitor.at(MEMBERS))) { "Invite a device" } }
    };
    Ok(ui::dialog_page(
        "Connect another network",
        only.map_or(DASHBOARD, |_| MEMBERS),
        error.as_ref(),
        &content,
    ))
}

/// Each folder has its own relays.
fn states(folders: &Folders, list: &List, chosen: &[v1::Folder]) -> Markup {
    let state_of = |folder: &v1::Folder| {
        let public = folders.service().public_addresses(&folder.name).ok()?;
        Some(state(&*folders.site(&folder.name)?, &public))
    };
    html! {
        dl.facts {
            @for folder in chosen { dt { (list.label(folder)) } dd { (state_of(folder).unwrap_or_else(|| ui::badge(Mood::Busy, "Starting"))) } }
        }
    }
}

fn state(site: &Site, public: &[String]) -> Markup {
    let relays = site.snapshot().relays.clone();
    let is_relayed = site
        .status()
        .listen_addresses
        .iter()
        .any(|it| it.contains("/p2p-circuit"));
    let failures = relays
        .iter()
        .filter(|it| it.state() == RelayState::Down)
        .filter_map(|it| it.last_error.as_ref());
    html! {
        @if relays.iter().any(|it| it.state() == RelayState::Up) { (ui::badge(Mood::Well, "Reachable through a relay")) }
        @else if let Some(address) = public.first() { (ui::badge(Mood::Well, "Public address")) " " (address) ", unless a firewall blocks it" }
        @else if is_relayed { (ui::badge(Mood::Idle, "Reachable through another member")) }
        @else { (ui::badge(Mood::Look, "Not known to be reachable")) }
        @for failure in failures { p.hint { "The relay is down: " (failure.message) } }
    }
}

async fn change(
    folders: &Folders,
    chosen: &[v1::Folder],
    visitor: &Visitor,
    form: &Query,
) -> Result<String, Status> {
    let device = folders.service();
    if form.get("map_port").is_some() {
        let change = [(MAP_PORT.to_owned(), "true".to_owned())].into();
        device.edit_device(as_user(visitor, change), None).await?;
        return Ok("Asking the router.".to_owned());
    }
    let relay = Some(form.text("relay")).filter(|it| !it.is_empty());
    let relay = relay.ok_or_else(|| Status::invalid_argument("Enter the address that the relay prints."))?;
    for folder in chosen {
        let known = device.settings(&folder.name)?.remove(RELAYS).unwrap_or_default();
        if known.lines().all(|it| it != relay) {
            let change = [(RELAYS.to_owned(), format!("{known}\n{relay}"))].into();
            device
                .edit_settings(&folder.name, as_user(visitor, change), false)
                .await?;
        }
    }
    Ok("Added the relay.".to_owned())
}
