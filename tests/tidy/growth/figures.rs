//! Sizes of types and functions, and their text form: one `KIND PLACE NAME NUMBER` per line.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Result, ensure};

#[derive(Debug, Default, Clone)]
pub(super) struct Figures(pub(super) BTreeMap<String, usize>);

impl Figures {
    /// Describes the figures that exceed their limits, or have none.
    pub(super) fn above(&self, limits: &Self) -> Vec<String> {
        let described = self.0.iter().filter_map(|(key, figure)| match limits.0.get(key) {
            Some(limit) => (figure > limit).then(|| format!("{key} {figure} (the limit is {limit})")),
            None => Some(format!("{key} {figure} (not listed)")),
        });
        described.collect()
    }

    /// Like [`Self::above`], but a type or function that moved keeps the limit that it had in its old place.
    pub(super) fn raised_from(&self, old: &Self) -> Vec<String> {
        let mut limits = old.clone();
        for (key, figure) in self.0.iter().filter(|(key, _)| !old.0.contains_key(*key)) {
            let vacated = limits.0.iter().filter(|(from, limit)| {
                !self.0.contains_key(*from) && kind_and_name(from) == kind_and_name(key) && *limit >= figure
            });
            let closest = vacated.min_by_key(|(_, limit)| **limit);
            if let Some((from, limit)) = closest.map(|(from, limit)| (from.clone(), *limit)) {
                limits.0.remove(&from);
                limits.0.insert(key.clone(), limit);
            }
        }
        self.above(&limits)
    }
}

fn kind_and_name(key: &str) -> (Option<&str>, Option<&str>) {
    (key.split(' ').next(), key.rsplit(' ').next())
}

impl FromStr for Figures {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let mut figures = BTreeMap::new();
        let lines = text.lines().map(str::trim);
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let parsed = line
                .rsplit_once(' ')
                .and_then(|(key, figure)| Some((key, figure.parse().ok()?)));
            let (key, figure) = parsed.with_context(|| format!("{line:?} does not end with a number"))?;
            ensure!(
                figures.insert(key.to_owned(), figure).is_none(),
                "{key:?} is listed twice"
            );
        }
        Ok(Self(figures))
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .iter()
            .try_for_each(|(key, figure)| writeln!(f, "{key} {figure}"))
    }
}

#[test]
fn figures_may_fall_or_vanish_but_not_rise_or_appear() -> Result<()> {
    let limits: Figures =
        "# note\nmethods x A 10\nmethods x B 10\nmethods x C 10\nfunction a/x.rs f 80\n".parse()?;
    let measured: Figures = "methods x A 9\nmethods x B 10\nmethods x C 11\nmethods x D 1\n".parse()?;
    assert_eq!(
        measured.above(&limits),
        ["methods x C 11 (the limit is 10)", "methods x D 1 (not listed)"]
    );
    assert!("methods x A ten".parse::<Figures>().is_err());
    assert!("methods x A 1\nmethods x A 2".parse::<Figures>().is_err());
    Ok(())
}

#[test]
fn a_move_raises_no_limit_and_a_copy_does() -> Result<()> {
    let old: Figures = "function x.rs f 80\n".parse()?;
    for (new, raises) in [
        ("function y.rs f 80", 0),
        ("function y.rs f 81", 1),
        ("function y.rs g 80", 1),
        ("function x.rs f 80\nfunction y.rs f 80", 1),
        ("function y.rs f 80\nfunction z.rs f 80", 1),
    ] {
        assert_eq!(new.parse::<Figures>()?.raised_from(&old).len(), raises, "{new}");
    }
    Ok(())
}
