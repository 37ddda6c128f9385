//! The web UI's question about a mass change, and its list of applied ones.

use std::collections::BTreeSet;

use futures::TryStreamExt as _;
use maud::{Markup, html};
use p2p_sync_proto::v1::{self, UndoOutcome};
use p2p_sync_proto::words::{counted, escape, files_by_directory, held_changes, mass_change};
use tonic::Status;

use crate::auth::Visitor;
use crate::http::Query;
use crate::paths::QUESTIONS;
use crate::state::{Site, empty};
use crate::{time, ui};

/// The number of failed files that are named.
const MAX_NAMED: usize = 20;

pub(super) fn question(site: &Site, visitor: &Visitor, change: &v1::MassChange) -> Markup {
    let device = change.device.clone().unwrap_or_default();
    let more = change.count.saturating_sub(change.examples.len() as u64);
    html! {
        section {
            h2 { (mass_change(change)) }
            p {
                "Waiting for your decision: " (held_changes(std::slice::from_ref(change))) ". "
                "Until you decide, the remaining files stay as they are. "
                "Restoring also brings back those that are already gone. Your answer applies only to these files; all other work keeps syncing."
            }
            ul.effects {
                @for path in &change.examples { li { (escape(path)) } }
                @if more > 0 { li { "and " (more) " more: " (all_files(visitor, change)) } }
            }
            (visitor.form("/mass", &html! {
                input type="hidden" name="device" value=(device.id);
                input type="hidden" name="count" value=(change.count);
                @if site.may_write() { button name="answer" value="restore" { "Restore the files" } }
                @else { p { "This device sends no changes. To restore the files, open Activity on a device that does." } }
                @if site.role() >= v1::Role::Editor {
                    button.quiet.danger name="answer" value="delete" {
                        @if change.rewrites == 0 { "Delete on all devices" } @else { "Apply the changes everywhere" }
                    }
                }
            }))
        }
    }
}

/// Returns the applied mass changes. `may_accept`: whether to offer an end to the warning about them.
pub(super) fn applied(
    visitor: &Visitor,
    changes: &[v1::MassChange],
    may_accept: bool,
    may_write: bool,
) -> Markup {
    html! {
        @for change in changes {
            section {
                h2 { "Earlier: " (mass_change(change)) }
                p {
                    (change.time.map(time::local).unwrap_or_default())
                    ". These changes were applied, except for any that wait for a decision, and can be undone for a week. " (all_files(visitor, change))
                }
                (visitor.form("/mass", &html! {
                    input type="hidden" name="device" value=(change.device.clone().unwrap_or_default().id);
                    input type="hidden" name="change" value=(change.change());
                    @if may_write { button.quiet name="answer" value="restore" { "Undo" } }
                    @else { p.faint { "A device with write access can undo them." } }
                    @if may_accept { button.quiet name="answer" value="delete" { "Accept" } }
                }))
            }
        }
    }
}

fn all_files(visitor: &Visitor, change: &v1::MassChange) -> Markup {
    let device = change.device.clone().unwrap_or_default().id;
    let listed = change
        .change
        .map(|id| format!("&change={id}"))
        .unwrap_or_default();
    html! { a href=(visitor.at(&format!("{QUESTIONS}?device={device}{listed}"))) { "Show all files" } }
}

/// Returns the files that the restore of a mass change would bring back.
pub(crate) async fn files(site: &Site, query: &Query) -> Result<Markup, Status> {
    let mut report = undo(site, target(query), true).await?;
    report.retain(|file| file.outcome() != UndoOutcome::Unrelated);
    Ok(html! {
        (ui::heading(&counted(report.len() as u64, "changed file", "changed files"), "", &html! {}))
        section { ul.effects {
            @for file in &report {
                li { (escape(&file.path)) @if file.outcome() == UndoOutcome::Failed { " (cannot be restored: " (file.reason) ")" } }
            }
        } }
    })
}

pub(super) async fn answer(site: &Site, form: &Query, restore: bool) -> Result<String, Status> {
    let (name, shown) = (form.text("device"), form.text("count"));
    site.refresh().await?;
    let held = site.status().folder.unwrap_or_default().mass_changes;
    let is_shown = |it: &v1::MassChange| {
        it.device.iter().any(|it| it.id == name || it.name == name) && it.count.to_string() == shown
    };
    if !shown.is_empty() && !held.iter().any(is_shown) {
        return Err(Status::failed_precondition(
            "The changes differ from those that this page showed. Review them and answer again.",
        ));
    }
    if restore {
        let mut remaining = applied_paths(site, form).await;
        let report = undo(site, target(form), false).await?;
        let notice = summary(&report)?;
        for file in report.iter().filter(|it| it.outcome() != UndoOutcome::Unrelated) {
            remaining.remove(&file.path);
        }
        return Ok(match remaining.len() as u64 {
            0 => notice,
            count => ui::warning(&format!(
                "{notice}\n{} still deleted or rewritten by that device. To restore them too, choose Undo for the earlier change below.",
                counted(count, "more file is", "more files are")
            )),
        });
    }
    site.rpcs
        .control()
        .confirm_deletes(v1::ConfirmDeletesRequest {
            restore: false,
            device: name,
        })
        .await?;
    Ok("The changes are being applied on all devices.".to_owned())
}

/// For an answer about held changes, returns the files of the device's applied ones. One deletion can be split between the two,
/// because the guard exempts some files.
async fn applied_paths(site: &Site, form: &Query) -> BTreeSet<Vec<u8>> {
    if form.get("change").is_some() {
        return BTreeSet::new();
    }
    let (device, mut paths) = (form.text("device"), BTreeSet::new());
    let status = site.rpcs.control().get_status(empty()).await.ok();
    let folder = status.and_then(|it| it.into_inner().status?.folder);
    for change in folder.unwrap_or_default().applied_mass_changes {
        if change.device.iter().any(|it| it.id == device) {
            let preview = undo(site, format!("{device}@{}", change.change()), true).await;
            let open = preview
                .into_iter()
                .flatten()
                .filter(|it| !matches!(it.outcome(), UndoOutcome::Unrelated | UndoOutcome::Superseded));
            paths.extend(open.map(|it| it.path));
        }
    }
    paths
}

/// Returns the device in a form, with the number of its listed change if there is one.
fn target(form: &Query) -> String {
    match (form.text("device"), form.text("change")) {
        (device, change) if change.is_empty() => device,
        (device, change) => format!("{device}@{change}"),
    }
}

/// Previews or runs the restore of a device's changes. Without a device, these are the deletions held here.
async fn undo(site: &Site, device: String, dry_run: bool) -> Result<Vec<v1::RestoredFile>, Status> {
    let request = v1::RestoreChangesRequest { device, dry_run };
    let parts = site.rpcs.guard().restore_changes(request).await?.into_inner();
    parts.map_ok(|part| part.files).try_concat().await
}

fn summary(report: &[v1::RestoredFile]) -> Result<String, Status> {
    let (mut restored, mut failed) = (Vec::new(), Vec::new());
    for file in report {
        match file.outcome() {
            UndoOutcome::Undeleted | UndoOutcome::Reverted | UndoOutcome::KeptBoth => {
                restored.push(file.path.as_slice());
            }
            UndoOutcome::Failed => failed.push(format!("{} ({})", escape(&file.path), file.reason)),
            _ => {}
        }
    }
    let restored = format!("Restored {}.", files_by_directory(&restored));
    if failed.is_empty() {
        return Ok(restored);
    }
    let count = counted(failed.len() as u64, "file", "files");
    let more = if failed.len() > MAX_NAMED { " and more" } else { "" };
    failed.truncate(MAX_NAMED);
    Err(Status::failed_precondition(format!(
        "{restored} Could not restore {count}: {}{more}.",
        failed.join(", ")
    )))
}
