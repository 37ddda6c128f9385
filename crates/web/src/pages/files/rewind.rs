//! Rewinds a directory to a time, or undoes a burst of changes, after a preview.
//!
//! **Only the plan on the screen is applied.** A form that differs from its preview, or a folder that has changed, leads to a new one.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use jiff::Timestamp;
use maud::{Markup, html};
use p2p_sync_proto::v1::{self, RewindAction};
use p2p_sync_proto::words::{device_text, escape, number};
use tonic::Status;

use super::{dir_of, path_field};
use crate::auth::Visitor;
use crate::http::{Query, encoded, link};
use crate::paths::REWIND;
use crate::state::Site;
use crate::time;
use crate::ui::{self, Mood};

/// The paths that a preview names.
const MAX_LISTED: usize = 500;
/// The failed paths that a notice names.
const MAX_PROBLEMS: usize = 5;

/// The parameters that no field of the form changes. `first` and `event` are the ends of a row of the log, and `only` its filter.
const FIXED: [&str; 4] = ["event", "first", "device", "only"];

/// A request, as its address spells it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Options {
    path: Vec<u8>,
    fixed: [String; 4],
    at: Option<Timestamp>,
    keep_new: bool,
    allow_earlier: bool,
    left_out: BTreeSet<Vec<u8>>,
}

impl Options {
    fn of(query: &Query) -> Result<Self, Status> {
        Ok(Self {
            path: dir_of(query)?
                .map(|it| it.as_bytes().to_vec())
                .unwrap_or_default(),
            fixed: FIXED.map(|name| query.text(name)),
            at: time::parse(&query.text("at"))?,
            keep_new: query.get("keep_new").is_some(),
            allow_earlier: query.get("earlier").is_some(),
            left_out: query.all("leave").map(<[u8]>::to_vec).collect(),
        })
    }

    /// Returns the options after a user has edited the preview's form.
    fn edited(&self, form: &Query) -> Result<Self, Status> {
        // The values are percent-encoded, because a name need not be UTF-8.
        let decode = |value: &[u8]| Some(Query::parse(&[b"path=", value].concat()).get("path")?.to_vec());
        let (typed, to_seconds) = (Self::of(form)?, |at: Option<Timestamp>| at.map(time::field));
        Ok(Self {
            // The field has no milliseconds.
            at: if to_seconds(typed.at) == to_seconds(self.at) {
                self.at
            } else {
                typed.at
            },
            keep_new: typed.keep_new,
            allow_earlier: typed.allow_earlier,
            left_out: form.all("leave").filter_map(decode).collect(),
            ..self.clone()
        })
    }

    const fn is_undo(&self) -> bool {
        !self.fixed[0].is_empty()
    }

    fn address(&self) -> String {
        let at = self.at.map(|at| at.to_string()).unwrap_or_default();
        let flag = |is_set| if is_set { &b"1"[..] } else { b"" };
        let fields = [
            ("path", &self.path[..]),
            ("at", at.as_bytes()),
            ("keep_new", flag(self.keep_new)),
            ("earlier", flag(self.allow_earlier)),
        ];
        let fixed = FIXED.into_iter().zip(self.fixed.iter().map(String::as_bytes));
        let all = fields
            .into_iter()
            .chain(fixed)
            .chain(self.left_out.iter().map(|path| ("leave", &path[..])));
        all.filter(|(_, value)| !value.is_empty())
            .fold(REWIND.to_owned(), |url, (name, value)| link(&url, name, value))
    }

    const fn back(&self) -> &'static str {
        if self.is_undo() { "/log" } else { "/files" }
    }
}

async fn call(
    site: &Site,
    options: &Options,
    expected_plan: Option<String>,
) -> Result<v1::RewindResponse, Status> {
    if !options.is_undo() && options.at.is_none() {
        return Err(Status::invalid_argument("Choose a date first."));
    }
    let [event, first_event, device, only] = options.fixed.clone();
    let only = match &*only {
        "delete" => RewindAction::Restore,
        "move" => RewindAction::Move,
        "write" => RewindAction::Revert,
        _ => RewindAction::Unspecified,
    };
    let request = v1::RewindRequest {
        path: options.path.clone(),
        time: options.at.map(|at| time::system(at).into()),
        event,
        first_event,
        device,
        only: only.into(),
        keep_new: options.keep_new,
        allow_earlier: options.allow_earlier,
        leave_out: options.left_out.iter().cloned().collect(),
        dry_run: expected_plan.is_none(),
        expected_plan: expected_plan.unwrap_or_default(),
    };
    let mut parts = site.rpcs.rewind().rewind(request).await?.into_inner();
    let mut result = v1::RewindResponse::default();
    while let Some(part) = parts.next().await.transpose()? {
        result.append(part);
    }
    Ok(result)
}

pub(super) async fn preview(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Status> {
    let options = Options::of(query)?;
    let (path, is_undo) = (&options.path, options.is_undo());
    let name = if path.is_empty() {
        "the whole folder".to_owned()
    } else {
        escape(path)
    };
    let plan = if is_undo || options.at.is_some() {
        Some(call(site, &options, None).await?)
    } else {
        None
    };
    let began = plan
        .as_ref()
        .and_then(|it| Timestamp::from_second(it.time?.seconds).ok());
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
    let fields = html! {
        @if !is_undo {
            label for="at" { "Date and time" }
            input #at type="datetime-local" name="at" step="1" required value=[options.at.map(time::field)];
            label { input type="checkbox" name="keep_new" checked[options.keep_new]; " Keep files that were added since" }
            div.acts { button.quiet[plan.is_some()] name=[plan.as_ref().map(|_| "preview")] { "Preview" } }
        }
    };
    Ok(html! {
        (ui::heading(&title, &about, &html! {}))
        section.narrow {
            @if let Some(plan) = &plan {
                (visitor.form(&link(&options.address(), "plan", plan.plan.as_bytes()), &html! {
                    input type="hidden" name="edited" value="1";
                    (fields)
                    div #preview { (changes(visitor, &options, plan)) }
                }))
            } @else {
                form method="get" action=(visitor.at(REWIND)) { (path_field(path)) (fields) }
            }
        }
    })
}

fn changes(visitor: &Visitor, options: &Options, plan: &v1::RewindResponse) -> Markup {
    let mut entries: Vec<_> = plan.entries.iter().collect();
    // Exceptions and deletions must not be cut off.
    entries.sort_by_key(|it| (it.note.is_empty(), it.action() != RewindAction::Delete));
    let more = entries.len().saturating_sub(MAX_LISTED) as u64;
    entries.truncate(MAX_LISTED);
    let is_listed = |path: &&Vec<u8>| entries.iter().any(|it| it.path == **path);
    html! {
        h2 { (plan.summary(true)) }
        ul.effects {
            @if plan.has_changes() { li { "What is replaced or deleted stays as an old version, so you can undo this in the log." } }
            @if !plan.former_path.is_empty() { li { "It was called " (escape(&plan.former_path)) " then, and keeps its present name." } }
            @if plan.may_be_held { li { "Other devices may wait until you accept this large change under Activity." } }
        }
        ul.restored {
            @for entry in &entries {
                @let (mood, label) = match entry.action() {
                    RewindAction::Restore => (Mood::Well, "Comes back"),
                    RewindAction::Revert => (Mood::Busy, "Reverted"),
                    RewindAction::Move => (Mood::Busy, "Moved back"),
                    RewindAction::Delete => (Mood::Look, "Deleted"),
                    RewindAction::Fail => (Mood::Bad, "Cannot change"),
                    RewindAction::Skip | RewindAction::Unspecified => (Mood::Idle, "Stays"),
                };
                @let is_left_out = options.left_out.contains(&entry.path);
                li {
                    (ui::badge(mood, label)) span { (entry.text()) }
                    @if is_left_out || (entry.action() != RewindAction::Skip && (!entry.is_directory || entry.action() == RewindAction::Move)) {
                        label.check.nowrap {
                            input type="checkbox" name="leave" value=(encoded(&entry.path)) checked[is_left_out]
                                aria-label={ "Leave out " (escape(&entry.path)) };
                            "Leave out"
                        }
                    }
                }
            }
            @if more > 0 { li.faint { "and " (number(more)) " more" } }
        }
        @for path in options.left_out.iter().filter(|path| !is_listed(path)) { input type="hidden" name="leave" value=(encoded(path)); }
        @if options.allow_earlier || plan.earlier_available > 0 {
            label.check { input type="checkbox" name="earlier" checked[options.allow_earlier]; "Use the nearest earlier version where the right one is gone" }
        }
        div.acts {
            @if plan.has_changes() { button { @if options.is_undo() { "Undo" } @else { "Rewind" } } }
            @if options.is_undo() && !entries.is_empty() { button.quiet name="preview" { "Preview" } }
            a.button.quiet href=(visitor.at(options.back())) { "Cancel" }
        }
    }
}

/// Returns the view to go to, and the result.
pub(crate) async fn apply(site: &Site, query: &Query, form: &Query) -> (String, Result<String, Status>) {
    let options = Options::of(query).and_then(|shown| match form.get("edited") {
        Some(_) => Ok((shown.edited(form)?, shown)),
        None => Ok((shown.clone(), shown)),
    });
    let options = match options {
        Err(error) => return (REWIND.to_owned(), Err(error)),
        Ok((wanted, _)) if form.get("preview").is_some() => return (wanted.address(), Ok(String::new())),
        Ok((wanted, shown)) if wanted != shown => {
            let notice =
                ui::warning("Nothing was changed yet. This is the preview with your changes; check it.");
            return (wanted.address(), Ok(notice));
        }
        Ok((wanted, _)) => wanted,
    };
    let result = match call(site, &options, Some(query.text("plan"))).await {
        Ok(result) => result,
        Err(error) if error.code() == tonic::Code::Aborted => return (options.address(), Err(error)),
        Err(error) => return (options.back().to_owned(), Err(error)),
    };
    let summary = format!("{}.", result.summary(false));
    let failed = result
        .entries
        .iter()
        .filter(|it| it.action() == RewindAction::Fail);
    let lines: Vec<_> = failed.take(MAX_PROBLEMS).map(v1::RewindEntry::text).collect();
    let outcome = match lines.is_empty() {
        true => Ok(summary),
        false => Err(Status::aborted(format!("{summary}\n{}", lines.join("\n")))),
    };
    (options.back().to_owned(), outcome)
}
