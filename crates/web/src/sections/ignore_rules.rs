//! Finds, checks and changes single ignore rules.

use std::path::Path;
use std::time::Duration;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{escape, escape_line};
use tonic::Status;

use crate::http::Query;
use crate::state::Site;

/// How long a form may wait for a search of the folder.
pub(crate) const FORM_SEARCH: Duration = Duration::from_secs(2);
pub(crate) const NOT_WITHDRAWN: &str = "If a file was here before its rule, members still see its name, and keep any copy until you take it back with Withdraw.";

/// Returns the rule that ignores a file, or the files in a directory.
pub(crate) async fn rule_of(site: &Site, path: &[u8], is_dir: bool) -> Option<String> {
    // A missing path counts as a file, so the question is about an entry in the directory.
    let paths = vec![if is_dir {
        [path, b"/any file"].concat()
    } else {
        path.to_vec()
    }];
    let tested = site
        .rpcs
        .ignore()
        .test_ignored(v1::TestIgnoredRequest { paths })
        .await;
    let verdict = tested.ok()?.into_inner().verdicts.pop().filter(|it| it.ignored)?;
    Some(escape_line(verdict.pattern?.text.as_bytes()))
}

/// Returns the likeliest reason why a pattern matches nothing.
pub(crate) fn advice(pattern: &str, folder: &Path) -> &'static str {
    doubt(pattern, folder).unwrap_or("if it should, check the spelling and letter case")
}

/// Returns why a pattern is probably a mistake.
pub(crate) fn doubt(pattern: &str, folder: &Path) -> Option<&'static str> {
    if Path::new(pattern).starts_with(folder) {
        return Some("paths start at the folder, as in /private/");
    }
    if pattern.starts_with("(?") || pattern.starts_with("//") {
        return Some("this is Syncthing's syntax, and rules here are written as in .gitignore");
    }
    pattern
        .contains(", ")
        .then_some("a comma does not separate rules")
}

/// Returns the rule that matches exactly this path.
pub(crate) fn rule_for(path: &[u8]) -> Result<String, Status> {
    let pattern = RelPath::parse(path)
        .ok()
        .as_ref()
        .and_then(ignore_rules::pattern_of);
    let pattern = pattern.ok_or_else(|| {
        Status::invalid_argument(format!("No rule can name {}. Rename it first.", escape(path)))
    })?;
    Ok(pattern.trim_end_matches('/').to_owned())
}

/// Returns whether a form is about the group's rules.
pub(crate) fn of_group(site: &Site, fields: &Query) -> Result<bool, Status> {
    let of_group = fields.number("group") == 1;
    if of_group && !site.may_write() {
        return Err(Status::permission_denied(
            "This device sends no changes, so it cannot change the rules of all devices.",
        ));
    }
    Ok(of_group)
}

/// Returns whether anything changed.
pub(crate) async fn change(
    site: &Site,
    fields: &Query,
    add: Vec<String>,
    remove: Vec<String>,
) -> Result<bool, Status> {
    let request = v1::ChangeIgnorePatternsRequest {
        of_group: of_group(site, fields)?,
        add,
        remove,
    };
    Ok(site
        .rpcs
        .ignore()
        .change_ignore_patterns(request)
        .await?
        .into_inner()
        .changed)
}
