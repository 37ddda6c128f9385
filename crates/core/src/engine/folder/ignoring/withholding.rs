//! Withholds the entries that a rule has kept back once no rule covers them any more.
//!
//! **An entry that was kept back is published only after consent on this device.** Whatever else ends its rule's reach needs no
//! case here: a changed group file, a rename or a lost pattern all leave the entry in the [`Record`].
//!
//! The scanner sights each ignored entry, and each entry that it is about to report. A sighting adds the entry to the record if
//! it is ignored, was ignored by rules that ended since the last full scan, has a recorded inode, or is new in a recorded
//! directory. The report of a recorded entry is dropped, unless the group already has its bytes. A withheld file is treated
//! like an ignored one. A withheld directory does not stop downloads into it.
//!
//! Consent is a release, or a change of this device's own patterns that ignores the entry less than before.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::Ignoring;
use super::record::{Identity, Kept, Kind, Record};
use crate::engine::context::path_map::{any_below, below};
use crate::engine::context::{Context, Store};
use crate::engine::folder::births::{last_change_ns, now_ns};
use crate::engine::io::{LocalChange, Observed};
use crate::ids::ContentHash;
use crate::ignore::{GROUP_FILE, IgnoreRules, OwnVerdict, Sighting};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Installed;

/// Setting: the [`Record`].
pub(super) const KEPT_BACK: &str = "kept_back";
/// The record is written whole, so a large one is written less often: at this many bytes per millisecond on average.
const SAVE_RATE: usize = 100;

#[derive(Debug, Default)]
pub(in crate::engine) struct Withholding {
    pub(super) record: Record,
    pub(super) is_changed: bool,
    /// The earliest time at which the record is written again.
    pub(super) save_at: BootInstant,
    /// The record as last written, until the shell takes it.
    pub(in crate::engine) written: Option<Vec<u8>>,
    /// The rules that have ended since the last full scan. Entries that they ignored may not have been sighted yet.
    pub(super) ended: Vec<Arc<dyn IgnoreRules>>,
    /// The patterns that this device's user has removed from the group's rules since the last full scan.
    waived: Vec<Arc<dyn IgnoreRules>>,
    pub(super) pending_removals: Vec<PendingRemoval>,
    /// Released entries that are not published yet.
    released: BTreeSet<RelPath>,
    /// Paths whose needs must be updated because they are withheld now, or no longer.
    pub(super) stale: Vec<RelPath>,
}

/// A removed pattern that another version of the group's file may still apply.
#[derive(Debug)]
pub(super) struct PendingRemoval {
    pattern: Arc<dyn IgnoreRules>,
    /// The group file that the removal wrote.
    file: ContentHash,
    /// The entries that were kept back for another reason since the removal. Its consent does not cover them.
    others: BTreeSet<RelPath>,
}

impl PendingRemoval {
    fn note_rename(&mut self, private: &Identity, to: &RelPath) {
        if !self.pattern.is_ignored(&private.path, private.is_dir)
            || is_within_any(&private.path, &self.others)
        {
            self.others.insert(to.clone());
        }
    }
}

impl Withholding {
    /// Returns the withheld entries that are not inside another one.
    pub(in crate::engine) fn outermost(&self) -> impl Iterator<Item = &RelPath> {
        let withheld = &self.record.withheld;
        let is_inside = |path: &RelPath| path.parent().is_some_and(|dir| withheld.contains(&dir));
        withheld.iter().filter(move |path| !is_inside(path))
    }

    pub(in crate::engine) fn contains(&self, path: &RelPath) -> bool {
        self.record.withheld.contains(path)
    }

    pub(super) fn is_withheld_file(&self, path: &RelPath) -> bool {
        self.contains(path) && self.is_kept_file(path)
    }

    pub(super) fn is_kept_file(&self, path: &RelPath) -> bool {
        self.record.paths.get(path).is_some_and(|kept| !kept.is_dir)
    }

    /// Adds another copy of the record.
    pub(in crate::engine) fn restore(&mut self, bytes: &[u8]) {
        self.record.merge(bytes);
        self.is_changed = true;
    }

    pub(super) fn save(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.is_changed) {
            let bytes = self.record.to_bytes();
            self.save_at = (cx.now.boot).after(Duration::from_millis((bytes.len() / SAVE_RATE) as u64));
            cx.pending.set_setting(KEPT_BACK, Some(bytes.clone()));
            self.written = Some(bytes);
        }
    }

    /// Notes that a path has the group's entry now.
    pub(in crate::engine::folder) fn note_installed(&mut self, path: &RelPath, row: &Installed) {
        self.released.remove(path);
        if !row.is_set_aside() && !row.entry.node.is_dir() && !self.contains(path) {
            self.is_changed |= self.record.paths.remove(path).is_some();
        }
    }

    /// Records the directory that is installed at a path, so that its rename is recognised.
    pub(super) fn note_anchor(&mut self, dir: &RelPath, cx: &Context<'_>) {
        let row = synced_row(dir, cx.store()).filter(|row| row.entry.node.is_dir());
        if let Some(row) = row.filter(|row| !self.record.inodes.contains_key(&row.fingerprint.ino)) {
            let found = Sighting::new(dir.clone(), true, row.fingerprint, None);
            let existed_ns = last_change_ns(dir, cx.store()).unwrap_or_else(|| now_ns(cx.now));
            self.note_inode(&found, Kind::Anchor, existed_ns);
        }
    }

    /// Records the paths below a renamed directory under its new name, too.
    pub(super) fn follow_rename(
        &mut self,
        from: &RelPath,
        to: &RelPath,
        rules: &dyn IgnoreRules,
        store: Store<'_>,
    ) {
        let moved =
            below(&self.record.paths, from).filter_map(|(path, kept)| Some((path.rebased(from, to)?, *kept)));
        for (path, kept) in moved.collect::<Vec<_>>() {
            let is_decided = self.record.paths.contains_key(&path) || self.released.contains(&path);
            if !is_decided && synced_row(&path, store).is_none() {
                let verdict = kept.verdict.map(|_| rules.own_verdict(&path, kept.is_dir));
                self.record.paths.insert(path, Kept { verdict, ..kept });
                self.is_changed = true;
            }
        }
    }

    fn note_inode(&mut self, found: &Sighting, kind: Kind, existed_ns: i64) {
        let identity = Identity {
            path: found.path.clone(),
            is_dir: found.is_dir,
            kind,
            size: found.size,
            mtime_ns: found.mtime_ns,
            existed_ns: found.born_ns.unwrap_or(existed_ns),
            seen: self.record.scans,
        };
        let is_same = |old: Identity| {
            let is_identified = match found.born_ns {
                Some(born) => born == old.existed_ns,
                None => kind == Kind::Anchor || (old.size, old.mtime_ns) == (found.size, found.mtime_ns),
            };
            is_identified && old.kind == kind && old.path == found.path
        };
        self.is_changed |= !self
            .record
            .inodes
            .insert(found.ino, identity)
            .is_some_and(is_same);
    }

    fn note_path(&mut self, found: &Sighting, verdict: Option<OwnVerdict>) {
        let kept = Kept {
            is_dir: found.is_dir,
            verdict,
            seen: self.record.scans,
        };
        let old = self.record.paths.insert(found.path.clone(), kept);
        self.is_changed |= old.is_none_or(|old| (old.is_dir, old.verdict) != (kept.is_dir, verdict));
    }

    /// Takes the entries below a path off the list of withheld ones, and returns their recorded paths.
    fn unlist_below(&mut self, dir: &RelPath) -> Vec<RelPath> {
        let paths: Vec<_> = below(&self.record.paths, dir)
            .map(|(path, _)| path.clone())
            .collect();
        paths.iter().for_each(|path| self.set_withheld(path, false));
        paths
    }

    fn set_withheld(&mut self, path: &RelPath, is_withheld: bool) {
        let withheld = &mut self.record.withheld;
        let is_changed = match is_withheld {
            true => withheld.insert(path.clone()),
            false => withheld.remove(path),
        };
        self.is_changed |= is_changed;
        self.stale.extend(is_changed.then(|| path.clone()));
    }
}

fn is_within_any(path: &RelPath, paths: &BTreeSet<RelPath>) -> bool {
    paths.contains(path) || path.ancestors().any(|dir| paths.contains(&dir))
}

fn synced_row(path: &RelPath, store: Store<'_>) -> Option<Installed> {
    store.installed(path).filter(|row| !row.is_set_aside())
}

/// Returns whether publishing an entry reveals nothing: the group has had it at this path, or it is a synced file that was moved.
fn is_public(path: &RelPath, after: &Observed, store: Store<'_>) -> bool {
    let node = &after.entry.node;
    let source = || synced_row(&store.recorded_elsewhere(path, after)?, store);
    store.installed(path).is_some_and(|row| row.entry.node == *node)
        || !store.versions_with(path, node).is_empty()
        || (node.is_dir() && store.has_live_below(path))
        || source().is_some_and(|row| row.fingerprint.ino == after.fingerprint.ino)
}

impl Ignoring {
    /// Records an entry that the scanner has seen, if it is kept back or patterns depend on it.
    pub(in crate::engine) fn sighted(&mut self, found: &Sighting, cx: &mut Context<'_>) {
        let (path, inodes) = (&found.path, &self.withholding.record.inodes);
        let known = inodes.get(&found.ino).filter(|known| known.is(found)).cloned();
        let renamed = known.as_ref().filter(|known| known.path != *path);
        if let Some(private) = renamed.filter(|known| known.kind == Kind::Private) {
            for removal in &mut self.withholding.pending_removals {
                removal.note_rename(private, path);
            }
        }
        if let Some(known) = renamed.filter(|known| known.is_dir) {
            self.follow_rename(&known.path, path, cx);
            // The entries have left with their directory.
            for old in self.withholding.unlist_below(&known.path) {
                if !old.is_within(path) {
                    self.withholding.record.paths.remove(&old);
                }
            }
        }
        let kind = match self.keep_back(found, known.as_ref(), cx) {
            None if found.is_dir && (known.is_some() || self.rules.is_anchor(path)) => Some(Kind::Anchor),
            kind => kind,
        };
        match kind {
            Some(kind) => self.withholding.note_inode(found, kind, now_ns(cx.now)),
            // Another hard link of the file may still be private.
            None if known.is_some_and(|known| known.kind == Kind::Private) => {}
            None => {
                self.withholding.is_changed |= self.withholding.record.inodes.remove(&found.ino).is_some();
            }
        }
    }

    /// Records the path of an entry if it is kept back, and returns the kind of its inode.
    fn keep_back(&mut self, found: &Sighting, known: Option<&Identity>, cx: &Context<'_>) -> Option<Kind> {
        let (path, is_dir, rules) = (&found.path, found.is_dir, &*self.rules);
        if !rules.withholds() || path.is_own() || path.as_bytes() == GROUP_FILE.as_bytes() {
            return None;
        }
        let lacks_rules = self.missed_deleted_rules(cx.now.wall_ms);
        let kept = &mut self.withholding;
        let verdict = || rules.own_verdict(path, is_dir);
        if rules.is_ignored(path, is_dir) {
            kept.released.remove(path);
            let is_inside = path.parent().is_some_and(|dir| rules.is_ignored(&dir, true));
            if !is_inside {
                kept.note_path(found, Some(verdict()));
            }
            let was_private = known.is_some_and(|known| known.kind == Kind::Private);
            let is_temporary = !is_dir && !is_inside && !was_private && rules.is_temporary(path);
            return Some(if is_temporary {
                Kind::Temporary
            } else {
                Kind::Private
            });
        }
        let row = || synced_row(path, cx.store());
        let is_private = known.is_some_and(|known| {
            let is_private = match known.kind {
                Kind::Private => true,
                Kind::Temporary => {
                    let old = known.path.file_name();
                    path.file_name().windows(old.len()).any(|part| part == old)
                }
                Kind::Anchor => false,
            };
            is_private && row().is_none_or(|row| row.fingerprint.ino != found.ino)
        });
        let has_ended = |old: &Arc<dyn IgnoreRules>| {
            old.is_ignored(path, is_dir)
                && old.own_verdict(path, is_dir) >= verdict()
                && !kept.waived.iter().any(|pattern| pattern.is_ignored(path, is_dir))
        };
        let record = &kept.record;
        let verdict = if let Some(recorded) = record.paths.get(path) {
            recorded.verdict
        } else if is_private {
            Some(verdict())
        } else if kept.released.contains(path) {
            return None;
        } else if kept.ended.iter().any(has_ended)
            || ((record.is_incomplete || record.covers(path)) && row().is_none())
        {
            Some(verdict())
        } else if lacks_rules && row().is_none() {
            None
        } else {
            return None;
        };
        kept.note_path(found, verdict);
        Some(Kind::Private)
    }

    /// Returns whether the report of an entry must be dropped. Updates the list of withheld entries from it.
    pub(in crate::engine::folder) fn withholds(&mut self, change: &LocalChange, cx: &Context<'_>) -> bool {
        let (path, kept) = (&change.path, &mut self.withholding);
        if change
            .after
            .as_ref()
            .is_none_or(|after| !after.entry.node.is_dir())
            && any_below(&kept.record.withheld, path)
        {
            kept.unlist_below(path);
        }
        let Some(after) = change
            .after
            .as_ref()
            .filter(|_| kept.record.paths.contains_key(path))
        else {
            kept.set_withheld(path, false);
            return false;
        };
        let is_dir = after.entry.node.is_dir();
        if self.rules.is_ignored(path, is_dir) {
            return true;
        }
        let is_withheld = !is_public(path, after, cx.store());
        kept.set_withheld(path, is_withheld);
        if is_withheld {
            path.parent().inspect(|dir| kept.note_anchor(dir, cx));
        } else {
            kept.record.inodes.remove(&after.fingerprint.ino);
            kept.is_changed = true;
            // A directory stays recorded until a full scan has shown what it contains.
            if !is_dir {
                kept.record.paths.remove(path);
            }
        }
        is_withheld
    }

    /// Takes the consent that new rules express, and notes the directories on which their patterns depend.
    pub(super) fn review_record(&mut self, cx: &mut Context<'_>) {
        let group = &self.group;
        let has_group_rules = !group.is_deleted && !group.versions.is_empty() && !self.lacks_group_rules();
        let (rules, kept) = (Arc::clone(&self.rules), &mut self.withholding);
        let (mut allowed, mut unignored, mut ignored) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for (path, entry) in &mut kept.record.paths {
            if entry.verdict.is_none() && !has_group_rules && rules.withholds() {
                continue;
            }
            let verdict = rules.own_verdict(path, entry.is_dir);
            let before = entry.verdict.replace(verdict);
            kept.is_changed |= before != entry.verdict;
            let is_weaker = before < entry.verdict;
            if rules.is_ignored(path, entry.is_dir) {
                ignored.push(path.clone());
            } else if !rules.withholds() || (is_weaker && verdict == OwnVerdict::Allowed) {
                allowed.insert(path.clone());
            } else if is_weaker {
                unignored.insert(path.clone());
            }
        }
        ignored.iter().for_each(|path| kept.set_withheld(path, false));
        self.end_keeping(unignored, &BTreeSet::new(), cx);
        self.release(&allowed, cx);
        let file = rules.group_file().map(|(file, _)| file);
        for mut removal in std::mem::take(&mut self.withholding.pending_removals) {
            if file == Some(removal.file) {
                removal
                    .others
                    .extend(self.withholding.record.withheld.iter().cloned());
                self.waive_except(removal.pattern, removal.others, cx);
            }
        }
    }

    /// Takes the removal of a pattern from the group's rules by this device's user as consent for what it matches. The consent
    /// lasts until the edited file is the only version, or is edited again.
    pub(in crate::engine) fn waive(&mut self, pattern: Arc<dyn IgnoreRules>, cx: &mut Context<'_>) {
        self.waive_except(pattern, BTreeSet::new(), cx);
    }

    fn waive_except(
        &mut self,
        pattern: Arc<dyn IgnoreRules>,
        others: BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) {
        let paths = self.withholding.record.paths.iter();
        let matched = paths.filter(|(path, kept)| pattern.is_ignored(path, kept.is_dir));
        self.end_keeping(matched.map(|(path, _)| path.clone()).collect(), &others, cx);
        if !self.withholding.ended.is_empty() {
            self.withholding.waived.push(Arc::clone(&pattern));
        }
        let pending = self.pending_group_file().map(|file| PendingRemoval {
            pattern,
            file,
            others,
        });
        self.withholding.pending_removals.extend(pending);
    }

    /// Releases entries whose pattern is gone, except for those in a directory that stays withheld.
    fn end_keeping(
        &mut self,
        mut paths: BTreeSet<RelPath>,
        except: &BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) {
        let withheld = &self.withholding.record.withheld;
        let stays = |dir: RelPath| withheld.contains(&dir) && !paths.contains(&dir);
        let inside: BTreeSet<RelPath> = paths
            .iter()
            .filter(|path| path.ancestors().any(stays))
            .cloned()
            .collect();
        paths.retain(|path| !inside.contains(path));
        self.release_except(&paths, except, cx);
    }

    /// Forgets the entries at and below these paths that no rule ignores. Returns how many of them were withheld.
    pub(in crate::engine) fn release(&mut self, paths: &BTreeSet<RelPath>, cx: &mut Context<'_>) -> usize {
        self.release_except(paths, &BTreeSet::new(), cx)
    }

    fn release_except(
        &mut self,
        paths: &BTreeSet<RelPath>,
        except: &BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) -> usize {
        if paths.is_empty() {
            return 0;
        }
        let is_released = |path: &RelPath, is_dir| {
            is_within_any(path, paths) && !is_within_any(path, except) && !self.rules.is_ignored(path, is_dir)
        };
        let kept = &mut self.withholding;
        let record = &mut kept.record;
        record.paths.retain(|path, kept| !is_released(path, kept.is_dir));
        (record.inodes)
            .retain(|_, inode| inode.kind == Kind::Anchor || !is_released(&inode.path, inode.is_dir));
        let released = record
            .withheld
            .extract_if(.., |path| !record.paths.contains_key(path));
        let released: Vec<RelPath> = released.collect();
        kept.released.extend(released.iter().cloned());
        kept.is_changed = true;
        kept.save(cx);
        if !released.is_empty() {
            self.restart_walk(cx);
        }
        released.len()
    }

    /// Handles the end of a full scan that has sighted every entry under the current rules.
    pub(super) fn end_sightings(&mut self, cx: &mut Context<'_>) {
        let (kept, store) = (&mut self.withholding, cx.store());
        let record = &kept.record;
        let is_gone = |path: &&RelPath| record.paths.get(path).is_none_or(|kept| kept.seen < record.scans);
        let gone: Vec<RelPath> = record.withheld.iter().filter(is_gone).cloned().collect();
        gone.iter().for_each(|path| kept.set_withheld(path, false));
        let Record { paths, withheld, .. } = &mut kept.record;
        let before = paths.len();
        paths.retain(|path, kept| {
            let is_shared = || match kept.is_dir {
                true => store.is_live(path) || store.has_live_below(path),
                false => synced_row(path, store).is_some(),
            };
            let has_withheld = || withheld.contains(path) || any_below(withheld, path);
            self.rules.is_ignored(path, kept.is_dir) || has_withheld() || !is_shared()
        });
        kept.is_changed |= paths.len() != before;
        kept.is_changed |= kept.record.end_scan();
        kept.ended.clear();
        kept.waived.clear();
        kept.save(cx);
    }
}
