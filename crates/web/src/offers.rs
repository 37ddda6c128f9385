//! Accepts and declines the folders that other devices offer, with the calls of `syncctl folder accept`.

use axum::http::StatusCode;
use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, short};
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
    let why = "This offer was already accepted or declined, or has expired.";
    found.ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, why))
}

fn sender(offer: &v1::Offer) -> String {
    let device = offer.device.clone().unwrap_or_default();
    format!("{} ({})", device_text(&device), short(&device.id))
}

/// Returns an offer's row on the dashboard.
pub(super) fn row(visitor: &Visitor, offer: &v1::Offer) -> Markup {
    let content = html! { strong { (offer.name) } p.text { (sender(offer)) " offers this folder." } };
    let actions = html! {
        (visitor.form(&address(DECLINE, offer), &html! { button.quiet { "Decline" } }))
        a.button href=(address(ACCEPT, offer)) { "Accept\u{2026}" }
    };
    ui::row(&ui::tile(Mood::Busy, "inbox"), &content, &actions)
}

pub(super) fn page(list: &List, visitor: &Visitor, query: &Query) -> Result<Reply, Refusal> {
    Ok(form_view(find(list, query)?, visitor, &Query::default(), None))
}

/// No directory is suggested: the sender chooses the offer's name, and could pick that of a private directory.
fn form_view(offer: &v1::Offer, visitor: &Visitor, entered: &Query, error: Option<&Status>) -> Reply {
    let fields = html! {
        p { "Offered by " (sender(offer)) "." }
        (adding::fields(entered, true))
        (ui::submit("Accept", DASHBOARD))
    };
    let form = visitor.form(&address(ACCEPT, offer), &fields);
    let view = ui::dialog(&format!("Accept {}", offer.name), error, &form);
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
    let current = async || {
        let request = Request::new(v1::GetOfferRequest {
            name: offer.name.clone(),
        });
        Ok::<_, Status>(folders.service()?.get_offer(request).await?.into_inner().ticket)
    };
    let ticket = current().await?;
    let added = adding::add(folders, list, visitor, form, Some(ticket.clone())).await;
    // A new offer may have replaced it meanwhile.
    if added
        .as_ref()
        .is_err_and(|error| error.message().contains("was revoked"))
        && current().await? == ticket
    {
        decline(folders, list, query).await?;
        return Ok(Reply::Done {
            back: DASHBOARD.to_owned(),
            notice: ui::warning(&format!("{} has withdrawn this offer.", sender(offer))),
        });
    }
    Ok(added.unwrap_or_else(|error| form_view(offer, visitor, form, Some(&error))))
}

pub(super) async fn decline(folders: &Folders, list: &List, query: &Query) -> Result<Reply, Refusal> {
    let name = find(list, query)?.name.clone();
    let notice = format!("Declined {name}.");
    let request = Request::new(v1::DeclineOfferRequest { name });
    folders.service()?.decline_offer(request).await?;
    let back = DASHBOARD.to_owned();
    Ok(Reply::Done { back, notice })
}
