//! The configuration file.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::ops::Range;
use std::path::Path;

use p2p_sync_folder::saved_text;
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeString, DeTable, DeValue, ValueDeserializer};

use super::folders::check_name;
use super::layer::{Layer, find_row, unknown};
use super::paths::Environment;
use super::row::Row;
use super::syntax::{Parsed, Raw, Shape};
use super::{ConfigError, Settings};

/// The version of the file's format.
const VERSION: u64 = 1;
/// The parser needs many times a file's size in memory.
const MAX_BYTES: u64 = 1 << 20;

/// The contents of a configuration file.
#[derive(Debug, Default)]
pub(super) struct File {
    pub(super) layer: Layer,
    /// The sections `[folders.NAME]`, by name.
    pub(super) folders: BTreeMap<String, Layer>,
}

/// Reads a file. The values that `upper` replaces need only have the right type.
pub(super) fn read(path: &Path, upper: &Layer, environment: &Environment) -> Result<File, ConfigError> {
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

/// Parses a file's text, and collects all mistakes.
fn parse(text: &str, upper: &Layer, environment: &Environment) -> Result<File, Vec<Mistake>> {
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut mistakes: Vec<Mistake> = errors.into_iter().map(Mistake::from).collect();
    for mistake in &mut mistakes {
        let line = mistake.at.as_ref().and_then(|at| line_at(text, at.start));
        mistake.what += &line.and_then(look_alike).unwrap_or_default();
    }
    let (mut reader, mut file, mut version) = (
        Reader {
            environment,
            mistakes,
        },
        File::default(),
        Ok(VERSION),
    );
    for (name, value) in table.get_ref() {
        match &**name.get_ref() {
            "version" => version = u64::deserialize(ValueDeserializer::from(value.clone())),
            "folders" => file.folders = reader.folders(value),
            _ => file.layer.fill_from(reader.section(name, value, upper)),
        }
    }
    if !reader.mistakes.is_empty() {
        reader.mistakes.sort_by_key(|m| m.at.as_ref().map(|at| at.start));
        return Err(reader.mistakes);
    }
    match version {
        Ok(VERSION) => Ok(file),
        Ok(other) => {
            let what = format!("unsupported version {other}; this release supports version {VERSION}");
            Err(vec![Mistake { at: None, what }])
        }
        Err(error) => Err(vec![error.into()]),
    }
}

type Name<'t> = Spanned<DeString<'t>>;
type Value<'t> = Spanned<DeValue<'t>>;

/// Reads each key by itself, so that one mistake hides no other.
struct Reader<'a> {
    environment: &'a Environment,
    mistakes: Vec<Mistake>,
}

impl Reader<'_> {
    fn note(&mut self, at: Range<usize>, what: String) {
        self.mistakes.push(Mistake { at: Some(at), what });
    }

    fn section(&mut self, name: &Name<'_>, keys: &Value<'_>, upper: &Layer) -> Vec<(&'static str, Raw)> {
        let (section, keys) = (&**name.get_ref(), keys.get_ref().as_table());
        let mut sections = Row::in_file().map(Row::section);
        let what = match (sections.any(|known| known == section), keys) {
            (true, Some(keys)) => {
                let read = |(key, value): (&Name<'_>, _)| {
                    let row = self.known(key, find_row(section, key.get_ref()), section)?;
                    self.value(row, value, upper)
                };
                return keys.iter().filter_map(read).collect();
            }
            (true, None) => format!("'{section}' is a section: write [{section}]"),
            (false, keys) => {
                let known = Row::in_file().map(Row::section).chain(["version", "folders"]);
                unknown(if keys.is_some() { "section" } else { "key" }, section, known)
            }
        };
        self.note(name.span(), what);
        Vec::new()
    }

    /// Reads the sections `[folders.NAME]`, which have the keys of `[folder]` and `state_dir`.
    fn folders(&mut self, folders: &Value<'_>) -> BTreeMap<String, Layer> {
        const NO_SECTION: &str = "each folder is a section: write [folders.NAME] and its path below";
        let mut layers = BTreeMap::new();
        let Some(folders) = folders.get_ref().as_table() else {
            self.note(folders.span(), NO_SECTION.to_owned());
            return layers;
        };
        for (name, keys) in folders {
            let Some(keys) = keys.get_ref().as_table() else {
                self.note(name.span(), NO_SECTION.to_owned());
                continue;
            };
            let title = format!("folders.{}", name.get_ref());
            if let Err(why) = check_name(name.get_ref()) {
                self.note(name.span(), why);
            }
            if !keys.contains_key("path") {
                self.note(name.span(), format!("the key 'path' is missing (in [{title}])"));
            }
            let read = |(key, value): (&Name<'_>, _)| {
                let section = if key.get_ref() == "state_dir" {
                    "daemon"
                } else {
                    "folder"
                };
                let row = self.known(key, find_row(section, key.get_ref()), &title)?;
                self.value(row, value, &Layer::default())
            };
            layers.insert(
                name.get_ref().to_string(),
                Layer(keys.iter().filter_map(read).collect()),
            );
        }
        layers
    }

    fn known(&mut self, key: &Name<'_>, row: Parsed<&'static Row>, title: &str) -> Option<&'static Row> {
        row.map_err(|why| self.note(key.span(), format!("{why} (in [{title}])")))
            .ok()
    }

    /// Reads a value, and validates it unless `upper` replaces it. The elements of a list are validated one by one.
    fn value(&mut self, row: &Row, value: &Value<'_>, upper: &Layer) -> Option<(&'static str, Raw)> {
        let is_here = |mistake: &Mistake| {
            mistake
                .at
                .as_ref()
                .is_some_and(|at| at.start == value.span().start)
        };
        if self.mistakes.iter().any(is_here) {
            // The value has a syntax error.
            return None;
        }
        let raw = deserialize(row.slot.shape(), value);
        let raw = raw.map_err(|error| self.mistakes.push(error.into())).ok()?;
        let parts = match (&raw, value.get_ref().as_array()) {
            _ if upper.has(row.key) => Vec::new(),
            (Raw::List(list), Some(elements)) => {
                let alone = list.iter().map(|element| Raw::List(vec![element.clone()]));
                elements.iter().map(Spanned::span).zip(alone).collect()
            }
            _ => vec![(value.span(), raw.clone())],
        };
        let mut scratch = Settings::default();
        for (at, part) in parts {
            if let Err(why) = row.slot.set(&mut scratch, &part, self.environment) {
                self.note(at, why);
            }
        }
        Some((row.key, raw))
    }
}

fn deserialize(shape: Shape, value: &Value<'_>) -> Result<Raw, toml::de::Error> {
    let value = ValueDeserializer::from(value.clone());
    match shape {
        Shape::Switch => Deserialize::deserialize(value).map(Raw::Switch),
        Shape::Text => Deserialize::deserialize(value).map(Raw::Text),
        Shape::Path => Deserialize::deserialize(value).map(Raw::Path),
        Shape::List => Deserialize::deserialize(value).map(Raw::List),
        Shape::Programs => Deserialize::deserialize(value).map(Raw::Programs),
    }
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
