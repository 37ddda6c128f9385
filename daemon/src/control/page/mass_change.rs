//! The web UI's question about a mass change.

use maud::{Markup, html};
use p2p_sync_core::engine::{RestoreOutcome, RestoreReport};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::control_service_server::ControlService as _;
use p2p_sync_proto::words::{counted, device_text, escape};
use tonic::{Request, Status};

use super::Site;
use super::query::Query;
use super::sessions::Visitor;

/// The number of failed files that are named.
const MAX_NAMED: usize = 20;

pub(super) fn question(visitor: &Visitor, change: &v1::MassChange) -> Markup {
    let device = change.device.clone().unwrap_or_default();
    let more = change.count.saturating_sub(change.examples.len() as u64);
    html! {
        section {
            h2 { "Changes to " (counted(change.count, "file", "files")) " from " (device_text(&device)) " await confirmation" }
            p {
                "These files were deleted or rewritten within minutes. The first changes may already be applied on the other "
                "devices; the rest are held until you answer. Restoring brings back all of the files. "
                "Your answer applies only to these files; all other work keeps syncing."
            }
            ul.effects {
                @for path in &change.examples { li { (escape(path)) } }
                @if more > 0 { li { "and " (more) " more" } }
            }
            (visitor.form("/mass", &html! {
                input type="hidden" name="device" value=(device.id);
                input type="hidden" name="count" value=(change.count);
                button name="answer" value="restore" { "Restore the files" }
                button.quiet.danger name="answer" value="delete" { "Apply the changes everywhere" }
            }))
        }
    }
}

pub(super) async fn answer(site: &Site, form: &Query, restore: bool) -> Result<String, Status> {
    let (rpcs, name) = (&site.rpcs, form.text("device"));
    let device = rpcs.questioned_device(&name).await?;
    let changes = rpcs.backend.status.borrow().engine.mass_changes.clone();
    let mut counts = changes
        .iter()
        .filter(|change| Some(change.device) == device)
        .map(|change| change.count.to_string());
    let shown = form.text("count");
    if !shown.is_empty() && !counts.any(|count| count == shown) {
        return Err(Status::failed_precondition(
            "The changes differ from those that this page showed. Review them and answer again.",
        ));
    }
    if restore && rpcs.requests.is_some() {
        return summary(&rpcs.undo(device, false).await?);
    }
    rpcs.confirm_deletes(Request::new(v1::ConfirmDeletesRequest {
        restore,
        device: name,
    }))
    .await?;
    Ok(if restore {
        "The files are being restored."
    } else {
        "The changes are being applied on all devices."
    }
    .to_owned())
}

fn summary(report: &RestoreReport) -> Result<String, Status> {
    let (mut restored, mut failed) = (0, Vec::new());
    for (path, outcome) in report {
        match outcome {
            RestoreOutcome::Undeleted | RestoreOutcome::Reverted | RestoreOutcome::KeptBoth => restored += 1,
            RestoreOutcome::Failed(reason) => failed.push(format!("{} ({reason})", escape(path.as_bytes()))),
            _ => {}
        }
    }
    let restored = format!("Restored {}.", counted(restored, "file", "files"));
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
