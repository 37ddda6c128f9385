//! Authenticates a request and routes it. Views use GET; actions are form POSTs that redirect to a view.
//!
//! | Path | Serves |
//! |---|---|
//! | `/folders`, `/folders/...` | the overview of all folders, and offers |
//! | `/folder/NAME/...` | the views of that folder |
//! | `/` | the first view of the only folder, else the overview |
//! | any other | the views of the default folder |

use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::http::header::{LOCATION, SET_COOKIE};
use axum::http::{self, HeaderValue, Method, Response, StatusCode};
use maud::html;

use super::dashboard::{self, DASHBOARD};
use super::files::{Transfer, upload};
use super::folders::{self, List, base_of};
use super::frame::{self, Frame, Reply, typed};
use super::guard::{self, Refusal};
use super::query::Query;
use super::sessions::Visitor;
use super::{Server, offers, views};

const STYLE: &str = concat!(include_str!("style.css"), include_str!("files.css"));
const SCRIPT: &str = concat!(include_str!("live.js"), include_str!("files.js"));
const ICON: &str = include_str!("icon.svg");

/// The response header with [`List::layout`].
const LAYOUT: &str = "p2p-sync-layout";

type Answer = Result<Response<Body>, Refusal>;

/// A request of a signed-in visitor.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) visitor: Visitor,
    /// Without the folder's prefix.
    pub(super) path: String,
    pub(super) query: Query,
    /// The verified form of a POST.
    pub(super) form: Option<Query>,
    pub(super) transfer: Transfer,
}

/// Answers a request of a user of this machine; `None`: nobody knows whose it is.
pub(super) async fn answer(
    server: &Arc<Server>,
    uid: Option<u32>,
    request: http::Request<Body>,
) -> Response<Body> {
    let answer = route(server, uid, request).await;
    let mut response = answer.unwrap_or_else(|refusal| frame::refusal(&refusal));
    guard::seal(response.headers_mut());
    response
}

async fn route(server: &Arc<Server>, uid: Option<u32>, request: http::Request<Body>) -> Answer {
    let (head, body) = request.into_parts();
    guard::check_host(&head.headers, server.address)?;
    let query = Query::parse(head.uri.query().unwrap_or_default().as_bytes());
    let uid = uid.ok_or_else(|| {
        let why = "Cannot identify the local user. Use a browser on this machine.";
        Refusal::new(StatusCode::FORBIDDEN, why)
    })?;
    let (name, path) = folders::split(head.uri.path());
    let id = guard::cookie(&head.headers, server.address).unwrap_or_default();
    match (&head.method, path) {
        (&Method::GET, "/style.css") => return Ok(typed("text/css; charset=utf-8", STYLE)),
        (&Method::GET, "/live.js") => return Ok(typed("text/javascript; charset=utf-8", SCRIPT)),
        (&Method::GET, "/icon.svg") => return Ok(typed("image/svg+xml", ICON)),
        (&Method::GET, "/open") => return open(server, uid, id, name, &query),
        _ => {}
    }
    let visitor = server.sessions().visit(id, uid, Instant::now());
    let visitor = visitor.ok_or_else(|| {
        let why = "You are not signed in, or your session has expired. To sign in, run: syncctl open";
        Refusal::new(StatusCode::UNAUTHORIZED, why)
    })?;
    let (body, file) = upload::split(path, &head.headers, body);
    let form = match head.method {
        Method::GET => None,
        Method::POST => {
            let form = guard::form(&head.headers, body, server.address, &visitor).await?;
            tracing::info!(act = head.uri.path(), uid, "Web UI request");
            Some(form)
        }
        _ => {
            let why = "Unsupported request method.";
            return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, why));
        }
    };
    let call = Call {
        visitor,
        path: path.to_owned(),
        query,
        form,
        transfer: Transfer::new(&head.headers, file),
    };
    let list = server.folders.list().await?;
    let answer = match name {
        Some(_) => of_folder(server, &list, name, call).await,
        None => of_device(server, &list, call).await,
    };
    let mut response = answer.unwrap_or_else(|refusal| frame::refusal(&refusal));
    response.headers_mut().insert(LAYOUT, header(&list.layout())?);
    Ok(response)
}

/// Exchanges the link's token for a session. `current` is the browser's cookie.
fn open(server: &Server, uid: u32, current: &str, folder: Option<&str>, query: &Query) -> Answer {
    let (mut sessions, now) = (server.sessions(), Instant::now());
    let redeemed = sessions.redeem(&query.text("token"), uid, now);
    let id = redeemed.map_err(|error| internal(&error))?;
    let id = id.ok_or_else(|| {
        let why = "This link was already used, has expired, or belongs to another user. Get a new one with: \
            syncctl open";
        Refusal::new(StatusCode::FORBIDDEN, why)
    })?;
    let cookie = format!(
        "{}={}; Path=/; HttpOnly; SameSite=Strict",
        guard::cookie_name(server.address),
        sessions.prefer(current, &id, uid, now)
    );
    let mut response = to(&format!("{}/", folder.map(base_of).unwrap_or_default()))?;
    response.headers_mut().insert(SET_COOKIE, header(&cookie)?);
    Ok(response)
}

/// Answers a request whose path names no folder.
async fn of_device(server: &Arc<Server>, list: &List, call: Call) -> Answer {
    let visitor = &call.visitor;
    let reply = match (&*call.path, &call.form) {
        ("/leave", Some(_)) => {
            server.sessions().leave(visitor);
            let content = html! { p { "To sign in again, run: " code { "syncctl open" } } };
            return Ok(frame::plain("Signed out", &content));
        }
        ("/", None) if !list.is_single() => dashboard::page(&server.folders, list, visitor).await,
        (DASHBOARD, None) => dashboard::page(&server.folders, list, visitor).await,
        (dashboard::LIVE, None) => dashboard::update(&server.folders, list, visitor).await,
        (offers::ACCEPT, None) => offers::page(list, visitor, &call.query)?,
        (offers::ACCEPT, Some(form)) => {
            offers::accept(&server.folders, list, visitor, &call.query, form).await?
        }
        (offers::DECLINE, Some(_)) => offers::decline(&server.folders, list, &call.query).await?,
        _ => return of_folder(server, list, None, call).await,
    };
    let frame = Frame {
        server,
        list,
        folder: None,
        visitor,
    };
    respond(&frame, reply)
}

async fn of_folder(server: &Server, list: &List, name: Option<&str>, mut call: Call) -> Answer {
    let default = || list.folders.iter().find(|folder| folder.is_default);
    let folder = match name {
        Some(name) => list.find(name)?,
        None => default().ok_or_else(Refusal::not_found)?,
    };
    let base = match name {
        Some(_) => base_of(&folder.name),
        None => list.base(folder),
    };
    let visitor = call.visitor.in_folder(base, folder);
    if let Some(form) = &call.form {
        guard::check_folder(form, &visitor)?;
    }
    call.visitor = visitor.clone();
    let site = server.folders.site(&folder.name);
    let reply = views::answer(site, &folder.name, list.is_single(), call).await?;
    let frame = Frame {
        server,
        list,
        folder: Some(folder),
        visitor: &visitor,
    };
    respond(&frame, reply)
}

fn respond(frame: &Frame<'_>, reply: Reply) -> Answer {
    match reply {
        Reply::View { title, place, view } => Ok(frame.around(&title, place, &view)),
        Reply::Raw(response) => Ok(response),
        Reply::Done { back, notice } => {
            frame.server.sessions().tell(frame.visitor, notice);
            to(&back)
        }
    }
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
