//! Accepts and declines the folders that other devices offer, with the calls of `syncctl folder accept`.

use axum::http::StatusCode;
use maud::html;
use p2p_sync_daemon_api::status::Cause;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;
use tonic::Status;

use super::{adding, existing};
use crate::auth::Visitor;
use crate::http::{Query, Refusal, Reply};
use crate::paths::{ACCEPT, DASHBOARD, DECLINE};
use crate::sections::offers;
use crate::state::{Folders, List};
use crate::ui;

fn find<'a>(list: &'a List, query: &Query) -> Result<&'a v1::Offer, Refusal> {
    let (name, from) = (query.text("offer"), query.text("from"));
    let mut offers = list.offers.iter();
    let found =
        offers.find(|offer| offer.name == name && offer.device.iter().any(|sender| sender.id == from));
    let why = "This offer was already accepted or declined, was withdrawn, or has expired.";
    found.ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, why))
}

pub(crate) fn cancellation(list: &List, visitor: &Visitor, query: &Query) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    let fields = html! {
        ul.effects {
            li { "The offer is declined. To join later, ask " (offers::sender(offer)) " for a new one." }
            li { "The folder and its files stay on this device, and are not shared. You can remove it in its Settings." }
        }
        div.acts { button.danger { "Decline the offer" } a.button.quiet href=(DASHBOARD) { "Keep waiting" } }
    };
    let title = format!("Cancel joining {}", escape(offers::label(list, offer).as_bytes()));
    Ok(ui::dialog_page(
        &title,
        DASHBOARD,
        None,
        &visitor.form(&offers::address(DECLINE, offer), &fields),
    ))
}

pub(crate) fn page(list: &List, visitor: &Visitor, query: &Query) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    let label = offers::label(list, offer);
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
        p { (offers::terms(list, offer)) }
        input type="hidden" name="offered" value=(offers::role(list, offer));
        @if list.accepted_in(offer).is_some() {
            @for name in ["path", "mode"] { input type="hidden" name=(name) value=(entered.text(name)); }
            input type="hidden" name=(existing::CONSENT) value=(entered.text("path"));
            p { "You have accepted it. If that device is on but shows as offline, try its addresses directly. This can take a minute." }
            (ui::submit("Try now", DASHBOARD))
        } @else {
            (adding::fields(entered, true))
            (ui::submit("Accept", DASHBOARD))
        }
    };
    let form = visitor.form(&offers::address(ACCEPT, offer), &fields);
    let view = ui::dialog(
        &format!("Accept {}", escape(offers::label(list, offer).as_bytes())),
        error,
        &form,
    );
    Reply::view("Accept a folder", DASHBOARD, view)
}

pub(crate) async fn accept(
    folders: &Folders,
    list: &List,
    visitor: &Visitor,
    query: &Query,
    form: &Query,
) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    if form
        .get("offered")
        .is_some_and(|shown| shown != offers::role(list, offer).as_bytes())
    {
        let error = Status::aborted("The offered role has changed. Check it, and accept again.");
        return Ok(form_view(list, offer, visitor, form, Some(&error)));
    }
    let current = async || {
        let request = v1::GetOfferRequest {
            name: offer.name.clone(),
        };
        Ok::<_, Status>(
            folders
                .rpcs
                .folder()
                .get_offer(request)
                .await?
                .into_inner()
                .ticket,
        )
    };
    let ticket = current().await?;
    let added = adding::add(folders, list, visitor, form, Some(ticket.clone())).await;
    if added.as_ref().is_err_and(|error| Cause::BadInvite.is_in(error)) {
        // A new offer may have replaced it meanwhile.
        if current().await.is_ok_and(|now| now == ticket) {
            decline(folders, list, query).await?;
        }
        return Ok(Reply::done(
            DASHBOARD,
            ui::warning(&format!("{} has withdrawn this offer.", offers::sender(offer))),
        ));
    }
    let now = folders.list().await?;
    if matches!(added, Ok(Reply::Done { .. }))
        && list.accepted_in(offer).is_none()
        && now.accepted_in(offer).is_some()
    {
        return Ok(Reply::done(
            DASHBOARD,
            format!("Accepted. Sync starts when {} connects.", offers::sender(offer)),
        ));
    }
    Ok(added.unwrap_or_else(|error| form_view(list, offer, visitor, form, Some(&error))))
}

pub(crate) async fn decline(folders: &Folders, list: &List, query: &Query) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    let (name, notice) = (
        offer.name.clone(),
        format!("Declined {}.", escape(offers::label(list, offer).as_bytes())),
    );
    let request = v1::DeclineOfferRequest { name };
    folders.rpcs.folder().decline_offer(request).await?;
    let back = DASHBOARD.to_owned();
    Ok(Reply::Done { back, notice })
}
