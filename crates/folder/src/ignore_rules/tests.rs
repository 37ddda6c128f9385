use std::fs;

use super::compile::PATTERNS_MAX;
use super::*;

fn rel(bytes: impl Into<Vec<u8>>) -> RelPath {
    RelPath::parse(bytes).unwrap()
}

struct Rig {
    dir: tempfile::TempDir,
}

impl Rig {
    fn new(file: impl AsRef<[u8]>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(".p2p-sync")).unwrap();
        fs::write(dir.path().join(IGNORE_FILE), file).unwrap();
        Self { dir }
    }

    fn rules(&self, built_in: bool, patterns: &[&str]) -> Rules {
        let patterns = patterns.iter().map(|p| (*p).to_owned()).collect();
        RuleSource::new(built_in, patterns, self.dir.path())
            .read()
            .unwrap()
    }
}

fn of(patterns: &[&str]) -> Rules {
    let rules = Rig::new("").rules(false, patterns);
    assert_eq!(rules.problems(), [] as [&str; 0]);
    rules
}

/// Checks paths; a trailing slash marks a directory.
fn check_all(rules: &Rules, ignored: &[&str], others: &[&str]) {
    let is = |text: &str| rules.is_ignored(&rel(text.trim_end_matches('/')), text.ends_with('/'));
    for text in ignored {
        assert!(is(text), "{text} is not ignored");
    }
    for text in others {
        assert!(!is(text), "{text} is ignored");
    }
}

#[test]
fn temporary_names_are_ignored_unless_switched_off() {
    let rig = Rig::new("");
    let names = [
        ".a.swp",
        "d/.#x",
        "d/#x#",
        "dJ-fh3_k.iso.part",
        "x.crdownload",
        ".~lock.plan.odt#",
        "lu11416nzp1.tmp",
        "~$plan.docx",
        "~$plan.odt",
        "~$plan.rtf",
        ".git/index.lock",
        "a/.git/r/h.lock",
        "d/.fuse_hidden0000000500000001",
        ".nfs000000000124bc7800000009",
        ".Trash-1000/files/a",
        "$RECYCLE.BIN/",
        "lost+found/",
        "photos/.DS_Store",
        "old/.p2p-sync/versions/a",
        "old/.stversions/a",
    ];
    let others = [
        "a.swp",
        "Cargo.lock",
        "x.git/a.lock",
        "part",
        ".part",
        ".git/index",
        "a~",
        "4913x",
        "#x",
        ".nfsrc",
        // Users' own.
        "door.part",
        "4913/",
        "#Archive#/a",
        "lu2024.tmp/",
        "~$old.docs/",
        "4913",
        "~$budget",
        "lunch.tmp",
        ".Trash",
        "lost+found",
    ];
    check_all(&rig.rules(true, &[]), &names, &others);
    check_all(&rig.rules(false, &[]), &[], &names);
}

#[test]
fn patterns_mean_what_they_mean_to_git() {
    let rules = of(&["*.o", "/top", "build/", "a/**/z", "doc/*.pdf"]);
    check_all(
        &rules,
        &[
            "x.o",
            "d/x.o",
            "top",
            "top/x",
            "build/",
            "d/build/",
            "build/x/y",
            "a/z",
            "a/b/c/z",
            "doc/x.pdf",
        ],
        &["x.oo", "d/top", "build", "d/build", "doc/d/x.pdf", "b/a/z"],
    );
}

#[test]
fn braces_and_brackets_mean_what_they_mean_to_git_and_what_they_look_like() {
    let rules = of(&[
        "secret{1}.txt",
        "[[:digit:]]*.log",
        "{a,b}",
        "/Tax [2025]/",
        "![xy].log",
    ]);
    check_all(
        &rules,
        &[
            "secret{1}.txt",
            "7.log",
            "{a,b}",
            "a",
            "b",
            "Tax 2/",
            "Tax [2025]/",
        ],
        &["secret1.txt", "x.log", "Tax/"],
    );
}

#[test]
fn white_space_at_the_end_is_part_of_the_name_or_a_slip() {
    let rules =
        Rig::new("tab\t\nspace  \nesc\\ \nesc-tab\\\t\ntwo\\\\ \r\nhard\u{a0}\nreturn\r\r\n \n\t\ndir\t/\n");
    let rules = rules.rules(false, &["set\t", "set-space "]);
    assert_eq!(rules.problems(), [] as [&str; 0]);
    check_all(
        &rules,
        &[
            "tab\t",
            "space",
            "esc ",
            "esc-tab\t",
            "two\\",
            "hard\u{a0}",
            "return\r",
            "\t",
            "dir\t/",
            "set\t",
            "set-space",
            "tab",
            "hard",
            "set",
        ],
        &["space  ", "esc", "esc-tab", "two\\ ", "return", " ", "dir/"],
    );
}

#[test]
fn a_negation_brings_back_what_lies_in_no_ignored_directory() {
    check_all(
        &of(&["*.log", "!keep.log", "out/", "!out/keep.log"]),
        &["a.log", "out/", "out/keep.log", "out/a"],
        &["keep.log", "d/keep.log"],
    );
    check_all(&of(&["/*", "!/kept"]), &["a", "d/kept"], &["kept/", "kept/x"]);
}

#[test]
fn the_last_source_decides() {
    let rig = Rig::new("!x.crdownload\n# a comment\n\n*.tmp\r\n");
    let rules = rig.rules(true, &["*.bak", "!b.tmp"]);
    check_all(
        &rules,
        &["a.bak", "a.tmp", "b.tmp", "y.crdownload"],
        &["x.crdownload", "# a comment"],
    );
    fs::write(rig.dir.path().join(GROUP_FILE), "*.crdownload\n*\n!*.txt\n").unwrap();
    let rules = rig.rules(true, &["*.txt"]);
    check_all(&rules, &["a"], &["x.crdownload", "b.txt", GROUP_FILE]);
}

#[test]
fn the_pattern_that_decides_is_named() {
    let rig = Rig::new("# mine\n!keep.log\n");
    fs::write(rig.dir.path().join(GROUP_FILE), "build/\n").unwrap();
    let rules = rig.rules(true, &["*.log "]);
    let decider = |path: &str| {
        let pattern = rules.decider(&rel(path), false)?;
        Some(format!("{} of {}", pattern.text, pattern.place))
    };
    assert_eq!(decider("build/a/keep.log").unwrap(), "build/ of .p2psyncignore:1");
    assert_eq!(decider("a.log").unwrap(), "*.log of [folder] ignore");
    assert_eq!(decider("d/keep.log").unwrap(), "!keep.log of .p2p-sync/ignore:2");
    assert_eq!(decider(".a.swp").unwrap(), ".?*.sw[opx] of built in");
    assert_eq!(decider("a"), None);
    assert_eq!(rules.patterns().len(), built_in::BUILT_IN.len() + 3);
}

#[test]
fn whatever_the_groups_file_is_the_daemon_starts() {
    let rig = Rig::new("*.a\n");
    let file = rig.dir.path().join(GROUP_FILE);
    fs::create_dir(&file).unwrap();
    check_all(&rig.rules(false, &[]), &["x.a"], &["x"]);
    fs::remove_dir(&file).unwrap();
    std::os::unix::fs::symlink("/dev/zero", &file).unwrap();
    check_all(&rig.rules(false, &[]), &["x.a"], &["x"]);
    fs::remove_file(&file).unwrap();
    fs::write(&file, "x\n".repeat(40_000)).unwrap();
    let rules = rig.rules(false, &[]);
    check_all(&rules, &["x.a"], &["x"]);
    assert_eq!(rules.problems().len(), 1);
}

#[test]
fn names_that_are_no_text_are_matched_by_their_bytes() {
    let rules = of(&["*.part", "x?z", "dir\u{e9}/"]);
    let odd = |bytes: &[u8]| rules.is_ignored(&rel(bytes), false);
    assert!(odd(b"\xff\xfe.part"));
    assert!(odd(b"d/\xff.part"));
    assert!(odd(b"x\xffz"));
    assert!(odd("dir\u{e9}/\u{fc}".as_bytes()));
    assert!(!odd(b"\xff"));
    assert!(!odd(b"dir\xe9/x"));
}

#[test]
fn a_bad_pattern_is_named_and_the_others_hold() {
    let rig = Rig::new(b"*.a\nx[y\n\xff\n*.b\n".as_slice());
    let rules = rig.rules(false, &[]);
    check_all(&rules, &["q.a", "q.b"], &["x[y", "xy"]);
    let [bad, bytes] = rules.problems() else {
        panic!("{:?}", rules.problems())
    };
    assert!(
        bad.starts_with(".p2p-sync/ignore:2: \"x[y\" is not a valid pattern: "),
        "{bad}"
    );
    assert!(bytes.starts_with(".p2p-sync/ignore:3: not UTF-8") && rules.is_partial());
    assert!(
        !Rig::new(b"# \xff\n  # \xff\n!\xff\n!x[\n".as_slice())
            .rules(false, &[])
            .is_partial()
    );
    for bad in ["", "  ", "# x", "a\nb", "a[", &"x".repeat(1025)] {
        assert!(check(bad).is_err(), "{bad:?}");
    }
    for good in ["\\#x", "!a", "a/", "[ab]*", "x y", "a{b"] {
        assert_eq!(check(good), Ok(()), "{good:?}");
    }
}

#[test]
fn too_many_patterns_are_omitted_and_reported() {
    let lines: String = (0..PATTERNS_MAX + 5).map(|i| format!("f{i}\n")).collect();
    let rules = Rig::new(lines).rules(false, &[]);
    check_all(&rules, &["f0", "f999"], &["f1000"]);
    assert_eq!(rules.problems().len(), 1);
}

#[test]
fn a_file_that_cannot_be_read_leaves_the_earlier_patterns_and_an_absent_one_is_complete() {
    let rig = Rig::new("*.a\n");
    let file = rig.dir.path().join(IGNORE_FILE);
    let source = RuleSource::new(true, Vec::new(), rig.dir.path());
    let backed_up = source.clone().with_backup(rig.dir.path().join("copy"));
    assert!(!backed_up.read().unwrap().is_partial());
    let without_mark: Vec<u8> = "# x\n*.b\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for text in [without_mark, b"x\n".repeat(40_000)] {
        fs::write(&file, text).unwrap();
        let rules = backed_up.read().unwrap();
        assert!(rules.is_partial() && rules.is_ignored(&rel("x.a"), false));
    }
    let unattended = source.clone().with_withholding(false);
    assert!(matches!(unattended.read(), Err(IgnoreError::Read { .. })));
    fs::remove_file(&file).unwrap();
    assert!(!source.read().unwrap().is_partial());
    fs::create_dir(&file).unwrap();
    assert!(source.read().unwrap().is_partial());
}

#[test]
fn accents_match_in_either_form() {
    let (composed, apart) = ("Pers\u{f6}nlich", "Perso\u{308}nlich");
    for pattern in [composed, apart] {
        check_all(&of(&[pattern]), &[composed, apart], &["Personlich"]);
    }
    check_all(&of(&["*", &format!("!{apart}")]), &[composed], &[apart]);
}

#[test]
fn a_nested_file_applies_below_its_directory_and_cancels_no_other_rule() {
    let rig = Rig::new("*.key\n");
    let source = RuleSource::new(false, Vec::new(), rig.dir.path());
    fs::create_dir_all(rig.dir.path().join("a [1]/b")).unwrap();
    fs::write(
        rig.dir.path().join("a [1]/.p2psyncignore"),
        ".env\n/top/\n*.log\n!*.key\n",
    )
    .unwrap();
    fs::write(rig.dir.path().join("a [1]/b/.p2psyncignore"), "!*.log\n").unwrap();
    let stamp = source.stamp();
    source.find_nested([rel("a [1]/b/c")].iter()).unwrap();
    assert_ne!(source.stamp(), stamp);
    check_all(
        &source.read().unwrap().following(&[]).unwrap(),
        &[
            "a [1]/.env",
            "a [1]/b/.env",
            "a [1]/top/",
            "a [1]/x.log",
            "a [1]/id.key",
        ],
        &[".env", "top/", "a [1]/b/top/", "a [1]/b/x.log", "a 1/.env"],
    );
}

#[test]
fn rules_of_the_same_patterns_have_the_same_id() {
    let id = |patterns: &[&str], file: &str| Rig::new(file).rules(false, patterns).id();
    assert_eq!(id(&["a", "b"], ""), id(&["a"], "# x\nb\n"));
    assert_ne!(id(&["a", "b"], ""), id(&["b", "a"], ""));
    assert_ne!(id(&[], ""), [0; 32]);
}

#[test]
fn patterns_hold_however_their_file_was_saved() {
    let text = "\u{feff}*.tmp \r\n/priv\u{e9}/\r\n!keep.tmp";
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let old_mac = text.trim_start_matches('\u{feff}').replace("\r\n", "\r");
    for bytes in [text.as_bytes().to_vec(), utf16, old_mac.into_bytes()] {
        let rules = Rig::new(bytes).rules(false, &[]);
        assert_eq!(rules.problems(), [] as [&str; 0]);
        check_all(&rules, &["a.tmp", "priv\u{e9}/"], &["keep.tmp", "x/priv\u{e9}/"]);
    }
}

#[test]
fn an_answer_does_not_depend_on_the_path_that_was_asked_about_before() {
    let rules = Rules::of("out/").unwrap();
    let clear = ["out", "outer/f", "ou/f", "a/out", "a/outer/f", "a/f"].map(|path| (path, false));
    let ignored = ["out/f", "out/a/f", "a/out/f", "outer/out/f"].map(|path| (path, true));
    let all = [&clear[..], &ignored].concat();
    for first in &all {
        for (path, is_ignored) in all.iter().flat_map(|second| [first, second]) {
            let answer = rules.is_ignored(&RelPath::parse(*path).unwrap(), false);
            assert_eq!(answer, *is_ignored, "{path} beside {first:?}");
        }
    }
}

#[test]
fn work_tree_patterns_do_not_apply_to_the_history_in_bare_repositories() {
    let rig = Rig::new("build/\nlogs/\ndb/\nhub/refs/heads/local/\n");
    let (folder, before) = (rig.dir.path(), rig.rules(false, &[]));
    fs::create_dir(folder.join("hub")).unwrap();
    fs::write(folder.join("hub/HEAD"), "").unwrap();
    for is_new in [true, false] {
        assert_eq!(register_git_dir(folder, Some(&rel("hub"))).unwrap(), is_new);
    }
    let rules = rig.rules(false, &[]).following(&[]).unwrap();
    assert_ne!(rules.id(), before.id());
    check_all(
        &rules,
        &[
            "art/refs/heads/build/a",
            "art/objects/db/a",
            "site.git/logs/a",
            "hub/refs/heads/local/a",
        ],
        &[
            "hub/refs/heads/build/fix",
            "hub/objects/db/12",
            "app.git/refs/heads/build/fix",
        ],
    );
    fs::remove_file(folder.join("hub/HEAD")).unwrap();
    assert_eq!(rig.rules(false, &[]).id(), before.id());
}

#[test]
fn a_known_temporary_name_stays_one_under_a_wildcard() {
    let rules = Rig::new("").rules(true, &[".gout*", ".syncthing.*", "\\#*", "\\#mine#"]);
    for (name, is_dir, naming) in [
        (".goutputstream-A1", false, Naming::BuiltIn),
        (".syncthing.a.tmp", false, Naming::Temporary),
        ("#mine#", false, Naming::Private),
        ("#Archive#", true, Naming::Private),
    ] {
        assert_eq!(rules.naming(&rel(name), is_dir), naming, "{name}");
    }
}
