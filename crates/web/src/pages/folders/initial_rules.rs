//! The ignore rules of a new folder, which apply from its first scan.

use std::ffi::OsStr;
use std::path::Path;

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::require_own_user;
use p2p_sync_daemon_api::matches;
use p2p_sync_folder::ignore_rules;
use p2p_sync_platform::ext::OsStrExt as _;
use tonic::Status;

use crate::auth::{Visitor, as_user};
use crate::http::Query;
use crate::sections::ignore_rules::{FORM_SEARCH, advice, doubt};

/// Returns the field for the rules of a new folder.
pub(super) fn initial_field(entered: &Query) -> Markup {
    html! {
        label for="ignore" { "Ignore rules (optional)" }
        textarea id="ignore" name="ignore" rows="2" autocapitalize="none" spellcheck="false" aria-describedby="ignore-hint" {
            (entered.text("ignore"))
        }
        p.hint id="ignore-hint" {
            "One per line, such as /Private/ or *.iso. Matching files stay on this device. "
        }
        @if !entered.text("ignore").is_empty() {
            label.check { input type="checkbox" name="unmatched" value="1"; "Allow rules that match nothing yet" }
        }
    }
}

/// Returns the rules of [`initial_field`]. A likely mistake is refused, because a warning would come after the files are published.
pub(super) async fn initial_patterns(
    visitor: &Visitor,
    form: &Query,
    folder: &[u8],
) -> Result<Vec<String>, Status> {
    let (text, folder) = (form.text("ignore"), Path::new(OsStr::from_bytes(folder)));
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with("# "));
    let patterns: Vec<String> = lines.map(str::to_owned).collect();
    if patterns.is_empty() || form.number("unmatched") == 1 {
        return Ok(patterns);
    }
    require_own_user(&as_user(visitor, ()), "search directories")?;
    patterns
        .iter()
        .try_for_each(|pattern| ignore_rules::check_rule(pattern))
        .map_err(|why| Status::invalid_argument(format!("Invalid ignore rule: {why}")))?;
    let with_all = [&patterns[..], &["*".to_owned()]].concat();
    let mut found = matches::count(folder.to_owned(), with_all, FORM_SEARCH).await;
    let is_empty = found.pop().is_some_and(|all| all.is_empty() && all.is_complete);
    let mut unmatched: Vec<String> = patterns
        .iter()
        .zip(found)
        .filter(|(text, found)| !is_empty && found.is_empty() && !text.starts_with('!'))
        .map(|(text, _)| text.clone())
        .collect();
    if unmatched.is_empty() {
        // An empty directory has nothing to compare with.
        unmatched.extend(patterns.iter().filter(|it| doubt(it, folder).is_some()).cloned());
    }
    let hint = unmatched.first().map_or("", |pattern| advice(pattern, folder));
    match unmatched
        .into_iter()
        .reduce(|all, rule| format!("{all} or {rule}"))
    {
        None => Ok(patterns),
        Some(rules) => Err(Status::invalid_argument(format!(
            "Found nothing that matches {rules} ({hint}). Correct the rules, or allow them below."
        ))),
    }
}
