//! Keeps files private that were scanned before a rule ignored them.
//!
//! **No form reveals such files to a folder's only other member without asking first.**

use std::sync::Arc;

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape, number};
use tonic::Status;

use super::{PAGE_SEARCH, withdrawal};
use crate::auth::Visitor;
use crate::http::{Reply, link};
use crate::paths::{DASHBOARD, FORGET, SETTINGS, WITHDRAW};
use crate::sections::Call;
use crate::sections::ignore_rules::FORM_SEARCH;
use crate::state::{Folders, List, Site, empty};
use crate::ui;

pub(crate) const TITLE: &str = "Keep ignored files private";

type Recorded = v1::ListRecordedFilesResponse;

async fn list(site: &Site) -> Result<Recorded, Status> {
    let listed = site.rpcs.recorded_file().list_recorded_files(empty()).await?;
    Ok(listed.into_inner())
}

/// Runs an edit of the rules. If it ignores files that are already recorded, the reply says so, and leads to the remedy if there is one.
pub(crate) async fn watch(
    site: &Site,
    visitor: &Visitor,
    edit: impl Future<Output = Result<Reply, Status>>,
) -> Result<Reply, Status> {
    let find = async || tokio::time::timeout(FORM_SEARCH, list(site)).await.ok()?.ok();
    let before = find().await.unwrap_or_default();
    let mut reply = edit.await?;
    if let Reply::Done { back, notice } = &mut reply
        && let Some(after) = find().await
    {
        let new: Vec<_> = after
            .paths
            .iter()
            .filter(|it| !before.paths.contains(it))
            .collect();
        let count = after.total.saturating_sub(before.total).max(new.len() as u64);
        if count > 0
            && (after.can_reset
                || withdrawal::list(site, false)
                    .await
                    .is_ok_and(|it| it.undelivered > 0))
        {
            *back = visitor.at(if after.can_reset { FORGET } else { WITHDRAW });
            let effect = if after.can_reset {
                "One more step hides their names from future members"
            } else {
                "You can also take back their last changes"
            };
            *notice = format!("{notice}\nMatching files are not sent. {effect}.");
        } else if count > 0 {
            let example = new
                .first()
                .map(|path| format!(" ({}{})", escape(path), if count > 1 { ", \u{2026}" } else { "" }));
            *notice = ui::warning(&format!(
                "{notice}\n{} already shared{}. Other devices keep their copies unless you withdraw them.",
                counted(count, "matching file was", "matching files were"),
                example.unwrap_or_default()
            ));
        }
    }
    Ok(reply)
}

/// Returns `None` if there are no such files, or other members have them already.
async fn at_risk(site: &Site) -> Result<Option<Recorded>, Status> {
    if site.status().peers.is_some_and(|peers| peers.total > 0) {
        return Ok(None);
    }

    Ok(Some(list(site).await?).filter(|it| it.total > 0))
}

fn risk(files: &Recorded) -> String {
    format!(
        "A device that joins would see the name of {}, because the rule came after the scan.",
        counted(files.total, "ignored file", "ignored files")
    )
}

fn explanation(files: &Recorded) -> Markup {
    let more = files.total.saturating_sub(files.paths.len() as u64);
    html! {
        p { (risk(files)) }
        ul.effects {
            @for path in &files.paths { li { (escape(path)) } }
            @if more > 0 { li { "and " (number(more)) " more" } }
        }
        @if files.can_reset {
            p { strong { "Keep private" } " hides their names. Your files and settings stay as they are." }
            p {
                "The folder's history starts again, so " strong { "restore any deleted files or old versions first." }
                " Its log, locks and open invites are dropped too, and it gets a new recovery phrase."
            }
        } @else {
            p { "This folder was shared before or has a vault, so they stay in its history. Withdraw them, so that no new member waits for them." }
        }
    }
}

/// Returns the warning for the Settings view. A folder that is too large for it has the finding among the checks.
pub(super) async fn notice(site: &Site, visitor: &Visitor) -> Markup {
    html! {
        @if let Ok(Ok(Some(files))) = tokio::time::timeout(PAGE_SEARCH, at_risk(site)).await {
            p.notice.look { span { (risk(&files)) " " a href=(visitor.at(FORGET)) { "Keep private\u{2026}" } } }
        }
    }
}

pub(crate) async fn preview(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let (files, back) = (at_risk(site).await?, visitor.at(SETTINGS));
    let fields = html! {
        @match &files {
            Some(files) => (explanation(files)),
            None => p { "No ignored file would be shared, or the folder is already shared." },
        }
        @if files.is_some_and(|it| it.can_reset) {
            (ui::submit("Keep private", &back))
        } @else {
            div.acts {
                a.button href=(visitor.at(WITHDRAW)) { "Withdraw\u{2026}" }
                a.button.quiet href=(back) { "Back to settings" }
            }
        }
    };
    Ok(ui::dialog(TITLE, None, &visitor.form(FORGET, &fields)))
}

/// Fails if a member has joined and can read the files. Sending the form twice resets the ledger once.
pub(crate) async fn forget(site: &Site) -> Result<String, Status> {
    if list(site).await?.total > 0 {
        site.rpcs.recorded_file().reset_ledger(empty()).await?;
    }
    Ok("The ignored files stay private.".to_owned())
}

/// Returns the question that a form which shares folders must answer first, and carries out the answers that it has.
pub(crate) async fn before_sharing(
    folders: &Folders,
    list: &List,
    shared: Vec<&v1::Folder>,
    call: &Call,
) -> Result<Option<Reply>, Status> {
    let Some(form) = &call.form else { return Ok(None) };
    for folder in shared {
        // A folder that does not run cannot be shared, which the form reports.
        let Some(site) = folders.site(&folder.name).filter(|site| site.is_running()) else {
            continue;
        };
        let (field, own) = (format!("ignored.{}", folder.name), Arc::clone(&site));
        match &*form.text(&field) {
            "share" => {}
            "forget" => {
                if let Err(error) = site.run(async move { forget(&own).await }).await? {
                    return Ok(Some(Reply::done(
                        list.base(folder) + SETTINGS,
                        ui::failure(&error),
                    )));
                }
            }
            _ => {
                if let Some(files) = site.run(async move { at_risk(&own).await }).await?? {
                    return Ok(Some(question(
                        call,
                        &list.base(folder),
                        &list.label(folder),
                        &field,
                        &files,
                    )));
                }
            }
        }
    }
    Ok(None)
}

/// Its buttons send the call again, with the answer in `field`.
fn question(call: &Call, base: &str, label: &str, field: &str, files: &Recorded) -> Reply {
    let action = call.query.fields().fold(call.path.clone(), |url, (name, value)| {
        link(&url, &name, value.as_bytes())
    });
    let entered = call
        .form
        .iter()
        .flat_map(|form| form.fields())
        .filter(|(name, _)| !["form", "folder", field].contains(&&**name));
    let fields = html! {
        @for (name, value) in entered { input type="hidden" name=(name) value=(value); }
        (explanation(files))
        div.acts {
            @if files.can_reset { button name=(field) value="forget" { "Keep private and continue" } }
            @else { a.button href={ (base) (WITHDRAW) } { "Withdraw\u{2026}" } }
            button.quiet.danger name=(field) value="share" { "Continue anyway" }
            a.button.quiet href=(DASHBOARD) { "Cancel" }
        }
    };
    let title = format!("Ignored files in {label}");
    ui::dialog_page(&title, "", None, &call.visitor.form(&action, &fields))
}
