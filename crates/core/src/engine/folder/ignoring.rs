//! Ignored paths, and changes of the ignore rules.
//!
//! An ignored path has no need, and reports about it have no effect. Its installed row is retained, but *set
//! aside* ([`Installed::is_set_aside`]): its fingerprint matches nothing, so the path is checked again once
//! it is no longer ignored. Equal bytes then restore the row, other bytes are an edit of the version in the
//! row, and a missing file is not a deletion, since it was removed while the path was ignored.
//!
//! New rules apply at once to new changes. Known paths are updated in batches: first all installed rows, then all paths that
//! are live in the ledger. A live path that had no need before was ignored until now, and its place on disk was never scanned.
//! The file there is compared like a joiner's, and nothing is fetched for the path before the scan that follows has ended.
//!
//! A setting identifies the rules that were last applied to all paths. If a crash interrupts the update, it starts again from the
//! beginning.

mod anchors;
mod consent;
mod group_rules;
mod inferred;
mod record;
mod table;
mod withholding;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use self::anchors::Anchors;
use self::consent::Consent;
use self::group_rules::GroupRules;
use self::record::Record;
use super::Folder;
use super::run_state::Phase;
use crate::engine::context::{Context, Store};
use crate::engine::io::Observed;
use crate::engine::merge::Merge;
use crate::engine::replica::versions::Want;
use crate::ignore::{IgnoreNothing, IgnoreRules};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Installed, Node};

/// Setting: the rules that were last applied to all paths.
const IGNORED_BY: &str = "ignored_by";
/// The number of paths that are updated at once.
const PORTION: usize = 512;
/// The pause between two portions, so that other work gets its turn.
const PAUSE: Duration = Duration::from_millis(5);

/// The set of paths that is being updated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Paths with writes that are not durable yet, which the store does not contain.
    Pending,
    Installed,
    Live,
}

#[derive(Debug)]
struct Walk {
    part: Part,
    after: Option<RelPath>,
    at: BootInstant,
}

impl Walk {
    fn new() -> Self {
        Self {
            part: Part::Pending,
            after: None,
            at: BootInstant::default(),
        }
    }
}

/// The ignore rules, and the progress of applying new ones.
#[derive(Debug)]
pub(in crate::engine) struct Ignoring {
    pub(in crate::engine) rules: Arc<dyn IgnoreRules>,
    /// The rules that were last applied to all paths.
    applied: [u8; 32],
    walk: Option<Walk>,
    pub(in crate::engine) group: GroupRules,
    pub(in crate::engine) anchors: Anchors,
    pub(in crate::engine) record: Record,
    consent: Consent,
    /// Paths whose needs must be updated because they are withheld now, or no longer.
    stale: Vec<RelPath>,
    /// Paths that are no longer ignored and have not been scanned since.
    unseen: BTreeSet<RelPath>,
    /// Whether the scan that covers them has not ended yet.
    waiting: bool,
}

impl Ignoring {
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let applied = settings
            .get(IGNORED_BY)
            .and_then(|id| id.as_slice().try_into().ok());
        Self {
            record: Record::recover(settings),
            consent: Consent::recover(settings),
            stale: Vec::new(),
            rules: Arc::new(IgnoreNothing),
            applied: applied.unwrap_or_default(),
            walk: None,
            group: GroupRules::default(),
            anchors: Anchors::recover(settings),
            unseen: BTreeSet::new(),
            waiting: false,
        }
    }

    /// Returns whether new rules are still being applied; a scan follows.
    pub(in crate::engine) const fn is_walking(&self) -> bool {
        self.walk.is_some()
    }

    /// Returns the identifier of the rules if they are applied to all paths.
    pub(in crate::engine) fn applied(&self) -> Option<[u8; 32]> {
        self.walk.is_none().then(|| self.rules.id())
    }

    /// Returns whether this device leaves out whole directories.
    pub(in crate::engine) fn leaves_out(&self) -> bool {
        self.rules.leaves_out()
    }

    /// Returns whether fetches for a path have to wait for the scan, or for the rules to contain the installed ignore file.
    pub(in crate::engine) fn holds(&self, path: &RelPath) -> bool {
        (self.waiting && self.unseen.contains(path)) || self.pins(path)
    }

    pub(in crate::engine) fn set_rules(&mut self, rules: Arc<dyn IgnoreRules>, cx: &mut Context<'_>) {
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
        self.walk = Some(Walk::new());
        self.waiting = true;
        cx.pending.set_setting(IGNORED_BY, None);
    }

    /// Notes that the entry at a path is known, or does not matter.
    pub(super) fn seen(&mut self, path: &RelPath) {
        self.unseen.remove(path);
    }
}

impl Folder {
    /// Returns when the next portion is due, or the record of kept-back entries needs attention.
    pub(in crate::engine) fn ignoring_deadline(&self) -> Option<(BootInstant, &'static str)> {
        let Ignoring {
            walk, record, stale, ..
        } = &self.ignoring;
        let walk = walk.as_ref().filter(|_| self.may_walk()).map(|walk| walk.at);
        let stale = (self.may_walk() && !stale.is_empty()).then(BootInstant::default);
        let save = record.is_changed().then_some(record.save_at);
        let at = [walk, stale, save].into_iter().flatten().min()?;
        Some((at, "apply the ignore rules"))
    }

    /// Returns whether the needs of the last run are loaded; they distinguish paths that were ignored from others.
    const fn may_walk(&self) -> bool {
        matches!(self.state.phase, Phase::Scanning { .. } | Phase::Running)
    }

    /// Sets the ignore rules.
    pub(in crate::engine) fn set_ignore_rules(&mut self, rules: Arc<dyn IgnoreRules>, cx: &mut Context<'_>) {
        let was_pinned = self.ignoring.pins_group_file();
        self.ignoring.set_rules(rules, cx);
        self.ignoring.follow_early_renames(cx);
        self.ignoring.review_record(cx);
        if was_pinned {
            self.work.wake();
        }
    }

    /// Applies new rules to the next portion of paths.
    pub(in crate::engine) fn ignoring_timeout(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        if self.ignoring.record.save_at <= cx.now.boot {
            self.ignoring.record.save(cx);
        }
        if !self.may_walk() {
            return;
        }
        for path in std::mem::take(&mut self.ignoring.stale) {
            if cx.store().is_live(&path) || cx.store().installed(&path).is_some() {
                self.update_need(&path, merge, cx);
                // After a crash, only the record shows that the path lacks a need.
                self.ignoring.record.save(cx);
            }
        }
        let Some(mut walk) = self.ignoring.walk.take_if(|walk| walk.at <= cx.now.boot) else {
            return;
        };
        let done = self.walk_portion(&mut walk, merge, cx);
        walk.at = cx.now.boot.after(PAUSE);
        if !done {
            self.ignoring.walk = Some(walk);
            return;
        }
        self.ignoring.applied = self.ignoring.rules.id();
        self.keep_ignored_by(cx);
        if !self.defer_scan() {
            self.ask_scan(cx);
        }
    }

    fn keep_ignored_by(&mut self, cx: &mut Context<'_>) {
        let id = self.ignoring.applied.to_vec();
        cx.pending.set_setting(IGNORED_BY, Some(id));
    }

    /// Resets the state after the group was left: nothing is known about any path.
    pub(in crate::engine) fn ignoring_left_group(&mut self, cx: &mut Context<'_>) {
        self.ignoring.unseen.clear();
        self.ignoring.anchors.save(cx);
        self.ignoring.consent.save(cx);
        if !self.ignoring.record.is_empty() {
            self.ignoring.record.rewrite();
            self.ignoring.record.save(cx);
        }
        self.selection.left_group(cx);
        match &mut self.ignoring.walk {
            Some(walk) => *walk = Walk::new(),
            None => self.keep_ignored_by(cx),
        }
    }

    fn walk_portion(&mut self, walk: &mut Walk, merge: &Merge, cx: &mut Context<'_>) -> bool {
        if walk.part == Part::Pending {
            for path in cx.store().paths_under_way() {
                self.look_anew(&path, merge, cx);
            }
            walk.part = Part::Installed;
        }
        for _ in 0..PORTION {
            let after = walk.after.as_ref();
            let next = match walk.part {
                Part::Live => cx.view.next_live_below(None, after),
                Part::Pending | Part::Installed => cx.view.next_installed_below(None, after),
            };
            match next {
                Some(path) => {
                    self.look_anew(&path, merge, cx);
                    walk.after = Some(path);
                }
                None if walk.part == Part::Live => return true,
                None => {
                    walk.part = Part::Live;
                    walk.after = None;
                }
            }
        }
        false
    }

    /// Updates the needs of a path and its conflict copies by the current rules.
    fn look_anew(&mut self, path: &RelPath, merge: &Merge, cx: &mut Context<'_>) {
        let state = cx.store().path_state(path).unwrap_or_default();
        let copies = state.shown.iter().map(|(name, _)| name.clone());
        for name in std::iter::once(path.clone()).chain(copies) {
            let needed = self.work.needs(&name);
            self.update_need(&name, merge, cx);
            let have = cx.store().installed(&name);
            let unseen = have.as_ref().map_or(!needed, Installed::is_set_aside);
            if unseen && self.work.needs(&name) {
                self.ignoring.unseen.insert(name);
            }
        }
    }

    /// Handles the end of a scan; returns `false` if the scan does not count, since another one follows with newer rules.
    /// Otherwise, a path that the scan did not report has no entry.
    pub(in crate::engine) fn ignoring_scanned(&mut self, cx: &mut Context<'_>) -> bool {
        if self.ignoring.is_walking() || self.defer_scan() {
            return false;
        }
        self.local.prune_local_only();
        self.ignoring.end_sightings(cx);
        if std::mem::take(&mut self.ignoring.waiting) {
            self.work.wake();
        }
        true
    }

    /// Returns whether an entry without an installed row was made while the group's version was ignored or excluded here.
    pub(super) fn is_unseen(&self, path: &RelPath, merge: &Merge, store: Store<'_>) -> bool {
        let filled = || merge.want(path, store).is_some_and(|want| want.dot.is_some());
        let not_reached = self.ignoring.is_walking() && !self.work.needs(path) && filled();
        self.ignoring.unseen.contains(path) || not_reached || (self.selection.excludes(path) && filled())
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
        let rules = &self.ignoring.rules;
        let by_origin = origin
            .filter(|_| path.is_own() || have.is_none())
            .is_some_and(|origin| rules.is_ignored(origin, dir));
        by_origin
            || !path.is_own() && rules.is_ignored(path, dir)
            || (self.ignoring.is_withheld(path) && self.ignoring.is_kept_file(path))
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
        judged.is_some_and(|path| self.ignoring.rules.is_ignored(path, is_dir))
            || self.ignoring.is_withheld(path)
            || (after.is_some() && self.ignoring.is_kept_file(path))
    }

    /// Retains the installed row of an ignored path for when it is no longer ignored.
    pub(super) fn set_aside(&mut self, path: &RelPath, have: Installed, cx: &mut Context<'_>) {
        if !have.is_set_aside() {
            self.record_installed(path, Some(have.set_aside()), cx);
        }
    }

    /// Returns why a directory cannot be removed or replaced, given some of its entries.
    pub(super) fn why_not_empty(&self, holds: &[RelPath]) -> String {
        let rules = &self.ignoring.rules;
        let ignored = |path: &&RelPath| rules.is_ignored(path, false) || rules.is_ignored(path, true);
        match (holds.iter().find(ignored), holds.first()) {
            (Some(path), _) => format!("the directory still contains {path}, which is ignored here"),
            (None, Some(path)) => format!("the directory still contains {path}, which is not synced"),
            (None, None) => "the directory still contains files that are not synced".to_owned(),
        }
    }
}
