//! How the values of settings are written: in the sources of the configuration, and in the web UI.

pub(super) mod addresses;
pub(super) mod programs;
pub(super) mod quantities;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use p2p_sync_core::engine::{FolderMode, ParseModeError};
use p2p_sync_daemon_support::logging;
use p2p_sync_folder::ignore_rules;
use p2p_sync_folder::lock_files::Conventions;
use p2p_sync_folder::vfs::Modes;

use super::paths::{Environment, SocketPlace};

/// The maximum length of a folder's label in characters.
pub(crate) const MAX_LABEL: usize = 64;
/// The maximum length of a device's name in bytes; the engine's limit.
const MAX_NAME: usize = 256;

/// A value, or the message that says what is wrong with it.
pub(super) type Parsed<T> = Result<T, String>;
/// Command lines by file pattern.
pub(super) type Programs = BTreeMap<String, Vec<String>>;

/// A value as a source gives it, before it is validated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Raw {
    Switch(bool),
    Text(String),
    Path(PathBuf),
    List(Vec<String>),
    Programs(Programs),
}

/// The variant of [`Raw`] that a setting takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Switch,
    Text,
    Path,
    List,
    Programs,
}

impl Raw {
    pub(super) fn to_toml(&self) -> toml::Value {
        match self {
            Self::Switch(is_on) => (*is_on).into(),
            Self::Text(_) | Self::Path(_) => self.joined("").into(),
            Self::List(list) => list.clone().into(),
            Self::Programs(programs) => programs.clone().into(),
        }
    }

    /// Returns the value without quotes; `separator` goes between the elements of a list.
    pub(super) fn joined(&self, separator: &str) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Path(path) => path.display().to_string(),
            Self::List(list) => list.join(separator),
            Self::Switch(_) | Self::Programs(_) => self.to_toml().to_string(),
        }
    }
}

/// The functions that parse and print a `T`, for each [`Shape`].
enum Codec<T> {
    Switch(fn(bool) -> T, fn(&T) -> bool),
    Text(fn(&str) -> Parsed<T>, fn(&T) -> String),
    Path(fn(&Path, &Environment) -> Parsed<T>, fn(&T) -> PathBuf),
    List(fn(&[String]) -> Parsed<T>, fn(&T) -> Vec<String>),
    Programs(fn(&Programs, &Environment) -> Parsed<T>, fn(&T) -> Programs),
}

/// Parses the text of a form. The second argument is the value that it replaces.
type Enter<T> = fn(&str, &T) -> Parsed<T>;

/// The syntax of a value. The web UI uses that of the file, unless [`Self::shown`] or [`Self::entered`] replace it.
pub(super) struct Syntax<T> {
    codec: Codec<T>,
    shown: Option<fn(&T) -> String>,
    entered: Option<Enter<T>>,
}

impl<T> Syntax<T> {
    const fn new(codec: Codec<T>) -> Self {
        Self {
            codec,
            shown: None,
            entered: None,
        }
    }

    const fn text(parse: fn(&str) -> Parsed<T>, print: fn(&T) -> String) -> Self {
        Self::new(Codec::Text(parse, print))
    }

    const fn list(parse: fn(&[String]) -> Parsed<T>, print: fn(&T) -> Vec<String>) -> Self {
        Self::new(Codec::List(parse, print))
    }

    const fn shown(mut self, show: fn(&T) -> String) -> Self {
        self.shown = Some(show);
        self
    }

    const fn entered(mut self, enter: Enter<T>) -> Self {
        self.entered = Some(enter);
        self
    }

    pub(super) const fn shape(&self) -> Shape {
        match self.codec {
            Codec::Switch(..) => Shape::Switch,
            Codec::Text(..) => Shape::Text,
            Codec::Path(..) => Shape::Path,
            Codec::List(..) => Shape::List,
            Codec::Programs(..) => Shape::Programs,
        }
    }

    pub(super) fn parse(&self, raw: &Raw, environment: &Environment) -> Parsed<T> {
        match (&self.codec, raw) {
            (Codec::Switch(parse, _), Raw::Switch(is_on)) => Ok(parse(*is_on)),
            (Codec::Text(parse, _), Raw::Text(text)) => parse(text),
            (Codec::Path(parse, _), Raw::Path(path)) => parse(path, environment),
            (Codec::List(parse, _), Raw::List(list)) => parse(list),
            (Codec::Programs(parse, _), Raw::Programs(programs)) => parse(programs, environment),
            _ => Err(format!("{raw:?} has the wrong type")),
        }
    }

    pub(super) fn print(&self, value: &T) -> Raw {
        match self.codec {
            Codec::Switch(_, print) => Raw::Switch(print(value)),
            Codec::Text(_, print) => Raw::Text(print(value)),
            Codec::Path(_, print) => Raw::Path(print(value)),
            Codec::List(_, print) => Raw::List(print(value)),
            Codec::Programs(_, print) => Raw::Programs(print(value)),
        }
    }

    /// Returns the text for the web UI. **It must not change between releases**: a stored override ends when it differs.
    pub(super) fn show(&self, value: &T) -> String {
        self.shown
            .map_or_else(|| self.print(value).joined("\n"), |show| show(value))
    }

    /// The inverse of [`Self::show`].
    pub(super) fn enter(&self, text: &str, current: &T) -> Parsed<T> {
        match (self.entered, &self.codec) {
            (Some(enter), _) => enter(text, current),
            (_, Codec::Switch(parse, _)) => text
                .parse()
                .map(parse)
                .map_err(|_| "must be true or false".to_owned()),
            (_, Codec::Text(parse, _)) => parse(text),
            (_, Codec::List(parse, _)) => parse(&split(text, &['\n', ','])),
            (_, Codec::Path(..) | Codec::Programs(..)) => Err("cannot be changed in the web UI".to_owned()),
        }
    }
}

/// Returns the trimmed parts of a text that are not empty.
pub(super) fn split(text: &str, separators: &[char]) -> Vec<String> {
    let parts = text.split(separators).map(str::trim);
    parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

pub(super) const SWITCH: Syntax<bool> = Syntax::new(Codec::Switch(|is_on| is_on, |is_on| *is_on));
pub(super) const OPTIONAL_SWITCH: Syntax<Option<bool>> =
    Syntax::new(Codec::Switch(Some, |it| *it == Some(true)));

/// `Settings::find_places` resolves the directories and the socket, which depend on each other.
pub(super) const DIRECTORY: Syntax<PathBuf> =
    Syntax::new(Codec::Path(|path, _| Ok(path.to_owned()), PathBuf::clone));

pub(super) const SOCKET_PATH: Syntax<SocketPlace> = Syntax::new(Codec::Path(
    |path, _| Ok(SocketPlace::Named(path.to_owned())),
    |place| match place {
        SocketPlace::Named(path) => path.clone(),
        SocketPlace::Own { dir, name } => dir.join(name),
    },
));

pub(super) const FILE: Syntax<Option<PathBuf>> = Syntax::new(Codec::Path(
    |path, environment| {
        let path = (!path.is_empty()).then(|| environment.absolute(path));
        path.transpose().map_err(|error| error.to_string())
    },
    |path| path.clone().unwrap_or_default(),
));

pub(super) const UNIX_GROUP: Syntax<Option<String>> = Syntax::text(
    |text| Ok((!text.is_empty()).then(|| text.to_owned())),
    |group| group.clone().unwrap_or_default(),
);

pub(super) const DEVICE_NAME: Syntax<String> = Syntax::text(device_name, String::clone);

fn device_name(text: &str) -> Parsed<String> {
    let name = text.trim();
    if name.is_empty() {
        return Err("the device name is empty; set one with --name".to_owned());
    }
    if name.len() > MAX_NAME || name.contains(char::is_control) {
        return Err(format!(
            "the name must be at most {MAX_NAME} bytes long, without control characters"
        ));
    }
    Ok(name.to_owned())
}

pub(super) const FOLDER_LABEL: Syntax<String> = Syntax::text(label, String::clone);

fn label(text: &str) -> Parsed<String> {
    if text.chars().count() > MAX_LABEL || text.contains(char::is_control) {
        return Err(format!(
            "A label has at most {MAX_LABEL} characters, and no control characters"
        ));
    }
    Ok(text.to_owned())
}

pub(super) const THEME: Syntax<String> = Syntax::text(
    |text| match text {
        "" | "light" | "dark" => Ok(text.to_owned()),
        _ => Err(format!("{text:?} is not a theme")),
    },
    String::clone,
);

/// An invalid filter in the configuration is only a warning; see `Settings::choose_log`.
pub(super) const LOG_FILTER: Syntax<String> = Syntax::text(|text| Ok(text.to_owned()), String::clone)
    .entered(|text, _| logging::check(text).map(|()| text.to_owned()));

pub(super) const DIRECTION: Syntax<FolderMode> = Syntax::text(
    |text| text.parse().map_err(|error: ParseModeError| error.to_string()),
    FolderMode::to_string,
)
.entered(|text, _| text.parse().map_err(|_| format!("{text:?} is not a folder mode")));

pub(super) const PERMISSIONS: Syntax<Modes> = Syntax::text(permissions, |modes| match modes {
    Modes::Full => "full".to_owned(),
    Modes::Exec => "exec".to_owned(),
})
.entered(|text, _| permissions(text).or(Err("Choose which permissions to sync".to_owned())));

fn permissions(text: &str) -> Parsed<Modes> {
    match text {
        "full" => Ok(Modes::Full),
        "exec" => Ok(Modes::Exec),
        _ => Err(format!("expected full or exec, found {text:?}")),
    }
}

pub(super) const PATTERNS: Syntax<Vec<String>> = Syntax::list(
    |list| {
        list.iter()
            .map(|it| ignore_rules::check(it).map(|()| it.clone()))
            .collect()
    },
    Vec::clone,
);

pub(super) const LOCK_FILES: Syntax<Vec<String>> = Syntax::list(lock_files, Vec::clone).entered(|text, _| {
    // The manual shows them in quotes.
    let lines = text
        .lines()
        .map(|line| line.trim_matches([' ', '\t', '"', '\'', ',']));
    lock_files(&Vec::from_iter(
        lines.filter(|line| !line.is_empty()).map(str::to_owned),
    ))
});

fn lock_files(list: &[String]) -> Parsed<Vec<String>> {
    Conventions::with(list).map(|_| list.to_vec())
}
