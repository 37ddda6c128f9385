//! Authenticates a request and routes it. Views use GET; actions are form POSTs that redirect to a view.
//!
//! | Path | Serves |
//! |---|---|
//! | `/folders`, `/folders/...` | the overview of all folders, and offers |
//! | `/this-device`, `/this-device/...` | this device's settings, and pauses of others |
//! | `/other-device`, `/other-device/...` | another device's facts and settings |
//! | `/add`, `/join` | the forms for a new folder |
//! | `/add-device` | the form that shares several folders |
//! | `/another-network` | port mapping and relays for all folders |
//! | `/folder/NAME/...` | the views of that folder |
//! | `/` | the first view of the only folder, else the overview |
//! | any other | the views of the default folder |

mod admin;
mod folder;
mod former_port;

use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::http::header::{ALLOW, CONNECTION, SET_COOKIE};
use axum::http::{self, HeaderMap, HeaderValue, Method, Response, StatusCode};
use p2p_sync_proto::v1;

use crate::auth::login::{self, LOGIN};
use crate::auth::{Server, Visitor, guard, origin};
use crate::http::config::Origin;
use crate::http::connections::Peer;
use crate::http::headers::cookie;
use crate::http::response::{Answer, header, internal, local_path, to};
use crate::http::{Query, Refusal, Reply, link, typed};
use crate::pages::files::upload;
use crate::pages::folders::{adding, bundle, directory, offers, stopped};
use crate::pages::help;
use crate::pages::members::{another_network, new_device, other_device};
use crate::pages::overview::{dashboard, pausing};
use crate::pages::settings::device::{self, service};
use crate::pages::settings::ignoring::recorded::before_sharing;
use crate::pages::settings::sync_settings;
use crate::paths::{
    ACCEPT, ADD, ADD_DEVICE, ANOTHER_NETWORK, DASHBOARD, DECLINE, DEVICE, HELP, JOIN, OTHER_DEVICE,
    PAUSE_DEVICE, RESUME_DEVICE, SHARE,
};
use crate::sections::frame::Frame;
use crate::sections::request::Transfer;
use crate::sections::{Call, Subject};
use crate::state::List;
use crate::state::folders::{self, base_of};
use crate::ui::assets::{self, ICON, SCRIPT};
use crate::ui::plain;

/// The response header with [`List::layout`].
const LAYOUT: &str = "p2p-sync-layout";

pub(crate) async fn answer(
    server: &Arc<Server>,
    peer: &Peer,
    request: http::Request<Body>,
) -> Response<Body> {
    let answer = route(server, peer, request).await;
    let mut response = answer.unwrap_or_else(|refusal| plain::refusal(&refusal));
    guard::seal(response.headers_mut());
    if peer.signed_in.is_spared() {
        response
            .headers_mut()
            .insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

async fn route(server: &Arc<Server>, peer: &Peer, request: http::Request<Body>) -> Answer {
    let (mut head, body) = request.into_parts();
    // hyper omits the body.
    let is_head = head.method == Method::HEAD;
    if is_head {
        head.method = Method::GET;
    }
    let origin = origin::of_request(server, &head.headers)?;
    let target = head.uri.path_and_query().filter(|_| head.method == Method::GET);
    let target = target.map_or("/", |target| target.as_str());
    if !peer.is_tls && server.web().is_some_and(|web| web.uses_tls()) {
        return to_https(origin, target);
    }
    let query = Query::parse(head.uri.query().unwrap_or_default().as_bytes());
    let (name, path) = folders::split(head.uri.path());
    let id = cookie(&head.headers, server.address).unwrap_or_default();
    match (&head.method, path) {
        (&Method::GET, "/style.css") => {
            let style = assets::stylesheet(&server.device.info().theme);
            return Ok(typed("text/css; charset=utf-8", style));
        }
        (&Method::GET, "/live.js") => return Ok(typed("text/javascript; charset=utf-8", SCRIPT)),
        (&Method::GET, "/icon.svg") => return Ok(typed("image/svg+xml", ICON)),
        _ if let Some(new) = server.moved_to => {
            return former_port::redirect(server.address, new, &head, &origin, target);
        }
        // Pages poll this to notice a restart. It does not keep a session alive.
        (&Method::GET, "/instance") => return Ok(typed("text/plain", server.instance.clone())),
        // The link works only once, so a link checker must not redeem it.
        (_, "/open") if is_head => return to("/"),
        (&Method::GET, "/open") => return open(server, peer, &origin, &head.headers, name, &query),
        (&Method::POST, LOGIN) => return login::submit(server, peer, &origin, &head.headers, body).await,
        _ => {}
    }
    let visitor = server.sessions().visit(id, peer.uid, Instant::now());
    let Some(visitor) = visitor else {
        return Ok(login::required(server, target));
    };
    peer.signed_in.set();
    let (body, file) = upload::split(path, &head.headers, body);
    let form = match head.method {
        Method::GET => None,
        Method::POST => {
            let form = guard::form(path, &head.headers, body, &origin, &visitor).await?;
            let client = origin::client(server, peer, &head.headers);
            tracing::info!(act = head.uri.path(), uid = peer.uid, %client, "Web UI request");
            Some(form)
        }
        _ => {
            let why = "Unsupported request method.";
            let mut response = plain::refusal(&Refusal::new(StatusCode::METHOD_NOT_ALLOWED, why));
            response.headers_mut().insert(ALLOW, header("GET, HEAD, POST")?);
            return Ok(response);
        }
    };
    match (name, path, &form) {
        (None, "/leave", Some(_)) => {
            server.sessions().leave(&visitor);
            return login::signed_out(server, &head.headers, &origin);
        }
        (None, LOGIN, None) => return to("/"),
        (None, DEVICE | service::RESTART | service::STOP, Some(_)) => peer.signed_in.spare(),
        _ => {}
    }
    let folders = server.device.folders(visitor.issuer);
    let list = folders.list().await?;
    let call = Call {
        folders,
        visitor: Visitor {
            device: Arc::clone(&list.device),
            ..visitor
        },
        settings: None,
        path: path.to_owned(),
        query,
        form,
        transfer: Transfer::new(&head.headers, file),
    };
    dispatch(server, &list, name, call).await
}

/// Answers a signed-in visitor. `name` is the folder in the URL.
async fn dispatch(server: &Arc<Server>, list: &List, name: Option<&str>, call: Call) -> Answer {
    let answer = match name {
        Some(_) => of_folder(server, list, name, call).await,
        None => of_device(server, list, call).await,
    };
    let mut response = answer.unwrap_or_else(|refusal| plain::refusal(&refusal));
    response.headers_mut().insert(LAYOUT, header(&list.layout())?);
    Ok(response)
}

/// Exchanges the link's token for a session. With `path`, it leads to that entry's history.
fn open(
    server: &Server,
    peer: &Peer,
    origin: &Origin,
    headers: &HeaderMap,
    folder: Option<&str>,
    query: &Query,
) -> Answer {
    let uid = peer.uid.ok_or_else(|| {
        let why = "Cannot identify the local user. Use a browser on this machine.";
        Refusal::new(StatusCode::FORBIDDEN, why)
    })?;
    let (mut sessions, now) = (server.sessions(), Instant::now());
    let redeemed = sessions.redeem(&query.text("token"), uid, now);
    let id = redeemed.map_err(|error| internal(&error))?;
    let id = id.ok_or_else(|| {
        let why = "This link was already used, has expired, or belongs to another user. Get a new one with: \
            syncctl open";
        Refusal::new(StatusCode::FORBIDDEN, why)
    })?;
    let current = cookie(headers, server.address).unwrap_or_default();
    let cookie = guard::set_cookie(
        server.address,
        headers,
        origin,
        sessions.prefer(current, &id, uid, now),
        None,
    );
    let view = match query.get("path") {
        None => "/".to_owned(),
        Some(path) => path
            .strip_suffix(b"/")
            .map_or_else(|| link("/file", "path", path), |dir| link("/log", "path", dir)),
    };
    let mut response = to(&(folder.map(base_of).unwrap_or_default() + &view))?;
    response.headers_mut().insert(SET_COOKIE, header(&cookie)?);
    Ok(response)
}

/// Answers a request whose path names no folder.
async fn of_device(server: &Arc<Server>, list: &List, call: Call) -> Answer {
    let Call { visitor, folders, .. } = &call;
    let question = before_sharing(folders, list, shared_by(list, None, &call), &call).await?;
    let reply = match (&*call.path, &call.form) {
        _ if let Some(question) = question => question,
        ("/", None) if !list.is_single() => dashboard::page(folders, list, visitor).await,
        (DASHBOARD, None) => dashboard::page(folders, list, visitor).await,
        (dashboard::LIVE, None) => dashboard::update(folders, list, visitor).await,
        (pausing::PAUSE_ALL, Some(form)) => pausing::set_all(folders, list, true, form).await,
        (pausing::RESUME_ALL, Some(form)) => pausing::set_all(folders, list, false, form).await,
        (PAUSE_DEVICE, Some(form)) => pausing::set_device(folders, true, form).await?,
        (RESUME_DEVICE, Some(form)) => pausing::set_device(folders, false, form).await?,
        (path, _) if path.starts_with(DEVICE) => device::answer(server, list, &call).await?,
        (path, _) if path.starts_with(OTHER_DEVICE) => other_device::answer(folders, list, &call).await?,
        (ACCEPT, None) => offers::page(list, visitor, &call.query)?,
        (ACCEPT, Some(form)) => offers::accept(folders, list, visitor, &call.query, form).await?,
        (DECLINE, None) => offers::cancellation(list, visitor, &call.query)?,
        (DECLINE, Some(_)) => offers::decline(folders, list, &call.query).await?,
        (new_device::arrival::LIVE, None) => new_device::arrival::update(folders, list, &call.query).await,
        (ANOTHER_NETWORK | another_network::LIVE, _) => {
            another_network::answer(folders, list, None, &call).await?
        }
        (ADD_DEVICE, form) => new_device::answer(folders, list, visitor, form.as_ref()).await,
        (JOIN, Some(form)) if bundle::is_in(form) => bundle::answer(folders, list, visitor, form).await,
        (path @ (ADD | JOIN), form) => adding::answer(folders, list, visitor, path, form.as_ref()).await,
        (directory::SUGGESTIONS, None) => directory::suggestions(visitor, &call.query).await?,
        (path, None) if path.starts_with(HELP) && !list.is_single() => {
            help::page(path, &call.query).ok_or_else(Refusal::not_found)?
        }
        _ => return of_folder(server, list, None, call).await,
    };
    let frame = Frame {
        server,
        folders,
        list,
        folder: list
            .folders
            .first()
            .filter(|_| list.is_single() && call.path.starts_with(DEVICE)),
        visitor,
        is_posted: call.form.is_some(),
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
    let folders = &call.folders.clone();
    let (site, is_posted) = (folders.site(&folder.name), call.form.is_some());
    let subject = Subject {
        folders,
        list,
        folder,
        visitor: &visitor,
    };
    let shared = shared_by(list, Some(folder), &call);
    let reply = match before_sharing(folders, list, shared, &call).await? {
        Some(question) => Some(question),
        None if matches!(&*call.path, ANOTHER_NETWORK | another_network::LIVE) => {
            Some(another_network::answer(folders, list, Some(folder), &call).await?)
        }
        None => sync_settings::answer(&subject, &mut call).await,
    };
    let reply = match reply {
        Some(reply) => Some(reply),
        None => subject.answer(&call.path, call.form.as_ref()).await,
    };
    let reply = match reply.or_else(|| help::page(&call.path, &call.query)) {
        Some(reply) => reply,
        None => {
            let (path, viewed) = (call.path.clone(), site.clone().filter(|_| !is_posted));
            let stand_in = || stopped::view(&*viewed?, folder, &visitor, &path);
            let answer = folder::answer(site, folder, list, call).await;
            answer.or_else(|refusal| stand_in().ok_or(refusal))?
        }
    };
    let frame = Frame {
        server,
        folders,
        list,
        folder: Some(folder),
        visitor: &visitor,
        is_posted,
    };
    respond(&frame, reply)
}

/// Returns the folders that a form would share. `current` is the folder of its URL.
fn shared_by<'a>(list: &'a List, current: Option<&v1::Folder>, call: &Call) -> Vec<&'a v1::Folder> {
    let is_shared = |folder: &&v1::Folder| match (&*call.path, &call.form) {
        ("/invite" | "/approve" | SHARE, Some(_)) => current == Some(folder),
        (ADD_DEVICE, Some(form)) => new_device::is_ticked(form, folder),
        (OTHER_DEVICE, Some(form)) => other_device::roles::gives_role(form, folder),
        _ => false,
    };
    list.folders.iter().filter(is_shared).collect()
}

fn respond(frame: &Frame<'_>, reply: Reply) -> Answer {
    match reply {
        Reply::View { title, place, view } => Ok(frame.around(&title, place, &view)),
        Reply::Raw(response) => Ok(response),
        Reply::Done { back, notice } => {
            frame.server.sessions().set_notice(frame.visitor, notice);
            to(&back)
        }
    }
}

/// Redirects a request in plain HTTP to the same port with TLS.
fn to_https(origin: Origin, target: &str) -> Answer {
    let is_https = true;
    to(&format!(
        "{}{}",
        Origin { is_https, ..origin },
        local_path(target)
    ))
}
