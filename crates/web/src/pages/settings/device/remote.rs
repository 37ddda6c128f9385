//! The fields for the web UI's fixed address and password.

use std::num::NonZeroU16;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use tonic::Status;

use crate::http::{Query, Reply};
use crate::pages::settings::sync_settings::Values;
use crate::ui::{self, beside, invalid, is_edited, original, plain, remembered};

pub(super) const LISTEN: &str = "web.listen";
const SUGGESTED_PORT: &str = "22080";
/// The field that says from where a password is accepted. Empty is nowhere, and [`CUSTOM`] is the address in [`LISTEN`].
const REACH: &str = "enabled";
const CUSTOM: &str = "1";
/// The value, host and label of each usual choice. Its port is in the field `VALUE.port`.
const USUAL: [(&str, &str, &str); 2] = [
    ("local", "127.0.0.1", "With a password, on this computer only"),
    (
        "everywhere",
        "0.0.0.0",
        "With a password, also from a phone or another computer",
    ),
];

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

fn port_field(choice: &str) -> String {
    format!("{choice}.port")
}

/// Returns the fields that show an address, which is empty for off.
fn of_address(listen: &str) -> Query {
    let (host, port) = listen.rsplit_once(':').unwrap_or(("", SUGGESTED_PORT));
    let usual = USUAL.iter().find(|(_, usual, _)| *usual == host);
    let reach = usual.map_or(if listen.is_empty() { "" } else { CUSTOM }, |it| it.0);
    let form = Query::default().with(REACH, reach).with(LISTEN, listen);
    USUAL
        .iter()
        .fold(form, |form, it| form.with(&port_field(it.0), port))
}

fn to_address(form: &Query) -> Result<String, Status> {
    let reach = form.text(REACH);
    if let Some((choice, host, _)) = USUAL.iter().find(|it| it.0 == reach) {
        let field = port_field(choice);
        let port = form.text(&field).parse::<NonZeroU16>();
        let port = port.map_err(|_| invalid(&field, "Enter a port from 1 to 65535, such as 22080."))?;
        return Ok(format!("{host}:{port}"));
    }
    match form.text(LISTEN) {
        _ if reach.is_empty() => Ok(String::new()),
        address if address.is_empty() => Err(invalid(LISTEN, "Enter an address, such as 192.168.1.5:22080.")),
        address => Ok(address),
    }
}

fn reach_fields(form: &Query) -> Markup {
    let radio = |value: &str, label: &str| {
        html! { label.check { input type="radio" name=(REACH) value=(value) checked[form.text(REACH) == value]; (label) } }
    };
    let field = |name: &str, label: &str| {
        html! {
            div.chosen {
                label for=(name) { (label) }
                input id=(name) name=(name) type="text" value=(form.text(name)) autocomplete="off";
                (beside(name, Some(form)))
            }
        }
    };
    html! {
        fieldset {
            legend { "Signing in" }
            (radio("", "Only through the application menu or syncctl open"))
            @for (value, _, label) in USUAL { (radio(value, label)) (field(&port_field(value), "Port")) }
            (radio(CUSTOM, "With a password, at one address of this computer"))
            (field(LISTEN, "Address and port"))
        }
    }
}

pub(super) fn section(values: &Values, access: &v1::WebAccess, entered: Option<&Query>) -> Markup {
    let fields = html! {
        (remembered(LISTEN, &access.listen, entered).1)
        (reach_fields(entered.unwrap_or(&of_address(&access.listen))))
        @for (name, label) in [("password", "New password"), ("again", "Repeat the password")] {
            label for=(name) { (label) }
            input id=(name) name=(name) type="password" minlength="8" autocomplete="new-password"
                placeholder=[access.has_password.then_some("Unchanged")];
            (beside(name, entered))
        }
        p.hint { "At least 8 characters. It gives full access to your files. A change signs out the browsers at that address." }
    };
    html! {
        p.faint { "The application menu always signs you in. A password also gives this web UI an address that you can bookmark." }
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
    let listen = to_address(form)?;
    if password.is_some() && listen.is_empty() {
        return Err(invalid(
            "password",
            "Choose one of the options \"With a password\" to use this password.",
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
        @else { p { "Signing in with a password is off. On the device, use the application menu or " code { "syncctl open" } "." } }
        (addresses(access))
    };
    Reply::Raw(plain::plain("Signed out", &content))
}
