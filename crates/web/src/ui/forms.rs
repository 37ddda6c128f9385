//! Detects the edited fields of a form, and shows a refused form's errors beside their fields. Each error is a line `FIELD: reason` of a [`Status`].

use maud::{Markup, html};
use tonic::Status;

use crate::http::Query;
use crate::ui;

pub(crate) fn invalid(field: &str, why: impl std::fmt::Display) -> Status {
    Status::invalid_argument(format!("{field}: {why}"))
}

/// Returns both values, or all errors.
pub(crate) fn both<A, B>(a: Result<A, Status>, b: Result<B, Status>) -> Result<(A, B), Status> {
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
pub(crate) fn attach(form: &Query, error: &Status) -> (Query, Markup) {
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

pub(crate) fn beside(field: &str, entered: Option<&Query>) -> Markup {
    let why = entered
        .map(|form| form.text(&format!("error.{field}")))
        .unwrap_or_default();
    html! { @if !why.is_empty() { p.error id={ "error." (field) } data-field=(field) { (why) } } }
}

/// Returns the field that holds the value which the form first showed.
pub(crate) fn original(key: &str) -> String {
    format!("was.{key}")
}

/// Returns the value that a field shows, and the hidden field with its [`original`].
pub(crate) fn remembered(key: &str, current: &str, entered: Option<&Query>) -> (String, Markup) {
    let value = |name: &str| entered.map_or_else(|| current.to_owned(), |form| form.text(name));
    (
        value(key),
        html! { input type="hidden" name=(original(key)) value=(value(&original(key))); },
    )
}

pub(crate) fn is_edited(form: &Query, key: &str) -> bool {
    form.text(key) != form.text(&original(key))
}
