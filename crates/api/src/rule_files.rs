//! The files of ignore patterns as text. `of_group` selects the group's file instead of this device's.

use std::collections::BTreeSet;

/// A replacement of a whole file.
#[derive(Debug, Clone)]
pub struct RuleEdit {
    pub of_group: bool,
    pub old: String,
    pub new: String,
}

impl RuleEdit {
    #[must_use]
    pub fn added(&self) -> Vec<String> {
        difference(&self.new, &self.old)
    }

    #[must_use]
    pub fn removed(&self) -> Vec<String> {
        difference(&self.old, &self.new)
    }
}

/// Returns the lines that are neither blank nor comments, with their numbers.
pub fn patterns(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..)
        .zip(text.lines())
        .filter(|(_, line)| !line.trim().is_empty() && !line.trim_start().starts_with('#'))
}

fn difference(text: &str, other: &str) -> Vec<String> {
    let known: BTreeSet<&str> = other.lines().collect();
    patterns(text)
        .filter(|(_, line)| !known.contains(line))
        .map(|(_, line)| line.to_owned())
        .collect()
}
