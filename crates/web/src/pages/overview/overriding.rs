//! Makes the group equal to a send-only folder after a preview, as `syncctl override` does.

use futures::TryStreamExt as _;
use maud::{Markup, html};
use p2p_sync_proto::v1::{self, OverrideOutcome};
use p2p_sync_proto::words::{counted, escape};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::SYNC_SETTINGS;
use crate::state::Site;
use crate::ui::{self, Mood};

/// Paths that the preview names, deletions first; the rest is counted.
const MAX_NAMED: usize = 200;

async fn run(site: &Site, dry_run: bool) -> Result<Vec<v1::OverriddenPath>, Status> {
    let parts = site
        .rpcs
        .guard()
        .override_changes(v1::OverrideChangesRequest { dry_run })
        .await?;
    parts.into_inner().map_ok(|part| part.paths).try_concat().await
}

/// Identifies a preview, so that changes that arrive after it are not undone unseen.
fn digest(paths: &[v1::OverriddenPath]) -> String {
    let mut hasher = blake3::Hasher::new();
    for path in paths {
        hasher
            .update(&path.path)
            .update(&[0])
            .update(&path.outcome.to_le_bytes());
    }
    hasher.finalize().to_string()
}

pub(crate) async fn preview(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let mut paths = run(site, true).await?;
    let digest = digest(&paths);
    paths.sort_by_key(|path| path.outcome() != OverrideOutcome::Deleted);
    let fields = html! {
        input type="hidden" name="preview" value=(digest);
        p {
            "This folder is send-only. Overriding undoes the other devices' changes to "
            (counted(paths.len() as u64, "path", "paths")) " on all of them:"
        }
        ul.devices { @for path in paths.iter().take(MAX_NAMED) { (row(path)) } }
        @if paths.len() > MAX_NAMED { p { "and " (paths.len() - MAX_NAMED) " more" } }
        p { "To accept their changes instead, " a href=(visitor.at(SYNC_SETTINGS)) { "change the direction" } "." }
        (ui::confirm("Override changes", &visitor.at("/")))
    };
    let content = html! {
        @if paths.is_empty() { p { "The other devices have made no changes." } } @else { (visitor.form("/override", &fields)) }
    };
    Ok(ui::dialog("Override changes", None, &content))
}

fn row(path: &v1::OverriddenPath) -> Markup {
    let (mood, effect) = match path.outcome() {
        OverrideOutcome::Deleted => (Mood::Bad, "delete"),
        OverrideOutcome::Replaced => (Mood::Look, "replace"),
        OverrideOutcome::Restored => (Mood::Well, "restore"),
        OverrideOutcome::Skipped | OverrideOutcome::Unspecified => (Mood::Idle, "skip"),
    };
    html! {
        li {
            span { (escape(&path.path)) } span { (ui::badge(mood, effect)) }
            @if !path.reason.is_empty() { p { (escape(path.reason.as_bytes())) } }
        }
    }
}

pub(crate) async fn apply(site: &Site, form: &Query) -> Result<String, Status> {
    if digest(&run(site, true).await?) != form.text("preview") {
        let why = "Other paths have changed since the preview, so nothing was overridden. Review them again.";
        return Err(Status::failed_precondition(why));
    }
    let paths = run(site, false).await?;
    let skipped = paths
        .iter()
        .filter(|path| path.outcome() == OverrideOutcome::Skipped)
        .count();
    let done = counted((paths.len() - skipped) as u64, "path", "paths");
    Ok(match skipped {
        0 => format!("Overrode the changes to {done}."),
        _ => format!("Overrode the changes to {done}; skipped {skipped}."),
    })
}
