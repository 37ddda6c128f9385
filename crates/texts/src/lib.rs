//! Line-based diff and merge. Texts are treated as bytes, with no assumption about their encoding.

mod data;

use std::io;
use std::time::Duration;

use similar::{Change, ChangeTag, DiffOp, TextDiff, TextMerge};

pub use self::data::DataFormat;

/// Lines around each difference.
const CONTEXT: usize = 3;
/// How long two texts are compared before more lines than necessary count as different: somebody waits for the answer.
const PATIENCE: Duration = Duration::from_secs(2);

/// Returns whether bytes can be taken for lines of text; UTF-16 cannot.
#[must_use]
pub fn is_text(bytes: &[u8]) -> bool {
    !bytes.contains(&0)
}

/// Returns how two texts differ, as a unified diff; empty if they do not.
#[must_use]
pub fn diff(from: &str, to: &str, before: &[u8], after: &[u8]) -> Vec<u8> {
    let diff = compare(before, after);
    let mut unified = diff.unified_diff();
    unified.context_radius(CONTEXT);
    let mut text = Vec::new();
    for hunk in unified.iter_hunks() {
        if text.is_empty() {
            text.extend(format!("--- {from}\n+++ {to}\n").into_bytes());
        }
        written(hunk.to_writer(&mut text));
    }
    text
}

fn compare<'t>(before: &'t [u8], after: &'t [u8]) -> TextDiff<'t, 't, [u8]> {
    TextDiff::configure().timeout(PATIENCE).diff_lines(before, after)
}

/// In which of two texts a line stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stands {
    /// In both.
    Both,
    /// In the earlier one only.
    Before,
    /// In the later one only.
    After,
}

/// Lines that differ, with some around them.
#[derive(Debug, PartialEq, Eq)]
pub struct Hunk {
    /// The number of the first line in the later text, from 1.
    pub first: usize,
    /// The lines with their line breaks.
    pub lines: Vec<(Stands, Vec<u8>)>,
}

/// Returns where two texts differ, from the top.
#[must_use]
pub fn hunks(before: &[u8], after: &[u8]) -> Vec<Hunk> {
    let diff = compare(before, after);
    let line = |change: Change<&[u8]>| {
        let stands = match change.tag() {
            ChangeTag::Equal => Stands::Both,
            ChangeTag::Delete => Stands::Before,
            ChangeTag::Insert => Stands::After,
        };
        (stands, change.value().to_vec())
    };
    let hunk = |ops: &Vec<DiffOp>| Hunk {
        first: ops.first().map_or(0, |op| op.new_range().start) + 1,
        lines: ops
            .iter()
            .flat_map(|op| diff.iter_changes(op))
            .map(line)
            .collect(),
    };
    diff.grouped_ops(CONTEXT).iter().map(hunk).collect()
}

/// Texts that were put together.
#[derive(Debug, PartialEq, Eq)]
pub struct Merged {
    /// The result.
    pub text: Vec<u8>,
    /// Places at which both changed the same lines; they have marks there.
    pub touching: usize,
}

/// Puts together what two texts changed in the one that both came from. Without that nobody knows whose lines are new, so
/// each difference is a place at which they touch.
#[must_use]
pub fn merge(ancestor: Option<&[u8]>, mine: (&str, &[u8]), theirs: (&str, &[u8])) -> Merged {
    let Some(ancestor) = ancestor else {
        return mark_differences(mine, theirs);
    };
    let mut merge = TextMerge::from_lines(ancestor, mine.1, theirs.1);
    merge.labels("", mine.0, theirs.0);
    let mut text = Vec::new();
    written(merge.to_writer(&mut text));
    Merged {
        text,
        touching: merge.conflict_count(),
    }
}

fn mark_differences(mine: (&str, &[u8]), theirs: (&str, &[u8])) -> Merged {
    let diff = TextDiff::from_lines(mine.1, theirs.1);
    let mut merged = Merged {
        text: Vec::new(),
        touching: 0,
    };
    for op in diff.ops() {
        let lines = |tag| diff.iter_changes(op).filter(move |change| change.tag() == tag);
        if matches!(op, DiffOp::Equal { .. }) {
            lines(ChangeTag::Equal).for_each(|line| merged.text.extend(line.value()));
            continue;
        }
        merged.touching += 1;
        for (mark, tag) in [
            (format!("<<<<<<< {}\n", mine.0), ChangeTag::Delete),
            ("=======\n".to_owned(), ChangeTag::Insert),
        ] {
            merged.text.extend(mark.into_bytes());
            lines(tag).for_each(|line| merged.text.extend(line.value()));
            if !merged.text.ends_with(b"\n") {
                merged.text.push(b'\n');
            }
        }
        merged.text.extend(format!(">>>>>>> {}\n", theirs.0).into_bytes());
    }
    merged
}

/// Memory takes whatever is written.
fn written(result: io::Result<()>) {
    debug_assert!(result.is_ok());
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: &[u8] = b"one\ntwo\nthree\nfour\nfive\n";

    fn merged(ancestor: Option<&[u8]>, mine: &[u8], theirs: &[u8]) -> (String, usize) {
        let merged = merge(ancestor, ("anna", mine), ("ben", theirs));
        (String::from_utf8(merged.text).unwrap(), merged.touching)
    }

    #[test]
    fn changes_of_different_lines_are_put_together() {
        let (mine, theirs) = (
            b"ONE\ntwo\nthree\nfour\nfive\n",
            b"one\ntwo\nthree\nfour\nfive\nsix",
        );
        let both = "ONE\ntwo\nthree\nfour\nfive\nsix".to_owned();
        assert_eq!(merged(Some(BEFORE), mine, theirs), (both, 0));
        let removed = b"one\ntwo\nthree\nfour\n";
        let both = "ONE\ntwo\nthree\nfour\n".to_owned();
        assert_eq!(merged(Some(BEFORE), mine, removed), (both, 0));
    }

    #[test]
    fn the_same_change_on_both_sides_is_one() {
        let same = b"one\n2\nthree\nfour\nfive\n";
        assert_eq!(
            merged(Some(BEFORE), same, same),
            (String::from_utf8(same.to_vec()).unwrap(), 0)
        );
    }

    #[test]
    fn changes_of_the_same_lines_touch_and_have_marks() {
        let (text, touching) = merged(Some(b"a\nb\nc\n"), b"a\nmine\nc\n", b"a\ntheirs\nc\n");
        assert_eq!(touching, 1);
        assert_eq!(text, "a\n<<<<<<< anna\nmine\n=======\ntheirs\n>>>>>>> ben\nc\n");
        let (_, touching) = merged(Some(b"a\nb\nc\n"), b"a\nc\n", b"a\ntheirs\nc\n");
        assert_eq!(touching, 1, "an edit of what the other removed");
    }

    #[test]
    fn without_an_ancestor_each_difference_has_marks() {
        let (text, touching) = merged(None, b"a\nb", b"a\nb\nc\n");
        assert_eq!(touching, 1);
        assert_eq!(text, "a\n<<<<<<< anna\nb\n=======\nb\nc\n>>>>>>> ben\n");
        assert_eq!(merged(None, b"a\n", b"a\n"), ("a\n".to_owned(), 0));
        let (text, touching) = merged(None, b"a\nb\n", b"a\n");
        assert_eq!(
            (text.as_str(), touching),
            ("a\n<<<<<<< anna\nb\n=======\n>>>>>>> ben\n", 1)
        );
    }

    #[test]
    fn hunks_have_the_lines_that_differ_with_some_around_them() {
        let before: String = (1..=20).map(|number| format!("{number}\n")).collect();
        let after = before.replace("5\n6\n", "5\nsix\n").replace("\n20\n", "\n20");
        let found = hunks(before.as_bytes(), after.as_bytes());
        assert_eq!(found.iter().map(|hunk| hunk.first).collect::<Vec<_>>(), [3, 17]);
        let line = |stands, text: &str| (stands, text.as_bytes().to_vec());
        let expected = [line(Stands::Before, "6\n"), line(Stands::After, "six\n")];
        assert_eq!(found[0].lines[3..5], expected);
        assert_eq!(found[1].lines.last(), Some(&line(Stands::After, "20")));
        assert_eq!(hunks(BEFORE, BEFORE), []);
    }

    #[test]
    fn a_diff_has_the_bytes_of_both_and_is_empty_between_equals() {
        let text = diff("anna", "ben", b"a\nb\xff\n", b"a\nb\xfe");
        let expected =
            b"--- anna\n+++ ben\n@@ -1,2 +1,2 @@\n a\n-b\xff\n+b\xfe\n\\ No newline at end of file\n";
        assert_eq!(text, expected, "{}", String::from_utf8_lossy(&text));
        assert_eq!(diff("anna", "ben", BEFORE, BEFORE), b"");
        assert!(is_text(b"caf\xe9") && !is_text(b"a\0b"));
    }
}
