//! Request routing. Views use GET; actions are form POSTs that redirect to a view.

use std::time::Instant;

use axum::body::Body;
use axum::http::header::{LOCATION, SET_COOKIE};
use axum::http::{self, HeaderValue, Method, Response, StatusCode};
use maud::html;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::control_service_server::ControlService as _;
use p2p_sync_proto::words::escape;
use tonic::Request;

use super::frame::{self, typed};
use super::guard::{self, Refusal};
use super::now::Now;
use super::query::{Query, link};
use super::sessions::Visitor;
use super::{Site, conflicts, differences, files, log, members, parts, questions};

const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = include_str!("live.js");
const ICON: &str = include_str!("icon.svg");

/// Where questions are asked.
const QUESTIONS: &str = "/questions";

type Answer = Result<Response<Body>, Refusal>;

/// Answers a request of a user of this machine; `None`: nobody knows whose it is.
pub(super) async fn answer(site: &Site, uid: Option<u32>, request: http::Request<Body>) -> Response<Body> {
    let answer = route(site, uid, request).await;
    let mut response = answer.unwrap_or_else(|refusal| frame::refusal(&refusal));
    guard::seal(response.headers_mut());
    response
}

async fn route(site: &Site, uid: Option<u32>, request: http::Request<Body>) -> Answer {
    let (head, body) = request.into_parts();
    guard::check_host(&head.headers, site.address)?;
    let query = Query::parse(head.uri.query().unwrap_or_default().as_bytes());
    let uid = uid.ok_or_else(|| {
        let why = "Cannot identify the local user. Use a browser on this machine.";
        Refusal::new(StatusCode::FORBIDDEN, why)
    })?;
    let path = head.uri.path();
    match (&head.method, path) {
        (&Method::GET, "/style.css") => return Ok(typed("text/css; charset=utf-8", STYLE)),
        (&Method::GET, "/live.js") => return Ok(typed("text/javascript; charset=utf-8", SCRIPT)),
        (&Method::GET, "/icon.svg") => return Ok(typed("image/svg+xml", ICON)),
        (&Method::GET, "/open") => return open(site, uid, &query),
        _ => {}
    }
    let id = guard::cookie(&head.headers, site.address).unwrap_or_default();
    let visitor = site.sessions().visit(id, uid, Instant::now());
    let visitor = visitor.ok_or_else(|| {
        let why = "You are not signed in, or your session has expired. To sign in, run: syncctl open";
        Refusal::new(StatusCode::UNAUTHORIZED, why)
    })?;
    match head.method {
        Method::GET => look(site, &visitor, path, &query).await,
        Method::POST => {
            let form = guard::form(&head.headers, body, site.address, &visitor).await?;
            act(site, &visitor, path, &query, &form).await
        }
        _ => Err(Refusal::new(
            StatusCode::METHOD_NOT_ALLOWED,
            "Unsupported request method.",
        )),
    }
}

/// Exchanges the address's secret for a session.
fn open(site: &Site, uid: u32, query: &Query) -> Answer {
    let redeemed = site.sessions().redeem(&query.text("token"), uid, Instant::now());
    let id = redeemed.map_err(|error| internal(&error))?;
    let id = id.ok_or_else(|| {
        let why = "This link was already used, has expired, or belongs to another user. Get a new one with: \
            syncctl open";
        Refusal::new(StatusCode::FORBIDDEN, why)
    })?;
    let cookie = format!(
        "{}={id}; Path=/; HttpOnly; SameSite=Strict",
        guard::cookie_name(site.address)
    );
    let mut response = to("/")?;
    response.headers_mut().insert(SET_COOKIE, header(&cookie)?);
    Ok(response)
}

async fn look(site: &Site, visitor: &Visitor, path: &str, query: &Query) -> Answer {
    let (title, place, view) = match path {
        "/" => {
            let now = Now::of(site).await?;
            let view = html! { div data-live="/now" { (now.view(visitor)) } };
            (now.title(), path, view)
        }
        "/now" => return Ok(frame::page_of(&Now::of(site).await?.view(visitor))),
        "/files" => (
            "Files".to_owned(),
            path,
            files::directory(site, visitor, query).await?,
        ),
        "/file" => {
            let view = files::history(site, visitor, query).await?;
            ("Versions".to_owned(), "/files", view)
        }
        "/compare" => {
            let view = differences::view(site, query).await?;
            ("Differences".to_owned(), "/files", view)
        }
        "/download" => return files::download(site, query).await,
        "/questions" => ("Pending".to_owned(), path, questions::view(site, visitor).await?),
        "/members" => ("Members".to_owned(), path, members::view(site, visitor).await?),
        "/log" => ("Log".to_owned(), path, log::view(site, query).await?),
        _ => return Err(none()),
    };
    Ok(frame::around(site, visitor, &title, place, &view))
}

async fn act(site: &Site, visitor: &Visitor, path: &str, query: &Query, form: &Query) -> Answer {
    tracing::info!(act = path, uid = visitor.uid, "Web UI request");
    let (back, said) = match path {
        "/leave" => {
            site.sessions().leave(visitor);
            let content = html! { p { "To sign in again, run: " code { "syncctl open" } } };
            return Ok(frame::plain("Signed out", &content));
        }
        "/invite" => {
            let view = members::invite(site, form).await?;
            return Ok(frame::around(site, visitor, "Ticket", "/members", &view));
        }
        "/resume" => {
            let resumed = site.rpcs.resume(Request::new(v1::ResumeRequest {})).await;
            ("/".to_owned(), resumed.map(|_| "Sync resumed.".to_owned()))
        }
        "/restore" => {
            let file = query.get("path").unwrap_or_default();
            (link("/file", "path", file), files::restore(site, query).await)
        }
        "/unmerge" => super::merges::undo(site, query).await,
        "/take-in" => (parts::back(query), parts::take_in(site, query).await),
        "/leave-out" => (parts::back(query), parts::leave_out(site, query).await),
        "/approve" => (QUESTIONS.to_owned(), questions::approve(site, form).await),
        "/refuse" => (QUESTIONS.to_owned(), questions::refuse(site, form).await),
        "/deletions" => (QUESTIONS.to_owned(), questions::confirm(site, form).await),
        "/mass" => (QUESTIONS.to_owned(), questions::review(site, form).await),
        "/conflict" => (QUESTIONS.to_owned(), conflicts::settle(site, form).await),
        "/held" => (QUESTIONS.to_owned(), questions::choose(site, form).await),
        _ => return Err(none()),
    };
    // What cannot be done is said where it was asked for.
    let said = said.unwrap_or_else(|status| escape(status.message().as_bytes()));
    site.sessions().tell(visitor, said);
    to(&back)
}

fn none() -> Refusal {
    Refusal::new(StatusCode::NOT_FOUND, "Page not found.")
}

/// Leads on to a view, which the browser then asks for with a GET.
fn to(view: &str) -> Answer {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SEE_OTHER;
    response.headers_mut().insert(LOCATION, header(view)?);
    Ok(response)
}

fn header(text: &str) -> Result<HeaderValue, Refusal> {
    HeaderValue::from_str(text).map_err(|error| internal(&error))
}

fn internal(error: &dyn std::error::Error) -> Refusal {
    Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}
