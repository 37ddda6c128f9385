//! Finds valid patterns that cannot match what their author meant. They keep their meaning, and only get a warning.

use std::path::Path;

use super::{Pattern, Place, Rules};

impl Rules {
    /// Returns a problem for each such pattern.
    pub(super) fn mistakes(&self, folder: &Path) -> Vec<String> {
        let problem = |Pattern { text, place }: &Pattern| {
            let pattern = text.strip_prefix('!').unwrap_or(text);
            let why = syntax_mistake(pattern).map(str::to_owned).or_else(|| {
                let inside = inside_folder(pattern, *place, folder)?;
                Some(format!(
                    "is a full path, but patterns start at the folder; write /{inside}"
                ))
            })?;
            let is_a_name =
                !has_dots(pattern) && folder.join(pattern.trim_matches('/')).symlink_metadata().is_ok();
            (!is_a_name).then(|| format!("{place}: `{text}` {why}"))
        };
        let written = self.written.iter().filter(|it| it.place != Place::BuiltIn);
        written.filter_map(problem).collect()
    }
}

fn has_dots(pattern: &str) -> bool {
    pattern.split('/').any(|name| matches!(name, "." | ".."))
}

fn syntax_mistake(pattern: &str) -> Option<&'static str> {
    const QUOTES: [char; 6] = ['"', '\'', '\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}'];
    if matches!(pattern.trim_start().chars().next(), None | Some('#')) {
        // A blank line or an indented comment was not meant to match anything.
        return None;
    }
    // "Invoice #12" is a name.
    let is_comment = |(at, _): (usize, _)| {
        pattern[..at].ends_with([' ', '\t']) && !pattern[at + 1..].starts_with(|c: char| c.is_ascii_digit())
    };
    let names = pattern.trim_start_matches('/');
    Some(if pattern.starts_with(char::is_whitespace) {
        "has indentation that counts as part of the name; remove it"
    } else if pattern.match_indices('#').any(is_comment) {
        "has a comment that counts as part of the name; move it to a line of its own, or write \\# in a name"
    } else if names
        .strip_prefix(QUOTES)
        .is_some_and(|rest| rest.split('/').any(|name| name.ends_with(QUOTES)))
    {
        "has quotes that count as part of the name; remove them"
    } else if has_dots(pattern) || pattern.starts_with("~/") || pattern.starts_with("$HOME/") {
        "is a shell path, but patterns start at the folder, as in /private/"
    } else {
        return None;
    })
}

/// Returns the rest of a pattern that starts with the folder's own path.
fn inside_folder<'p>(pattern: &'p str, place: Place, folder: &Path) -> Option<&'p str> {
    // Resolving another device's pattern could trigger an automount here.
    let is_own = !matches!(place, Place::Group(_));
    let is_folder =
        |dir: &Path| dir == folder || (is_own && dir.canonicalize().is_ok_and(|real| real == folder));
    let mut slashes = pattern.strip_prefix('/')?.match_indices('/');
    slashes.find_map(|(at, _)| {
        let (dir, rest) = pattern.split_at(at + 2);
        // A folder at `/data` may have a directory `data`.
        (!rest.is_empty() && is_folder(Path::new(dir)) && !folder.join(&dir[1..]).exists()).then_some(rest)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_patterns_that_cannot_match_as_meant_are_reported() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path().canonicalize().unwrap();
        let folder = home.join("Sync");
        std::fs::create_dir_all(folder.join("Flat # B")).unwrap();
        std::os::unix::fs::symlink(&folder, home.join("link")).unwrap();
        let mistakes = |pattern: &str| Rules::of(pattern).unwrap().mistakes(&folder);
        for way in ["Sync", "link"] {
            let found = mistakes(&format!("{}/{way}/Private/*.pdf", home.display()));
            assert!(found[0].ends_with("write /Private/*.pdf"), "{found:?}");
        }
        for wrong in [
            "./Flat # B",
            "!./a",
            "a/../b",
            "~/Sync/a",
            "\"a b\"",
            "'a b'/",
            "/\"a b\"/c",
            " a",
            "\ta",
            "a/ # b",
            "*.key #b",
        ] {
            assert_eq!(mistakes(wrong).len(), 1, "{wrong}");
        }
        for right in [
            "/private/",
            "node_modules/",
            "/tmp/a",
            "~$*",
            "*~",
            ".*",
            "C#/",
            "Invoice #12",
            "a \\# b",
            "\\ a",
            "'90s",
            "Flat # B/",
            "  # note",
        ] {
            assert_eq!(mistakes(right), [""; 0]);
        }
    }
}
