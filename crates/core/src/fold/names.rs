//! The names pass: a path with entries below it is a directory, and conflict copies get names (docs/internals/merge.md).

mod words;

pub use self::words::Words;
use super::path::{PathState, Version};
use crate::file_set::git;
use crate::ids::Dot;
use crate::rel_path::{OWN_DIR, RelPath};

/// The maximum length in bytes of an extension that is preserved at the end of a copy's name; a longer one counts as part of the
/// stem.
const MAX_EXTENSION: usize = 32;
/// The number of digits of the event's id in the name of a copy whose plain name is taken.
const SHORT_SUFFIX: usize = 6;

/// The entry at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Here<'a> {
    /// There is no entry.
    Nothing,
    /// The entry of a version.
    Version(&'a Version),
    /// A directory that no live version creates, but that is needed for the entries below it.
    ImpliedDir,
}

/// The result of a path's heads, before its copies have names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolution<'a> {
    /// The entry at the path itself.
    pub here: Here<'a>,
    /// The versions to show as conflict copies.
    pub copies: Vec<&'a Version>,
}

/// Resolves a path; `below` is whether there are live entries below it.
#[must_use]
pub fn resolve(state: &PathState, below: bool) -> Resolution<'_> {
    let mut copies = state.copies();
    let winner = state.winner().filter(|version| version.entry.is_some());
    let here = match winner {
        None if below => Here::ImpliedDir,
        None => Here::Nothing,
        Some(version) if !below || version.node().is_some_and(|node| node.is_dir()) => Here::Version(version),
        Some(displaced) => {
            copies.push(displaced);
            copies.sort_by_key(|version| (version.order(), version.dot.item));
            let dir = state
                .heads
                .iter()
                .filter(|head| head.node().is_some_and(|node| node.is_dir()));
            dir.max_by_key(|head| head.order())
                .map_or(Here::ImpliedDir, Here::Version)
        }
    };
    Resolution { here, copies }
}

/// Returns the name of the conflict copy of `path` for version `dot`; with `suffix` (hexadecimal digits of the event's id) if the
/// plain name is taken.
fn copy_name(path: &RelPath, dot: Dot, suffix: Option<&str>) -> RelPath {
    placed(path, &marked(path, &mark(dot, suffix))).unwrap_or_else(|| path.clone())
}

/// Returns a name for the copy of a file that this device may not publish, `plan (local copy).odt`; `None` if the path would be
/// too long. Further numbers are for a name that is taken.
#[must_use]
pub fn local_copy_name(path: &RelPath, number: u32) -> Option<RelPath> {
    match number {
        1 => path.with_file_name(&marked(path, " (local copy)")),
        _ => path.with_file_name(&marked(path, &format!(" (local copy {number})"))),
    }
    .ok()
}

/// Returns the file name of a path with a mark before its extension, shortened to fit.
fn marked(path: &RelPath, mark: &str) -> Vec<u8> {
    let (stem, extension) = split_extension(path.file_name());
    let room = RelPath::MAX_COMPONENT - mark.len() - extension.len();
    [cut(stem, room), mark.as_bytes(), extension].concat()
}

/// Returns the path of a copy with this file name; `None` if it is too long.
///
/// Copies of git's files are placed in the daemon's own directory, because git could take them for branches.
fn placed(path: &RelPath, name: &[u8]) -> Option<RelPath> {
    let named = path.with_file_name(name).ok()?;
    if !git::misreads_copies(path) {
        return Some(named);
    }
    let hidden = [OWN_DIR, b"/conflicts/", named.as_bytes()].concat();
    Some(RelPath::parse(hidden).unwrap_or(named))
}

/// Returns whether copies of a path are placed in the daemon's own directory by every release, and so keep no directory alive.
pub(super) fn hides_copies(path: &RelPath) -> bool {
    git::is_below_dot_git(path)
}

/// Returns the possible names of the conflict copy of `path` for version `dot`, in order of preference; the copy gets the first
/// free one. `event` is the id of the version's event in hexadecimal digits. The two shorter names may be taken by a user's file,
/// if the user edited the copy, but the longest cannot.
#[must_use]
pub fn copy_names(path: &RelPath, dot: Dot, event: &str) -> [RelPath; 3] {
    let short = event.get(..SHORT_SUFFIX).unwrap_or(event);
    [None, Some(short), Some(event)].map(|suffix| copy_name(path, dot, suffix))
}

/// Returns the possible names of a conflict copy in order of preference, as [`copy_names`] does, with the one in words first if its
/// event has a byline.
#[must_use]
pub fn all_copy_names(path: &RelPath, dot: Dot, event: &str, words: Option<&Words>) -> Vec<RelPath> {
    let in_words = words.and_then(|words| name_in_words(path, words));
    in_words.into_iter().chain(copy_names(path, dot, event)).collect()
}

/// Returns the name of a conflict copy that says who wrote it and when, `plan (conflict laptop, 20 Dec 14.05).odt`; `None` if it
/// would be too long. A name that is cut could be that of another path's copy.
#[must_use]
pub fn name_in_words(path: &RelPath, words: &Words) -> Option<RelPath> {
    let (stem, extension) = split_extension(path.file_name());
    let name = [stem, format!(" (conflict {words})").as_bytes(), extension].concat();
    if name.len() > RelPath::MAX_COMPONENT {
        return None;
    }
    placed(path, &name)
}

/// Returns a copy's name and all preferred ones: a change at any of these paths may change the name of the copy.
#[must_use]
pub fn names_up_to(path: &RelPath, dot: Dot, name: &RelPath) -> Vec<RelPath> {
    let mut names = vec![name.clone()];
    if let Some(suffix) = suffix_of(dot, name) {
        names.push(copy_name(path, dot, None));
        if let Some(short) = suffix.get(..SHORT_SUFFIX).filter(|short| *short != suffix) {
            names.push(copy_name(path, dot, Some(short)));
        }
    }
    names
}

/// Returns the path whose conflict copy has this name; `None` if it is no such name.
pub(crate) fn origin_by_name(copy: &RelPath) -> Option<RelPath> {
    const MARK: &[u8] = b" (conflict ";
    let name = copy.file_name();
    let (stem, rest) = name.split_at(name.windows(MARK.len()).rposition(|part| part == MARK)?);
    let extension = &rest[rest.iter().rposition(|byte| *byte == b')')? + 1..];
    copy.with_file_name(&[stem, extension].concat()).ok()
}

/// Returns the part of a copy's name after the version.
fn suffix_of(dot: Dot, name: &RelPath) -> Option<&str> {
    let name = name.file_name();
    let mark = mark(dot, Some(""));
    let mark = mark.trim_end_matches(')').as_bytes();
    let at = name.windows(mark.len()).rposition(|part| part == mark)?;
    let suffix = name[at + mark.len()..].split(|byte| *byte == b')').next()?;
    std::str::from_utf8(suffix).ok()
}

fn mark(dot: Dot, suffix: Option<&str>) -> String {
    let (dash, suffix) = suffix.map_or(("", ""), |suffix| ("-", suffix));
    format!(" (conflict {}-{}{dash}{suffix})", dot.device.label(), dot.seq)
}

/// Splits a name at the last dot, unless that is the first byte.
fn split_extension(name: &[u8]) -> (&[u8], &[u8]) {
    match name.iter().rposition(|b| *b == b'.') {
        Some(at) if at > 0 && name.len() - at <= MAX_EXTENSION => name.split_at(at),
        _ => (name, b""),
    }
}

/// Truncates to at most `room` bytes, between UTF-8 characters if the name is UTF-8.
fn cut(stem: &[u8], room: usize) -> &[u8] {
    if stem.len() <= room {
        return stem;
    }
    let mut end = room;
    while end > 0 && stem[end] & 0xc0 == 0x80 && room - end < 4 {
        end -= 1;
    }
    &stem[..end]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ShortId;

    fn path(s: &str) -> RelPath {
        RelPath::parse(s).unwrap()
    }

    const DOT: Dot = Dot {
        device: ShortId::new([0xab; 8]),
        seq: 12,
        item: 0,
    };

    #[test]
    fn copies_are_named_after_their_version() {
        let cases = [
            ("a/plan.odt", "a/plan (conflict abababab-12).odt"),
            ("Makefile", "Makefile (conflict abababab-12)"),
            (".profile", ".profile (conflict abababab-12)"),
            ("x.tar.gz", "x.tar (conflict abababab-12).gz"),
            (
                "r/.git/refs/heads/main",
                ".p2p-sync/conflicts/r/.git/refs/heads/main (conflict abababab-12)",
            ),
        ];
        for (from, to) in cases {
            assert_eq!(copy_name(&path(from), DOT, None), path(to));
        }
        let event = "0123ef".repeat(10) + "0123";
        let names = copy_names(&path("a.txt"), DOT, &event);
        assert_eq!(names[1], path("a (conflict abababab-12-0123ef).txt"));
        assert!(names[2].to_string().ends_with("0123ef0123).txt"), "{}", names[2]);
        for (at, name) in names.iter().enumerate() {
            let mut up_to = names_up_to(&path("a.txt"), DOT, name);
            up_to.sort_by_key(|name| name.as_bytes().len());
            assert_eq!(up_to, names[..=at]);
        }
    }

    #[test]
    fn a_name_in_words_is_preferred_if_it_fits() {
        let words = Words::from("laptop, 20 Dec 14.05");
        let first = |of: &RelPath| all_copy_names(of, DOT, "0123ef", Some(&words))[0].clone();
        let cases = [
            ("a/plan.odt", "a/plan (conflict laptop, 20 Dec 14.05).odt"),
            ("Makefile", "Makefile (conflict laptop, 20 Dec 14.05)"),
            (
                "r/.git/HEAD",
                ".p2p-sync/conflicts/r/.git/HEAD (conflict laptop, 20 Dec 14.05)",
            ),
        ];
        for (from, to) in cases {
            assert_eq!(first(&path(from)), path(to));
        }
        for (from, to) in &cases[..2] {
            assert_eq!(origin_by_name(&path(to)), Some(path(from)));
            assert_eq!(origin_by_name(&path(from)), None);
        }
        let long = path(&"a".repeat(230));
        assert_eq!(first(&long), copy_name(&long, DOT, None));
    }

    #[test]
    fn long_names_are_cut_between_characters() {
        let long = "\u{e9}".repeat(125) + ".txt";
        let copy = copy_name(&path(&long), DOT, None);
        assert!(copy.file_name().len() <= 255);
        assert!(std::str::from_utf8(copy.as_bytes()).is_ok());
        assert!(copy.to_string().ends_with(" (conflict abababab-12).txt"));
    }
}
