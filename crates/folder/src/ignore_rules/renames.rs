//! Rewrites anchored patterns for a renamed directory.

use std::collections::BTreeSet;

use p2p_sync_core::ignore::MovedPattern;
use p2p_sync_core::rel_path::RelPath;

use super::whole_dir::{SPECIAL, dir_of};
use super::{IgnoreError, Pattern, Place, Rules, RulesBuilder};

/// A pattern that depends on the directories above a path.
struct Anchored<'p> {
    /// `!` or nothing.
    sign: &'p str,
    components: Vec<&'p str>,
    /// `/` or nothing.
    end: &'p str,
}

impl<'p> Anchored<'p> {
    fn parse(pattern: &'p str) -> Option<Self> {
        let (sign, rest) = pattern.split_at(usize::from(pattern.starts_with('!')));
        let (body, end) = rest.split_at(rest.len() - usize::from(rest.ends_with('/')));
        let components: Vec<&str> = body.strip_prefix('/').unwrap_or(body).split('/').collect();
        (components.len() > 1).then_some(Self {
            sign,
            components,
            end,
        })
    }

    /// Returns the positions in the pattern from which matching continues below a directory.
    fn positions_below(&self, dir: &RelPath) -> BTreeSet<usize> {
        let mut positions = BTreeSet::from([0]);
        for name in dir.components() {
            let mut next = BTreeSet::new();
            for mut at in positions {
                while self.components.get(at) == Some(&"**") {
                    // `DIR/**` does not follow a directory that leaves `DIR`.
                    next.extend((at + 1 < self.components.len() || !self.sign.is_empty()).then_some(at));
                    at += 1;
                }
                if at + 1 < self.components.len() && matches_name(self.components[at], name) {
                    next.insert(at + 1);
                }
            }
            positions = next;
        }
        positions
    }

    /// Returns the additional patterns that match below `to` whatever this one matches below `from`.
    fn after_rename(&self, from: &RelPath, to: &RelPath) -> Vec<String> {
        let (before, after) = (self.positions_below(from), self.positions_below(to));
        let rests = before
            .difference(&after)
            .map(|at| self.components[*at..].join("/"));
        rests
            .map(|rest| format!("{}/{}/{rest}{}", self.sign, escaped(to), self.end))
            .collect()
    }
}

fn matches_name(glob: &str, name: &[u8]) -> bool {
    if !glob.contains(SPECIAL) {
        return glob.as_bytes() == name;
    }
    Rules::of(&format!("/{glob}/")).is_ok_and(|rules| rules.matches_bytes(name, true))
}

/// Returns a path as part of a pattern, with `?` for each byte that a line of text cannot contain.
fn escaped(path: &RelPath) -> String {
    let mut text = String::new();
    for chunk in path.as_bytes().utf8_chunks() {
        for c in chunk.valid().chars() {
            if SPECIAL.contains(&c) {
                text.push('\\');
            }
            text.push(if c == '\n' { '?' } else { c });
        }
        text.extend(chunk.invalid().iter().map(|_| '?'));
    }
    text
}

/// Rewrites a pattern from the ignore file of a directory for the folder's root.
pub(super) fn below(dir: &RelPath, pattern: &str) -> String {
    let (sign, rest) = pattern.split_at(usize::from(pattern.starts_with('!')));
    let between = if rest.trim_end_matches('/').contains('/') {
        ""
    } else {
        "**/"
    };
    format!(
        "{sign}/{}/{between}{}",
        escaped(dir),
        rest.trim_start_matches('/')
    )
}

/// Returns the deepest directory that a pattern names literally above the entries that it matches.
pub(super) fn anchor_of(pattern: &str) -> Option<RelPath> {
    let components = Anchored::parse(pattern)?.components;
    (1..components.len())
        .rev()
        .find_map(|len| dir_of(&format!("/{}/", components[..len].join("/"))))
}

/// Returns patterns for the directories whose rename can take entries out of a pattern's reach.
pub(super) fn dir_patterns(pattern: &str) -> Vec<String> {
    let components = Anchored::parse(pattern).map_or_else(Vec::new, |anchored| anchored.components);
    let dirs = (1..components.len()).map(|len| components[..len].join("/"));
    dirs.filter(|dir| dir != "**")
        .map(|dir| format!("/{dir}"))
        .collect()
}

impl Rules {
    /// Returns the written rules with these moved patterns, each directly after its origin so that it has the same precedence.
    /// A pattern is left out if its origin is gone, or if the user has written it down.
    ///
    /// # Errors
    /// [`IgnoreError::Compile`].
    pub fn following(&self, moved: &[MovedPattern]) -> Result<Self, IgnoreError> {
        let mut used = BTreeSet::new();
        let mut rebuild = |version: &Self| {
            let is_written = |text: &str| version.written.iter().any(|pattern| pattern.meant() == text);
            let mut rules = RulesBuilder::new(None, version.git_dirs.clone());
            for pattern in &version.written {
                rules.push(pattern.clone(), true);
                for (index, moved) in moved.iter().enumerate() {
                    if moved.origin == pattern.text && !is_written(&moved.text) {
                        let copy = Pattern::exact(&moved.text, pattern.place.clone(), pattern.is_caseless);
                        rules.push(copy, false);
                        used.insert(index);
                    }
                }
            }
            rules.build()
        };
        let others = self.others.iter().map(&mut rebuild).collect::<Result<_, _>>()?;
        let mut rules = rebuild(self)?.united_with(others);
        rules.moved = used.into_iter().map(|index| moved[index].clone()).collect();
        rules.sources.clone_from(&self.sources);
        rules.problems.extend_from_slice(&self.problems);
        Ok(rules)
    }

    pub(super) fn patterns_after_rename(&self, from: &RelPath, to: &RelPath) -> Vec<MovedPattern> {
        let mut added = Vec::new();
        for pattern in self
            .patterns
            .iter()
            .filter(|pattern| pattern.place != Place::BuiltIn)
        {
            let Some(anchored) = Anchored::parse(pattern.meant()) else {
                continue;
            };
            let earlier = self.moved.iter().find(|moved| moved.text == pattern.text);
            // After `mv a t; mkdir a; mv t a/old`, the same rename would rewrite its own result again and again.
            let is_result =
                || anchor_of(pattern.meant()).is_some_and(|anchor| anchor == *to || anchor.is_below(to));
            if earlier.is_some() && to.is_below(from) && is_result() {
                continue;
            }
            let origin = earlier.map_or(&pattern.text, |moved| &moved.origin);
            for text in anchored.after_rename(from, to) {
                let moved = MovedPattern::new(origin.clone(), text);
                if !added.contains(&moved) && self.patterns.iter().all(|known| known.meant() != moved.text) {
                    added.push(moved);
                }
            }
        }
        added
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ignore::IgnoreRules as _;

    use super::*;
    use crate::ignore_rules::RuleSource;

    fn path(name: impl AsRef<[u8]>) -> RelPath {
        RelPath::parse(name.as_ref()).unwrap()
    }

    fn rules(patterns: &[&str]) -> Rules {
        let patterns = patterns.iter().map(ToString::to_string).collect();
        RuleSource::new(false, patterns, "/nowhere".as_ref())
            .read()
            .unwrap()
    }

    #[test]
    fn files_keep_their_verdict_after_a_rename() {
        let sets: [&[&str]; 8] = [
            &["/www/site/.env"],
            &["www/site/cache/"],
            &["/www/*/.env"],
            &["**/site/.env"],
            &["/www/**/*.key"],
            &["/www/site/**"],
            &["/www/site/*", "!*.html"],
            &["*.key", "!/www/site/a.key"],
        ];
        for patterns in sets {
            for to in [&b"shop"[..], b"www/shop", b"[a]*/{b} ", b"\xff"] {
                let before = rules(patterns);
                let after = before
                    .following(&before.after_rename(&path("www/site"), &path(to)))
                    .unwrap();
                for file in [
                    "/.env",
                    "/a.key",
                    "/a.html",
                    "/cache/x",
                    "/deep/.env",
                    "/deep/b.key",
                ] {
                    let (old, new) = (
                        path(format!("www/site{file}")),
                        path([to, file.as_bytes()].concat()),
                    );
                    assert_eq!(
                        after.is_ignored(&new, false),
                        before.is_ignored(&old, false),
                        "{patterns:?} {new}"
                    );
                }
            }
        }
    }

    #[test]
    fn unaffected_patterns_do_not_move() {
        let rules = rules(&[".env", "**/x", "/*/y", "/site/", "/other/z"]);
        assert_eq!(rules.after_rename(&path("site"), &path("shop")), []);
    }

    #[test]
    fn a_move_below_the_old_path_adds_one_pattern() {
        let before = rules(&["/a/x"]);
        let after = before
            .following(&before.after_rename(&path("a"), &path("a/old")))
            .unwrap();
        assert!(after.is_ignored(&path("a/old/x"), false));
        assert_eq!(after.after_rename(&path("a"), &path("a/old")), []);
        assert_eq!(after.after_rename(&path("a/old"), &path("a/old/old")).len(), 1);
    }

    #[test]
    fn a_moved_pattern_ends_with_its_origin_or_when_it_is_written() {
        let moved = rules(&["/a/x"]).after_rename(&path("a"), &path("b"));
        let kept = |patterns| rules(patterns).following(&moved).unwrap().moved().len();
        assert_eq!([kept(&["/a/x"]), kept(&[]), kept(&["/a/x", "/b/x"])], [1, 0, 0]);
    }
}
