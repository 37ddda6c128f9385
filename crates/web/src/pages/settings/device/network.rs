//! The fields for the port, local discovery and port mapping.

use std::collections::BTreeMap;

use maud::{Markup, html};
use p2p_sync_proto::v1;

use crate::http::Query;
use crate::sections::facts;
use crate::ui::forms::{self, original};

const PORT: &str = "network.port";
/// Each switch's key, label and hint.
const SWITCHES: [(&str, &str, &str); 2] = [
    (
        "network.mdns",
        "Find devices on the local network",
        "Others on the network can see this device. Only members get its files.",
    ),
    (
        "network.map_port",
        "Ask the router to forward the port",
        "Members on the Internet can then connect directly (UPnP, PCP or NAT-PMP).",
    ),
];

pub(super) fn section(
    values: &BTreeMap<String, String>,
    status: Option<&v1::Status>,
    entered: Option<&Query>,
) -> Markup {
    let value = |key: &str| values.get(key).map_or("", String::as_str);
    let field = |name: &str, key: &str| entered.map_or_else(|| value(key).to_owned(), |form| form.text(name));
    let (shown, before) = (|key| field(key, key), |key| field(&original(key), key));
    html! {
        @if let Some(addresses) = status.and_then(facts::listen_addresses) { p.faint { "Listening on " (addresses) } }
        input type="hidden" name=(original(PORT)) value=(before(PORT));
        label for=(PORT) { "Port" }
        input id=(PORT) name=(PORT) type="number" min="1" max="65535" value=(shown(PORT)) placeholder="Default";
        (forms::beside(PORT, entered))
        p.hint { "Leave it empty for the configured port, normally 22010. After a change, update your firewall and router rules." }
        @for (key, label, hint) in SWITCHES {
            input type="hidden" name=(original(key)) value=(before(key));
            label.check { input type="checkbox" name=(key) value="true" checked[shown(key) == "true"]; (label) }
            p.hint { (hint) }
        }
    }
}

pub(super) fn edited(form: &Query) -> BTreeMap<String, String> {
    let mut changes = BTreeMap::new();
    if form.text(PORT) != form.text(&original(PORT)) {
        changes.insert(PORT.to_owned(), form.text(PORT));
    }
    let is_on = |field: &str| form.text(field) == "true";
    for (key, ..) in SWITCHES
        .into_iter()
        .filter(|(key, ..)| is_on(key) != is_on(&original(key)))
    {
        changes.insert(key.to_owned(), is_on(key).to_string());
    }
    changes
}
