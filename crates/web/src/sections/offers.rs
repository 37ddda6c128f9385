//! Describes the folders that other devices offer.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{device_text, escape, short};

use crate::auth::Visitor;
use crate::http::link;
use crate::paths::{ACCEPT, DECLINE};
use crate::state::{List, Now};
use crate::ui::{self, Mood};

/// The URL names the sender too, because a later offer of another device can get the same name.
pub(crate) fn address(to: &str, offer: &v1::Offer) -> String {
    let sender = offer.device.clone().unwrap_or_default();
    link(
        &link(to, "offer", offer.name.as_bytes()),
        "from",
        sender.id.as_bytes(),
    )
}

pub(crate) fn sender(offer: &v1::Offer) -> String {
    let device = offer.device.clone().unwrap_or_default();
    format!("{} ({})", device_text(&device), short(&device.id))
}

pub(crate) fn label<'a>(list: &'a List, offer: &'a v1::Offer) -> &'a str {
    let stated = list.device.offers.get(&offer.name).map(|it| it.label.trim());
    stated.filter(|label| !label.is_empty()).unwrap_or(&offer.name)
}

pub(crate) fn role<'a>(list: &'a List, offer: &v1::Offer) -> &'a str {
    list.device.offers.get(&offer.name).map_or("", |it| &it.role)
}

pub(crate) fn terms(list: &List, offer: &v1::Offer) -> Markup {
    let role = role(list, offer);
    html! { (sender(offer)) " offers this folder" @if !role.is_empty() { ", with the role " (role) } "." }
}

/// Returns an offer's row on the dashboard.
pub(crate) fn row(list: &List, visitor: &Visitor, offer: &v1::Offer) -> Markup {
    let failure = list
        .device
        .offers
        .get(&offer.name)
        .and_then(|it| it.failure.as_ref());
    let content = html! {
        strong { (escape(label(list, offer).as_bytes())) }
        p.text { (terms(list, offer)) }
        @if let Some(why) = failure { p.error { "Could not join: " (escape(why.as_bytes())) } }
    };
    let actions = html! {
        (visitor.form(&address(DECLINE, offer), &html! { button.quiet { "Decline" } }))
        a.button href=(address(ACCEPT, offer)) { "Accept\u{2026}" }
    };
    ui::row(&ui::tile(Mood::Busy, "inbox"), &content, &actions)
}

/// Describes an offer that was accepted while its sender was offline.
pub(crate) fn waiting(offer: &v1::Offer) -> Markup {
    html! {
        p { "This folder joins when " (sender(offer)) " connects, and its files are then shared." }
        div.acts {
            a.button.quiet href=(address(DECLINE, offer)) { "Cancel joining\u{2026}" }
            a.button.quiet href=(address(ACCEPT, offer)) { "Try now\u{2026}" }
        }
    }
}

/// Explains why a folder that waited for an offer's sender is still alone.
pub(crate) fn withdrawn(list: &List, folder: &v1::Folder, now: &Now) -> Markup {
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
