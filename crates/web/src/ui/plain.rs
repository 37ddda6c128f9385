//! Pages without navigation, which need no session.

use axum::body::Body;
use axum::http::{Response, StatusCode};
use maud::{DOCTYPE, Markup, html};

use super::icon;
use crate::http::{Refusal, page_of};

pub(crate) fn brand(device: Option<&str>) -> Markup {
    html! {
        div.brand { (icon("sync")) div { strong { "p2p-sync" } @if let Some(device) = device { span { (device) } } } }
    }
}

pub(crate) fn head(title: &str) -> Markup {
    html! {
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            meta name="color-scheme" content="light dark";
            title { (title) }
            link rel="icon" href="/icon.svg";
            link rel="stylesheet" href="/style.css";
            script src="/live.js" defer {}
        }
    }
}

/// Returns a page without navigation.
pub(crate) fn plain(title: &str, content: &Markup) -> Response<Body> {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (head(title))
            body.plain { main { (brand(None)) section { h1 { (title) } (content) } } }
        }
    };
    page_of(&page)
}

/// Returns the error page.
pub(crate) fn refusal(refusal: &Refusal) -> Response<Body> {
    let title = match refusal.status {
        // Its standard name would suggest a conflict between files.
        StatusCode::CONFLICT => "Not possible now",
        StatusCode::NOT_FOUND => "Not available",
        status => status.canonical_reason().unwrap_or("Error"),
    };
    let content = html! {
        p { (refusal.why) }
        p { a href="/" { "Go to the first page" } }
    };
    let mut response = plain(title, &content);
    *response.status_mut() = refusal.status;
    response
}
