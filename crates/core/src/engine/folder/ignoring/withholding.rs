//! Withholds the entries that a rule has kept back once no rule covers them any more.
//!
//! 1. If the rule goes away or a parent is renamed, the entry is withheld until [consent](super::consent).
//! 2. An entry that a pattern names stays private when it is renamed, unless it is a finished temporary.
//! 3. What leaves an ignored directory is synced, so nothing inside one is recorded. [Exceptions](super::suspects) exist.
//!
//! The scanner sights the topmost ignored entries, and each entry that it is about to report. The report of a recorded entry is
//! dropped, unless the group already has its bytes. A withheld file is treated like an ignored one. A withheld directory does
//! not stop downloads into it.

use super::Ignoring;
use super::record::{Identity, Kept, KeptKind};
use crate::engine::context::path_map::{any_below, below};
use crate::engine::context::{Context, Store};
use crate::engine::folder::births::{last_change_ns, now_ns};
use crate::engine::io::{LocalChange, Observed};
use crate::file_set::git::GitDir;
use crate::ignore::{GROUP_FILE, Naming, OwnVerdict, Sighting};
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Installed, Node};

pub(super) fn synced_row(path: &RelPath, store: Store<'_>) -> Option<Installed> {
    store.installed(path).filter(|row| !row.is_set_aside())
}

fn is_shared_dir(path: &RelPath, store: Store<'_>) -> bool {
    store.is_live(path) || store.has_live_below(path)
}

/// Returns whether a path is in the git directory of a synced repository. Without its new objects, its refs would be broken.
fn is_shared_history(path: &RelPath, store: Store<'_>) -> bool {
    GitDir::containing(path, |entry| store.is_live(entry))
        .and_then(|dir| dir.file("HEAD"))
        .is_some_and(|head| synced_row(&head, store).is_some())
}

/// Returns whether the group has had an entry at a path, and it was not withdrawn.
pub(super) fn was_shared(path: &RelPath, node: &Node, store: Store<'_>) -> bool {
    !store.versions_with(path, node).is_empty() && store.withdrawal_of(path, node).is_none()
}

/// Returns whether publishing an entry reveals nothing: it was shared at this path, or is a synced file that was moved.
fn is_public(path: &RelPath, after: &Observed, store: Store<'_>) -> bool {
    let node = &after.entry.node;
    let source = || synced_row(&store.recorded_elsewhere(path, after)?, store);
    store.installed(path).is_some_and(|row| row.entry.node == *node)
        || was_shared(path, node, store)
        || (node.is_dir() && store.has_live_below(path))
        || source().is_some_and(|row| row.fingerprint.ino == after.fingerprint.ino)
}

impl Ignoring {
    /// Returns the withheld entries that are not inside another one.
    pub(in crate::engine) fn withheld(&self) -> impl Iterator<Item = &RelPath> {
        self.record.withheld.iter().filter(|path| self.is_outermost(path))
    }

    fn is_outermost(&self, path: &RelPath) -> bool {
        path.parent().is_none_or(|dir| !self.is_withheld(&dir))
    }

    pub(in crate::engine) fn is_withheld(&self, path: &RelPath) -> bool {
        self.record.withheld.contains(path)
    }

    pub(super) fn is_kept_file(&self, path: &RelPath) -> bool {
        self.record.paths.get(path).is_some_and(|kept| !kept.is_dir)
    }

    fn paths_below(&self, dir: &RelPath) -> Vec<RelPath> {
        below(self.record.paths.rows(), dir)
            .map(|(path, _)| path.clone())
            .collect()
    }

    fn kind_at(&self, path: &RelPath) -> Option<KeptKind> {
        self.record.paths.get(path).map(|kept| kept.kind)
    }

    /// Returns the paths to which synced files were renamed although a built-in pattern ignores them.
    pub(in crate::engine) fn hidden(&self) -> impl Iterator<Item = &RelPath> {
        let hidden = self.record.hidden.iter();
        hidden.filter(|path| self.kind_at(path) == Some(KeptKind::Hidden) && self.has_built_in_name(path))
    }

    fn has_built_in_name(&self, path: &RelPath) -> bool {
        self.rules.is_ignored(path, false) && self.rules.naming(path, false) == Naming::BuiltIn
    }

    pub(super) fn set_withheld(&mut self, path: &RelPath, is_withheld: bool) {
        let is_changed = match is_withheld {
            true => self.record.withheld.insert(path.clone()),
            false => self.record.withheld.remove(path),
        };
        if is_changed {
            self.record.paths.touch(path);
            self.stale.push(path.clone());
            if self.is_outermost(path) {
                self.record.save_at = BootInstant::default();
            }
        }
    }

    /// Notes that a path has the group's entry now.
    pub(in crate::engine::folder) fn note_installed(&mut self, path: &RelPath, row: &Installed) {
        self.consent.released.remove(path);
        if !row.is_set_aside() && !row.entry.node.is_dir() && !self.is_withheld(path) {
            self.record.paths.remove(path);
        }
    }

    /// Records the directory that is installed at a path, so that its rename is recognised.
    pub(super) fn note_anchor(&mut self, dir: &RelPath, cx: &Context<'_>) {
        let row = synced_row(dir, cx.store()).filter(|row| row.entry.node.is_dir());
        let is_known = |known: &Identity| known.is_dir;
        if let Some(row) =
            row.filter(|row| !self.record.inodes.get(&row.fingerprint.ino).is_some_and(is_known))
        {
            let existed_ns = last_change_ns(dir, cx.store()).unwrap_or_else(|| now_ns(cx.now));
            let found = Sighting::new(dir.clone(), true, row.fingerprint, Some(existed_ns));
            self.record
                .inodes
                .see(found.ino, Identity::new(&found, KeptKind::Anchor));
        }
    }

    /// Records the paths below a renamed directory under its new name, too.
    pub(super) fn copy_paths(&mut self, from: &RelPath, to: &RelPath, store: Store<'_>) {
        let rows =
            below(self.record.paths.rows(), from).filter(|(_, row)| row.value.kind != KeptKind::Former);
        let moved = rows.filter_map(|(path, row)| Some((path.rebased(from, to)?, row.value)));
        for (path, kept) in moved.collect::<Vec<_>>() {
            if !self.consent.released.contains(&path) && synced_row(&path, store).is_none() {
                let verdict = kept.verdict.map(|_| self.rules.own_verdict(&path, kept.is_dir));
                if self.kind_at(&path) == Some(KeptKind::Former) {
                    self.record.paths.remove(&path);
                }
                self.record.paths.add(path, Kept { verdict, ..kept });
            }
        }
    }

    /// Records an entry that the scanner has seen, if it is kept back or patterns depend on it.
    pub(in crate::engine) fn sighted(&mut self, found: &Sighting, cx: &mut Context<'_>) {
        let path = &found.path;
        if found
            .renamed_to
            .as_ref()
            .is_some_and(|to| !self.affects_rename(path, to, found.is_dir))
        {
            return;
        }
        let known = self
            .record
            .inodes
            .get(&found.ino)
            .filter(|known| known.is(found))
            .cloned();
        if let Some(known) = known.as_ref().filter(|known| known.is_dir && known.path != *path) {
            let former = self.paths_below(&known.path);
            self.follow_rename(&known.path, path, cx);
            for old in former.iter().filter(|old| !old.is_within(path)) {
                self.record
                    .paths
                    .touch(old)
                    .into_iter()
                    .for_each(|kept| kept.kind = KeptKind::Former);
            }
        }
        let carried = known
            .as_ref()
            .and_then(|known| self.carry(known, found, cx.store()))
            .or_else(|| (known.is_none() && self.is_suspect(found, cx.store())).then_some(KeptKind::Renamed));
        let kind = if !self.can_keep_back(path) {
            None
        } else if self.rules.is_ignored(path, found.is_dir) {
            self.record_ignored(found, carried)
        } else {
            self.record_unignored(found, carried, cx)
        };
        let is_anchor = || {
            found.is_dir
                && carried.is_none()
                && (known.is_some() || found.is_synced_folder || self.rules.is_anchor(path))
        };
        if let Some(kind) = kind.or_else(|| is_anchor().then_some(KeptKind::Anchor)) {
            self.record.inodes.see(found.ino, Identity::new(found, kind));
        }
    }

    /// Returns whether having been at `from` can keep an entry or its contents private at `to`.
    fn affects_rename(&self, from: &RelPath, to: &RelPath, is_dir: bool) -> bool {
        let rules = &self.rules;
        self.is_withheld(from)
            || (is_dir && rules.is_anchor(from))
            || (rules.is_ignored(from, is_dir) && !rules.naming(from, is_dir).is_ended_by(from, to))
    }

    /// Returns the kind that a recorded inode brings to the path at which it was found; `None` if it is not private there.
    fn carry(&mut self, known: &Identity, found: &Sighting, store: Store<'_>) -> Option<KeptKind> {
        let (from, to, is_dir, rules) = (&known.path, &found.path, found.is_dir, &self.rules);
        let is_ignored = rules.is_ignored(to, is_dir);
        let row = if is_ignored { None } else { synced_row(to, store) };
        if known.kind == KeptKind::Anchor || row.as_ref().is_some_and(|row| row.fingerprint.ino == found.ino)
        {
            return None;
        }
        if from == to || known.kind == KeptKind::Renamed {
            return Some(known.kind);
        }
        let is_save = !is_dir && row.is_some_and(|row| !row.entry.node.is_dir());
        if rules.is_ignored(from, is_dir) && (is_save || rules.naming(from, is_dir).is_ended_by(from, to)) {
            self.record.paths.remove(from);
            self.record.inodes.remove(&found.ino);
            return None;
        }
        let is_same_name = from.file_name() == to.file_name() && (is_ignored || !is_dir);
        Some(if is_same_name {
            known.kind
        } else {
            KeptKind::Renamed
        })
    }

    fn record_path(&mut self, path: &RelPath, is_dir: bool, kind: KeptKind) {
        let verdict = Some(self.rules.own_verdict(path, is_dir));
        self.record.paths.see(
            path.clone(),
            Kept {
                is_dir,
                kind,
                verdict,
            },
        );
    }

    /// Records the path of an ignored entry, and returns the kind of its inode if a pattern names it.
    fn record_ignored(&mut self, found: &Sighting, carried: Option<KeptKind>) -> Option<KeptKind> {
        let path = &found.path;
        self.consent.released.remove(path);
        let kind = match self.rules.naming(path, found.is_dir) {
            Naming::Contents => {
                let is_topmost = path.parent().is_none_or(|dir| !self.rules.is_ignored(&dir, true));
                let all = path.with_file_name(b"*").ok()?;
                if is_topmost && self.rules.is_ignored(&all, false) {
                    self.record_path(&all, false, KeptKind::Contents);
                }
                return None;
            }
            Naming::Private => KeptKind::Matched,
            _ => carried.unwrap_or(KeptKind::Matched),
        };
        self.record_path(path, found.is_dir, kind);
        Some(kind)
    }

    /// Records the path of an entry that no rule ignores if it must be withheld, and returns the kind of its inode.
    fn record_unignored(
        &mut self,
        found: &Sighting,
        carried: Option<KeptKind>,
        cx: &mut Context<'_>,
    ) -> Option<KeptKind> {
        let (path, is_dir) = (&found.path, found.is_dir);
        if self.kind_at(path) == Some(KeptKind::Absent) && is_shared_dir(path, cx.store()) {
            self.record.paths.remove(path);
        }
        let recorded = self.record.paths.get(path).copied();
        let is_renamed = [carried, self.kind_at(path)].contains(&Some(KeptKind::Renamed));
        let kind = if is_renamed {
            KeptKind::Renamed
        } else {
            KeptKind::Matched
        };
        let own_verdict = || Some(self.rules.own_verdict(path, is_dir));
        let is_new = || synced_row(path, cx.store()).is_none();
        let verdict = if let Some(recorded) = recorded {
            recorded.verdict
        } else if carried.is_some() {
            own_verdict()
        } else if self.consent.released.contains(path) {
            return None;
        } else if self.has_lost_rule(path, is_dir) || self.is_covered(found, is_new) {
            own_verdict()
        } else {
            self.awaiting_rules(path, is_dir, cx)?.verdict
        };
        // An entry that only waits for rules does so under any name.
        let is_private = verdict == own_verdict() || carried.is_some();
        self.record.paths.see(
            path.clone(),
            Kept {
                is_dir,
                kind,
                verdict,
            },
        );
        if is_dir && recorded.is_none() && is_renamed && is_shared_dir(path, cx.store()) {
            // A full scan shows what it has brought along, and ends the record of the directory itself.
            self.restart_walk(cx);
        }
        is_private.then_some(kind)
    }

    /// Returns the record for a new entry that unknown rules may ignore.
    fn awaiting_rules(&self, path: &RelPath, is_dir: bool, cx: &Context<'_>) -> Option<Kept> {
        let is_below_awaited = self.awaits_nested_rules(path) && !(is_dir && is_shared_dir(path, cx.store()));
        let verdict = if self.missed_deleted_rules(cx.now.wall_ms) {
            None
        } else if (self.is_partial() || is_below_awaited) && !is_shared_history(path, cx.store()) {
            // A missing pattern may ignore it. If none does, complete rules are consent.
            Some(OwnVerdict::Ignored)
        } else {
            return None;
        };
        let kind = KeptKind::Matched;
        let is_new = !self.consent.released.contains(path) && synced_row(path, cx.store()).is_none();
        is_new.then_some(Kept {
            is_dir,
            kind,
            verdict,
        })
    }

    fn can_keep_back(&self, path: &RelPath) -> bool {
        self.rules.withholds() && !path.is_own() && path.as_bytes() != GROUP_FILE.as_bytes()
    }

    /// Returns whether an entry is kept back as part of a recorded directory, or may be missing from the record.
    fn is_covered(&self, found: &Sighting, is_new: impl Fn() -> bool) -> bool {
        let (path, born_ns) = (&found.path, found.born_ns.unwrap_or(found.mtime_ns));
        let may_be_missing =
            self.record.is_incomplete && self.record.complete_since_ns.is_none_or(|ns| born_ns <= ns);
        let by_dir = |dir: RelPath| {
            let kept = self.record.paths.get(&dir).filter(|kept| kept.is_dir);
            // The files of a renamed directory can take the place of synced ones.
            kept.is_some_and(|kept| {
                kept.kind == KeptKind::Renamed || (kept.kind != KeptKind::Absent && is_new())
            })
        };
        let by_contents = |all: RelPath| {
            self.kind_at(&all) == Some(KeptKind::Contents) && !self.rules.is_ignored(&all, false) && is_new()
        };
        let is_recorded = || path.ancestors().any(by_dir) || path.with_file_name(b"*").is_ok_and(by_contents);
        (may_be_missing && is_new()) || (!self.record.is_empty() && is_recorded())
    }

    /// Returns whether the report of an entry must be dropped. Updates the list of withheld entries from it.
    pub(in crate::engine::folder) fn withholds(&mut self, change: &LocalChange, cx: &Context<'_>) -> bool {
        let (path, after) = (&change.path, change.after.as_ref());
        let is_dir = after.is_some_and(|after| after.entry.node.is_dir());
        if !is_dir && any_below(&self.record.withheld, path) {
            self.paths_below(path)
                .iter()
                .for_each(|path| self.set_withheld(path, false));
        }
        // The ledger can reveal unknown rules between an entry's sighting and its report.
        if let Some(kept) = after.and_then(|_| self.awaiting_rules(path, is_dir, cx))
            && self.kind_at(path).is_none()
            && self.can_keep_back(path)
            && !self.rules.is_ignored(path, is_dir)
        {
            self.record.paths.see(path.clone(), kept);
        }
        let Some(after) = after.filter(|_| self.kind_at(path).is_some()) else {
            self.set_withheld(path, false);
            return false;
        };
        if self.rules.is_ignored(path, is_dir) {
            return true;
        }
        let is_withheld = !is_public(path, after, cx.store());
        self.set_withheld(path, is_withheld);
        if is_withheld {
            path.parent().inspect(|dir| self.note_anchor(dir, cx));
        } else {
            self.record.inodes.remove(&after.fingerprint.ino);
            // A directory stays recorded until a full scan has shown what it contains.
            if !is_dir {
                self.record.paths.remove(path);
            }
        }
        is_withheld
    }

    /// Notes if a synced file whose deletion is being published was renamed to a name that a built-in pattern ignores.
    pub(in crate::engine::folder) fn note_hidden(&mut self, gone: &RelPath, store: Store<'_>) -> Option<()> {
        let file = synced_row(gone, store)?.fingerprint;
        let known = self.record.inodes.get(&file.ino)?;
        if (known.size, known.mtime_ns) == (file.size, file.mtime_ns) && self.has_built_in_name(&known.path) {
            self.record.hidden.insert(known.path.clone());
            self.record.paths.touch(&known.path)?.kind = KeptKind::Hidden;
            self.record.inodes.touch(&file.ino)?.kind = KeptKind::Hidden;
        }
        Some(())
    }

    /// Handles the end of a full scan that has sighted every entry under the current rules.
    pub(super) fn end_sightings(&mut self, cx: &mut Context<'_>) {
        let gone = self
            .record
            .withheld
            .iter()
            .filter(|path| !self.record.paths.was_seen(path));
        for path in gone.cloned().collect::<Vec<_>>() {
            self.set_withheld(&path, false);
        }
        let (record, store) = (&mut self.record, cx.store());
        record.hidden.retain(|path| record.paths.was_seen(path));
        record.paths.retain(|path, kept| {
            let has_withheld = || record.withheld.contains(path) || any_below(&record.withheld, path);
            if kept.kind == KeptKind::Former {
                has_withheld()
            } else if self.rules.is_ignored(path, kept.is_dir) || has_withheld() {
                true
            } else if kept.is_dir {
                kept.kind = KeptKind::Absent;
                !is_shared_dir(path, store)
            } else {
                kept.kind != KeptKind::Contents && synced_row(path, store).is_none()
            }
        });
        record.paths.end_scan();
        record.inodes.end_scan();
        if std::mem::take(&mut record.is_incomplete) {
            record.complete_since_ns = None;
            record.rewrite();
        }
        if self.consent.end_scan() {
            record.save(cx);
        }
    }
}
