//! Shows the errors of a refused form beside their fields. Each is a line `FIELD: reason` of a [`Status`].

use maud::{Markup, html};
use tonic::Status;

use super::query::Query;
use super::ui;

pub(super) fn invalid(field: &str, why: impl std::fmt::Display) -> Status {
    Status::invalid_argument(format!("{field}: {why}"))
}

/// Returns both values, or all errors.
pub(super) fn both<A, B>(a: Result<A, Status>, b: Result<B, Status>) -> Result<(A, B), Status> {
    match (a, b) {
        (Err(a), Err(b)) => Err(Status::invalid_argument(format!(
            "{}\n{}",
            a.message(),
            b.message()
        ))),
        (a, b) => Ok((a?, b?)),
    }
}

/// Returns the form with its errors for [`beside`], and the notice for the top of the page.
pub(super) fn attach(form: &Query, error: &Status) -> (Query, Markup) {
    let (mut marked, mut lines) = (form.clone(), vec!["Nothing was saved."]);
    for line in error.message().lines() {
        let named = line
            .split_once(": ")
            .filter(|(field, _)| form.get(field).is_some());
        if let Some((field, why)) = named {
            marked = marked.with(&format!("error.{field}"), why);
        }
        lines.push(named.map_or(line, |(_, why)| why));
    }
    (
        marked,
        ui::notice(&ui::failure(&Status::invalid_argument(lines.join("\n")))),
    )
}

pub(super) fn beside(field: &str, entered: Option<&Query>) -> Markup {
    let why = entered
        .map(|form| form.text(&format!("error.{field}")))
        .unwrap_or_default();
    html! { @if !why.is_empty() { p.error id={ "error." (field) } data-field=(field) { (why) } } }
}
