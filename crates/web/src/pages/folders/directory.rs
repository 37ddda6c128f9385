//! The field for a directory on this device, and the listings that complete it.

use std::ffi::OsStr;
use std::path::{Component, Path};

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::require_own_user;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::socket_path::real_path;
use tonic::Status;

use crate::auth::{Visitor, as_user};
use crate::http::{Query, Refusal, Reply, page_of};

pub(crate) const SUGGESTIONS: &str = "/add/suggestions";

/// Directory entries that are read, and directories that are offered, to complete a path.
const MAX_SCANNED: usize = 5_000;
const MAX_SUGGESTED: usize = 200;

/// Returns the form's path for a folder. Hidden directories of the home are refused: an upload there could configure hooks, or
/// make another program run code.
pub(super) fn folder_path(form: &Query) -> Result<Vec<u8>, Status> {
    let path = form.local_path("path");
    let home = directories::BaseDirs::new();
    if home.is_some_and(|dirs| is_hidden_in(dirs.home_dir(), Path::new(OsStr::from_bytes(&path)))) {
        return Err(Status::invalid_argument(
            "Hidden directories of the home directory hold the settings of programs, and cannot be synced from the browser. \
             Use syncctl folder add.",
        ));
    }
    Ok(path)
}

fn is_hidden_in(home: &Path, path: &Path) -> bool {
    let (Ok(home), Ok(path)) = (real_path(home), real_path(path)) else {
        return path.components().any(|part| part == Component::ParentDir);
    };
    let below = path.strip_prefix(home);
    below.is_ok_and(|below| below.as_os_str().as_bytes().starts_with(b"."))
}

/// Returns the field for a local directory, which the script completes and lets the user browse for.
pub(super) fn path_field(label: &str, entered: &Query, hint: &str) -> Markup {
    html! {
        label for="path" { (label) }
        input id="path" name="path" type="text" value=(entered.text("path")) placeholder="~/Documents" required
            autocomplete="off" autocapitalize="none" spellcheck="false" list="directories" aria-describedby="path-hint" data-suggest;
        datalist id="directories" {}
        p.hint id="path-hint" { (hint) }
        details.picker hidden { summary { "Browse" } div {} }
    }
}

/// Returns the options that complete a path, for those who may add folders.
pub(crate) async fn suggestions(visitor: &Visitor, query: &Query) -> Result<Reply, Refusal> {
    require_own_user(&as_user(visitor, ()), "list directories")?;
    let (typed, path) = (query.text("path"), query.local_path("path"));
    let names = tokio::task::spawn_blocking(move || completions(&path))
        .await
        .unwrap_or_default();
    let parent = typed.rfind('/').map_or("", |end| &typed[..=end]);
    let options = html! { @for name in names { option value={ (parent) (name) } {} } };
    Ok(Reply::Raw(page_of(&options)))
}

/// Lists the directories whose absolute paths complete the last part of `path`. Hidden ones need their dot.
fn completions(path: &[u8]) -> Vec<String> {
    let Some(end) = path
        .iter()
        .rposition(|byte| *byte == b'/')
        .filter(|_| path.starts_with(b"/"))
    else {
        return Vec::new();
    };
    let (parent, start) = path.split_at(end + 1);
    let start = String::from_utf8_lossy(start).to_lowercase();
    let entries = std::fs::read_dir(OsStr::from_bytes(parent)).into_iter().flatten();
    let entries = entries.take(MAX_SCANNED).flatten();
    let mut names: Vec<String> = entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| {
            name.to_lowercase().starts_with(&start) && name.starts_with('.') == start.starts_with('.')
        })
        .collect();
    names.sort();
    names.truncate(MAX_SUGGESTED);
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_visible_directories_complete_an_absolute_path() {
        let home = tempfile::tempdir().unwrap();
        for name in ["Photos", "plans", ".private", "Work"] {
            std::fs::create_dir(home.path().join(name)).unwrap();
        }
        std::fs::write(home.path().join("photo.jpg"), "").unwrap();
        let complete = |rest: &str| completions(format!("{}/{rest}", home.path().display()).as_bytes());
        assert_eq!(complete(""), ["Photos", "Work", "plans"]);
        assert_eq!(complete("p"), ["Photos", "plans"]);
        assert_eq!(complete("."), [".private"]);
        assert!(complete("missing/").is_empty() && completions(b"src/").is_empty());
    }

    #[test]
    fn hidden_directories_of_the_home_are_recognized_through_links() {
        let home = tempfile::tempdir().unwrap();
        let at = |path: &str| home.path().join(path);
        std::fs::create_dir(at(".config")).unwrap();
        std::fs::create_dir(at("Work")).unwrap();
        std::os::unix::fs::symlink(".config", at("settings")).unwrap();
        for path in [
            ".config/p2p-sync",
            ".ssh",
            "settings/new",
            "Work/../.config",
            "new/../.config",
        ] {
            assert!(is_hidden_in(home.path(), &at(path)), "{path}");
        }
        assert!(!is_hidden_in(home.path(), &at("Work/.notes")));
    }
}
