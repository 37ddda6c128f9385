//! Takes ignored files back from the other devices.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape};
use tonic::{Request, Status};

use super::PAGE_SEARCH;
use crate::admin::SETTINGS;
use crate::query::{Query, encoded};
use crate::sessions::Visitor;
use crate::{Site, help, ui};

pub(crate) const PATH: &str = "/ignore/withdraw";
pub(crate) const TITLE: &str = "Withdraw ignored files";

type Files = v1::PreviewWithdrawalResponse;

fn whole_folder(only_unsent: bool) -> v1::WithdrawalScope {
    v1::WithdrawalScope {
        paths: vec![Vec::new()],
        only_unsent,
        include_missing: false,
    }
}

pub(crate) async fn list(site: &Site) -> Result<Files, Status> {
    let scope = Some(whole_folder(false));
    let listed = site
        .rpcs
        .preview_withdrawal(Request::new(v1::PreviewWithdrawalRequest { scope }));
    Ok(listed.await?.into_inner())
}

/// Returns the line for the Settings view. A folder that is too large to search gets it without a count.
pub(super) async fn notice(site: &Site, visitor: &Visitor) -> Markup {
    if !crate::files::may_write(site) || site.rpcs.last_status().peers.is_none_or(|peers| peers.total == 0) {
        return Markup::default();
    }
    let subject = match tokio::time::timeout(PAGE_SEARCH, list(site)).await {
        Ok(Ok(Files { total: 0, .. }) | Err(_)) => return Markup::default(),
        Ok(Ok(files)) => counted(files.total, "ignored file is", "ignored files are"),
        Err(_) => "Some ignored files may be".to_owned(),
    };
    html! { p { (subject) " still shared from before the rule. " a href=(visitor.at(PATH)) { "Withdraw\u{2026}" } } }
}

/// Lists the entries of which `count` counts any files.
fn rows(
    all: &Files,
    total: u64,
    count: fn(&v1::WithdrawalEntry) -> u64,
    row: impl Fn(&[u8], Markup) -> Markup,
) -> [Markup; 2] {
    let more = total.saturating_sub(all.entries.iter().map(count).sum());
    let rows = html! {
        @for entry in all.entries.iter().filter(|it| count(it) > 0) {
            (row(&entry.path, html! { (escape(&entry.path)) @if entry.files > 1 { " (" (counted(count(entry), "file", "files")) ")" } }))
        }
    };
    [
        rows,
        html! { @if more > 0 { p.faint { "and " (counted(more, "more file", "more files")) } } },
    ]
}

pub(crate) async fn preview(site: &Site, visitor: &Visitor) -> Result<Markup, Status> {
    let (all, back) = (list(site).await?, visitor.at(SETTINGS));
    let [unsent, more] = rows(
        &all,
        all.unsent,
        |it| it.unsent,
        |_, name| html! { li { (name) } },
    );
    let keep = html! {
        h2.group { "Unsent changes" }
        p { "These were announced before you ignored them, so other devices may wait for them. No device has confirmed receiving them. Until you withdraw them, a rename or rule change on another device can still publish them." }
        ul.effects { (unsent) }
        (more)
        p.hint { "A device that did receive one keeps it only as an old version. To send the changes instead, remove the rule." }
        input type="hidden" name="undelivered" value=(all.unsent);
        div.acts { button { "Withdraw unsent changes" } a.button.quiet href=(back) { "Later" } }
    };
    let checkbox = |path: &[u8], name| html! { label.check { input type="checkbox" name="entry" value=(encoded(path)); (name) } };
    let [shared, more] = rows(&all, all.total - all.unsent, |it| it.files - it.unsent, checkbox);
    let delete = html! {
        h2.group { "Already shared" }
        p { "The other devices move the selected files to their old versions, whoever wrote them, unless they ignore them too." }
        (shared)
        (more)
        @if all.undelivered > all.unsent {
            p.hint { "Some have unsent changes that cannot be withdrawn separately, as in a git repository. Other devices wait for them until you select these here, or they ignore them too." }
        }
        (ui::confirm("Delete on other devices", &back))
    };
    let content = html! {
        @if all.total == 0 {
            p { "This device has no ignored file that is still shared." }
            div.acts { a.button.quiet href=(back) { "Back to settings" } }
        } @else {
            p {
                strong { "This device keeps its ignored files, and does not send your changes to them." } " Members can still see their names in the log. "
                a href=(help::link(visitor, "ignoring.md#withdrawing-files")) { "Learn more" }
            }
        }
        @if all.unsent > 0 { (visitor.form(PATH, &keep)) }
        @if all.total > all.unsent { (visitor.form(PATH, &delete)) }
    };
    Ok(ui::dialog(TITLE, None, &content))
}

/// Fails unless all the files that the form showed were withdrawn.
pub(crate) async fn submit(site: &Site, form: &Query) -> Result<String, Status> {
    let undelivered = u64::from(form.number("undelivered"));
    let mut scope = whole_folder(undelivered > 0);
    if undelivered == 0 {
        // The values are percent-encoded, because a name need not be UTF-8.
        let decode = |value: &[u8]| Some(Query::parse(&[b"path=", value].concat()).get("path")?.to_vec());
        scope.paths = form
            .all("entry")
            .filter_map(decode)
            .filter(|path| !path.is_empty())
            .collect();
        if scope.paths.is_empty() {
            return Err(Status::invalid_argument("Select the files to withdraw."));
        }
    }
    let request = Request::new(v1::WithdrawFilesRequest { scope: Some(scope) });
    let done = site.rpcs.withdraw_files(request).await?.into_inner();
    let text = format!("Withdrew {}.", counted(done.withdrawn, "file", "files"));
    if done.skipped > 0 {
        return Err(Status::aborted(format!("{text} {}", done.reasons.join(" "))));
    }
    if done.withdrawn < undelivered {
        return Err(Status::aborted(format!(
            "{text} The list has changed meanwhile; check what is still shared."
        )));
    }
    Ok(format!("{text} This device keeps its copies."))
}
