//! One source of configuration; settings that it lacks come from the next.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;

use super::ConfigError;
use super::paths::Environment;
use super::row::Row;
use super::syntax::{Parsed, Raw, Shape, split};
use super::table::SOCKET;

/// The start of `P2P_SYNC_SECTION__KEY`.
const ENV_PREFIX: &str = "P2P_SYNC_";
/// The control socket under the name that `syncctl` reads, too.
const ENV_SOCKET: &str = "P2P_SYNC_SOCKET";

/// The values of one source, by key.
#[derive(Debug, Clone, Default)]
pub(crate) struct Layer(pub(crate) BTreeMap<&'static str, Raw>);

impl Layer {
    /// Takes the settings that this layer lacks from `lower`.
    pub(super) fn fill_from(&mut self, lower: impl IntoIterator<Item = (&'static str, Raw)>) {
        for (key, raw) in lower {
            self.0.entry(key).or_insert(raw);
        }
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    pub(super) fn text(&self, key: &str) -> Option<&str> {
        match self.0.get(key) {
            Some(Raw::Text(text)) => Some(text),
            _ => None,
        }
    }

    pub(super) fn path(&self, key: &str) -> Option<&Path> {
        match self.0.get(key) {
            Some(Raw::Path(path)) => Some(path),
            _ => None,
        }
    }

    /// Reads the variables `P2P_SYNC_SECTION__KEY`.
    pub(super) fn from_environment(environment: &Environment) -> Result<Self, ConfigError> {
        let (mut layer, mut mistakes) = (Self::default(), Vec::new());
        for (variable, value) in &environment.vars {
            let name = variable.strip_prefix(ENV_PREFIX).map(str::to_ascii_lowercase);
            let Some((section, name)) = name.as_ref().and_then(|name| name.split_once("__")) else {
                continue;
            };
            let read = find_row(section, name)
                .and_then(|row| Ok((row.key, from_variable(row.slot.shape(), value)?)));
            match read {
                Ok(entry) => layer.0.extend([entry]),
                Err(why) => mistakes.push(format!("{variable}: {why}")),
            }
        }
        layer.fill_from(
            environment
                .var(ENV_SOCKET)
                .map(|path| (SOCKET, Raw::Path(path.into()))),
        );
        if mistakes.is_empty() {
            Ok(layer)
        } else {
            Err(ConfigError::Mistakes(mistakes))
        }
    }
}

/// Reads a variable. A list is written as in the file, or with commas between its elements.
fn from_variable(shape: Shape, value: &OsStr) -> Parsed<Raw> {
    let text = value.to_str().ok_or("expected UTF-8");
    let toml = |text: &str| text.parse::<toml::Value>().ok();
    Ok(match (shape, text) {
        (Shape::Path, _) => Raw::Path(value.into()),
        (_, Err(why)) => return Err(why.to_owned()),
        (Shape::Text, Ok(text)) => Raw::Text(text.to_owned()),
        (Shape::Switch, Ok(text)) => Raw::Switch(
            text.parse()
                .map_err(|_| format!("expected true or false, found {text:?}"))?,
        ),
        (Shape::List, Ok(text)) => {
            let list = toml(text).and_then(|list| list.try_into().ok());
            Raw::List(list.unwrap_or_else(|| split(text, &[','])))
        }
        (Shape::Programs, Ok(text)) => {
            let table = toml(text).and_then(|table| table.try_into().ok());
            let wrong = || format!("expected {{ \"*.odt\" = [\"program\"] }}, found {text:?}");
            Raw::Programs(table.ok_or_else(wrong)?)
        }
    })
}

/// Returns the row of a key in the file or the environment.
pub(super) fn find_row(section: &str, name: &str) -> Parsed<&'static Row> {
    let rows = Row::in_file().filter(|row| row.section() == section);
    match rows.clone().find(|row| row.name() == name) {
        Some(row) => Ok(row),
        None if rows.clone().next().is_none() => {
            Err(unknown("section", section, Row::in_file().map(Row::section)))
        }
        None => Err(unknown("key", name, rows.map(Row::name))),
    }
}

/// Returns the message for an unknown name, with a suggestion.
pub(super) fn unknown<'a>(what: &str, found: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let nearest = known.into_iter().map(|name| (distance(found, name), name)).min();
    match nearest {
        Some((distance, name)) if distance <= found.len().max(name.len()) / 2 => {
            format!("unknown {what} '{found}'; did you mean '{name}'?")
        }
        _ => format!("unknown {what} '{found}'"),
    }
}

/// Returns how many characters must be added, removed or changed to turn one name into the other (Levenshtein).
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, ca) in a.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, cb) in b.iter().enumerate() {
            let changed = diagonal + usize::from(ca != *cb);
            diagonal = row[j + 1];
            row[j + 1] = changed.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distance_counts_edits() {
        assert_eq!(distance("", "abc"), 3);
        assert_eq!(distance("ignor", "ignore"), 1);
        assert_eq!(distance("kitten", "sitting"), 3);
    }

    #[test]
    fn only_similar_names_are_suggested() {
        assert_eq!(
            unknown("key", "lissten", ["listen", "mdns"]),
            "unknown key 'lissten'; did you mean 'listen'?"
        );
        assert_eq!(
            unknown("key", "bandwidth", ["listen", "mdns"]),
            "unknown key 'bandwidth'"
        );
    }
}
