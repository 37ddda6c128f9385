//! Ties the group's ignore rules to the ledger.
//!
//! Every current version of [`GROUP_FILE`] applies, whether it wins, is a conflict copy, or is not installed yet. The engine names
//! these versions; the shell fetches them and compiles them into the rules. Until the rules contain a version:
//!
//! * a joining device accepts no scanner reports, so it publishes nothing;
//! * a file that holds this version is not replaced, so the version never stops applying in between.

use super::Ignoring;
use crate::engine::context::Store;
use crate::engine::folder::run_state::RunState;
use crate::engine::global::GlobalState;
use crate::ids::ContentHash;
use crate::ignore::{FILE_MAX, GROUP_FILE};
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::Node;

/// The maximum number of concurrent versions that apply; each is matched separately.
const MAX_VERSIONS: usize = 32;
/// How long other devices are assumed to apply the rules of a deleted file. Those that run an older release never did.
const RECENT_DELETION_MS: u64 = 30 * 24 * 3_600 * 1_000;

/// The current versions of the group's ignore file.
#[derive(Debug, Default)]
pub(in crate::engine) struct GroupRules {
    pub(in crate::engine) versions: Vec<(ContentHash, u64)>,
    /// Whether the file was deleted. Programs such as `git stash -u` do that in passing, so its rules stay in force.
    pub(in crate::engine) is_deleted: bool,
    /// Whether the file exceeds [`FILE_MAX`], so that its rules are unknown.
    pub(super) is_too_large: bool,
    /// The last content of the deleted file, and the time of the deletion.
    deleted: Option<(ContentHash, Hlc)>,
    /// The versions that other devices wrote. An own version may be lost, with no member to return it.
    foreign: Vec<ContentHash>,
    /// The version that is installed at the file's own path.
    installed: Option<ContentHash>,
    /// Whether a joiner's scan was put off.
    owes_scan: bool,
}

impl Ignoring {
    /// Looks up the versions again if `path` is the group's ignore file.
    pub(in crate::engine::folder) fn note_path(
        &mut self,
        path: &RelPath,
        global: &GlobalState,
        store: Store<'_>,
    ) {
        if path.as_bytes() != GROUP_FILE.as_bytes() {
            return;
        }
        let state = store.path_state(path).unwrap_or_default();
        let node = state.winner().and_then(|winner| winner.node());
        self.group.is_too_large = node.is_some_and(|node| node.size() > FILE_MAX);
        let deletion = state.winner().filter(|winner| winner.entry.is_none());
        self.group.is_deleted = deletion.is_some();
        self.group.deleted = deletion.and_then(|deletion| {
            let base = deletion.base.iter().filter_map(|dot| store.version(path, *dot));
            let last = base
                .filter_map(|version| version.entry)
                .find(|entry| (1..=FILE_MAX).contains(&entry.node.size()))?;
            Some((last.node.content()?, deletion.hlc))
        });
        let files = state
            .winner()
            .into_iter()
            .chain(state.copies())
            .filter_map(|version| match version.node()? {
                Node::File {
                    content,
                    size: size @ 1..=FILE_MAX,
                } => Some((*content, *size, version.dot.device)),
                _ => None,
            });
        let files: Vec<_> = files.take(MAX_VERSIONS).collect();
        if files
            .iter()
            .all(|(content, size, _)| !self.group.versions.contains(&(*content, *size)))
        {
            // These rules were written after the renames that arrived so far.
            self.anchors.early.clear();
        }
        let foreign = files.iter().filter(|(.., log)| !global.replica.is_own(*log));
        self.group.foreign = foreign.map(|(content, ..)| *content).collect();
        self.group.versions = files.iter().map(|(content, size, _)| (*content, *size)).collect();
        if self.pending_group_file().is_none() {
            self.consent.pending.clear();
        }
        let installed = store.installed(path).and_then(|have| have.entry.node.content());
        self.group.installed = installed.filter(|have| files.iter().any(|(content, ..)| content == have));
    }

    /// Returns the content of the ignore file in the folder while the ledger or the rules have another version.
    pub(super) fn pending_group_file(&self) -> Option<ContentHash> {
        let (file, has_others) = self.rules.group_file()?;
        let mut versions = self.group.versions.iter();
        (has_others || self.group.is_deleted || versions.any(|(content, _)| *content != file)).then_some(file)
    }

    /// Looks up the versions before the first scan.
    pub(in crate::engine::folder) fn load_group_versions(&mut self, global: &GlobalState, store: Store<'_>) {
        if let Ok(path) = RelPath::parse(GROUP_FILE) {
            self.note_path(&path, global, store);
        }
    }

    /// Returns whether another device wrote rules that do not apply here yet.
    pub(in crate::engine) fn lacks_group_rules(&self) -> bool {
        self.group
            .foreign
            .iter()
            .any(|content| !self.rules.has_group_version(content))
    }

    /// Returns whether the file was recently deleted before this device got its rules.
    pub(in crate::engine) fn missed_deleted_rules(&self, wall_ms: u64) -> bool {
        self.group.deleted.is_some_and(|(content, at)| {
            !self.rules.has_group_version(&content)
                && wall_ms.saturating_sub(at.wall_ms()) < RECENT_DELETION_MS
        })
    }

    /// Returns whether a path is the group's ignore file and must not be replaced yet.
    pub(in crate::engine::folder) fn pins(&self, path: &RelPath) -> bool {
        path.as_bytes() == GROUP_FILE.as_bytes() && self.pins_group_file()
    }

    /// Returns whether the installed ignore file is the only source of a current version.
    pub(super) fn pins_group_file(&self) -> bool {
        self.group
            .installed
            .is_some_and(|content| !self.rules.has_group_version(&content))
    }

    /// Returns whether a joiner still waits for the group's rules. If so, a scan follows when they have arrived.
    pub(in crate::engine::folder) fn defer_scan(&mut self, state: &RunState) -> bool {
        let waits = state.is_joining() && self.lacks_group_rules();
        self.group.owes_scan |= waits;
        waits
    }

    /// Returns whether a scan was deferred and is to be requested now.
    pub(in crate::engine) fn take_deferred_scan(&mut self, state: &RunState) -> bool {
        std::mem::take(&mut self.group.owes_scan) && !self.defer_scan(state) && !self.is_walking()
    }

    pub(in crate::engine) const fn is_group_file_deleted(&self) -> bool {
        self.group.is_deleted
    }

    /// Returns the content and size of each current version of the group's file.
    pub(in crate::engine) fn group_versions(&self) -> &[(ContentHash, u64)] {
        &self.group.versions
    }
}
