//! The log as CSV, one row for each change. It is streamed, so its length costs no memory.

use std::io;

use axum::body::Body;
use axum::http::header::CONTENT_DISPOSITION;
use axum::http::{HeaderValue, Response};
use csv::{QuoteStyle, Terminator, WriterBuilder};
use futures::{StreamExt as _, stream};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use p2p_sync_proto::words::{escape, role};
use tonic::Status;

use super::filter::{Filter, Found};
use crate::http::{Query, typed};
use crate::sections::sentences::sentence;
use crate::state::Site;
use crate::state::changes::{Change, kind};

/// The byte order mark makes spreadsheets read UTF-8.
const HEADER: &str =
    "\u{feff}time,device,person,role,action,path,other_path,size,description,rejected,device_id,event_id\r\n";

pub(crate) async fn csv(site: &Site, query: &Query) -> Result<Response<Body>, Status> {
    let (filter, rpcs) = (Filter::of(&site.rpcs, query).await?, site.rpcs.clone());
    // A bad filter must fail before the download begins. A later failure aborts it, so that it cannot pass as complete.
    let (first, token) = filter.page(&rpcs, String::new(), false).await?;
    let rest = stream::try_unfold(token, move |token| {
        let (filter, rpcs) = (filter.clone(), rpcs.clone());
        async move {
            if token.is_empty() {
                return Ok(None);
            }
            let (found, token) = filter.page(&rpcs, token, false).await.map_err(io::Error::other)?;
            Ok::<_, io::Error>(Some((rows(&found)?, token)))
        }
    });
    let body = stream::iter([Ok(HEADER.into()), rows(&first)]).chain(rest);
    let mut response = typed("text/csv; charset=utf-8", Body::from_stream(body));
    let name = HeaderValue::from_static("attachment; filename=\"p2p-sync-log.csv\"");
    response.headers_mut().insert(CONTENT_DISPOSITION, name);
    Ok(response)
}

fn rows(found: &Found) -> io::Result<Vec<u8>> {
    // Quoting every cell keeps a name in one cell where spreadsheets split at semicolons.
    let mut writer = WriterBuilder::new()
        .quote_style(QuoteStyle::Always)
        .terminator(Terminator::CRLF)
        .from_writer(Vec::new());
    for (event, changes) in found {
        for change in changes {
            writer.write_record(row(event, change).map(inert))?;
        }
    }
    writer.into_inner().map_err(csv::IntoInnerError::into_error)
}

fn row(event: &v1::Event, change: &Change) -> [String; 12] {
    let author = event.author.clone().unwrap_or_default();
    let path = |index: usize| {
        change
            .paths
            .get(index)
            .map(|path| escape(path))
            .unwrap_or_default()
    };
    let size = match &change.item.what {
        Some(What::Put(put)) if put.kind() == v1::VersionKind::File => put.size.to_string(),
        _ => String::new(),
    };
    [
        event.time.map(|time| time.to_string()).unwrap_or_default(),
        escape(author.name.as_bytes()),
        escape(author.person.as_bytes()),
        role(event.role_then()).unwrap_or_default().to_owned(),
        kind(&change.item).1.to_owned(),
        path(0),
        path(1),
        size,
        sentence(change).text(),
        change.item.void.to_string(),
        author.id,
        event.id.clone(),
    ]
}

/// Puts an apostrophe wherever a spreadsheet could start a formula: at the start of a cell, and after a semicolon, where some
/// locales start a new cell in spite of the quotes.
fn inert(cell: String) -> String {
    let is_formula = |part: &str| {
        let part = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
        part.starts_with(['=', '+', '-', '@', '\u{ff1d}', '\u{ff0b}', '\u{ff0d}', '\u{ff20}'])
    };
    if !cell.split(';').any(is_formula) {
        return cell;
    }
    let parts = cell.split_inclusive(';');
    parts
        .flat_map(|part| [if is_formula(part) { "'" } else { "" }, part])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_starts_a_formula() {
        for (cell, safe) in [
            ("=1+1", "'=1+1"),
            (" @SUM(A1)", "' @SUM(A1)"),
            ("-2", "'-2"),
            ("a;+b;c", "a;'+b;c"),
            ("\u{ff1d}1", "'\u{ff1d}1"),
            ("a=b-c", "a=b-c"),
        ] {
            assert_eq!(inert(cell.to_owned()), safe);
        }
    }
}
