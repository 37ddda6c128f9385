//! Prints the effective configuration, as a summary (`--check-config`) or as a file (`--print-config`).

use std::fmt::Write as _;

use p2p_sync_daemon_web::Setting;

use super::row::Row;
use super::table::STATE_DIR;
use super::{Raw, Scope, Settings};

/// Bytes of a line of [`Settings::summary`] before the value.
const KEY_WIDTH: usize = 24;

impl Settings {
    /// Returns the settings as text, for `--check-config`.
    #[must_use]
    pub(crate) fn summary(&self) -> String {
        let file = self.file.as_ref().map(|file| file.display().to_string());
        let file = file.unwrap_or_else(|| "none".to_owned());
        let lines = Row::in_file().map(|row| (row.key, row.value(self).joined(" ")));
        let mut text = String::new();
        for (key, value) in std::iter::once(("file", file)).chain(lines) {
            text += format!("{key:<KEY_WIDTH$}{value}").trim_end();
            text.push('\n');
        }
        for (name, folder) in &self.folders.declared {
            let key = format!("folders.{name} ");
            let _ = writeln!(
                text,
                "{key:<KEY_WIDTH$}{} ({})",
                folder.folder.display(),
                folder.mode
            );
        }
        text + "OK\n"
    }

    /// Returns a configuration file with every key, which means the same as these settings.
    #[must_use]
    pub(crate) fn to_file(&self) -> String {
        let mut text = String::from("version = 1\n");
        let mut section = "";
        for row in Row::in_file() {
            if row.section() != section {
                section = row.section();
                let _ = write!(text, "\n[{section}]\n");
            }
            text += &self.line(row);
        }
        for (name, folder) in &self.folders.declared {
            let _ = write!(text, "\n[folders.{name:?}]\n");
            let rows = Row::in_file().filter(|row| row.section() == "folder" || row.key == STATE_DIR);
            text.extend(
                rows.map(|row| folder.line(row))
                    .filter(|line| !line.starts_with('#')),
            );
        }
        text
    }

    /// Returns a key's line. It is commented out if the row says so, or if TOML cannot express the path.
    fn line(&self, row: &Row) -> String {
        let value = row.value(self);
        let is_open = (row.is_open)(self) || matches!(&value, Raw::Path(path) if path.to_str().is_none());
        let mark = if is_open { "#" } else { "" };
        format!("{mark}{} = {}\n", row.name(), value.to_toml())
    }

    /// Returns every key of the file for the web UI's list, with its value in the units of the form.
    pub(crate) fn listing(&self) -> Vec<Setting> {
        let mut editable = self.editable(Scope::Folder);
        let describe = |row: &Row| {
            let shown = editable.remove(row.key).filter(|text| !text.is_empty());
            let option = row.flag.map(|flag| format!(" Option: {}.", flag.name()));
            Setting {
                key: row.key,
                value: shown.unwrap_or_else(|| row.value(self).joined(" ")),
                description: row.description() + &option.unwrap_or_default(),
                example: format!("[{}]\n{}", row.section(), row.sample_line()),
                field: row.field,
            }
        };
        Row::in_file().map(describe).collect()
    }

    /// Returns the keys whose values are not those of `before`.
    pub(crate) fn differences(&self, before: &Self) -> Vec<&'static str> {
        let changed = Row::in_file().filter(|row| row.value(self) != row.value(before));
        changed.map(|row| row.key).collect()
    }
}
