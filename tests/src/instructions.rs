//! Counts the instructions of a workload, which do not depend on the machine's load.
//!
//! Valgrind measures one run with N iterations and one with 2N. The difference excludes startup and shutdown.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// A piece of work.
#[derive(Debug, Clone, Copy)]
pub struct Work {
    /// Its name in the table.
    pub name: &'static str,
    /// The option that says how often the program does it.
    pub option: &'static str,
    /// How often.
    pub times: u64,
}

/// Instructions for each piece of work, by its name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Counts(BTreeMap<String, u64>);

impl Counts {
    /// Counts all of them. The program is also told to measure no time (`--untimed`).
    ///
    /// # Errors
    /// If valgrind is not there, or the program fails.
    pub fn of(program: &Path, works: &[Work]) -> Result<Self> {
        let mut counts = BTreeMap::new();
        for work in works {
            let count = |times: u64| count(program, &[work.option, &times.to_string(), "--untimed"]);
            let more = count(2 * work.times)?.saturating_sub(count(work.times)?);
            counts.insert(work.name.to_owned(), more / work.times);
        }
        Ok(Self(counts))
    }

    /// Reads what [`to_text`](Self::to_text) gave.
    ///
    /// # Errors
    /// If a line is no number with a name behind it.
    pub fn parse(text: &str) -> Result<Self> {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let parsed = lines.map(|line| {
            let (count, name) = line.trim().split_once(' ').context("A line without a name")?;
            let count = count.parse().with_context(|| format!("{count:?} is no number"))?;
            Ok((name.to_owned(), count))
        });
        parsed.collect::<Result<_>>().map(Self)
    }

    /// Returns the table that is kept.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut text = "# Instructions; see docs/internals/performance.md\n".to_owned();
        for (name, count) in &self.0 {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{count:>12} {name}");
        }
        text
    }

    /// Returns a line for each piece of work, with how many hundredths it takes of what it took, and whether none takes more
    /// than `most` of them.
    #[must_use]
    pub fn compared(&self, before: &Self, most: u64) -> (String, bool) {
        let (mut text, mut is_good) = (String::new(), true);
        for (name, count) in &self.0 {
            let share = before.0.get(name).map(|old| count * 100 / (*old).max(1));
            is_good &= share.is_none_or(|share| share <= most);
            let share = share.map_or_else(|| "new".to_owned(), |share| format!("{share} %"));
            let _ = writeln!(text, "{count:>12} {share:>6}  {name}");
        }
        (text, is_good)
    }
}

fn count(program: &Path, args: &[&str]) -> Result<u64> {
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg(program)
        .args(args)
        .output()
        .context("Running valgrind; is it installed?")?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{} failed:\n{said}", program.display());
    let counted = said.lines().find_map(|line| line.split_once("Collected : "));
    let (_, count) = counted.with_context(|| format!("Valgrind counted nothing:\n{said}"))?;
    count
        .trim()
        .parse()
        .with_context(|| format!("{count:?} is no number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_read_as_it_was_written_and_shows_what_takes_more() {
        let counts = |event, file| {
            let counts = [("an event", event), ("a file of many", file)];
            Counts(counts.map(|(name, count)| (name.to_owned(), count)).into())
        };
        let before = counts(1_000, 500);
        assert_eq!(Counts::parse(&before.to_text()).unwrap(), before);
        assert!(Counts::parse("many an event").is_err());
        assert!(counts(1_050, 400).compared(&before, 105).1);
        let (text, is_good) = counts(1_060, 400).compared(&before, 105);
        assert!(
            !is_good && text.contains("106 %") && text.contains("80 %"),
            "{text}"
        );
    }
}
