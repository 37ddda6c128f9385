//! An invite to several folders: a line `[Label] ticket` for each. They are joined one per page, and the form carries the rest.

use maud::html;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_proto::words::escape;
use tonic::Status;

use super::adding;
use crate::auth::Visitor;
use crate::http::{Query, Reply};
use crate::paths::{DASHBOARD, JOIN};
use crate::sections::sharing;
use crate::state::{Folders, List};
use crate::ui;

/// The field with the page's folder and those after it.
pub(super) const REMAINING: &str = "remaining";

pub(crate) fn is_in(form: &Query) -> bool {
    [REMAINING, "ticket"]
        .iter()
        .any(|name| sharing::split_first(&form.text(name)).is_some())
}

pub(crate) async fn answer(folders: &Folders, list: &List, visitor: &Visitor, form: &Query) -> Reply {
    let remaining = form.text(REMAINING);
    let Some((label, ticket, rest)) = sharing::split_first(&remaining) else {
        return start(visitor, form, String::new());
    };
    if form.get("skip").is_some() {
        // The rules and the direction may be meant for the next folder.
        return step(
            visitor,
            rest,
            &form.with("path", ""),
            format!("Skipped {}.", escape(label.as_bytes())),
            None,
        );
    }
    match adding::add(folders, list, visitor, form, Some(ticket)).await {
        Ok(Reply::Done { notice, .. }) => step(visitor, rest, &Query::default(), notice, None),
        Ok(question) => question,
        Err(error) => step(visitor, &remaining, form, String::new(), Some(&error)),
    }
}

/// Answers a pasted bundle. It joins nothing: the user has not seen yet which folder the other fields would apply to.
pub(super) fn start(visitor: &Visitor, form: &Query, notice: String) -> Reply {
    step(visitor, &form.text("ticket"), form, notice, None)
}

/// Asks where the first folder goes. No directory is suggested: the sender chooses the label, and could name a private one.
fn step(
    visitor: &Visitor,
    remaining: &str,
    entered: &Query,
    notice: String,
    error: Option<&Status>,
) -> Reply {
    let Some((label, ticket, rest)) = sharing::split_first(remaining) else {
        let back = DASHBOARD.to_owned();
        return Reply::Done { back, notice };
    };
    let damage = Ticket::parse(&ticket).is_err().then(|| {
        Status::invalid_argument(
            "The invite for this folder is incomplete or damaged. Copy the whole invite again.",
        )
    });
    let later = std::iter::successors(sharing::split_first(rest), |(.., rest)| {
        sharing::split_first(rest)
    });
    let later: Vec<String> = later.map(|(label, ..)| escape(label.as_bytes())).collect();
    let labelled = entered.with("name", &label);
    let fields = html! {
        @if !later.is_empty() { p { "Next in this invite: " (later.join(", ")) } }
        input type="hidden" name=(REMAINING) value=(remaining);
        (adding::fields(if error.is_some() { entered } else { &labelled }, true))
        div.acts { @if damage.is_some() { a.button href=(JOIN) { "Paste the invite again" } } @else { button { "Join" } } button.quiet name="skip" formnovalidate { "Skip this folder" } }
    };
    let title = format!("Join {}", escape(label.as_bytes()));
    let view = html! {
        @if !notice.is_empty() { div.narrow { (ui::notice(&notice)) } }
        (ui::dialog(&title, error.or(damage.as_ref()), &visitor.form(JOIN, &fields)))
    };
    Reply::view(title, "", view)
}
