//! Protects the web UI against cross-site requests and content injection.
//!
//! Every action must come from one of the web UI's own forms: it needs the right `Origin` header and the session's form token.

use std::net::SocketAddr;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use super::Visitor;
use crate::http::config::Origin;
use crate::http::headers::{cookie_name, only};
use crate::http::{Query, Refusal};
use crate::paths::{EDIT_RULES, JOIN, JOIN_HERE};

/// The size limit of an ordinary form.
const MAX_FORM: usize = 16 * 1024;
/// How long a form may take to arrive.
const FORM_TIME: Duration = Duration::from_secs(30);

/// The security headers of every response. With a stricter referrer policy, browsers would not send the `Origin` of a form.
const HEADERS: [(&str, &str); 8] = [
    (
        "content-security-policy",
        "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; form-action \
         'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("x-frame-options", "DENY"),
    ("x-content-type-options", "nosniff"),
    ("cache-control", "no-store"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("x-robots-tag", "noindex"),
];
/// Fits the tickets of a few hundred folders.
const MAX_INVITES_FORM: usize = 256 * 1024;
/// Fits the largest ignore file when it is percent-encoded.
const MAX_RULES_FORM: usize = 256 * 1024;

/// Adds [`HEADERS`].
pub(crate) fn seal(headers: &mut HeaderMap) {
    for (name, value) in HEADERS {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
}

/// Refuses a request that another site made the browser send.
pub(super) fn check_origin(headers: &HeaderMap, own: &Origin) -> Result<(), Refusal> {
    if only(headers, "origin") == Some(own.to_string().as_str()) {
        Ok(())
    } else {
        Err(foreign())
    }
}

/// Reads a form's fields, within limits on size and time.
pub(super) async fn fields(body: Body) -> Result<Query, Refusal> {
    read(body, MAX_FORM).await
}

async fn read(body: Body, limit: usize) -> Result<Query, Refusal> {
    let body = tokio::time::timeout(FORM_TIME, to_bytes(body, limit)).await;
    let body =
        body.map_err(|_| Refusal::new(StatusCode::REQUEST_TIMEOUT, "The form did not arrive in time."))?;
    let body = body.map_err(|_| Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, "The form is too long."))?;
    Ok(Query::parse(&body))
}

/// Reads a form that must have been sent from this page.
pub(crate) async fn form(
    path: &str,
    headers: &HeaderMap,
    body: Body,
    own: &Origin,
    visitor: &Visitor,
) -> Result<Query, Refusal> {
    check_origin(headers, own)?;
    let limit = if path.ends_with(EDIT_RULES) {
        MAX_RULES_FORM
    } else if [JOIN, JOIN_HERE].contains(&path) {
        MAX_INVITES_FORM
    } else {
        MAX_FORM
    };
    let form = read(body, limit).await?;
    // Hashes are compared in the same time wherever they differ.
    let sent = blake3::hash(form.get("form").unwrap_or_default());
    if sent == blake3::hash(visitor.form.as_bytes()) {
        Ok(form)
    } else {
        Err(foreign())
    }
}

/// Refuses a form that was shown for another folder, which had the same URL at the time.
pub(crate) fn check_folder(form: &Query, visitor: &Visitor) -> Result<(), Refusal> {
    match form.get("folder") {
        Some(shown) if Some(shown) != visitor.folder.as_deref().map(str::as_bytes) => Err(Refusal::new(
            StatusCode::CONFLICT,
            "The folder of this page was moved or removed, so nothing was changed. Reload the page and try again.",
        )),
        _ => Ok(()),
    }
}

fn foreign() -> Refusal {
    Refusal::new(
        StatusCode::FORBIDDEN,
        "This request did not come from the web UI. Reload the page and try again.",
    )
}

/// Returns the `Set-Cookie` value for a session. Without `max_age`, the cookie ends when the browser is closed.
pub(crate) fn set_cookie(
    own: SocketAddr,
    headers: &HeaderMap,
    origin: &Origin,
    id: &str,
    max_age: Option<Duration>,
) -> String {
    let secure = if origin.is_https { "; Secure" } else { "" };
    let max_age = max_age.map(|age| format!("; Max-Age={}", age.as_secs()));
    let (name, max_age) = (cookie_name(own, headers), max_age.unwrap_or_default());
    format!("{name}={id}; Path=/; HttpOnly; SameSite=Strict{secure}{max_age}")
}
