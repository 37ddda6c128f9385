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
use p2p_sync_folder::installer::Incoming;
use p2p_sync_proto::words::{device_text, escape};
use tonic::Status;

use super::super::guard::Refusal;
use super::super::query::{Query, link};
use super::super::routes::Call;
use super::super::sessions::Visitor;
use super::super::ui::icon;
use super::super::{Site, frame, locked};
use super::{blocking, bytes, path_of};
use crate::control::permission::Requirement;
use crate::control::{convert, history};
use crate::sync::api::LoopRequest;
use crate::sync::api::files::{FilesCommand, UploadError, UploadReply, UploadRequest, Uploaded};

pub(in super::super) const PATH: &str = "/upload";
const FORM_HEADER: &str = "p2p-sync-form";
/// Bytes that are collected for one write.
const BUFFER: usize = 512 << 10;
/// An upload is abandoned after this time without data, such as when a phone has lost its network.
const IDLE: Duration = Duration::from_secs(60);

/// Returns a request's form, and the file if it is an upload.
pub(in super::super) fn split(path: &str, headers: &HeaderMap, body: Body) -> (Body, Option<Body>) {
    if path != PATH {
        return (body, None);
    }
    let form = headers.get(FORM_HEADER).map(|form| form.as_bytes().to_vec());
    (form.unwrap_or_default().into(), Some(body))
}

pub(super) fn panel(visitor: &Visitor, dir: &[u8]) -> Markup {
    let upload = html! {
        div.acts {
            label.button.chooser { (icon("upload")) "Upload files" input.unseen #upload type="file" multiple; }
            select #exists aria-label="If a file with the same name exists" {
                option value="keep" { "Same name: keep both" }
                option value="replace" { "Same name: replace" }
            }
        }
    };
    let directory = html! {
        div.acts {
            input #new-directory name="name" required aria-label="Name of a new directory" placeholder="New directory"
                autocomplete="off";
            button.quiet { (icon("plus")) "Create" }
        }
    };
    html! {
        section #dropzone aria-label="Add files" {
            div.file-tools {
                div.grow { (visitor.form(&link(PATH, "path", dir), &upload)) }
                (visitor.form(&link("/mkdir", "path", dir), &directory))
            }
            noscript { p.faint { "Uploading needs JavaScript." } }
            p.faint #upload-status role="status" {}
            ul #uploads {}
        }
    }
}

/// Answers with one sentence of plain text, which the script shows.
pub(in super::super) async fn receive(site: &Site, call: &Call) -> Response<Body> {
    let body = locked(&call.transfer.body).take().unwrap_or_default();
    let (status, text) = match store(site, &call.query, body).await {
        Ok(text) => (StatusCode::OK, text),
        Err(refusal) => (refusal.status, refusal.why),
    };
    let mut response = frame::typed("text/plain; charset=utf-8", text);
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
        path: child(query, query.get("name").unwrap_or_default())?,
        size: size.map_err(|_| Status::invalid_argument("The upload's size is missing."))?,
        mtime_ns: i64::try_from(modified.min(now).as_nanos()).unwrap_or(i64::MAX),
        replaces: query.text("exists") == "replace",
    };
    let wanted = request.path.clone();
    let mut upload = send(site, |reply| FilesCommand::BeginUpload(request, reply)).await?;
    if query.get("check").is_some() {
        blocking(move || drop(upload)).await?;
        return Ok("Ready".to_owned());
    }
    upload.incoming = copy(site, body, upload.incoming).await?;
    let uploaded = send(site, |reply| FilesCommand::FinishUpload(Box::new(upload), reply));
    Ok(match uploaded.await? {
        Uploaded::Created(path) if path == wanted => "Uploaded".to_owned(),
        Uploaded::Created(path) => format!(
            "Uploaded as {}, because the name was taken",
            escape(path.file_name())
        ),
        Uploaded::Replaced => "Replaced; the previous file is kept as an old version".to_owned(),
        Uploaded::Unchanged => "Already here".to_owned(),
    })
}

async fn copy(site: &Site, body: Body, mut incoming: Incoming) -> Result<Incoming, Refusal> {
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
            incoming = written.map_err(|error| explain(site, error.into()))?;
        }
        if chunk.is_none() {
            return Ok(incoming);
        }
    }
}

/// Returns the view to go back to, and the result.
pub(in super::super) async fn make_directory(
    site: &Site,
    query: &Query,
    form: &Query,
) -> (String, Result<String, Status>) {
    let made = async {
        let path = child(query, form.text("name").as_bytes())?;
        let made = send(site, |reply| FilesCommand::MakeDirectory(path.clone(), reply)).await;
        made.map_err(|refusal| Status::aborted(refusal.why))?;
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

/// Returns the path of a name in the request's directory.
fn child(query: &Query, name: &[u8]) -> Result<RelPath, Status> {
    if name.is_empty() || name.contains(&b'/') {
        return Err(Status::invalid_argument(
            "A name must not be empty or contain a slash.",
        ));
    }
    let dir = path_of(query)?;
    let slash: &[u8] = if dir.is_some() { b"/" } else { b"" };
    history::path([bytes(dir.as_ref()), slash, name].concat())
}

async fn send<T>(site: &Site, command: impl FnOnce(UploadReply<T>) -> FilesCommand) -> Result<T, Refusal> {
    let answer = site.rpcs.send(|reply| LoopRequest::Files(command(reply))).await?;
    let answer = answer.unwrap_or_else(|| Err(site.rpcs.no_answer().into()));
    answer.map_err(|error| explain(site, error))
}

fn explain(site: &Site, error: UploadError) -> Refusal {
    match error {
        UploadError::Refused(error) => Requirement::write().status(&error, site.rpcs.own_role()).into(),
        UploadError::Locked(path, lock) => {
            let holder = device_text(&convert::named(lock.holder, &site.rpcs.backend.status.borrow()));
            Refusal::new(
                StatusCode::LOCKED,
                format!("Cannot write {path}: it is locked by {holder}"),
            )
        }
        UploadError::NeedsLock(_) => Refusal::new(StatusCode::LOCKED, error.to_string()),
        UploadError::Exists(_) => Refusal::new(StatusCode::CONFLICT, error.to_string()),
        UploadError::Disk(error) => {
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
