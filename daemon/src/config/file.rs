//! The configuration file.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::ops::Range;
use std::path::Path;

use p2p_sync_folder::saved_text;
use serde::Deserialize as _;
use toml::Spanned;
use toml::de::{DeArray, DeString, DeTable, DeValue};

use super::folders::check_name;
use super::layer::{KEYS, Layer, unknown};
use super::{ConfigError, values};
use crate::config::paths::Environment;

/// The version of the file's format.
const VERSION: u64 = 1;
/// The parser needs many times a file's size in memory.
const MAX_BYTES: u64 = 1 << 20;

/// Reads a file; what `upper` has goes before it.
pub(super) fn read(path: &Path, upper: &Layer, environment: &Environment) -> Result<Layer, ConfigError> {
    let mut bytes = Vec::new();
    let read = fs::File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes));
    read.map_err(|source| ConfigError::Read {
        path: path.to_owned(),
        source,
    })?;
    if bytes.len() as u64 > MAX_BYTES {
        let what = "a configuration file has at most 1 MiB";
        return Err(ConfigError::Mistakes(vec![format!("{}: {what}", path.display())]));
    }
    let text = String::from_utf8(saved_text::to_utf8(bytes)).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        let what = "not UTF-8; save the file as UTF-8";
        ConfigError::Mistakes(vec![format!("{}:{line}: {what}", path.display())])
    })?;
    parse(&text, upper, environment).map_err(|mistakes| {
        let place = |m: Mistake| match m.at {
            Some(at) => {
                let (line, column) = line_column(&text, at.start);
                format!("{}:{line}:{column}: {}", path.display(), m.what)
            }
            None => format!("{}: {}", path.display(), m.what),
        };
        ConfigError::Mistakes(mistakes.into_iter().map(place).collect())
    })
}

#[derive(Debug)]
struct Mistake {
    at: Option<Range<usize>>,
    what: String,
}

impl From<toml::de::Error> for Mistake {
    fn from(error: toml::de::Error) -> Self {
        Self {
            at: error.span(),
            what: error.message().lines().collect::<Vec<_>>().join(", "),
        }
    }
}

/// Reads a file's text; collects all mistakes.
fn parse(text: &str, upper: &Layer, environment: &Environment) -> Result<Layer, Vec<Mistake>> {
    let (mut table, errors) = DeTable::parse_recoverable(text);
    let mut mistakes: Vec<Mistake> = errors.into_iter().map(Mistake::from).collect();
    for mistake in &mut mistakes {
        let line = mistake.at.as_ref().and_then(|at| line_at(text, at.start));
        mistake.what += &line.and_then(look_alike).unwrap_or_default();
    }
    let folders = table.get_mut().remove("folders");
    let folders = folders.map(|folders| declared(&folders, environment, &mut mistakes));
    unknown_keys(table.get_ref(), &mut mistakes);
    wrong_values(table.get_ref(), upper, environment, &mut mistakes);
    if !mistakes.is_empty() {
        mistakes.sort_by_key(|m| m.at.as_ref().map(|at| at.start));
        return Err(mistakes);
    }
    let layer = Layer::deserialize(toml::Deserializer::from(table)).map_err(|e| vec![Mistake::from(e)])?;
    match layer.version {
        None | Some(VERSION) => Ok(Layer {
            folders: folders.unwrap_or_default(),
            ..layer
        }),
        Some(other) => {
            let what = format!("unsupported version {other}; this release supports version {VERSION}");
            Err(vec![Mistake { at: None, what }])
        }
    }
}

/// Reads the sections `[folders.NAME]`. Each is checked as if it were `[folder]`, with `state_dir` in `[daemon]`.
fn declared(
    folders: &Spanned<DeValue<'_>>,
    environment: &Environment,
    mistakes: &mut Vec<Mistake>,
) -> BTreeMap<String, Layer> {
    let mistake = |at: Range<usize>, what: String| Mistake { at: Some(at), what };
    let not_a_section = |at| {
        mistake(
            at,
            "each folder is a section: write [folders.NAME] and its path below".to_owned(),
        )
    };
    let mut layers = BTreeMap::new();
    let Some(folders) = folders.get_ref().as_table() else {
        mistakes.push(not_a_section(folders.span()));
        return layers;
    };
    for (name, keys) in folders {
        let Some(mut keys) = keys.get_ref().as_table().cloned() else {
            mistakes.push(not_a_section(name.span()));
            continue;
        };
        let mut own: Vec<Mistake> = check_name(name.get_ref())
            .err()
            .map(|why| mistake(name.span(), why))
            .into_iter()
            .collect();
        if !keys.contains_key("path") {
            own.push(mistake(
                name.span(),
                "the key 'path' is missing (in [folder])".to_owned(),
            ));
        }
        let section = |title: &'static str, keys| {
            (
                Spanned::new(name.span(), title.into()),
                Spanned::new(name.span(), DeValue::Table(keys)),
            )
        };
        let daemon = section("daemon", keys.remove_entry("state_dir").into_iter().collect());
        let table = DeTable::from_iter([daemon, section("folder", keys)]);
        unknown_keys(&table, &mut own);
        wrong_values(&table, &Layer::default(), environment, &mut own);
        if let Ok(layer) = Layer::deserialize(toml::Deserializer::from(Spanned::new(name.span(), table))) {
            layers.insert(name.get_ref().to_string(), layer);
        }
        let title = format!("[folders.{}]", name.get_ref());
        mistakes.extend(own.into_iter().map(|own| Mistake {
            what: own.what.replace("[folder]", &title),
            ..own
        }));
    }
    layers
}

fn unknown_keys(table: &DeTable<'_>, mistakes: &mut Vec<Mistake>) {
    for (name, value) in table {
        if name.get_ref() == "version" {
            continue;
        }
        let Some((section, keys)) = KEYS.iter().find(|(section, _)| section == name.get_ref()) else {
            let known = KEYS
                .iter()
                .map(|(section, _)| *section)
                .chain(["version", "folders"]);
            let what = match value.get_ref() {
                DeValue::Table(_) => "section",
                _ => "key",
            };
            mistakes.push(Mistake {
                at: Some(name.span()),
                what: unknown(what, name.get_ref(), known),
            });
            continue;
        };
        let DeValue::Table(table) = value.get_ref() else {
            let what = format!("'{section}' is a section: write [{section}]");
            mistakes.push(Mistake {
                at: Some(name.span()),
                what,
            });
            continue;
        };
        let strangers = table.keys().filter(|key| !keys.contains(&&**key.get_ref()));
        mistakes.extend(strangers.map(|key| Mistake {
            at: Some(Spanned::span(key)),
            what: unknown("key", key.get_ref(), keys.iter().copied()) + &format!(" (in [{section}])"),
        }));
    }
}

/// Reads each value by itself, so that one mistake hides no other. One that `upper` replaces need not make sense.
fn wrong_values(table: &DeTable<'_>, upper: &Layer, environment: &Environment, mistakes: &mut Vec<Mistake>) {
    let unreadable: Vec<usize> = mistakes
        .iter()
        .filter_map(|m| Some(m.at.as_ref()?.start))
        .collect();
    for (section, keys) in table {
        for (key, value) in keys.get_ref().as_table().into_iter().flatten() {
            if unreadable.contains(&value.span().start) {
                continue;
            }
            let layer = match with_value(section, key, value.clone()) {
                Ok(layer) => layer,
                Err(error) => {
                    mistakes.push(error.into());
                    continue;
                }
            };
            let mut laid_over = upper.clone();
            laid_over.fill_from(layer);
            if laid_over == *upper {
                continue;
            }
            let name = format!("{}.{}", section.get_ref(), key.get_ref());
            for part in parts(value) {
                let at = part.span();
                let why = with_value(section, key, part)
                    .ok()
                    .and_then(|layer| values::mistake(&layer, &name, environment));
                mistakes.extend(why.map(|what| Mistake { at: Some(at), what }));
            }
        }
    }
}

/// Returns a layer that has one value only.
fn with_value<'t>(
    section: &Spanned<DeString<'t>>,
    key: &Spanned<DeString<'t>>,
    value: Spanned<DeValue<'t>>,
) -> Result<Layer, toml::de::Error> {
    let at = value.span();
    let keys = DeValue::Table(DeTable::from_iter([(key.clone(), value)]));
    let table = DeTable::from_iter([(section.clone(), Spanned::new(at.clone(), keys))]);
    Layer::deserialize(toml::Deserializer::from(Spanned::new(at, table)))
}

/// Returns the elements of a list, each as a list of its own; or the value, if it is none.
fn parts<'t>(value: &Spanned<DeValue<'t>>) -> Vec<Spanned<DeValue<'t>>> {
    let Some(list) = value.get_ref().as_array() else {
        return vec![value.clone()];
    };
    let alone = |element: &Spanned<DeValue<'t>>| {
        let list = DeArray::from_iter([element.clone()]);
        Spanned::new(element.span(), DeValue::Array(list))
    };
    list.iter().map(alone).collect()
}

/// Returns the replacement of a character that only looks like one of TOML's, as texts from web pages and office
/// programs hold them. Inside of quotes all are good: it is asked only of a line that cannot be read.
fn look_alike(line: &str) -> Option<String> {
    let (found, meant) = line.chars().find_map(|c| {
        let meant = match c {
            '\u{201c}' | '\u{201d}' | '\u{201e}' | '\u{ab}' | '\u{bb}' | '\u{ff02}' => "\"",
            '\u{2018}' | '\u{2019}' | '\u{201a}' => "'",
            '\u{ff1d}' => "=",
            '\u{a0}' | '\u{2007}' | '\u{202f}' | '\u{3000}' => "a plain space",
            '\u{200b}' | '\u{feff}' => "nothing",
            _ => return None,
        };
        Some((u32::from(c), meant))
    })?;
    Some(format!("; replace the character U+{found:04X} with {meant}"))
}

fn line_at(text: &str, at: usize) -> Option<&str> {
    let (before, after) = text.split_at_checked(at)?;
    let start = before.rfind('\n').map_or(0, |newline| newline + 1);
    let end = after.find('\n').map_or(text.len(), |newline| at + newline);
    text.get(start..end)
}

/// Returns line and column, both from 1, the column in characters.
fn line_column(text: &str, at: usize) -> (usize, usize) {
    let before = text.get(..at).unwrap_or(text);
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    (
        before.matches('\n').count() + 1,
        before[line_start..].chars().count() + 1,
    )
}
