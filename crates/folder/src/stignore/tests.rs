//! The expected results follow Syncthing's documented syntax, unless a case says otherwise.

use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use tempfile::TempDir;

use super::*;
use crate::ignore_rules::{GROUP_FILE, RuleSource};

fn folder(files: &[(&str, &[u8])]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for dir in [".p2p-sync", "sub"] {
        fs::create_dir(folder.path().join(dir)).unwrap();
    }
    for (name, bytes) in files {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    import(folder.path()).unwrap();
    folder
}

/// Checks files, which are separated by spaces, and returns the notes.
#[track_caller]
fn check(folder: &TempDir, ignored: &str, kept: &str) -> Vec<String> {
    let rules = RuleSource::new(true, Vec::new(), folder.path()).read().unwrap();
    let text = fs::read_to_string(folder.path().join(IGNORE_FILE)).unwrap();
    assert_eq!(rules.problems(), [""; 0], "{text}");
    for (paths, expected) in [(ignored, true), (kept, false)] {
        for path in paths.split_whitespace() {
            let is_ignored = rules.is_ignored(&RelPath::parse(path).unwrap(), false);
            assert_eq!(is_ignored, expected, "{path} with\n{text}");
        }
    }
    imported(folder.path()).unwrap()
}

#[test]
fn a_translated_exception_does_not_override_the_group() {
    let folder = folder(&[(".stignore", b"!/*.md\n*"), (GROUP_FILE, b"secret.md\n!b.txt")]);
    check(&folder, "secret.md b.txt", "a.md");
}

#[test]
fn exact_translations_have_no_notes() {
    for (stignore, ignored, kept) in [
        ("", ".stignore .syncthing.a.tmp .stversions/a", "a sub/.stignore"),
        ("// a\n  b  \n#c", "b x/b b/x #c", "a c"),
        ("/a\nb/c", "a a/x b/c x/b/c/y", "x/a b/x/c"),
        ("a/\n/b/**", "a/x x/a/y b/x", "a b x/b/y"),
        (
            "(?d)(?i)Secret*\n(?i)\u{c4}b",
            "SECRETS x/secret \u{e4}B \u{c4}b",
            "secre ab",
        ),
        (
            "*.{key,p{em,12}}\n{a/b,c}",
            "x.key x.pem x.p12 x/a/b c",
            "x.p a/d",
        ),
        ("te**st\n/x**", "test te/st q/tea/b/cst/d xy/z", "te/s q/x"),
        ("**/a\n/**b\nc/**/d", "a x/a x/yb c/x/y/d", "c/x"),
        (
            "te?t\n??.z",
            "test te\u{e4}t \u{e4}\u{20ac}.z a\u{e4}.z",
            "tet te/t abc.z",
        ),
        ("[a-c]1\n[!a-c]2\n[^x]3", "b1 d2 \u{e4}2 ^3 x3", "d1 a2 y3"),
        (
            "[ax-z]1\n[\\]!]2\n[!!]3\n[\u{e4}o]4",
            "-1 z1 ]2 !2 a3 \u{e4}4 o4",
            "y1 a2 !3 a4",
        ),
        ("#escape=\\\na\\*b\n\\{c\\}\n\\!d", "a*b {c} !d", "axb c d"),
        ("#escape=|\na|*b\nc||d", "a*b c|d", "axb cd"),
        (
            "!/keep.pem\n*.pem\n/Private",
            "A.PEM KEEP.pem private/a",
            "keep.pem",
        ),
        (
            "B\u{fc}ro\nCafe\u{301}",
            "B\u{dc}RO bu\u{308}ro caf\u{e9}",
            "Buro Cafe",
        ),
        ("a\\b|[1|]", "a/b[1]", "a/b1"),
        ("/**/a", "x/a x/y/a", "a"),
        ("a.log\n!a.log", "a.log", "b.log"),
        ("!/a.log\n*.log", "b.log x/a.log", "a.log"),
        ("!/docs\n*", "a x/docs", "docs/a docs/b/c"),
        (
            "/docs/secret\n!/docs\n*.tmp\n**",
            "docs/secret/a a",
            "docs/a.tmp docs/b/c.tmp",
        ),
        ("!/a/b/c\n!/a/d\n*", "x a/x a/b/x", "a/b/c a/b/c/x a/d/x"),
        (
            "!/build/x/keep\nbuild",
            "build/a build/x/a q/build/x/keep",
            "build/x/keep/build a",
        ),
        ("/a\n!/a/b\n*", "a/b", ""),
        ("!/docs\n/*/**", "x/a", "a docs/a docs/b/c"),
        ("!/??.txt\n*", "\u{e4}.txt a.txt", "ab.txt"),
        ("a\n!*\nb", "a", "b"),
    ] {
        let notes = check(&folder(&[(STIGNORE, stignore.as_bytes())]), ignored, kept);
        assert_eq!(notes, [""; 0], "{stignore}");
    }
}

#[test]
fn other_lines_are_named_and_ignore_more() {
    let many: String = (0..900).map(|number| format!("f{number}\n")).collect();
    let word = "(?i)\u{447}\u{435}\u{440}\u{43d}\u{43e}\u{432}\u{438}\u{43a}";
    let capitals = word[4..].to_uppercase();
    for (stignore, place, ignored, kept) in [
        (&b"!*.jpg\n*"[..], ":1: !*.jpg", "a x/a.jpg", "a.jpg"),
        (b"(?i)!/A/b\n/a", ":1: (?i)!/A/b", "a/b", "x"),
        (b"a\nkey[1\n", ":2: key[1", "a key1 key[1", "ke"),
        (
            b"Keys\\*.pem",
            ":1: Keys",
            "Keys/a.pem x/keys/B.PEM Keys*.pem",
            "Keys/a a.pem",
        ),
        (b"a\\*b", ":1: a", "a*b a/b", "axb"),
        (&word.as_bytes()[4..], ":1: ", &capitals, "a"),
        (
            b"!Docs\\pub\nDocs",
            ":1: !Docs\\pub: a backslash",
            "Docs/pub",
            "a",
        ),
        (b"![a\nb*", ":1: ![a", "b", "a"),
        (b"B\xfcro", ":1: B", "B\u{fc}ro", "Bar"),
        (
            b"!/a\n#include missing\n!/b",
            ":2: cannot read missing",
            "b c",
            "a",
        ),
        (b"#include ../..", ":1: cannot read ../..: it is outside", "a", ""),
        (b"#include sub", ":1: cannot read sub", "a", ""),
        (b"#escape", ":1: #escape", "a", ""),
        (many.as_bytes(), ":801: f800", "f0 f899 a", ""),
        (word.as_bytes(), ":1: (?i)", &capitals, "a"),
    ] {
        let notes = check(&folder(&[(STIGNORE, stignore)]), ignored, kept);
        let is_named = |note: &String| note.starts_with(&format!("{STIGNORE}{place}"));
        assert!(notes.len() == 1 && is_named(&notes[0]), "{place}: {notes:?}");
    }
}

#[test]
fn includes_are_relative_to_their_file_and_read_once() {
    let folder = folder(&[
        (STIGNORE, b"#include sub/one\n*.log"),
        ("sub/one", b"#include two\n/a\n#include ../.stignore"),
        ("sub/two", b"!/keep.log\n#include one"),
    ]);
    assert_eq!(check(&folder, "a b.log", "sub/a keep.log"), [""; 0]);
}

/// Syncthing on Linux misreads these, and would sync the files.
#[test]
fn files_saved_on_windows_are_understood() {
    let text = "\u{feff}secret\r\nprivate\\keys\r\n";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &utf16] {
        check(
            &folder(&[(STIGNORE, bytes)]),
            "secret private/keys/a",
            "private/a",
        );
    }
}

#[test]
fn a_kept_directory_does_not_override_other_rules() {
    let folder = folder(&[(STIGNORE, b"!/app\n!.env\n*\n!**"), (GROUP_FILE, b"*.key")]);
    check(&folder, "app/a.key app/.DS_Store", "app/a");
}

#[test]
fn own_patterns_and_edits_survive_until_the_source_changes() {
    let folder = folder(&[(STIGNORE, b"a\nb\nc["), (IGNORE_FILE, b"mine\n!b")]);
    assert_eq!(check(&folder, "a mine c1", "b").len(), 1);
    let path = folder.path().join(IGNORE_FILE);
    let edited = fs::read_to_string(&path).unwrap().replace(NOTE, "# ");
    fs::write(&path, edited.replace("\nc*\n", "\n")).unwrap();
    import(folder.path()).unwrap();
    assert_eq!(check(&folder, "a mine", "b c1"), [""; 0]);
    fs::write(folder.path().join(STIGNORE), "d").unwrap();
    import(folder.path()).unwrap();
    check(&folder, "d mine", "a b");
}

#[test]
fn a_folder_without_the_file_is_left_alone() {
    let folder = folder(&[]);
    assert!(!folder.path().join(IGNORE_FILE).exists());
    assert_eq!(imported(folder.path()), None);
}

#[test]
fn a_long_file_applies_beside_many_rules_of_the_group_and_folds_only_its_own_lines() {
    let lines = |start: &str, count| {
        (0..count)
            .map(|number| format!("{start}{number}\n"))
            .collect::<String>()
    };
    let (stignore, group) = (lines("some-longer-name-", 790), lines("g*-", 1000));
    let folder = folder(&[
        (STIGNORE, stignore.as_bytes()),
        (GROUP_FILE, group.as_bytes()),
        (IGNORE_FILE, b"mine"),
    ]);
    check(
        &folder,
        "Some-Longer-Name-0 some-longer-name-789 g-999 mine",
        "G-1 Mine",
    );
}
