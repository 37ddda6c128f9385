//! The settings that the web UI can change, as text by key.

use std::collections::BTreeMap;

use p2p_sync_daemon_web::Field;
use p2p_sync_folder::installer::SizeLimit;

use super::row::Row;
use super::table::ROWS;
use super::{Scope, Settings};

/// Returns the fields of the form for a folder's options.
pub(crate) fn form_fields() -> Vec<Field> {
    let mut rows: Vec<&Row> = ROWS.iter().collect();
    rows.sort_by_key(|row| (row.field.map(|field| field.group), row.is_last_in_group));
    rows.iter().filter_map(|row| row.field).collect()
}

impl Settings {
    fn texts(&self, is_wanted: impl Fn(&Row) -> bool) -> BTreeMap<String, String> {
        let rows = ROWS.iter().filter(|row| row.is_editable && is_wanted(row));
        rows.map(|row| (row.key.to_owned(), row.slot.show(self)))
            .collect()
    }

    /// Returns the values of a folder or of the device. Equal settings have equal texts, and [`Self::edit`] reads them back exactly.
    pub(crate) fn editable(&self, scope: Scope) -> BTreeMap<String, String> {
        self.texts(|row| row.scope == scope)
    }

    /// Returns those of a folder's values that can be defaults for new folders.
    pub(crate) fn editable_defaults(&self) -> BTreeMap<String, String> {
        self.texts(|row| row.scope == Scope::Folder && row.is_inherited)
    }

    /// Changes a setting, if its row allows that.
    pub(crate) fn edit(&mut self, key: &str, text: &str) -> Result<(), String> {
        let row = ROWS.iter().find(|row| row.key == key && row.is_editable);
        let row = row.ok_or_else(|| format!("{key:?} is not a setting of this release"))?;
        if row.slot.show(self) != text {
            self.ambiguous.remove(key);
        }
        row.slot.enter(self, text)
    }

    pub(crate) fn may_keep_fewer_versions_than(&self, other: &Self) -> bool {
        self.keep_versions < other.keep_versions
            || self.max_own_saves < other.max_own_saves
            || (other.keep_deleted && !self.keep_deleted)
            || match (self.max_versions, other.max_versions) {
                (SizeLimit::Bytes(own), SizeLimit::Bytes(other)) => own < other,
                (SizeLimit::Percent(own), SizeLimit::Percent(other)) => own < other,
                _ => true,
            }
    }
}
