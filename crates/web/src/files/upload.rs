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
use p2p_sync_daemon_api::argument;
use p2p_sync_daemon_api::files::{UploadRequest, Uploaded, WriteError};
use p2p_sync_folder::installer::Incoming;
use p2p_sync_proto::words::escape;
use tonic::Status;

use super::{blocking, bytes, path_of};
use crate::guard::Refusal;
use crate::query::{Query, link};
use crate::routes::Call;
use crate::sessions::Visitor;
use crate::ui::icon;
use crate::{Site, frame, locked};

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
pub(crate) async fn receive(site: &Site, call: &Call) -> Response<Body> {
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
    let mut upload = site.rpcs.begin_upload(request).await.map_err(explain)?;
    if query.get("check").is_some() {
        blocking(move || drop(upload)).await?;
        return Ok("Ready".to_owned());
    }
    upload.incoming = copy(body, upload.incoming).await?;
    Ok(match site.rpcs.finish_upload(upload).await.map_err(explain)? {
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
        let path = child(query, form.text("name").as_bytes())?;
        let made = site.rpcs.make_directory(path.clone()).await;
        made.map_err(|error| Status::aborted(explain(error).why))?;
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
    argument::path([bytes(dir.as_ref()), slash, name].concat())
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
