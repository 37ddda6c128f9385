//! Redirects from a port that the temporary server had before the daemon restarted.

use std::net::SocketAddr;

use axum::body::Body;
use axum::http::header::{HOST, SET_COOKIE};
use axum::http::request::Parts;
use axum::http::{Method, Response, StatusCode};
use maud::html;

use crate::auth::guard;
use crate::http::Refusal;
use crate::http::config::Origin;
use crate::http::headers::{cookie, only};
use crate::http::response::{header, local_path, to};
use crate::ui::plain;

/// Answers a request to a former port. It grants nothing: the new server checks the cookie and the local user.
pub(super) fn redirect(
    old: SocketAddr,
    new: SocketAddr,
    head: &Parts,
    origin: &Origin,
    target: &str,
) -> Result<Response<Body>, Refusal> {
    if head.method != Method::GET {
        let page = only(&head.headers, "referer").and_then(|url| url.strip_prefix(&origin.to_string()));
        let content = html! {
            p { "p2p-sync has restarted since that page was loaded, so your last action was not carried out." }
            p { a.button href=(local_path(page.unwrap_or_default())) { "Go back and try again" } }
        };
        let mut response = plain::plain("Nothing was changed", &content);
        *response.status_mut() = StatusCode::CONFLICT;
        return Ok(response);
    }
    let mut response = to(&format!("http://{new}{}", local_path(target)))?;
    // Cookies are named after their port, but sent to all. One that the browser has for the new port may be a newer session.
    let mut moved = head.headers.clone();
    moved.insert(HOST, header(&new.to_string())?);
    if let (Some(id), None) = (cookie(&head.headers, old), cookie(&moved, new)) {
        let copy = guard::set_cookie(new, &moved, origin, id, None);
        response.headers_mut().insert(SET_COOKIE, header(&copy)?);
    }
    Ok(response)
}
