//! Reads all sources of patterns into one set of rules.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use p2p_sync_core::ids::ContentHash;

use super::compile::WITHHOLDS;
use super::git_dirs::GIT_DIRS;
use super::other_files::read_synced;
use super::{
    BUILT_IN, GROUP_FILE, GroupVersions, IGNORE_FILE, IgnoreError, Place, RuleFile, RuleSource, Rules,
    RulesBuilder, backup, read_bounded,
};
use crate::stignore;

impl RuleSource {
    /// Reads the files and compiles all patterns. An unusable line or file is reported in [`Rules::problems`], and
    /// leaves the rules partial.
    ///
    /// Whatever another device makes of the group's file, it is no error: no device could start any more.
    ///
    /// # Errors
    /// [`IgnoreError`].
    pub fn read(&self) -> Result<Rules, IgnoreError> {
        self.read_edited(None)
    }

    /// Like [`Self::read`], as if a file had been replaced by this text. Internal.
    pub fn read_edited(&self, edit: Option<(&RuleFile, &str)>) -> Result<Rules, IgnoreError> {
        let failed = |path: &Path, source| IgnoreError::Read {
            path: path.to_owned(),
            source,
        };
        let mut unread = Vec::new();
        // Without withholding, only an error keeps the files of this device's missing patterns private.
        let mut read_own = |path: &Path, text: io::Result<Vec<u8>>| match text {
            Err(source) if !self.withholds => Err(failed(path, source)),
            text => Ok(text.map_err(|why| unread.push((IGNORE_FILE, why))).ok()),
        };
        // The installed file is read first: it is replaced only after its version has been stored.
        let mut installed = read_synced(&self.group_file);
        let group_versions = GroupVersions::of(&self.folder);
        let mut stored = group_versions
            .read()
            .map_err(|source| failed(&group_versions.dir, source))?;
        let own = read_own(&self.file(), backup::read(&self.file(), self.backup.as_deref()))?;
        let mut own = own
            .or_else(|| read_bounded(self.backup.as_deref()?).ok())
            .unwrap_or_default();
        match edit {
            Some((file, text)) if file.of_group => {
                stored.retain(|_, version| !file.versions.contains(version));
                installed = Ok(text.into());
            }
            Some((_, text)) => own = text.into(),
            None => {}
        }
        let inside = self.folder.join(IGNORE_FILE);
        // The owner of a read-only folder can still write patterns into it.
        if inside != self.file() && inside.exists() {
            let more = read_own(&inside, read_bounded(&inside))?.unwrap_or_default();
            own = [own, more].map(crate::saved_text::to_utf8).join(&b'\n');
        }
        let text = installed.as_deref().unwrap_or_default();
        let versions = stored.values().map(Vec::as_slice).filter(|other| *other != text);
        let mut others: Vec<_> = versions.clone().map(|other| self.compile(other, &own)).collect();
        // A `!` from `.stignore` is an exception to that file alone, so whatever is ignored without it stays ignored.
        if let Some(own) = stignore::without_translation(&own) {
            others.extend(versions.chain([text]).map(|version| self.compile(version, &own)));
        }
        let mut others = others.into_iter().collect::<Result<Vec<_>, _>>()?;
        let main = self.compile(text, &own)?;
        others.extend(self.other_rules(&main, &own)?);
        let mut rules = main.united_with(others);
        if let Some(copy) = &self.backup {
            let generation = backup::generation(copy).map_err(|source| failed(copy, source))?;
            // The engine accepts any change from an empty configuration as an edit.
            if generation > 0 || self.configuration.as_os_str().is_empty() {
                rules.sources.configuration.push(generation.to_string());
            }
        }
        rules.sources.group_file = Some(ContentHash::of(text));
        rules.sources.group_versions = stored.into_keys().collect();
        for (name, why) in unread
            .into_iter()
            .chain(installed.err().map(|why| (GROUP_FILE, why)))
        {
            rules.sources.is_partial = true;
            rules
                .problems
                .insert(0, format!("{name}: cannot be read: {why}{WITHHOLDS}"));
        }
        Ok(rules)
    }

    /// Compiles the rules for a text of the group's file, without reading any file of patterns.
    ///
    /// # Errors
    /// [`IgnoreError::Compile`].
    pub fn with_group_text(&self, text: &[u8]) -> Result<Rules, IgnoreError> {
        self.compile(text, &[])
    }

    /// Like [`Self::with_group_text`], with the stored versions of that file.
    ///
    /// # Errors
    /// [`IgnoreError::Compile`].
    pub fn with_group_versions(
        &self,
        text: &[u8],
        stored: &BTreeMap<ContentHash, Vec<u8>>,
    ) -> Result<Rules, IgnoreError> {
        let others = stored.values().filter(|other| *other != text);
        let others = others
            .map(|other| self.compile(other, &[]))
            .collect::<Result<_, _>>()?;
        let mut rules = self.compile(text, &[])?.united_with(others);
        rules.sources.group_file = Some(ContentHash::of(text));
        rules.sources.group_versions = stored.keys().copied().collect();
        Ok(rules)
    }

    pub(super) fn builder(&self) -> RulesBuilder<'_> {
        RulesBuilder::new(Some(&self.folder), GIT_DIRS.read(&self.folder))
    }

    pub(super) fn compile(&self, of_group: &[u8], of_device: &[u8]) -> Result<Rules, IgnoreError> {
        let mut rules = self.builder();
        rules.caseless = stignore::caseless_lines(of_device);
        for pattern in BUILT_IN.iter().filter(|_| self.built_in) {
            rules.add(pattern, None, Place::BuiltIn);
        }
        for pattern in &self.patterns {
            rules.add(pattern, None, Place::Configuration);
        }
        rules.add_lines(of_group.to_vec(), None, Place::Group);
        rules.add_lines(of_device.to_vec(), None, Place::Device);
        let mut rules = rules.build()?;
        rules.sources.publishes_kept_back = !self.withholds;
        rules.sources.configuration.clone_from(&self.configuration);
        Ok(rules)
    }
}
