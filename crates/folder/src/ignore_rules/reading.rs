//! Reads all sources of patterns into one set of rules.

use std::path::Path;

use p2p_sync_core::ids::ContentHash;

use super::{
    BUILT_IN, Building, GROUP_FILE, GroupVersions, IGNORE_FILE, IgnoreError, Place, RuleFile, RuleSource,
    Rules, backup, git_dirs, read_bounded,
};
use crate::stignore;

impl RuleSource {
    /// Reads the files and compiles all patterns. An invalid pattern of a file is omitted and reported in [`Rules::problems`].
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
        let is_file = self
            .group_file
            .symlink_metadata()
            .is_ok_and(|meta| meta.is_file());
        // The installed file is read first: it is replaced only after its version has been stored.
        let mut installed = if is_file {
            read_bounded(&self.group_file)
        } else {
            Ok(Vec::new())
        };
        let group_versions = GroupVersions::of(&self.folder);
        let mut stored = group_versions
            .read()
            .map_err(|source| failed(&group_versions.dir, source))?;
        let mut own = backup::read(&self.file(), self.backup.as_deref())
            .map_err(|source| failed(&self.file(), source))?;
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
            let more = read_bounded(&inside).map_err(|source| failed(&inside, source))?;
            own = [own, more].map(crate::saved_text::to_utf8).join(&b'\n');
        }
        let text = installed.as_deref().unwrap_or_default();
        let versions = stored.values().map(Vec::as_slice).filter(|other| *other != text);
        let mut others: Vec<_> = versions.clone().map(|other| self.compile(other, &own)).collect();
        // A `!` from `.stignore` is an exception to that file alone, so whatever is ignored without it stays ignored.
        if let Some(own) = stignore::without_translation(&own) {
            others.extend(versions.chain([text]).map(|version| self.compile(version, &own)));
        }
        let mut rules = self
            .compile(text, &own)?
            .united_with(others.into_iter().collect::<Result<_, _>>()?);
        if let Some(copy) = &self.backup {
            let generation = backup::generation(copy).map_err(|source| failed(copy, source))?;
            // The engine accepts any change from an empty configuration as an edit.
            if generation > 0 || self.configuration.as_os_str().is_empty() {
                rules.sources.configuration.push(generation.to_string());
            }
        }
        rules.sources.group_file = Some(ContentHash::of(text));
        rules.sources.group_versions = stored.into_keys().collect();
        let unescaped = rules.unescaped_paths(&self.folder);
        let mistakes = rules.mistakes(&self.folder);
        rules.problems.splice(..0, unescaped.into_iter().chain(mistakes));
        if let Err(why) = installed {
            rules.sources.is_partial = true;
            (rules.problems).push(format!(
                "{GROUP_FILE}: cannot be read: {why}, so new files are withheld"
            ));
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

    pub(super) fn compile(&self, of_group: &[u8], of_device: &[u8]) -> Result<Rules, IgnoreError> {
        let mut rules = Building::new(
            git_dirs::listed(&self.folder),
            stignore::caseless_lines(of_device),
        );
        if self.built_in {
            BUILT_IN
                .iter()
                .for_each(|pattern| rules.add(pattern, Place::BuiltIn));
        }
        for pattern in &self.patterns {
            rules.add(pattern, Place::Configuration);
        }
        rules.add_lines(of_group.to_vec(), Place::Group);
        rules.add_lines(of_device.to_vec(), Place::Device);
        let mut rules = rules.build()?;
        rules.sources.publishes_kept_back = !self.withholds;
        rules.sources.configuration.clone_from(&self.configuration);
        Ok(rules)
    }
}
