//! The fields for the web UI's fixed address and password.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use tonic::Status;

use crate::form_errors::{beside, invalid};
use crate::frame::{self, Reply};
use crate::query::Query;
use crate::sync_settings::{Values, is_edited, original, remembered};
use crate::ui;

pub(super) const LISTEN: &str = "web.listen";
const SUGGESTED: &str = "0.0.0.0:22080";

/// The key, label and hint of each list for a reverse proxy.
pub(super) const PROXY: [(&str, &str, &str); 2] = [
    (
        "web.public_urls",
        "Public addresses",
        "What browsers enter, such as https://sync.example.org. Separate several with commas.",
    ),
    (
        "web.trusted_proxies",
        "Trusted proxies",
        "Their IP addresses or ranges, so that sign-in limits apply to each visitor behind them.",
    ),
];

fn proxy_fields(values: &Values, entered: Option<&Query>) -> Markup {
    let current = |key| values.get(key).map_or("", String::as_str);
    let is_used = |key| !current(key).is_empty() || entered.is_some_and(|form| is_edited(form, key));
    html! {
        details open[PROXY.iter().any(|(key, ..)| is_used(*key))] {
            summary { "Behind a DNS name or a reverse proxy" }
            @for (key, label, hint) in PROXY {
                @let (value, hidden) = remembered(key, current(key), entered);
                (hidden)
                label for=(key) { (label) }
                input id=(key) name=(key) type="text" value=(value) autocomplete="off" autocapitalize="none";
                (beside(key, entered))
                p.hint { (hint) }
            }
        }
    }
}

pub(super) fn section(values: &Values, access: &v1::WebAccess, entered: Option<&Query>) -> Markup {
    let (is_on, address) = match entered {
        Some(form) => (form.get("enabled").is_some(), form.text(LISTEN)),
        None if access.listen.is_empty() => (false, SUGGESTED.to_owned()),
        None => (true, access.listen.clone()),
    };
    let fields = html! {
        (remembered(LISTEN, &access.listen, entered).1)
        label.check { input type="checkbox" name="enabled" value="1" checked[is_on]; "Allow signing in with a password" }
        label for=(LISTEN) { "Address" }
        input id=(LISTEN) name=(LISTEN) type="text" value=(address) required autocomplete="off";
        (beside(LISTEN, entered))
        p.hint { code { "0.0.0.0" } " means every network of this device, and " code { "127.0.0.1" } " only the device itself." }
        @for (name, label) in [("password", "New password"), ("again", "Repeat the password")] {
            label for=(name) { (label) }
            input id=(name) name=(name) type="password" minlength="8" autocomplete="new-password"
                placeholder=[access.has_password.then_some("Unchanged")];
            (beside(name, entered))
        }
        p.hint { "At least 8 characters. It gives full access to your files. A change signs out all remote browsers." }
    };
    html! {
        p.faint { "Use this web UI from a phone or another computer." }
        (addresses(access))
        (fields)
        (proxy_fields(values, entered))
    }
}

fn addresses(access: &v1::WebAccess) -> Markup {
    html! {
        @if !access.problem.is_empty() { (ui::notice(&ui::warning(&access.problem))) }
        @if access.listening { ul.effects { @for url in &access.urls { li { a href=(url) { (url) } } } } }
        @if access.self_signed {
            p.hint { "Browsers warn about the self-signed certificate. Its SHA-256 fingerprint is " code { (access.fingerprint) } }
        }
    }
}

/// Returns the address, empty for off, and the password, each if it was changed.
pub(super) fn edited(form: &Query) -> Result<(Option<String>, Option<String>), Status> {
    if form.get("password") != form.get("again") {
        return Err(invalid("again", "The two passwords differ."));
    }
    let password = form
        .get("password")
        .filter(|it| !it.is_empty())
        .map(|it| String::from_utf8_lossy(it).into_owned());
    let listen = form.get("enabled").map(|_| form.text(LISTEN)).unwrap_or_default();
    if password.is_some() && listen.is_empty() {
        return Err(invalid(
            "password",
            "Tick \"Allow signing in with a password\" to use this password.",
        ));
    }
    Ok((
        (listen != form.text(&original(LISTEN))).then_some(listen),
        password,
    ))
}

/// Returns the last page of a session whose server was replaced.
pub(super) fn signed_out(access: &v1::WebAccess, notice: &str) -> Reply {
    let content = html! {
        (ui::notice(notice))
        @if access.listening { p { "Sign in again:" } }
        @else { p { "Remote access is off. On the device, use the application menu or " code { "syncctl open" } "." } }
        (addresses(access))
    };
    Reply::Raw(frame::plain("Signed out", &content))
}
