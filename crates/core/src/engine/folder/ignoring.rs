//! Ignored paths, and changes of the ignore rules.
//!
//! An ignored path has no need, and reports about it have no effect. Its installed row is retained, but *set
//! aside* ([`Installed::is_set_aside`]): its fingerprint matches nothing, so the path is checked again once
//! it is no longer ignored. Equal bytes then restore the row, other bytes are an edit of the version in the
//! row, and a missing file is not a deletion, since it was removed while the path was ignored.
//!
//! New rules apply at once to new changes. Known paths are updated in batches: first all installed rows, then all paths that
//! are live in the ledger. A live path that had no need before was ignored until now, and was never scanned.
//! The file there is compared like a joiner's, and nothing is fetched for the path before the scan that follows has ended.
//!
//! A setting identifies the rules that were last applied to all paths. If a crash interrupts the update, it starts again from the
//! beginning.

mod anchors;
mod consent;
mod group_rules;
mod inferred;
mod nested;
mod record;
mod suspects;
mod table;
mod withholding;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::anchors::Anchors;
use self::consent::Consent;
use self::group_rules::GroupRules;
use self::record::KeptBack;
use super::run_state::RunState;
use super::work::Work;
use crate::engine::context::{Context, Store};
use crate::engine::io::Observed;
use crate::engine::replica::versions::Want;
use crate::engine::timers;
use crate::ignore::{IgnoreNothing, IgnoreRules};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Installed, Node};

/// Setting: the rules that were last applied to all paths.
const IGNORED_BY: &str = "ignored_by";
/// The number of paths that are updated at once.
const BATCH: usize = 512;

/// The set of paths that is being updated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Paths with writes that are not durable yet, which the store does not contain.
    Pending,
    Installed,
    Live,
}

#[derive(Debug)]
struct RulesWalk {
    part: Part,
    after: Option<RelPath>,
    at: BootInstant,
}

impl RulesWalk {
    fn new() -> Self {
        Self {
            part: Part::Pending,
            after: None,
            at: BootInstant::default(),
        }
    }

    /// Returns the next paths, and whether they are the last.
    fn advance(&mut self, store: Store<'_>) -> (Vec<RelPath>, bool) {
        let mut paths = Vec::new();
        if self.part == Part::Pending {
            paths.extend(store.paths_under_way());
            self.part = Part::Installed;
        }
        for _ in 0..BATCH {
            let after = self.after.as_ref();
            self.after = match self.part {
                Part::Live => store.view.next_live_below(None, after),
                Part::Pending | Part::Installed => store.view.next_installed_below(None, after),
            };
            match &self.after {
                Some(path) => paths.push(path.clone()),
                None if self.part == Part::Live => return (paths, true),
                None => self.part = Part::Live,
            }
        }
        (paths, false)
    }
}

/// The ignore rules, and the progress of applying new ones.
#[derive(Debug)]
pub(in crate::engine) struct Ignoring {
    rules: Arc<dyn IgnoreRules>,
    /// The rules that were last applied to all paths.
    applied: [u8; 32],
    walk: Option<RulesWalk>,
    group: GroupRules,
    /// The subdirectories whose ignore files are still to be downloaded.
    awaited: BTreeSet<RelPath>,
    anchors: Anchors,
    record: KeptBack,
    consent: Consent,
    /// Paths whose needs must be updated because they are withheld now, or no longer.
    stale: Vec<RelPath>,
    /// Paths that are no longer ignored and have not been scanned since.
    unscanned: BTreeSet<RelPath>,
    /// Whether the scan that covers them has not ended yet.
    waiting: bool,
}

impl Ignoring {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let applied = settings
            .get(IGNORED_BY)
            .and_then(|id| id.as_slice().try_into().ok());
        Self {
            record: KeptBack::recover(settings),
            consent: Consent::recover(settings),
            stale: Vec::new(),
            rules: Arc::new(IgnoreNothing),
            applied: applied.unwrap_or_default(),
            walk: None,
            group: GroupRules::default(),
            awaited: BTreeSet::new(),
            anchors: Anchors::recover(settings),
            unscanned: BTreeSet::new(),
            waiting: false,
        }
    }

    /// Returns whether new rules are still being applied; a scan follows.
    pub(in crate::engine) const fn is_walking(&self) -> bool {
        self.walk.is_some()
    }

    /// Returns whether this device leaves out whole directories.
    pub(in crate::engine) fn leaves_out(&self) -> bool {
        self.rules.leaves_out()
    }

    /// Returns whether fetches for a path have to wait for the scan, or for the rules to contain the installed ignore file.
    pub(in crate::engine) fn holds(&self, path: &RelPath) -> bool {
        (self.waiting && self.unscanned.contains(path)) || self.pins(path)
    }

    fn set_rules(&mut self, rules: Arc<dyn IgnoreRules>, cx: &mut Context<'_>) {
        let before = if self.is_walking() {
            self.rules.id()
        } else {
            self.applied
        };
        let old = std::mem::replace(&mut self.rules, self.anchors.extend(rules, cx));
        let ended = &mut self.consent.ended;
        if old.id() != self.rules.id() && ended.iter().all(|known| known.id() != old.id()) {
            ended.push(old);
        }
        for dir in Arc::clone(&self.rules).anchors() {
            self.note_anchor(dir, cx);
        }
        if self.rules.id() != before {
            self.restart_walk(cx);
        }
    }

    /// Updates the needs of all paths from the beginning; a scan follows.
    pub(super) fn restart_walk(&mut self, cx: &mut Context<'_>) {
        self.walk = Some(RulesWalk::new());
        self.waiting = true;
        cx.pending.set_setting(IGNORED_BY, None);
    }

    /// Notes that the entry at a path is known, or does not matter.
    pub(super) fn seen(&mut self, path: &RelPath) {
        self.unscanned.remove(path);
    }

    /// Notes a path that is no longer ignored, and whose entry on disk is unknown.
    pub(super) fn note_unscanned(&mut self, path: RelPath) {
        self.unscanned.insert(path);
    }

    pub(super) fn is_unscanned(&self, path: &RelPath) -> bool {
        self.unscanned.contains(path)
    }

    pub(in crate::engine) fn rules(&self) -> Arc<dyn IgnoreRules> {
        Arc::clone(&self.rules)
    }

    /// Takes the paths whose needs must be updated because they are withheld now, or no longer.
    pub(super) fn take_stale(&mut self) -> Vec<RelPath> {
        std::mem::take(&mut self.stale)
    }

    /// Returns the next paths to update by the new rules, if a batch is due. The caller must update them within this input, and
    /// the needs of the last run must be loaded: they distinguish paths that were ignored from others.
    pub(super) fn next_batch(&mut self, cx: &mut Context<'_>) -> Option<Vec<RelPath>> {
        let walk = self.walk.as_mut().filter(|walk| walk.at <= cx.now.boot)?;
        let (paths, is_last) = walk.advance(cx.store());
        walk.at = cx.now.boot.after(timers::IGNORE_BATCH_INTERVAL);
        if is_last {
            self.walk = None;
            self.applied = self.rules.id();
            self.save_applied(cx);
        }
        Some(paths)
    }

    /// Returns whether the rules are complete and applied, so that a full scan counts. Otherwise one follows when they are.
    pub(super) fn allows_scan(&mut self, state: &RunState) -> bool {
        !self.is_walking() && !self.defer_scan(state)
    }

    /// Handles the end of a full scan that counts; returns whether fetches have waited for it.
    pub(super) fn scan_ended(&mut self, cx: &mut Context<'_>) -> bool {
        self.end_sightings(cx);
        std::mem::take(&mut self.waiting)
    }

    /// Stores the record of kept-back entries, if it has changed.
    pub(in crate::engine) fn save(&mut self, cx: &mut Context<'_>) {
        self.record.save(cx);
    }

    pub(super) fn save_if_due(&mut self, cx: &mut Context<'_>) {
        if self.record.save_at <= cx.now.boot {
            self.record.save(cx);
        }
    }

    /// Takes the saved pages of the record that the shell has yet to copy.
    pub(in crate::engine) fn take_saved_pages(&mut self) -> BTreeMap<u8, Vec<u8>> {
        self.record.take_pages()
    }

    /// Returns when the next batch is due, or the record of kept-back entries needs attention.
    pub(super) fn deadline(&self, state: &RunState) -> Option<(BootInstant, &'static str)> {
        let Self {
            walk, record, stale, ..
        } = self;
        let walk = walk
            .as_ref()
            .filter(|_| state.takes_changes())
            .map(|walk| walk.at);
        let stale = (state.takes_changes() && !stale.is_empty()).then(BootInstant::default);
        let save = record.is_changed().then_some(record.save_at);
        let at = [walk, stale, save].into_iter().flatten().min()?;
        Some((at, "apply the ignore rules"))
    }

    /// Takes new rules from the shell, and resumes the install of the ignore file if it waited for them.
    pub(in crate::engine) fn replace_rules(
        &mut self,
        rules: Arc<dyn IgnoreRules>,
        work: &mut Work,
        cx: &mut Context<'_>,
    ) {
        let was_pinned = self.pins_group_file();
        self.set_rules(rules, cx);
        self.follow_early_renames(cx);
        self.review_record(cx);
        if was_pinned {
            work.wake();
        }
    }

    fn save_applied(&self, cx: &mut Context<'_>) {
        let id = self.applied.to_vec();
        cx.pending.set_setting(IGNORED_BY, Some(id));
    }

    /// Resets the state after the group was left: nothing is known about any path.
    pub(super) fn left_group(&mut self, cx: &mut Context<'_>) {
        self.unscanned.clear();
        self.awaited.clear();
        self.anchors.save(cx);
        self.consent.save(cx);
        if !self.record.is_empty() {
            self.record.rewrite();
            self.record.save(cx);
        }
        match &mut self.walk {
            Some(walk) => *walk = RulesWalk::new(),
            None => self.save_applied(cx),
        }
    }

    /// Returns whether this device ignores or withholds a path, given its wanted and its installed entry.
    ///
    /// A conflict copy in the daemon's own directory is ignored if its origin is. Elsewhere no new copy is made of an ignored
    /// path, but an existing copy is judged by its own name.
    pub(super) fn is_ignored(&self, path: &RelPath, want: Option<&Want>, have: Option<&Installed>) -> bool {
        let dir = want.is_some_and(|want| want.entry.node.is_dir())
            || have.is_some_and(|have| have.entry.node.is_dir());
        let origin = have
            .map(|have| have.copy_of.as_ref())
            .or_else(|| want.map(|want| want.copy_of.as_ref()))
            .flatten();
        let rules = &self.rules;
        let by_origin = origin
            .filter(|_| path.is_own() || have.is_none())
            .is_some_and(|origin| rules.is_ignored(origin, dir));
        by_origin
            || !path.is_own() && rules.is_ignored(path, dir)
            || (self.is_withheld(path) && self.is_kept_file(path))
    }

    /// Returns whether a report has no effect because its path is ignored or kept back.
    pub(super) fn is_report_ignored(
        &self,
        path: &RelPath,
        after: Option<&Observed>,
        have: Option<&Installed>,
    ) -> bool {
        let seen = after.map(|after| &after.entry.node);
        let is_dir = seen
            .or(have.map(|have| &have.entry.node))
            .is_some_and(Node::is_dir);
        let judged = if path.is_own() {
            have.and_then(|have| have.copy_of.as_ref())
        } else {
            Some(path)
        };
        judged.is_some_and(|path| self.rules.is_ignored(path, is_dir))
            || self.is_withheld(path)
            || (after.is_some() && self.is_kept_file(path))
    }

    /// Returns why a directory cannot be removed or replaced, given some of its entries.
    pub(super) fn why_not_empty(&self, holds: &[RelPath]) -> String {
        let rules = &self.rules;
        let ignored = |path: &&RelPath| rules.is_ignored(path, false) || rules.is_ignored(path, true);
        match (holds.iter().find(ignored), holds.first()) {
            (Some(path), _) => format!("the directory still contains {path}, which is ignored here"),
            (None, Some(path)) => format!("the directory still contains {path}, which is not synced"),
            (None, None) => "the directory still contains files that are not synced".to_owned(),
        }
    }
}
