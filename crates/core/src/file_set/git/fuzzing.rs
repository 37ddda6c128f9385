//! Properties that hold for any file in a git directory (`fuzz/corpus/git`). Each input is read in every format.

use std::collections::BTreeSet;

use super::formats::{merge_logs, object_id, read_log, read_table, symbolic, write_table};
use super::names::{escape, unescape};
use super::{config, reftable};

/// Checks bytes as a ref, `packed-refs`, a reflog, `config`, `tables.list` and a reftable.
///
/// # Panics
/// If a property does not hold.
pub fn check(bytes: &[u8]) {
    let text = escape(bytes);
    assert_eq!(unescape(&text), bytes);
    // Ids become arguments of git.
    assert!(object_id(bytes).is_none_or(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit())));
    if let Some(target) = symbolic(bytes) {
        assert_eq!(symbolic(format!("ref: {target}\n").as_bytes()), Some(target));
    }
    // A final carriage return, which git does not allow in a name, would become part of the line break.
    if let Some(refs) = read_table(text.as_bytes())
        && !refs.keys().any(|name| name.ends_with('\r'))
    {
        let written = write_table(&refs);
        assert_eq!(read_table(&written).as_ref(), Some(&refs));
    }
    assert!(config::unknown_feature(bytes).is_none_or(|feature| !feature.contains('\n')));
    check_reflog(bytes);
    reftable::fuzzing::check(bytes);
}

/// A merge loses no id, is idempotent, and puts the current id last.
fn check_reflog(log: &[u8]) {
    let merged = merge_logs([log].into_iter(), None);
    assert_eq!(ids(&merged), ids(log));
    assert_eq!(merge_logs([merged.as_slice(), log].into_iter(), None), merged);
    if let Some(current) = read_log(log).find_map(|entry| std::str::from_utf8(entry.new).ok()) {
        let merged = merge_logs([log].into_iter(), Some(current));
        let last = read_log(&merged).last().map(|entry| entry.new);
        assert_eq!(last, Some(current.as_bytes()));
    }
}

fn ids(log: &[u8]) -> BTreeSet<&[u8]> {
    read_log(log).map(|entry| entry.new).collect()
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("git", 500, check);
}
