//! Patterns that name one directory and nothing else. Earlier releases stored selective sync this way.

use p2p_sync_core::rel_path::RelPath;

/// Characters that mean something else unless a backslash stands before them.
pub(super) const SPECIAL: [char; 4] = ['\\', '*', '?', '['];

/// Returns the pattern that ignores exactly this directory; `None` if no pattern can: patterns are lines of text.
#[must_use]
pub fn pattern_of(dir: &RelPath) -> Option<String> {
    let name = std::str::from_utf8(dir.as_bytes()).ok()?;
    if name.contains('\n') {
        return None;
    }
    let mut pattern = String::from("/");
    for c in name.chars() {
        // After a space, `#` would start a comment.
        if SPECIAL.contains(&c) || (c == '#' && pattern.ends_with(' ')) || (c == '{' && name.contains(',')) {
            pattern.push('\\');
        }
        pattern.push(c);
    }
    pattern.push('/');
    Some(pattern)
}

/// Returns the directory that a pattern ignores, if it is such a pattern.
pub(super) fn dir_of(pattern: &str) -> Option<RelPath> {
    let name = pattern.strip_prefix('/')?.strip_suffix('/')?;
    let mut plain = String::with_capacity(name.len());
    let mut chars = name.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => plain.push(chars.next()?),
            c if SPECIAL.contains(&c) => return None,
            c => plain.push(c),
        }
    }
    RelPath::parse(plain).ok()
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ignore::IgnoreRules as _;

    use super::*;
    use crate::ignore_rules::{RuleSource, change};

    #[test]
    fn a_pattern_ignores_its_directory_whatever_that_is_called() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join(".p2p-sync")).unwrap();
        let source = RuleSource::new(false, Vec::new(), folder.path());
        let path = |name: &str| RelPath::parse(name).unwrap();
        for name in [
            "photos/2019",
            "a*b?",
            "[x]",
            "{a,b}",
            "back\\slash",
            "!no",
            "#1",
            "x # y",
            "end ",
            "tab\t",
            "\u{e9}",
        ] {
            let pattern = pattern_of(&path(name)).unwrap();
            assert_eq!(dir_of(&pattern), Some(path(name)), "{pattern}");
            assert!(change(folder.path(), false, std::slice::from_ref(&pattern), &[]).unwrap());
            let rules = source.read().unwrap();
            assert!(
                rules.is_ignored(&path(&format!("{name}/x")), false),
                "{pattern}: {:?}",
                rules.problems()
            );
            assert!(!rules.is_ignored(&path(&format!("x/{name}/x")), false));
            assert!(!rules.is_ignored(&path(&format!("{name}x/x")), false));
            assert_eq!(rules.whole_dirs().collect::<Vec<_>>(), [path(name)]);
            assert!(change(folder.path(), false, &[], &[pattern]).unwrap());
        }
        assert_eq!(pattern_of(&path("a\nb")), None);
        assert_eq!(pattern_of(&RelPath::parse(&b"\xff"[..]).unwrap()), None);
        for other in ["/a*/", "a/", "/a", "/", "/[x]/", "/a\\/"] {
            assert_eq!(dir_of(other), None, "{other}");
        }
    }
}
