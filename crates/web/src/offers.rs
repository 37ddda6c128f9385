//! Accepts and declines the folders that other devices offer, with the calls of `syncctl folder accept`.

use axum::http::StatusCode;
use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape, short};
use tonic::{Request, Status};

use super::adding;
use super::dashboard::DASHBOARD;
use super::folders::{Folders, List};
use super::frame::Reply;
use super::guard::Refusal;
use super::query::{Query, link};
use super::sessions::Visitor;

use super::ui::{self, Mood};

pub(super) const ACCEPT: &str = "/folders/accept";
pub(super) const DECLINE: &str = "/folders/decline";

/// The URL names the sender too, because a later offer of another device can get the same name.
fn address(to: &str, offer: &v1::Offer) -> String {
    let sender = offer.device.clone().unwrap_or_default();
    link(
        &link(to, "offer", offer.name.as_bytes()),
        "from",
        sender.id.as_bytes(),
    )
}

fn find<'a>(list: &'a List, query: &Query) -> Result<&'a v1::Offer, Refusal> {
    let (name, from) = (query.text("offer"), query.text("from"));
    let mut offers = list.offers.iter();
    let found =
        offers.find(|offer| offer.name == name && offer.device.iter().any(|sender| sender.id == from));
    let why = "This offer was already accepted or declined, was withdrawn, or has expired.";
    found.ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, why))
}

fn sender(offer: &v1::Offer) -> String {
    let device = offer.device.clone().unwrap_or_default();
    format!("{} ({})", device_text(&device), short(&device.id))
}

fn label<'a>(list: &'a List, offer: &'a v1::Offer) -> &'a str {
    let stated = list.device.offers.get(&offer.name).map(|it| it.label.trim());
    stated.filter(|label| !label.is_empty()).unwrap_or(&offer.name)
}

fn role<'a>(list: &'a List, offer: &v1::Offer) -> &'a str {
    list.device.offers.get(&offer.name).map_or("", |it| &it.role)
}

fn terms(list: &List, offer: &v1::Offer) -> Markup {
    let role = role(list, offer);
    html! { (sender(offer)) " offers this folder" @if !role.is_empty() { ", with the role " (role) } "." }
}

/// Returns an offer's row on the dashboard.
pub(super) fn row(list: &List, visitor: &Visitor, offer: &v1::Offer) -> Markup {
    let failure = list
        .device
        .offers
        .get(&offer.name)
        .and_then(|it| it.failure.as_ref());
    let content = html! {
        strong { (escape(label(list, offer).as_bytes())) }
        p.text { (terms(list, offer)) }
        @if let Some(why) = failure { p.error { "Could not join: " (ui::message(&escape(why.as_bytes()))) } }
    };
    let actions = html! {
        (visitor.form(&address(DECLINE, offer), &html! { button.quiet { "Decline" } }))
        a.button href=(address(ACCEPT, offer)) { "Accept\u{2026}" }
    };
    ui::row(&ui::tile(Mood::Busy, "inbox"), &content, &actions)
}

/// Describes an offer that was accepted while its sender was offline.
pub(super) fn waiting(offer: &v1::Offer) -> Markup {
    html! {
        p { "This folder joins when " (sender(offer)) " connects, and its files are then shared." }
        div.acts {
            a.button.quiet href=(address(DECLINE, offer)) { "Cancel joining\u{2026}" }
            a.button.quiet href=(address(ACCEPT, offer)) { "Try now\u{2026}" }
        }
    }
}

pub(super) fn cancellation(list: &List, visitor: &Visitor, query: &Query) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    let fields = html! {
        ul.effects {
            li { "The offer is declined. To join later, ask " (sender(offer)) " for a new one." }
            li { "The folder and its files stay on this device, and are not shared. You can remove it in its Settings." }
        }
        div.acts { button.danger { "Decline the offer" } a.button.quiet href=(DASHBOARD) { "Keep waiting" } }
    };
    let title = format!("Cancel joining {}", escape(label(list, offer).as_bytes()));
    Ok(Reply::view(
        &title,
        DASHBOARD,
        ui::dialog(&title, None, &visitor.form(&address(DECLINE, offer), &fields)),
    ))
}

/// Explains why a folder that waited for an offer's sender is still alone.
pub(super) fn withdrawn(list: &List, folder: &v1::Folder, now: &super::now::Now) -> Markup {
    let sender = list
        .device
        .withdrawn
        .get(&folder.name)
        .filter(|_| now.progress.elsewhere() == v1::Elsewhere::Alone);
    let text = |name: &String| {
        format!(
            "{} withdrew the offer before this folder could join. Ask for a new one, or remove the folder.",
            escape(name.as_bytes())
        )
    };
    html! { @if let Some(name) = sender { p.notice.look { (text(name)) } } }
}

pub(super) fn page(list: &List, visitor: &Visitor, query: &Query) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    let label = label(list, offer);
    let entered = match list.accepted_in(offer) {
        Some(folder) => Query::default()
            .with("path", &String::from_utf8_lossy(&folder.path))
            .with("mode", &folder.mode.to_string()),
        None => Query::default().with("name", if list.has_label(label) { "" } else { label }),
    };
    Ok(form_view(list, offer, visitor, &entered, None))
}

/// No directory is suggested: the sender chooses the offer's name, and could pick that of a private directory.
fn form_view(
    list: &List,
    offer: &v1::Offer,
    visitor: &Visitor,
    entered: &Query,
    error: Option<&Status>,
) -> Reply {
    let fields = html! {
        p { (terms(list, offer)) }
        input type="hidden" name="offered" value=(role(list, offer));
        @if list.accepted_in(offer).is_some() {
            @for name in ["path", "mode"] { input type="hidden" name=(name) value=(entered.text(name)); }
            p { "You have accepted it. If that device is on but shows as offline, try its addresses directly. This can take a minute." }
            (ui::submit("Try now", DASHBOARD))
        } @else {
            (adding::fields(entered, true))
            (ui::submit("Accept", DASHBOARD))
        }
    };
    let form = visitor.form(&address(ACCEPT, offer), &fields);
    let view = ui::dialog(
        &format!("Accept {}", escape(label(list, offer).as_bytes())),
        error,
        &form,
    );
    Reply::view("Accept a folder", DASHBOARD, view)
}

pub(super) async fn accept(
    folders: &Folders,
    list: &List,
    visitor: &Visitor,
    query: &Query,
    form: &Query,
) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    if form
        .get("offered")
        .is_some_and(|shown| shown != role(list, offer).as_bytes())
    {
        let error = Status::aborted("The offered role has changed. Check it, and accept again.");
        return Ok(form_view(list, offer, visitor, form, Some(&error)));
    }
    let current = async || {
        let request = Request::new(v1::GetOfferRequest {
            name: offer.name.clone(),
        });
        Ok::<_, Status>(folders.service()?.get_offer(request).await?.into_inner().ticket)
    };
    let ticket = current().await?;
    let added = adding::add(folders, list, visitor, form, Some(ticket.clone())).await;
    if added
        .as_ref()
        .is_err_and(|error| error.message().contains("was revoked"))
    {
        // A new offer may have replaced it meanwhile.
        if current().await.is_ok_and(|now| now == ticket) {
            decline(folders, list, query).await?;
        }
        return Ok(Reply::Done {
            back: DASHBOARD.to_owned(),
            notice: ui::warning(&format!("{} has withdrawn this offer.", sender(offer))),
        });
    }
    let now = folders.list().await?;
    if matches!(added, Ok(Reply::Done { .. }))
        && list.accepted_in(offer).is_none()
        && now.accepted_in(offer).is_some()
    {
        return Ok(Reply::Done {
            back: DASHBOARD.to_owned(),
            notice: format!("Accepted. Sync starts when {} connects.", sender(offer)),
        });
    }
    Ok(added.unwrap_or_else(|error| form_view(list, offer, visitor, form, Some(&error))))
}

pub(super) async fn decline(folders: &Folders, list: &List, query: &Query) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    let (name, notice) = (
        offer.name.clone(),
        format!("Declined {}.", escape(label(list, offer).as_bytes())),
    );
    let request = Request::new(v1::DeclineOfferRequest { name });
    folders.service()?.decline_offer(request).await?;
    let back = DASHBOARD.to_owned();
    Ok(Reply::Done { back, notice })
}
