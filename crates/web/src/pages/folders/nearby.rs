//! Joins a device on the local network by a six-digit code, as `syncctl join lan:NAME` does.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, short};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::JOIN_HERE;
use crate::state::pairing::Stage;
use crate::state::{Folders, Site, empty};
use crate::ui::{self, Mood};

pub(crate) const PAIRING: &str = "/pairing";
pub(crate) const LIVE: &str = "/pairing/now";
pub(crate) const TITLE: &str = "Waiting for approval";
/// The field with the chosen device: its id, a space and its label.
pub(super) const CHOSEN: &str = "nearby";
/// The field that asks for a search instead of a join.
pub(super) const SEARCH: &str = "search";

/// Returns the id of the chosen device.
pub(super) fn chosen(form: &Query) -> Option<String> {
    form.text(CHOSEN).split_whitespace().next().map(str::to_owned)
}

/// Returns the form that starts a search. It is separate, so that Enter in the other form joins.
pub(super) fn search_form(visitor: &Visitor, action: &str) -> Markup {
    let fields = html! {
        p { "If the other device is on this network, you need no invite." }
        div.acts { button.quiet name=(SEARCH) value="1" { "Find nearby devices" } }
    };
    visitor.form(action, &fields)
}

/// Returns the values of [`CHOSEN`] for the devices that `folder` finds, which takes a few seconds.
pub(super) async fn search(folders: &Folders, folder: Option<&v1::Folder>) -> Result<Vec<String>, Status> {
    let folder = folder
        .ok_or_else(|| Status::unavailable("Searching needs a running folder. Use an invite instead."))?;
    let found = folders.call(&folder.name, |site| async move {
        site.rpcs.control().list_lan(empty()).await
    });
    let devices = found
        .await?
        .into_inner()
        .devices
        .into_iter()
        .filter_map(|it| it.device);
    let values: Vec<_> = devices
        .map(|it| format!("{} {}", it.id, device_text(&it)))
        .collect();
    if values.is_empty() {
        return Err(Status::not_found(
            "Found no device on this network. Check that it is on, or use an invite.",
        ));
    }
    Ok(values)
}

pub(super) fn choice(values: &[String]) -> Markup {
    html! {
        fieldset {
            legend { "Nearby device" }
            @for value in values {
                @let (id, name) = value.split_once(' ').unwrap_or((value, ""));
                label.check {
                    input type="radio" name=(CHOSEN) value=(value) required checked[values.len() == 1];
                    span { (name) " " span.hint { "ID " (short(id)) } }
                }
            }
            p.hint { "You join its default folder. It can then share its other folders with this device." }
        }
    }
}

pub(crate) fn view(site: &Site, visitor: &Visitor) -> Markup {
    ui::dialog(
        "Join a nearby device",
        None,
        &html! { div data-live=(visitor.at(LIVE)) aria-live="polite" { (stage(site, visitor)) } },
    )
}

pub(crate) fn stage(site: &Site, visitor: &Visitor) -> Markup {
    let again = html! { div.acts { a.button href=(visitor.at(JOIN_HERE)) { "Try again" } a.button.quiet href=(visitor.at("/")) { "Back" } } };
    html! {
        @match site.shared.pairing.stage() {
            Some(Stage::Waiting(step)) => {
                @let step = *step;
                @let asked = step.asked.and_then(|it| it.device).unwrap_or_default();
                p { "On " strong { (device_text(&asked)) } ", open " strong { "Activity" } " and enter this code:" }
                p.digits { (step.code) }
                p { (ui::badge(Mood::Busy, TITLE)) " This device's ID is " (short(&step.device.unwrap_or_default().id)) "." }
                (visitor.form(PAIRING, &html! { button.quiet { "Cancel" } }))
            }
            Some(Stage::Joined) => {
                (ui::notice("This device has joined."))
                div.acts { a.button href=(visitor.at("/")) { "Open the folder" } }
            }
            Some(Stage::Failed(error)) => { (ui::notice(&ui::failure(&error))) (again) }
            None => { p { "No request from the web UI is waiting." } (again) }
        }
    }
}

pub(crate) fn cancel(site: &Site) -> String {
    match site.shared.pairing.cancel() {
        true => "Cancelled the request.".to_owned(),
        false => ui::warning("The request had already ended."),
    }
}
