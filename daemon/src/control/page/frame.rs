//! The layout shared by all views.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, Response};
use maud::{DOCTYPE, Markup, html};
use p2p_sync_proto::words::escape;

use super::guard::Refusal;
use super::sessions::Visitor;
use super::{Site, questions};

/// The views that can be reached from everywhere.
const VIEWS: [(&str, &str); 5] = [
    ("/", "Overview"),
    ("/files", "Files"),
    (QUESTIONS, "Pending"),
    ("/members", "Members"),
    ("/log", "Log"),
];
/// The one with a number beside its name.
const QUESTIONS: &str = "/questions";

/// Returns a whole page with a view in it, which is, or belongs to, the one at `place`.
pub(super) fn around(
    site: &Site,
    visitor: &Visitor,
    title: &str,
    place: &str,
    view: &Markup,
) -> Response<Body> {
    let device = escape(site.rpcs.backend.status.borrow().name.as_bytes());
    let notice = site.sessions().told(visitor);
    let questions = questions::count(site);
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (head(&format!("{title} \u{b7} {device}")))
            body {
                a.skip href="#main" { "Skip to content" }
                header {
                    p.device { (device) }
                    nav aria-label="Views" {
                        @for (to, name) in VIEWS {
                            a href=(to) aria-current=[(to == place).then_some("page")] {
                                (name)
                                @if to == QUESTIONS && questions > 0 { " " span.count { (questions) } }
                            }
                        }
                    }
                    (visitor.form("/leave", &html! { button.quiet { "Sign out" } }))
                }
                main id="main" {
                    @if let Some(notice) = notice { p.notice role="status" { (notice) } }
                    (view)
                }
            }
        }
    };
    page_of(&page)
}

impl Visitor {
    /// Returns a form that this visitor may send.
    pub(super) fn form(&self, action: &str, fields: &Markup) -> Markup {
        html! {
            form method="post" action=(action) {
                input type="hidden" name="form" value=(self.form);
                (fields)
            }
        }
    }
}

fn head(title: &str) -> Markup {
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

/// Returns a page without views, for whoever has no session, too.
pub(super) fn plain(title: &str, content: &Markup) -> Response<Body> {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            (head(title))
            body { main { h1 { (title) } (content) } }
        }
    };
    page_of(&page)
}

/// Returns why there is no answer.
pub(super) fn refusal(refusal: &Refusal) -> Response<Body> {
    let title = refusal.status.canonical_reason().unwrap_or("Error");
    let content = html! {
        p { (refusal.why) }
        p { a href="/" { "Go to the overview" } }
    };
    let mut response = plain(title, &content);
    *response.status_mut() = refusal.status;
    response
}

/// Returns an answer of a type.
pub(super) fn typed(kind: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    let kind = HeaderValue::from_static(kind);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

pub(super) fn page_of(page: &Markup) -> Response<Body> {
    typed("text/html; charset=utf-8", page.0.clone())
}
