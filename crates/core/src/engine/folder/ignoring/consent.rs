//! The deliberate acts that publish kept-back entries: a release, a command that removes a pattern of the group, and an edit of
//! this device's own patterns that ignores an entry less than before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::record::KeptKind;
use super::{Ignoring, nested};
use crate::engine::context::Context;
use crate::ids::ContentHash;
use crate::ignore::{IgnoreRules, OwnVerdict};
use crate::rel_path::RelPath;

/// Setting: the [configuration](IgnoreRules::configuration) from which the recorded verdicts come.
const CONFIGURATION: &str = "kept_back_configuration";

#[derive(Debug, Default)]
pub(super) struct Consent {
    /// The rules that have ended since the last full scan. Entries that they ignored may not have been sighted yet.
    pub(super) ended: Vec<Arc<dyn IgnoreRules>>,
    /// The patterns that this device's user has removed from the group's rules since the last full scan.
    waived: Vec<Arc<dyn IgnoreRules>>,
    /// Removed patterns that another version of the group's file still applies, each with the file that the removal wrote.
    pub(super) pending: Vec<(Arc<dyn IgnoreRules>, ContentHash)>,
    /// Released entries that are not published yet.
    pub(super) released: BTreeSet<RelPath>,
    /// The value of [`CONFIGURATION`]; `None` if the record comes from its copy alone.
    configuration: Option<Vec<u8>>,
}

impl Consent {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let configuration = Some(settings.get(CONFIGURATION).cloned().unwrap_or_default());
        Self {
            configuration,
            ..Self::default()
        }
    }

    /// Returns whether the rules have changed since the full scan before.
    pub(super) fn end_scan(&mut self) -> bool {
        self.waived.clear();
        !std::mem::take(&mut self.ended).is_empty()
    }

    pub(super) fn save(&self, cx: &mut Context<'_>) {
        cx.pending.set_setting(CONFIGURATION, self.configuration.clone());
    }
}

impl Ignoring {
    /// Adds a page from the copy of the record.
    pub(in crate::engine) fn restore_record(&mut self, page: &[u8]) {
        self.consent.configuration.take_if(|_| self.record.is_empty());
        self.record.merge(page);
    }

    pub(super) fn is_partial(&self) -> bool {
        self.rules.is_partial() || self.group.is_too_large
    }

    /// Returns whether own patterns that existed with this configuration can only be gone because of an edit.
    fn has_all_sources(&self, configuration: &[u8]) -> bool {
        !self.is_partial() && (configuration.is_empty() || configuration == self.rules.configuration())
    }

    /// Returns whether a rule that ignored a path has ended without consent since the last full scan.
    pub(super) fn has_lost_rule(&self, path: &RelPath, is_dir: bool) -> bool {
        let is_edited = |old: &dyn IgnoreRules| {
            old.own_verdict(path, is_dir) < self.rules.own_verdict(path, is_dir)
                && self.has_all_sources(old.configuration())
        };
        let Consent { ended, waived, .. } = &self.consent;
        ended
            .iter()
            .any(|old| old.is_ignored(path, is_dir) && !is_edited(&**old))
            && !waived.iter().any(|pattern| pattern.is_ignored(path, is_dir))
    }

    /// Takes the consent that new rules express.
    pub(super) fn review_record(&mut self, cx: &mut Context<'_>) {
        let (rules, group) = (Arc::clone(&self.rules), &self.group);
        let is_complete = !self.is_partial();
        let has_group_rules = !group.is_deleted && !group.versions.is_empty() && !self.lacks_group_rules();
        let is_edit = self
            .consent
            .configuration
            .as_ref()
            .is_some_and(|old| self.has_all_sources(old));
        if is_complete && self.consent.configuration.as_deref() != Some(rules.configuration()) {
            self.consent.configuration = Some(rules.configuration().to_vec());
            self.consent.save(cx);
        }
        let (mut allowed, mut unignored, mut ignored) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        self.record.paths.retain(|path, kept| {
            let before = kept.verdict;
            if is_complete && (before.is_some() || has_group_rules) {
                let verdict = Some(rules.own_verdict(path, kept.is_dir));
                let is_awaited = |dir: RelPath| nested::lacks_file(&dir, &*rules, cx.store());
                if verdict <= before || !path.ancestors().any(is_awaited) {
                    kept.verdict = verdict;
                }
            }
            let is_weaker = before < kept.verdict && (is_edit || before.is_none());
            if rules.is_ignored(path, kept.is_dir) {
                ignored.push(path.clone());
            } else if !rules.withholds() || (is_weaker && kept.verdict == Some(OwnVerdict::Allowed)) {
                allowed.insert(path.clone());
            } else if is_weaker {
                unignored.insert(path.clone());
            }
            true
        });
        ignored.iter().for_each(|path| self.set_withheld(path, false));
        self.end_keeping(&unignored, cx);
        self.release(&allowed, cx);
        for (pattern, file) in std::mem::take(&mut self.consent.pending) {
            if rules.group_file().is_some_and(|(current, _)| current == file) {
                self.waive(pattern, cx);
            }
        }
        self.record.save(cx);
    }

    /// Takes the removal of a pattern from the group's rules by this device's user as consent for what it matches. The consent
    /// lasts until the edited file is the only version, or is edited again.
    pub(in crate::engine) fn waive(&mut self, pattern: Arc<dyn IgnoreRules>, cx: &mut Context<'_>) {
        let rows = self.record.paths.rows().iter();
        let matched = rows.filter(|(path, row)| pattern.is_ignored(path, row.value.is_dir));
        self.end_keeping(&matched.map(|(path, _)| path.clone()).collect(), cx);
        if !self.consent.ended.is_empty() {
            self.consent.waived.push(Arc::clone(&pattern));
        }
        let pending = self.pending_group_file().map(|file| (pattern, file));
        self.consent.pending.extend(pending);
    }

    /// Releases entries whose pattern is gone, except for those that are private for another reason.
    fn end_keeping(&mut self, paths: &BTreeSet<RelPath>, cx: &mut Context<'_>) {
        let stays = |dir: RelPath| self.is_withheld(&dir) && !is_within_any(&dir, paths);
        let ended = paths.iter().filter(|path| !path.ancestors().any(stays));
        let rows = self.record.paths.rows().iter();
        let renamed = rows.filter(|(_, row)| row.value.kind == KeptKind::Renamed);
        let renamed = renamed.map(|(path, _)| path.clone()).collect();
        self.release_except(&ended.cloned().collect(), &renamed, cx);
    }

    /// Forgets the entries at and below these paths that no rule ignores.
    pub(in crate::engine) fn release(&mut self, paths: &BTreeSet<RelPath>, cx: &mut Context<'_>) {
        self.release_except(paths, &BTreeSet::new(), cx);
    }

    fn release_except(
        &mut self,
        paths: &BTreeSet<RelPath>,
        except: &BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) {
        if paths.is_empty() {
            return;
        }
        let is_released = |path: &RelPath, is_dir| {
            is_within_any(path, paths) && !is_within_any(path, except) && !self.rules.is_ignored(path, is_dir)
        };
        let record = &mut self.record;
        record.paths.retain(|path, kept| !is_released(path, kept.is_dir));
        (record.inodes)
            .retain(|_, inode| inode.kind == KeptKind::Anchor || !is_released(&inode.path, inode.is_dir));
        let released = record
            .withheld
            .extract_if(.., |path| record.paths.get(path).is_none());
        let released: Vec<RelPath> = released.collect();
        self.consent.released.extend(released.iter().cloned());
        record.save(cx);
        if !released.is_empty() {
            self.restart_walk(cx);
        }
    }
}

fn is_within_any(path: &RelPath, paths: &BTreeSet<RelPath>) -> bool {
    paths.contains(path) || path.ancestors().any(|dir| paths.contains(&dir))
}
