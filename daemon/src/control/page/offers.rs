//! Accepts and declines the folders that other devices offer, with the calls of `syncctl folder accept`.

use std::sync::Arc;

use axum::http::StatusCode;
use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::control_service_server::ControlService as _;
use p2p_sync_proto::words::{device_text, escape, short};
use tonic::{Request, Status};

use super::dashboard::{DASHBOARD, MODES};
use super::folders::{Folders, List, base_of};
use super::frame::Reply;
use super::guard::Refusal;
use super::query::{Query, link};
use super::sessions::Visitor;
use crate::control::Reach;
use crate::control::caller::Caller;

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

/// Returns an offer's line in the overview.
pub(super) fn item(visitor: &Visitor, offer: &v1::Offer) -> Markup {
    html! {
        li.item {
            div { strong { (offer.name) } p { (sender(offer)) " offers this folder." } }
            div.acts {
                a.button href=(address(ACCEPT, offer)) { "Accept\u{2026}" }
                (visitor.form(&address(DECLINE, offer), &html! { button.quiet { "Decline" } }))
            }
        }
    }
}

pub(super) fn page(list: &List, visitor: &Visitor, query: &Query) -> Result<Reply, Refusal> {
    Ok(form_view(find(list, query)?, visitor, &Query::default(), None))
}

/// No directory is suggested: the sender chooses the offer's name, and could pick that of a private directory.
fn form_view(offer: &v1::Offer, visitor: &Visitor, entered: &Query, error: Option<&Status>) -> Reply {
    let fields = html! {
        label for="path" { "Directory on this device (absolute path)" }
        input id="path" name="path" type="text" value=(entered.text("path")) required autocomplete="off" spellcheck="false";
        p.faint { "It is created if it is missing. Files that are already in it are shared with the folder's members." }
        label for="name" { "Name (optional)" }
        input id="name" name="name" type="text" value=(entered.text("name")) autocomplete="off" spellcheck="false";
        label for="mode" { "Mode" }
        select id="mode" name="mode" {
            @for (mode, label) in MODES {
                option value=(i32::from(mode)) selected[i32::from(mode) == mode_of(entered)] { (label) }
            }
        }
        button { "Accept" }
    };
    let view = html! {
        @if let Some(error) = error {
            div.notice role="alert" { @for line in error.message().lines() { p { (escape(line.as_bytes())) } } }
        }
        section {
            h1 { "Accept " (offer.name) }
            p { "Offered by " (sender(offer)) "." }
            (visitor.form(&address(ACCEPT, offer), &fields))
        }
    };
    Reply::view("Accept a folder", DASHBOARD, view)
}

fn mode_of(form: &Query) -> i32 {
    i32::try_from(form.number("mode")).unwrap_or(i32::MAX)
}

pub(super) async fn accept(
    folders: &Folders,
    list: &List,
    visitor: &Visitor,
    query: &Query,
    form: &Query,
) -> Result<Reply, Refusal> {
    let offer = find(list, query)?;
    let mut request = Request::new(v1::AddFolderRequest {
        path: form.get("path").unwrap_or_default().trim_ascii().to_vec(),
        name: form.text("name"),
        mode: mode_of(form),
        ticket: String::new(),
        for_join: true,
    });
    // `AddFolder` checks the user whose link opened this session.
    request.extensions_mut().insert(Caller {
        uid: visitor.issuer,
        pid: None,
        reach: Reach::Everything,
    });
    // In a task, so that a closed tab does not leave a folder that was added but never joined.
    let joined = tokio::spawn(add_and_join(folders.clone(), offer.name.clone(), request)).await;
    Ok(
        match joined.map_err(|error| Status::internal(error.to_string()))? {
            Ok(folder) => Reply::Done {
                back: format!("{}/", base_of(&folder.name)),
                notice: format!("Syncing {} as {}.", escape(&folder.path), folder.name),
            },
            Err(error) => form_view(offer, visitor, form, Some(&error)),
        },
    )
}

/// Removes the folder again if it cannot join.
async fn add_and_join(
    folders: Folders,
    offer: String,
    mut request: Request<v1::AddFolderRequest>,
) -> Result<v1::Folder, Status> {
    let service = folders.service()?;
    let offer = service
        .get_offer(Request::new(v1::GetOfferRequest { name: offer }))
        .await?;
    let ticket = offer.into_inner().ticket;
    request.get_mut().ticket.clone_from(&ticket);
    let folder = service
        .add_folder(request)
        .await?
        .into_inner()
        .folder
        .unwrap_or_default();
    if let Err(error) = join(&folders, &folder.name, ticket).await {
        let request = v1::RemoveFolderRequest { name: folder.name };
        service.remove_folder(Request::new(request)).await?;
        return Err(error);
    }
    Ok(folder)
}

async fn join(folders: &Folders, name: &str, ticket: String) -> Result<(), Status> {
    let slow = || Status::unavailable(format!("The folder {name} did not start in time; try again"));
    let site = folders.site(name).ok_or_else(slow)?;
    let request = Request::new(v1::JoinRequest {
        ticket,
        ..v1::JoinRequest::default()
    });
    let own = Arc::clone(&site);
    site.run(async move { own.rpcs.join(request).await.map(drop) })
        .await?
}

pub(super) async fn decline(folders: &Folders, list: &List, query: &Query) -> Result<Reply, Refusal> {
    let name = find(list, query)?.name.clone();
    let notice = format!("Declined {name}.");
    let request = Request::new(v1::DeclineOfferRequest { name });
    folders.service()?.decline_offer(request).await?;
    let back = DASHBOARD.to_owned();
    Ok(Reply::Done { back, notice })
}
