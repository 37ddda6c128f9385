//! Restores a version, or everything below a path as of a time after a preview.

use std::ffi::OsStr;

use futures::StreamExt as _;
use maud::{Markup, html};
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::restore_request::Pick;
use p2p_sync_proto::words::{counted, escape, number};
use tonic::Status;

use super::{bytes, path_of};
use crate::auth::Visitor;
use crate::http::{Query, Refusal, link};
use crate::paths::OPEN_QUESTIONS;
use crate::state::{Site, blocking, empty};
use crate::time;
use crate::ui::{self, Mood};

/// Failed paths that a notice names.
const MAX_PROBLEMS: usize = 5;
const SCAN_POLL: std::time::Duration = std::time::Duration::from_millis(100);
const SCAN_POLLS: u32 = 40;

pub(super) async fn preview(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let dir = path_of(query)?;
    let at =
        time::parse(&query.text("at"))?.ok_or_else(|| Status::invalid_argument("Choose a date first."))?;
    let preview = site.files.preview_restore(dir.clone(), time::system(at)).await?;
    let path = bytes(dir.as_ref());
    let url = |view: &str| link(&link(view, "path", path), "at", at.to_string().as_bytes());
    let more = preview.recreated + preview.reverted - preview.examples.len() as u64;
    let status = site.rpcs.control().get_status(empty()).await?;
    let warnings = status.into_inner().status.unwrap_or_default().warnings;
    let held: Vec<_> = warnings
        .iter()
        .filter(|it| it.code == Code::MASS_CHANGES)
        .collect();
    Ok(html! {
        (ui::heading(&format!("Restore {}", name(path)), &format!("As of {}", time::exact(at)), &html! {}))
        @if !held.is_empty() {
            section.narrow {
                h2 { "A large change is waiting for your decision" }
                p { "Restoring by date does not undo it. Restore those files under Activity." }
                @for parts in held.iter().map(|it| it.parts()) { p { (escape(parts.sentence.as_bytes())) (ui::actions(&parts.actions, visitor.name.as_deref())) } }
                a.button href=(visitor.at(OPEN_QUESTIONS)) { "Review" }
            }
        }
        section.narrow {
            @if preview.failed > 0 {
                p { (counted(preview.failed, "item", "items")) " cannot be restored:" }
                ul.effects {
                    @for (path, reason) in &preview.problems { li { (escape(path.as_bytes())) ": " (reason) } }
                }
            }
            @if preview.has_effect {
                ul.effects {
                    @if preview.recreated > 0 {
                        li { (counted(preview.recreated, "deleted file comes", "deleted files come")) " back." }
                    }
                    @if preview.reverted > 0 {
                        li {
                            (counted(preview.reverted, "file is", "files are"))
                            " reverted. The current contents are kept as old versions."
                        }
                    }
                    li { "Files that were added since then stay. The changes sync to all devices." }
                }
                ul.restored {
                    @for (path, exists) in &preview.examples {
                        li {
                            @if *exists { (ui::badge(Mood::Look, "Reverted")) } @else { (ui::badge(Mood::Well, "Comes back")) }
                            span { (escape(path.as_bytes())) }
                        }
                    }
                    @if more > 0 { li.faint { "and " (number(more)) " more" } }
                }
            } @else if preview.failed == 0 && held.is_empty() {
                (ui::empty("check", "Nothing to restore", "No file of that time has been changed or deleted since."))
            }
            div.acts {
                @if preview.has_effect { (visitor.form(&link(&url("/restore"), "plan", preview.plan.as_bytes()), &html! { button { "Restore" } })) }
                a.button.quiet href=(visitor.at(&url("/files"))) { "Cancel" }
            }
        }
    })
}

fn name(path: &[u8]) -> String {
    match path {
        [] => "the whole folder".to_owned(),
        path => escape(path),
    }
}

/// Returns the view to go back to, and the result.
pub(crate) async fn apply(site: &Site, query: &Query) -> (String, Result<String, Status>) {
    let path = query.get("path").unwrap_or_default();
    if let Err(error) = check_preview(site, query).await {
        let at = query.get("at").unwrap_or_default();
        return (link(&link("/restore", "path", path), "at", at), Err(error));
    }
    let outcome = run(site, path, query).await;
    if outcome.is_ok()
        && let Ok(Some(path)) = path_of(query)
    {
        await_scan(site, path).await;
    }
    let back = match (query.get("deleted"), query.get("at")) {
        (Some(dir), _) => link("/deleted", "path", dir),
        // The directory may still be missing.
        (None, Some(at)) if outcome.is_err() => link(&link("/files", "path", path), "at", at),
        (None, Some(_)) => link("/files", "path", path),
        (None, None) => link("/file", "path", path),
    };
    (back, outcome)
}

/// Fails if a restore by time would no longer do what its preview showed.
async fn check_preview(site: &Site, query: &Query) -> Result<(), Status> {
    if let Some((plan, at)) = query.get("plan").zip(time::parse(&query.text("at"))?)
        && site
            .files
            .preview_restore(path_of(query)?, time::system(at))
            .await?
            .plan
            .as_bytes()
            != plan
    {
        return Err(Status::aborted(
            "The folder has changed since the preview, so nothing was done; review it again.",
        ));
    }
    Ok(())
}

/// Waits briefly until the ledger no longer has a restored path as deleted, since the next page is read from it.
async fn await_scan(site: &Site, path: p2p_sync_core::rel_path::RelPath) {
    for _ in 0..SCAN_POLLS {
        match site.path_state(path.clone()).await {
            Ok(why) if why.cause() != v1::PathCause::InSync && !why.paused => {
                tokio::time::sleep(SCAN_POLL).await;
            }
            _ => return,
        }
    }
}

async fn run(site: &Site, path: &[u8], query: &Query) -> Result<String, Status> {
    // A new file may not be in the ledger yet.
    if let Some(file) = path_of(query)?.filter(|_| query.get("deleted").is_some())
        && let on_disk = site.root().join(OsStr::from_bytes(file.as_bytes()))
        && blocking(move || on_disk.symlink_metadata().is_ok())
            .await
            .unwrap_or(true)
    {
        return Err(Status::aborted(format!(
            "{} exists again, so it was not replaced. Open it to see its versions.",
            escape(path)
        )));
    }
    let at = time::parse(&query.text("at"))?;
    let request = v1::RestoreRequest {
        path: path.to_vec(),
        pick: Some(match at {
            Some(at) => Pick::Before(time::system(at).into()),
            None => Pick::Version(query.text("version")),
        }),
    };
    let mut steps = site.rpcs.control().restore(request).await?.into_inner();
    let mut problems = Vec::new();
    let mut last = v1::RestoreResponse::default();
    while let Some(mut step) = steps.next().await.transpose()? {
        let room = MAX_PROBLEMS.saturating_sub(problems.len());
        problems.extend(step.problems.drain(..).take(room));
        last = step;
    }
    let (name, restored) = (name(path), counted(last.restored, "item", "items"));
    if last.failed > 0 || !last.done {
        let mut lines = vec![match last.restored {
            0 => format!("Cannot restore {name}."),
            _ => format!("Restored {restored}, but {} failed.", number(last.failed)),
        }];
        lines.extend(
            problems
                .iter()
                .map(|it| format!("{}: {}", escape(&it.path), it.reason)),
        );
        return Err(Status::aborted(lines.join("\n")));
    }
    Ok(match (last.restored, at) {
        (0, _) => format!("Nothing changed: {name} is already at that version."),
        (_, Some(_)) => format!("Restored {restored} in {name}."),
        (_, None) => format!("Restored {name}."),
    })
}

/// Undoes a merge; returns the view to go back to, and the result.
pub(crate) async fn undo_merge(site: &Site, query: &Query) -> (String, Result<String, Status>) {
    let path = query.get("path").unwrap_or_default().to_vec();
    let back = link("/file", "path", &path);
    let request = v1::UndoMergeRequest {
        path,
        version: query.text("version"),
    };
    let undone = site.rpcs.merge().undo_merge(request).await;
    (back, undone.map(|undone| undone.get_ref().summary()))
}
