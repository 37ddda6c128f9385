//! Rewinds a directory to a time, or undoes a burst of changes, after a preview.

use futures::StreamExt as _;
use maud::{Markup, html};
use p2p_sync_proto::v1::{self, RewindAction};
use p2p_sync_proto::words::{device_text, escape, number};
use tonic::{Request, Status};

use super::path_field;
use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::paths::REWIND;
use crate::state::Site;
use crate::time;
use crate::ui::{self, Mood};

/// The paths that a preview names.
const MAX_LISTED: usize = 500;
/// The failed paths that a notice names.
const MAX_PROBLEMS: usize = 5;

/// `event` selects a burst; otherwise `at` is the time.
async fn call(
    site: &Site,
    query: &Query,
    expected_plan: Option<String>,
) -> Result<v1::RewindResponse, Status> {
    let (event, at) = (query.text("event"), time::parse(&query.text("at"))?);
    if event.is_empty() && at.is_none() {
        return Err(Status::invalid_argument("Choose a date first."));
    }
    let request = v1::RewindRequest {
        path: query.get("path").unwrap_or_default().to_vec(),
        time: at.map(|at| time::system(at).into()),
        event,
        device: query.text("device"),
        keep_new: query.get("keep_new").is_some(),
        dry_run: expected_plan.is_none(),
        expected_plan: expected_plan.unwrap_or_default(),
    };
    let mut parts = site.rpcs.rewind(Request::new(request)).await?.into_inner();
    let mut result = v1::RewindResponse::default();
    while let Some(part) = parts.next().await.transpose()? {
        result.append(part);
    }
    Ok(result)
}

pub(super) async fn preview(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let path = query.get("path").unwrap_or_default();
    let name = if path.is_empty() {
        "the whole folder".to_owned()
    } else {
        escape(path)
    };
    let (is_undo, at) = (!query.text("event").is_empty(), time::parse(&query.text("at"))?);
    let plan = if is_undo || at.is_some() {
        Some(call(site, query, None).await?)
    } else {
        None
    };
    let began = plan
        .as_ref()
        .and_then(|it| jiff::Timestamp::from_second(it.time?.seconds).ok());
    let began = began.map(time::exact).unwrap_or_default();
    let (title, about) = match &plan {
        Some(plan) if is_undo => {
            let author = plan.device.as_ref().map(device_text).unwrap_or_default();
            (
                "Undo changes".to_owned(),
                format!("By {author}, in {name}, at {began}"),
            )
        }
        Some(_) => (format!("Rewind {name}"), format!("To {began}")),
        None => (
            format!("Rewind {name}"),
            "You see what would change before anything does.".to_owned(),
        ),
    };
    Ok(html! {
        (ui::heading(&title, &about, &html! {}))
        @if !is_undo {
            section.narrow {
                form method="get" action=(visitor.at(REWIND)) {
                    (path_field(path))
                    label for="at" { "Date and time" }
                    input #at type="datetime-local" name="at" step="1" required value=[at.map(time::field)];
                    label { input type="checkbox" name="keep_new" checked[query.get("keep_new").is_some()]; " Keep files that were added since" }
                    div.acts { button.quiet[plan.is_some()] { "Preview" } }
                }
            }
        }
        @if let Some(plan) = &plan { section.narrow #preview { (changes(visitor, query, plan)) } }
    })
}

fn changes(visitor: &Visitor, query: &Query, plan: &v1::RewindResponse) -> Markup {
    let fields = ["path", "at", "event", "device", "keep_new"].into_iter();
    let fields = fields.filter_map(|name| Some((name, query.get(name)?)));
    let action = fields.fold(
        link(REWIND, "plan", plan.plan.as_bytes()),
        |url, (name, value)| link(&url, name, value),
    );
    let mut entries: Vec<_> = plan.entries.iter().collect();
    // Exceptions and deletions must not be cut off.
    entries.sort_by_key(|it| (it.note.is_empty(), it.action() != RewindAction::Delete));
    let more = entries.len().saturating_sub(MAX_LISTED) as u64;
    html! {
        h2 { (plan.summary(true)) }
        ul.effects {
            @if plan.has_changes() { li { "What is replaced or deleted stays as an old version, so you can undo this in the log." } }
            @if !plan.former_path.is_empty() { li { "It was called " (escape(&plan.former_path)) " then, and keeps its present name." } }
            @if plan.may_be_held { li { "Other devices may wait until you accept this large change under Activity." } }
        }
        ul.restored {
            @for entry in entries.iter().take(MAX_LISTED) {
                @let (mood, label) = match entry.action() {
                    RewindAction::Restore => (Mood::Well, "Comes back"),
                    RewindAction::Revert => (Mood::Busy, "Reverted"),
                    RewindAction::Move => (Mood::Busy, "Moved back"),
                    RewindAction::Delete => (Mood::Look, "Deleted"),
                    RewindAction::Fail => (Mood::Bad, "Cannot change"),
                    RewindAction::Skip | RewindAction::Unspecified => (Mood::Idle, "Stays"),
                };
                li { (ui::badge(mood, label)) span { (ui::message(&entry.text())) } }
            }
            @if more > 0 { li.faint { "and " (number(more)) " more" } }
        }
        div.acts {
            @if plan.has_changes() {
                (visitor.form(&action, &html! { button { @if plan.event.is_empty() { "Rewind" } @else { "Undo" } } }))
            }
            a.button.quiet href=(visitor.at(back(query))) { "Cancel" }
        }
    }
}

fn back(query: &Query) -> &'static str {
    if query.text("event").is_empty() {
        "/files"
    } else {
        "/log"
    }
}

/// Returns the view to go back to, and the result.
pub(crate) async fn apply(site: &Site, query: &Query) -> (String, Result<String, Status>) {
    let outcome = call(site, query, Some(query.text("plan")))
        .await
        .and_then(|result| {
            let summary = format!("{}.", result.summary(false));
            let failed = result
                .entries
                .iter()
                .filter(|it| it.action() == RewindAction::Fail);
            let lines: Vec<_> = failed.take(MAX_PROBLEMS).map(v1::RewindEntry::text).collect();
            if lines.is_empty() {
                Ok(summary)
            } else {
                Err(Status::aborted(format!("{summary}\n{}", lines.join("\n"))))
            }
        });
    (back(query).to_owned(), outcome)
}
