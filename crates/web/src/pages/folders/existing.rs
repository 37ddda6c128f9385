//! Asks before a join shares the files that are already in a directory.

use std::ffi::OsStr;
use std::path::Path;

use maud::{Markup, html};
use p2p_sync_daemon_api::matches;
use p2p_sync_folder::ignore_rules::RuleSource;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;
use tonic::Status;

use crate::http::Query;
use crate::sections::ignore_rules::FORM_SEARCH;

/// The field with the directory whose files may be shared. Entering another directory ends the consent.
pub(super) const CONSENT: &str = "shares";

pub(super) fn consent(path: &str) -> Markup {
    html! {
        label.check { input type="checkbox" name=(CONSENT) value=(path); "Share the files that are already in " (path) }
    }
}

/// Fails if a directory has files that a join would send, and the form has no consent for its `path`.
pub(super) async fn check(
    form: &Query,
    folder: &[u8],
    mode: v1::FolderMode,
    patterns: &[String],
) -> Result<(), Status> {
    if mode == v1::FolderMode::ReceiveOnly || form.text(CONSENT) == form.text("path") {
        return Ok(());
    }
    let source = RuleSource::new(true, patterns.to_vec(), Path::new(OsStr::from_bytes(folder)));
    let (found, paths) = matches::unignored(source, FORM_SEARCH).await;
    if found.is_empty() && found.is_complete {
        return Ok(());
    }
    let names: Vec<String> = paths.iter().map(|path| escape(path.as_bytes())).collect();
    Err(Status::failed_precondition(format!(
        "This directory has {}, such as {}, which all members would get. Allow that below, ignore them, or join in another directory.",
        found.text(),
        names.join(", ")
    )))
}
