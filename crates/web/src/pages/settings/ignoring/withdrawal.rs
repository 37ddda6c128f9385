//! Takes ignored files back from the other devices.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape};
use tonic::Status;

use super::PAGE_SEARCH;
use crate::auth::Visitor;
use crate::http::{Query, encoded};
use crate::paths::{IGNORE_RULES, WITHDRAW};
use crate::sections::manual;
use crate::state::Site;
use crate::ui;

pub(crate) const TITLE: &str = "Withdraw ignored files";

type Files = v1::PreviewWithdrawalResponse;

fn whole_folder(only_unsent: bool) -> v1::WithdrawalScope {
    v1::WithdrawalScope {
        paths: vec![Vec::new()],
        only_unsent,
        include_missing: only_unsent,
    }
}

pub(crate) async fn list(site: &Site, only_unsent: bool) -> Result<Files, Status> {
    let scope = Some(whole_folder(only_unsent));
    let listed = site
        .rpcs
        .recorded_file()
        .preview_withdrawal(v1::PreviewWithdrawalRequest { scope })
        .await?;
    Ok(listed.into_inner())
}

/// Returns the line for the Settings view. A folder that is too large to search gets it without a count.
pub(super) async fn notice(site: &Site, visitor: &Visitor) -> Markup {
    if !site.may_write() || site.status().peers.is_none_or(|peers| peers.total == 0) {
        return Markup::default();
    }
    let subject = match tokio::time::timeout(PAGE_SEARCH, list(site, false)).await {
        Ok(Ok(Files { total: 0, .. }) | Err(_)) => return Markup::default(),
        Ok(Ok(files)) => counted(files.total, "ignored file", "ignored files"),
        Err(_) => "ignored files".to_owned(),
    };
    html! { p { "Other devices may have, or wait for, " (subject) " from before the rules. " a href=(visitor.at(WITHDRAW)) { "Withdraw\u{2026}" } } }
}

/// Lists the entries of which `count` counts any files. `total` includes those that `files` does not name.
fn checkboxes(
    files: &Files,
    total: u64,
    count: fn(&v1::WithdrawalEntry) -> u64,
    are_checked: bool,
) -> Markup {
    let more = total.saturating_sub(files.entries.iter().map(count).sum());
    html! {
        @for entry in files.entries.iter().filter(|it| count(it) > 0) {
            label.check {
                input type="checkbox" name="entry" value=(encoded(&entry.path)) checked[are_checked && entry.missing == 0];
                span {
                    (escape(&entry.path)) @if entry.files > 1 { " (" (counted(entry.files, "file", "files")) ")" }
                    @if entry.missing > 0 { span.hint { (counted(entry.missing, "file is", "files are")) " no longer on this device." } }
                }
            }
        }
        @if more > 0 { p.faint { "and " (counted(more, "more file", "more files")) ", listed once these are withdrawn" } }
    }
}

pub(crate) async fn preview(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let (unsent, all) = (list(site, true).await?, list(site, false).await?);
    let back = visitor.at(IGNORE_RULES);
    let keep = html! {
        h2.group { "Not delivered yet" }
        p {
            "Other devices heard of these changes before you ignored them, and may be waiting. "
            "If you do nothing, they are usually withdrawn once all other devices are online and syncing. "
            "Until then, a rename or rule change on another device can still share them."
        }
        @if unsent.may_have_arrived {
            p { strong { "Another device may already have some of these." } " Withdrawing moves them to its old versions, where it can still read them." }
        }
        (checkboxes(&unsent, unsent.total, |it| it.files, !unsent.may_have_arrived))
        p.hint { "The other devices keep the last version that they are known to have. To send the changes instead, remove the rule." }
        input type="hidden" name="unsent" value="1";
        div.acts { button { "Withdraw changes" } a.button.quiet href=(back) { "Later" } }
    };
    let shared = checkboxes(&all, all.total - all.unsent, |it| it.files - it.unsent, false);
    let delete = html! {
        h2.group { "Already shared" }
        p { "The other devices move the selected files to their old versions, whoever wrote them, unless they ignore them too." }
        (shared)
        @if all.undelivered > all.unsent {
            p.hint { "Some have unsent changes that cannot be withdrawn separately, as in a git repository. Other devices wait for them until you select these here, or they ignore them too." }
        }
        (ui::confirm("Delete on other devices", &back))
    };
    let content = html! {
        @if all.total + unsent.total == 0 {
            p { "There is nothing left to withdraw." }
            div.acts { a.button.quiet href=(back) { "Back to settings" } }
        } @else {
            p {
                strong { "Withdrawing takes a file or change back from the other devices. This device keeps it." } " Members can still see its name in the log. "
                a href=(manual::link(visitor, "ignoring.md#withdrawing-files")) { "Learn more" }
            }
        }
        @if unsent.total > 0 { (visitor.form(WITHDRAW, &keep)) }
        @if all.total > all.unsent { (visitor.form(WITHDRAW, &delete)) }
    };
    Ok(ui::dialog(TITLE, None, &content))
}

/// Fails if a selected file stays shared.
pub(crate) async fn submit(site: &Site, form: &Query) -> Result<String, Status> {
    let mut scope = whole_folder(form.number("unsent") == 1);
    // The values are percent-encoded, because a name need not be UTF-8.
    let decode = |value: &[u8]| Some(Query::parse(&[b"path=", value].concat()).get("path")?.to_vec());
    scope.paths = form
        .all("entry")
        .filter_map(decode)
        .filter(|path| !path.is_empty())
        .collect();
    let selected = scope.paths.len() as u64;
    if selected == 0 {
        return Err(Status::invalid_argument("Select the files to withdraw."));
    }
    let request = v1::WithdrawFilesRequest { scope: Some(scope) };
    let done = site
        .rpcs
        .recorded_file()
        .withdraw_files(request)
        .await?
        .into_inner();
    let text = format!("Withdrew {}.", counted(done.withdrawn, "file", "files"));
    if done.skipped > 0 || !done.kept.is_empty() {
        let why = [done.reasons.join(" "), done.kept].join(" ");
        return Err(Status::aborted(format!("{text} {}", why.trim())));
    }
    if done.withdrawn < selected {
        return Err(Status::aborted(format!(
            "{text} The list has changed meanwhile; check what is still shared."
        )));
    }
    Ok(format!("{text} No file on this device has changed."))
}
