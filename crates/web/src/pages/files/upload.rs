//! Uploads and new directories.
//!
//! The script sends each file as the body of its own POST, with the form's fields in [`FORM_HEADER`]. It first sends the same
//! request with `check` and no body, because a browser does not show a refusal that arrives while it is still sending.

use std::io;
use std::time::{Duration, SystemTime};

use axum::body::Body;
use axum::http::{HeaderMap, Response, StatusCode};
use futures::StreamExt as _;
use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_daemon_api::argument;
use p2p_sync_daemon_api::files::{UploadRequest, Uploaded, WriteError};
use p2p_sync_folder::installer::Incoming;
use p2p_sync_proto::words::escape;
use tonic::Status;

use super::locks::Locks;
use super::{back, bytes, path_of, required_path};
use crate::auth::Visitor;
use crate::http::{Query, Refusal, link, typed};
use crate::pages::files;
use crate::sections::{Call, locks};
use crate::state::{Site, blocking, locked};
use crate::ui::{self, icon};

pub(crate) const PATH: &str = "/upload";
const FORM_HEADER: &str = "p2p-sync-form";
/// Bytes that are collected for one write.
const BUFFER: usize = 512 << 10;
/// An upload is abandoned after this time without data, such as when a phone has lost its network.
const IDLE: Duration = Duration::from_secs(60);

/// Returns a request's form, and the file if it is an upload.
pub(crate) fn split(path: &str, headers: &HeaderMap, body: Body) -> (Body, Option<Body>) {
    if path != PATH {
        return (body, None);
    }
    let form = headers.get(FORM_HEADER).map(|form| form.as_bytes().to_vec());
    (form.unwrap_or_default().into(), Some(body))
}

pub(super) fn button(visitor: &Visitor, dir: &[u8]) -> Markup {
    let chooser = html! {
        label.button.chooser { (icon("upload")) "Upload files" input.unseen #upload type="file" multiple; }
    };
    visitor.form(&link(PATH, "path", dir), &chooser)
}

/// Returns the controls for a directory's menu.
pub(super) fn options(visitor: &Visitor, dir: &[u8]) -> Markup {
    let directory = html! {
        label for="new-directory" { "New directory" }
        div.acts { input #new-directory name="name" required autocomplete="off"; button.quiet { "Create" } }
    };
    html! {
        (visitor.form(&link("/mkdir", "path", dir), &directory))
        label for="exists" { "If an upload's name exists" }
        select #exists { option value="keep" { "Keep both" } option value="replace" { "Replace" } }
    }
}

/// Returns the elements in which the script reports uploads.
pub(super) fn progress() -> Markup {
    html! {
        noscript { p.faint { "Uploading needs JavaScript." } }
        p.faint #upload-status role="status" {}
        ul #uploads {}
    }
}

/// The form's parameters precede the script's, so the upload gets the locked file's name whatever it is called.
pub(super) async fn unlock_form(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let path = required_path(query)?;
    let grant = own_grant(site, &path).await.ok_or_else(lock_ended)?;
    let action = link(
        &link(PATH, "path", bytes(path.parent().as_ref())),
        "name",
        path.file_name(),
    );
    let fields = html! {
        ul.effects {
            li { "The file that you choose replaces " strong { (path) } ", which is kept as an old version." }
            li { "The lock ends once the new version is saved. If the upload fails, you keep the lock." }
        }
        div.acts {
            label.button.chooser { (icon("upload")) "Choose the edited file" input.unseen #upload type="file"; }
            a.button.quiet href=(visitor.at(&back(query))) { "Back to files" }
        }
    };
    let form = visitor.form(&format!("{action}&exists=replace&unlock={grant}"), &fields);
    Ok(ui::dialog(
        "Upload and unlock",
        None,
        &html! { div #dropzone { (form) (progress()) } },
    ))
}

async fn own_grant(site: &Site, path: &RelPath) -> Option<String> {
    Locks::held(site).await.own(path.as_bytes()).map(locks::grant)
}

fn lock_ended() -> Status {
    Status::failed_precondition(
        "Your lock has ended, so others may have changed the file. Upload yours as a separate file.",
    )
}

/// Fails if the upload is to release a lock that this device no longer holds.
async fn check_lock(site: &Site, query: &Query, path: &RelPath) -> Result<(), Status> {
    if query.get("unlock").is_some() && own_grant(site, path).await != Some(query.text("unlock")) {
        return Err(lock_ended());
    }
    Ok(())
}

async fn unlock(site: &Site, path: RelPath, node: Node, uploaded: Uploaded) -> Result<String, Status> {
    if let Uploaded::Created(other) = uploaded
        && other != path
    {
        return Err(Status::aborted(format!(
            "{path} changed meanwhile and stays locked. The upload is stored as {other}."
        )));
    }
    if !site.files.wait_until_published(path.clone(), node).await? {
        return Err(Status::aborted(format!(
            "The upload is stored but not synced yet, so {path} stays locked. If sync is paused, resume it, then unlock."
        )));
    }
    locks::release(site, files::locks::file(path.as_bytes())).await
}

/// Answers with one sentence of plain text, which the script shows.
pub(crate) async fn receive(site: &Site, call: &Call) -> Response<Body> {
    let body = locked(&call.transfer.body).take().unwrap_or_default();
    let (status, text) = match store(site, &call.query, body).await {
        Ok(text) => (StatusCode::OK, text),
        Err(refusal) => (refusal.status, refusal.why),
    };
    let mut response = typed("text/plain; charset=utf-8", text);
    *response.status_mut() = status;
    response
}

async fn store(site: &Site, query: &Query, body: Body) -> Result<String, Refusal> {
    let size = query.text("size").parse();
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let modified = query.text("modified").parse().map_or(now, Duration::from_millis);
    let request = UploadRequest {
        path: child(path_of(query)?.as_ref(), query.get("name").unwrap_or_default())?,
        size: size.map_err(|_| Status::invalid_argument("The upload's size is missing."))?,
        mtime_ns: i64::try_from(modified.min(now).as_nanos()).unwrap_or(i64::MAX),
        replaces: query.text("exists") == "replace",
    };
    let wanted = request.path.clone();
    check_lock(site, query, &wanted).await?;
    let mut upload = site.files.begin_upload(request).await.map_err(explain)?;
    if query.get("check").is_some() {
        blocking(move || drop(upload)).await?;
        return Ok("Ready".to_owned());
    }
    upload.incoming = copy(body, upload.incoming).await?;
    check_lock(site, query, &wanted).await?;
    let node = Node::File {
        content: upload.incoming.content(),
        size: upload.request.size,
    };
    let uploaded = site.files.finish_upload(upload).await.map_err(explain)?;
    Ok(match uploaded {
        _ if query.get("unlock").is_some() => unlock(site, wanted, node, uploaded).await?,
        Uploaded::Created(path) if path == wanted => "Uploaded".to_owned(),
        Uploaded::Created(path) => format!(
            "Uploaded as {}, because the name was taken",
            escape(path.file_name())
        ),
        Uploaded::Replaced => "Replaced; the previous file is kept as an old version".to_owned(),
        Uploaded::Unchanged => "Already here".to_owned(),
    })
}

async fn copy(body: Body, mut incoming: Incoming) -> Result<Incoming, Refusal> {
    let mut chunks = body.into_data_stream();
    let mut buffer = Vec::new();
    loop {
        let chunk = tokio::time::timeout(IDLE, chunks.next()).await;
        let chunk = chunk
            .ok()
            .and_then(|chunk| chunk.transpose().ok())
            .ok_or_else(|| {
                let why = "The upload was interrupted, and nothing was stored.";
                Refusal::new(StatusCode::REQUEST_TIMEOUT, why)
            })?;
        buffer.extend_from_slice(chunk.as_deref().unwrap_or_default());
        if chunk.is_none() || buffer.len() >= BUFFER {
            let bytes = std::mem::take(&mut buffer);
            let written = blocking(move || incoming.append(&bytes).map(|()| incoming)).await?;
            incoming = written.map_err(|error| explain(WriteError::Disk(error)))?;
        }
        if chunk.is_none() {
            return Ok(incoming);
        }
    }
}

/// Returns the view to go back to, and the result.
pub(crate) async fn make_directory(
    site: &Site,
    query: &Query,
    form: &Query,
) -> (String, Result<String, Status>) {
    let made = async {
        let path = child(path_of(query)?.as_ref(), form.text("name").as_bytes())?;
        let made = site.files.make_directory(path.clone()).await;
        made.map_err(failure)?;
        Ok::<_, Status>(path)
    };
    match made.await {
        Ok(path) => (
            link("/files", "path", path.as_bytes()),
            Ok(format!("Created {path}.")),
        ),
        Err(status) => (
            link("/files", "path", query.get("path").unwrap_or_default()),
            Err(status),
        ),
    }
}

/// Returns the path of a name in a directory.
pub(super) fn child(dir: Option<&RelPath>, name: &[u8]) -> Result<RelPath, Status> {
    if name.is_empty() || name.contains(&b'/') {
        return Err(Status::invalid_argument(
            "A name must not be empty or contain a slash.",
        ));
    }
    let slash: &[u8] = if dir.is_some() { b"/" } else { b"" };
    argument::path([bytes(dir), slash, name].concat())
}

pub(super) fn failure(error: WriteError) -> Status {
    Status::aborted(explain(error).why)
}

fn explain(error: WriteError) -> Refusal {
    match error {
        WriteError::Refused(status) => status.into(),
        WriteError::Lock(why) => Refusal::new(StatusCode::LOCKED, why),
        WriteError::Exists(why) => Refusal::new(StatusCode::CONFLICT, why),
        WriteError::Disk(error) => {
            let status = match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => StatusCode::INSUFFICIENT_STORAGE,
                io::ErrorKind::FileTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
                io::ErrorKind::InvalidInput => StatusCode::BAD_REQUEST,
                _ => StatusCode::INTERNAL_SERVER_ERROR,
            };
            Refusal::new(status, format!("Cannot store the file: {error}"))
        }
    }
}
