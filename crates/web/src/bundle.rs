//! An invite to several folders: a line `[Label] ticket` for each. They are joined one per page, and the form carries the rest.

use maud::html;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_proto::words::escape;
use tonic::Status;

use super::dashboard::DASHBOARD;
use super::folders::{Folders, List};
use super::frame::Reply;
use super::query::Query;
use super::sessions::Visitor;
use super::{adding, ui};

/// The field with the page's folder and those after it.
pub(super) const REMAINING: &str = "remaining";
/// Fits the tickets of a few hundred folders.
pub(super) const MAX_FORM: usize = 256 * 1024;

/// Writes pairs of a label and a ticket.
pub(super) fn text<'a>(invites: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let lines =
        invites.map(|(label, ticket)| format!("[{}] {ticket}", label.replace('[', "(").replace(']', ")")));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the first label, its ticket and the rest. Mail and chat programs may have moved the line breaks.
fn split_first(text: &str) -> Option<(String, String, &str)> {
    let (label, rest) = text.trim_start().strip_prefix('[')?.split_once(']')?;
    let (ticket, rest) = rest.split_at(rest.find('[').unwrap_or(rest.len()));
    let label = label.split_whitespace().collect::<Vec<_>>().join(" ");
    Some((label, ticket.split_whitespace().collect(), rest))
}

pub(super) fn is_in(form: &Query) -> bool {
    [REMAINING, "ticket"]
        .iter()
        .any(|name| split_first(&form.text(name)).is_some())
}

pub(super) async fn answer(folders: &Folders, list: &List, visitor: &Visitor, form: &Query) -> Reply {
    let remaining = form.text(REMAINING);
    let Some((label, ticket, rest)) = split_first(&remaining) else {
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
    let Some((label, ticket, rest)) = split_first(remaining) else {
        let back = DASHBOARD.to_owned();
        return Reply::Done { back, notice };
    };
    let damage = Ticket::parse(&ticket).is_err().then(|| {
        Status::invalid_argument(
            "The invite for this folder is incomplete or damaged. Copy the whole invite again.",
        )
    });
    let later = std::iter::successors(split_first(rest), |(.., rest)| split_first(rest));
    let later: Vec<String> = later.map(|(label, ..)| escape(label.as_bytes())).collect();
    let labelled = entered.with("name", &label);
    let fields = html! {
        @if !later.is_empty() { p { "Next in this invite: " (later.join(", ")) } }
        input type="hidden" name=(REMAINING) value=(remaining);
        (adding::fields(if error.is_some() { entered } else { &labelled }, true))
        div.acts { @if damage.is_some() { a.button href=(adding::JOIN) { "Paste the invite again" } } @else { button { "Join" } } button.quiet name="skip" formnovalidate { "Skip this folder" } }
    };
    let title = format!("Join {}", escape(label.as_bytes()));
    let view = html! {
        @if !notice.is_empty() { div.narrow { (ui::notice(&notice)) } }
        (ui::dialog(&title, error.or(damage.as_ref()), &visitor.form(adding::JOIN, &fields)))
    };
    Reply::view(title, "", view)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundle_survives_brackets_in_labels_and_moved_line_breaks() {
        let bundle = text([("Tax [old]", "p2ps1abc"), ("Fotos \u{e4}", "p2ps1def")].into_iter());
        let rewrapped = bundle.replace(' ', "\r\n").replace("1a", "1\n a");
        for text in [&bundle, &bundle.replace('\n', ""), &rewrapped] {
            let all = std::iter::successors(split_first(text), |(.., rest)| split_first(rest));
            let all: Vec<_> = all
                .map(|(label, ticket, _)| format!("{label}={ticket}"))
                .collect();
            assert_eq!(all, ["Tax (old)=p2ps1abc", "Fotos \u{e4}=p2ps1def"]);
        }
        assert_eq!(["p2ps1abc", "[cut", ""].map(split_first), [None, None, None]);
    }
}
