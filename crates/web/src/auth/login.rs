//! Signing in with the password. A request without a session gets the form in place of its page, and returns there afterwards.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::header::{RETRY_AFTER, SET_COOKIE};
use axum::http::{HeaderMap, Response, StatusCode};
use maud::html;
use p2p_sync_daemon_api::caller::RESTRICTED_SESSION;
use tokio::sync::Semaphore;

use super::password::Password;
use super::sessions::{Kind, REMEMBERED};
use super::throttle::Throttle;
use super::{Server, guard, origin};
use crate::http::Refusal;
use crate::http::config::Origin;
use crate::http::connections::Peer;
use crate::http::response::{self, header, internal, to};
use crate::state::locked;
use crate::ui::plain;

pub(crate) const LOGIN: &str = "/login";

#[derive(Debug)]
pub(crate) struct Login {
    password: Password,
    throttle: Mutex<Throttle>,
    /// One hash at a time bounds the memory and the CPU time that strangers can use.
    hashing: Arc<Semaphore>,
}

impl Login {
    pub(crate) fn new(password: Password) -> Self {
        Self {
            password,
            throttle: Mutex::default(),
            hashing: Arc::new(Semaphore::new(1)),
        }
    }

    async fn verify(&self, attempt: Vec<u8>) -> Result<bool, Refusal> {
        let permit = Arc::clone(&self.hashing).acquire_owned().await;
        let (permit, password) = (permit.map_err(|error| internal(&error))?, self.password.clone());
        // The thread holds the permit, because it continues if the client hangs up.
        let hashed = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            password.matches(&attempt)
        });
        hashed.await.map_err(|error| internal(&error))
    }
}

/// Returns the answer to a request without a session. `next` is the page to show after signing in.
pub(crate) fn required(server: &Server, next: &str) -> Response<Body> {
    let mut why =
        "You are not signed in, or your session has expired. To sign in, choose p2p-sync in the application menu, or run: syncctl open".to_owned();
    match &server.fixed {
        Some(fixed) if fixed.login.is_some() => return page(StatusCode::UNAUTHORIZED, next, None),
        Some(_) => why += ". To sign in with a password instead, set one: syncctl web password",
        None => {}
    }
    plain::refusal(&Refusal::new(StatusCode::UNAUTHORIZED, why))
}

/// Checks the submitted password and starts a session.
pub(crate) async fn submit(
    server: &Server,
    peer: &Peer,
    origin: &Origin,
    headers: &HeaderMap,
    body: Body,
) -> Result<Response<Body>, Refusal> {
    let fixed = server.fixed.as_ref();
    let Some((web, login)) = fixed.and_then(|fixed| Some((&fixed.web, fixed.login.as_ref()?))) else {
        return Ok(required(server, "/"));
    };
    guard::check_origin(headers, origin).map_err(|refusal| {
        let advice = "Behind a reverse proxy, add the address in your browser to [web] public_urls.";
        Refusal::new(refusal.status, format!("{} {advice}", refusal.why))
    })?;
    let form = guard::fields(body).await?;
    let (client, next) = (origin::client(server, peer, headers), form.text("next"));
    let admitted = locked(&login.throttle).admit(client, Instant::now());
    if let Err(wait) = admitted {
        return Ok(throttled(&next, wait));
    }
    if !login
        .verify(form.get("password").unwrap_or_default().to_vec())
        .await?
    {
        tracing::warn!(%client, "Wrong password for the web UI");
        return Ok(page(StatusCode::UNAUTHORIZED, &next, Some("Wrong password.")));
    }
    locked(&login.throttle).succeeded(client);
    tracing::info!(%client, "Signed in to the web UI");
    let issuer = if web.add_folders {
        p2p_sync_platform::users::user_id()
    } else {
        RESTRICTED_SESSION
    };
    let (kind, max_age) = match form.get("remember") {
        Some(_) => (Kind::Remembered, Some(REMEMBERED)),
        None => (Kind::Password, None),
    };
    let id = server.sessions().start(kind, peer.uid, issuer, Instant::now());
    let id = id.map_err(|error| internal(&error))?;
    let cookie = guard::set_cookie(server.address, headers, origin, &id, max_age);
    let mut response = to(response::local_path(&next))?;
    response.headers_mut().insert(SET_COOKIE, header(&cookie)?);
    Ok(response)
}

/// Returns the page after a sign-out, which also removes the cookie.
pub(crate) fn signed_out(
    server: &Server,
    headers: &HeaderMap,
    origin: &Origin,
) -> Result<Response<Body>, Refusal> {
    let mut response = if server.fixed.as_ref().is_some_and(|fixed| fixed.login.is_some()) {
        to(LOGIN)?
    } else {
        plain::plain(
            "Signed out",
            &html! { p { "To sign in again, choose p2p-sync in the application menu, or run:  " code { "syncctl open" } } },
        )
    };
    let cookie = guard::set_cookie(server.address, headers, origin, "", Some(Duration::ZERO));
    response.headers_mut().insert(SET_COOKIE, header(&cookie)?);
    Ok(response)
}

fn throttled(next: &str, wait: Duration) -> Response<Body> {
    let seconds = wait.as_secs() + 1;
    let time = match seconds {
        ..120 => format!("{} seconds", seconds.max(2)),
        _ => format!("{} minutes", seconds.div_ceil(60)),
    };
    let why = format!("Too many sign-in attempts. Try again in {time}.");
    let mut response = page(StatusCode::TOO_MANY_REQUESTS, next, Some(&why));
    response.headers_mut().insert(RETRY_AFTER, seconds.into());
    response
}

/// The page names neither the device nor a folder.
fn page(status: StatusCode, next: &str, error: Option<&str>) -> Response<Body> {
    let content = html! {
        @if let Some(error) = error { div.notice.bad role="alert" { p { (error) } } }
        form method="post" action=(LOGIN) {
            input type="hidden" name="next" value=(response::local_path(next));
            label for="password" { "Password" }
            input id="password" name="password" type="password" autocomplete="current-password" required autofocus;
            label.check { input type="checkbox" name="remember"; " Keep me signed in for 30 days" }
            button { "Sign in" }
        }
        details { summary { "Forgot the password?" } p { "Set a new one on the device: " code { "syncctl web password" } } }
    };
    let mut response = plain::plain("Sign in", &content);
    *response.status_mut() = status;
    response
}
