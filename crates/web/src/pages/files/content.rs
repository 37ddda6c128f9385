//! Serves downloads of files and their versions.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use axum::body::Body;
use axum::http::header::{ACCEPT_RANGES, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE, ETAG};
use axum::http::{HeaderValue, Response, StatusCode};
use futures::stream;
use p2p_sync_proto::words::escape;
use tokio::runtime::Handle;
use tonic::Status;

use crate::http::headers::parse_range;
use crate::http::{Refusal, encoded, typed};
use crate::sections::Call;
use crate::state::Site;
use crate::state::content::Content;

/// Bytes of a download that are read at once.
const CHUNK: u64 = 256 << 10;

/// Keeps direction marks, which Hebrew and Arabic names need. Controls and overrides could disguise the extension.
fn download_name(name: &[u8]) -> String {
    let is_unsafe =
        |c: char| c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let text = str::from_utf8(name).ok().filter(|text| !text.contains(is_unsafe));
    text.map_or_else(|| escape(name), str::to_owned)
}

pub(super) fn is_pdf(path: &[u8]) -> bool {
    path.to_ascii_lowercase().ends_with(b".pdf")
}

/// With `inline`, a PDF goes to the browser's viewer. `nosniff` keeps other contents of that name from being rendered.
pub(super) async fn download(site: &Site, call: &Call) -> Result<Response<Body>, Refusal> {
    let (path, content) = Content::of(site, &call.query, u64::MAX).await?;
    let (size, tag, asked) = (content.size, format!("\"{}\"", content.tag), &call.transfer);
    let is_same = asked.if_range.as_ref().is_none_or(|known| *known == *tag);
    let range = asked.range.as_ref().filter(|_| is_same);
    let range = range.and_then(|range| parse_range(range.to_str().ok()?, size));
    let (status, extent) = match &range {
        None => (StatusCode::OK, None),
        Some(range) if range.is_empty() => (StatusCode::RANGE_NOT_SATISFIABLE, Some("*".to_owned())),
        Some(range) => (
            StatusCode::PARTIAL_CONTENT,
            Some(format!("{}-{}", range.start, range.end - 1)),
        ),
    };
    let range = range.unwrap_or(0..size);
    let name = encoded(download_name(path.file_name()).as_bytes());
    let (kind, disposition) = match call.query.get("inline") {
        Some(_) if is_pdf(path.as_bytes()) => ("application/pdf", "inline"),
        _ => ("application/octet-stream", "attachment"),
    };
    let headers = [
        (CONTENT_LENGTH, (range.end - range.start).to_string()),
        (
            CONTENT_DISPOSITION,
            format!("{disposition}; filename*=UTF-8''{name}"),
        ),
        (ACCEPT_RANGES, "bytes".to_owned()),
        (ETAG, tag),
    ];
    let extent = extent.map(|extent| (CONTENT_RANGE, format!("bytes {extent}/{size}")));
    let mut response = typed(kind, body(content, range));
    *response.status_mut() = status;
    for (name, value) in headers.into_iter().chain(extent) {
        let value = HeaderValue::try_from(value).map_err(|error| Status::internal(error.to_string()))?;
        response.headers_mut().insert(name, value);
    }
    Ok(response)
}

/// The reads run on the folder's runtime, so a hanging disk blocks no other folder.
fn body(content: Content, range: Range<u64>) -> Body {
    let (content, runtime) = (Arc::new(content), Handle::current());
    Body::from_stream(stream::try_unfold(range, move |rest| {
        let (content, runtime) = (Arc::clone(&content), runtime.clone());
        async move {
            if rest.is_empty() {
                return Ok(None);
            }
            let end = rest.end.min(rest.start + CHUNK);
            let bytes = runtime
                .spawn_blocking(move || content.read(rest.start..end))
                .await??;
            Ok::<_, io::Error>(Some((bytes, end..rest.end)))
        }
    }))
}
