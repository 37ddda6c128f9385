//! The declaration of one setting, and the macro that turns the table into [`Settings`] and its rows.

use p2p_sync_daemon_web::{Field, Group, Input};

use super::Settings;
use super::paths::Environment;
use super::syntax::{Parsed, Raw, Shape, Syntax};
use super::table::ROWS;

/// Whether a setting has one value for the device, or one for each folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Device,
    Folder,
}

/// A command-line option.
#[derive(Clone, Copy)]
pub(super) struct Flag {
    /// The position in `--help`.
    pub(super) position: usize,
    /// `--name VALUE`, or for a switch `--name` or `--no-name`.
    pub(super) usage: &'static str,
    pub(super) help: &'static str,
}

impl Flag {
    pub(super) fn name(&self) -> &'static str {
        self.usage.split_once(' ').map_or(self.usage, |(name, _)| name)
    }
}

/// The value that `packaging/config.toml` and the reference show, as TOML.
#[derive(Clone, Copy)]
pub(super) enum Sample {
    Default,
    Example(&'static str),
    /// The system service's value, which is not commented out.
    Packaged(&'static str),
}

/// The declaration of a setting.
pub(super) struct Row {
    /// `section.name`.
    pub(super) key: &'static str,
    pub(super) scope: Scope,
    /// The lines of the row's comment.
    pub(super) comment: &'static [&'static str],
    pub(super) slot: &'static dyn Slot,
    pub(super) reloads: bool,
    pub(super) is_inherited: bool,
    pub(super) is_in_file: bool,
    pub(super) is_editable: bool,
    pub(super) field: Option<Field>,
    pub(super) is_last_in_group: bool,
    pub(super) flag: Option<Flag>,
    pub(super) sample: Sample,
    pub(super) is_open: fn(&Settings) -> bool,
    printed_as: Option<fn(&Settings) -> Raw>,
}

impl Row {
    pub(super) const fn new(
        key: &'static str,
        scope: Scope,
        comment: &'static [&'static str],
        slot: &'static dyn Slot,
    ) -> Self {
        Self {
            key,
            scope,
            comment,
            slot,
            reloads: false,
            is_inherited: true,
            is_in_file: true,
            is_editable: false,
            field: None,
            is_last_in_group: false,
            flag: None,
            sample: Sample::Default,
            is_open: |_| false,
            printed_as: None,
        }
    }

    /// A reload applies the setting.
    pub(super) const fn reloads(mut self) -> Self {
        self.reloads = true;
        self
    }

    /// Further folders take the value neither from `[folder]` nor from the defaults for new folders.
    pub(super) const fn not_inherited(mut self) -> Self {
        self.is_inherited = false;
        self
    }

    /// The file and the environment have no such key.
    pub(super) const fn not_in_file(mut self) -> Self {
        self.is_in_file = false;
        self
    }

    /// The web UI may change the setting. **Never allow that for one that runs a program, skips an approval or exposes files.**
    pub(super) const fn editable(mut self) -> Self {
        self.is_editable = true;
        self
    }

    /// Like [`Self::editable`], with a field in the form of a folder's options.
    pub(super) const fn form(
        mut self,
        group: Group,
        input: Input,
        label: &'static str,
        hint: &'static str,
    ) -> Self {
        self.field = Some(Field {
            key: self.key,
            group,
            label,
            hint,
            input,
        });
        self.editable()
    }

    /// The field follows the others of its group.
    pub(super) const fn last_in_group(mut self) -> Self {
        self.is_last_in_group = true;
        self
    }

    pub(super) const fn flag(mut self, position: usize, usage: &'static str, help: &'static str) -> Self {
        self.flag = Some(Flag {
            position,
            usage,
            help,
        });
        self
    }

    pub(super) const fn example(mut self, toml: &'static str) -> Self {
        self.sample = Sample::Example(toml);
        self
    }

    pub(super) const fn packaged(mut self, toml: &'static str) -> Self {
        self.sample = Sample::Packaged(toml);
        self
    }

    /// `--print-config` comments the key out if setting its value would change the meaning, as for a port that must then be free.
    pub(super) const fn open_if(mut self, is_open: fn(&Settings) -> bool) -> Self {
        self.is_open = is_open;
        self
    }

    /// The printed value depends on other settings.
    pub(super) const fn printed_as(mut self, value: fn(&Settings) -> Raw) -> Self {
        self.printed_as = Some(value);
        self
    }

    /// Returns the rows that the file and the environment can set.
    pub(super) fn in_file() -> impl Iterator<Item = &'static Self> + Clone {
        ROWS.iter().filter(|row| row.is_in_file)
    }

    pub(super) fn section(&self) -> &'static str {
        self.key.split_once('.').map_or("", |(section, _)| section)
    }

    pub(super) fn name(&self) -> &'static str {
        self.key.split_once('.').map_or(self.key, |(_, name)| name)
    }

    /// Returns the value in effect.
    pub(super) fn value(&self, settings: &Settings) -> Raw {
        self.printed_as
            .map_or_else(|| self.slot.print(settings), |value| value(settings))
    }

    pub(super) fn description(&self) -> String {
        self.comment.concat().trim_start().to_owned()
    }

    /// Returns `name = value`, with the sample value.
    pub(super) fn sample_line(&self) -> String {
        let defaults = Settings::default();
        let value = match (self.sample, self.value(&defaults)) {
            (Sample::Example(toml) | Sample::Packaged(toml), _) => toml.to_owned(),
            (Sample::Default, Raw::Text(_)) => Raw::Text(self.slot.show(&defaults)).to_toml().to_string(),
            (Sample::Default, value) => value.to_toml().to_string(),
        };
        format!("{} = {value}", self.name())
    }
}

/// A field of [`Settings`], whatever its type. The methods apply those of [`Syntax`] to it.
pub(super) trait Slot: Sync {
    fn shape(&self) -> Shape;
    fn set(&self, settings: &mut Settings, raw: &Raw, environment: &Environment) -> Parsed<()>;
    fn print(&self, settings: &Settings) -> Raw;
    fn show(&self, settings: &Settings) -> String;
    fn enter(&self, settings: &mut Settings, text: &str) -> Parsed<()>;
    fn copy(&self, from: &Settings, to: &mut Settings);
}

pub(super) struct TypedSlot<T> {
    pub(super) syntax: Syntax<T>,
    pub(super) get: fn(&Settings) -> &T,
    pub(super) get_mut: fn(&mut Settings) -> &mut T,
}

impl<T: Clone> Slot for TypedSlot<T> {
    fn shape(&self) -> Shape {
        self.syntax.shape()
    }

    fn set(&self, settings: &mut Settings, raw: &Raw, environment: &Environment) -> Parsed<()> {
        *(self.get_mut)(settings) = self.syntax.parse(raw, environment)?;
        Ok(())
    }

    fn print(&self, settings: &Settings) -> Raw {
        self.syntax.print((self.get)(settings))
    }

    fn show(&self, settings: &Settings) -> String {
        self.syntax.show((self.get)(settings))
    }

    fn enter(&self, settings: &mut Settings, text: &str) -> Parsed<()> {
        *(self.get_mut)(settings) = self.syntax.enter(text, (self.get)(settings))?;
        Ok(())
    }

    fn copy(&self, from: &Settings, to: &mut Settings) {
        (self.get_mut)(to).clone_from((self.get)(from));
    }
}

/// Defines the struct with the listed fields and one for each row, its defaults, and `ROWS`.
macro_rules! settings {
    (
        $(#[$meta:meta])*
        pub(crate) struct Settings { $($(#[$other_meta:meta])* $other:ident: $other_type:ty,)* }
        $(
            $(#[doc = $comment:literal])*
            $key:literal $(as $constant:ident)? => $field:ident $(.$($part:ident).+)? $(: $type:ty)? = $default:expr,
            $syntax:ident, $scope:ident $(.$method:ident($($argument:expr),*))*;
        )*
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub(crate) struct Settings {
            $($(#[$other_meta])* pub(crate) $other: $other_type,)*
            $($(pub(crate) $field: $type,)?)*
        }

        impl Default for Settings {
            fn default() -> Self {
                let mut settings = Self {
                    $($other: Default::default(),)*
                    $($($field: std::convert::identity::<$type>($default),)?)*
                };
                $($(settings.$field.$($part).+ = $default;)?)*
                settings
            }
        }

        $($(pub(crate) const $constant: &str = $key;)?)*

        pub(super) static ROWS: &[Row] = &[$(
            Row::new($key, super::row::Scope::$scope, &[$($comment),*], &const {
                super::row::TypedSlot {
                    syntax: $syntax,
                    get: |settings| &settings.$field$(.$($part).+)?,
                    get_mut: |settings| &mut settings.$field$(.$($part).+)?,
                }
            })$(.$method($($argument),*))*
        ),*];
    };
}

pub(super) use settings;
