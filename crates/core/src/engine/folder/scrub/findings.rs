//! The stored list of damaged files.
//!
//! ```text
//! [version = 2, [[path bstr, kind, stage, expected bstr32, found bstr32, size, inode, found at ms] …]]
//! ```
//!
//! Version 1 lacks the stage [`FindingStage::Published`].

use std::collections::{BTreeMap, VecDeque};

use super::{Scrub, ScrubDeps};
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::context::{Context, Store};
use crate::engine::folder::run_state::Phase;
use crate::engine::io::scrub::{Damage, DamageKind, DamageState};
use crate::ids::ContentHash;
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::{Installed, Node};

const SETTING: &str = "damage";

/// The most findings; the list is stored whole. Further damaged files are neither published nor repaired until there is room.
const MAX_FINDINGS: usize = 4_096;
/// How long a repair is reported: as long as old versions are kept by default.
const REPORT_MS: u64 = 30 * 24 * 3_600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum FindingStage {
    /// The path's installed row has the suspect content, so the path needs the intact one.
    Pending,
    Repaired,
    /// Repaired, and listed by a scrub that a user started; the next one dismisses it.
    Shown,
    KeptBoth,
    /// The file left its path before it was repaired, and may turn up at another.
    Gone,
    /// Taken for an edit. A scrub that a user starts lists it once.
    Published,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Finding {
    pub(super) kind: DamageKind,
    pub(super) stage: FindingStage,
    pub(super) expected: ContentHash,
    pub(super) found: ContentHash,
    pub(super) size: u64,
    pub(super) ino: u64,
    pub(super) at_ms: u64,
}

type Stored = (Format<2, 1>, BTreeMap<RelPath, Finding>);

codec::numbered! { DamageKind { Corrupt = 0, Unreadable = 1, Uncertain = 2 } }
codec::numbered! { FindingStage { Pending = 0, Repaired = 1, Shown = 2, KeptBoth = 3, Gone = 4, Published = 5 } }
codec::fields! {
    Finding {
        kind: DamageKind,
        stage: FindingStage,
        expected: ContentHash,
        found: ContentHash,
        size: u64,
        ino: u64,
        at_ms: u64
    }
}

impl Finding {
    /// Returns the file's node with one of its two contents.
    pub(super) const fn node(&self, content: ContentHash) -> Node {
        let size = self.size;
        Node::File { content, size }
    }

    fn damage(&self, path: &RelPath) -> Damage {
        Damage {
            path: path.clone(),
            kind: self.kind,
            state: match self.stage {
                FindingStage::Pending | FindingStage::Gone => DamageState::AwaitingRepair,
                FindingStage::Repaired | FindingStage::Shown => DamageState::Repaired,
                FindingStage::KeptBoth => DamageState::KeptBoth,
                FindingStage::Published => DamageState::Published,
            },
            found_at_ms: self.at_ms,
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::engine) struct Findings {
    by_path: BTreeMap<RelPath, Finding>,
    news: VecDeque<Damage>,
    is_unsaved: bool,
}

impl Findings {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = settings.get(SETTING).and_then(|bytes| decode(bytes).ok());
        Self {
            by_path: stored.unwrap_or_default(),
            ..Self::default()
        }
    }

    pub(super) fn save(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.is_unsaved) {
            let bytes = (!self.by_path.is_empty()).then(|| encode(&self.by_path));
            cx.pending.set_setting(SETTING, bytes);
        }
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &RelPath> {
        self.by_path.keys()
    }

    pub(super) fn get(&self, path: &RelPath) -> Option<&Finding> {
        self.by_path.get(path)
    }

    /// Returns the finding of a file that awaits repair.
    pub(super) fn pending(&self, path: &RelPath) -> Option<&Finding> {
        self.get(path)
            .filter(|finding| finding.stage == FindingStage::Pending)
    }

    /// Returns the finding of an unrepaired file with this inode and content, whatever its path was. `is_in_place` tells
    /// whether bytes that are to become a conflict copy are still at a path.
    pub(super) fn of_inode(
        &self,
        ino: u64,
        content: ContentHash,
        is_in_place: impl Fn(&RelPath) -> bool,
    ) -> Option<&Finding> {
        let mut same = self
            .by_path
            .iter()
            .filter(|(_, it)| (it.ino, it.found) == (ino, content));
        let (_, finding) = same.find(|(path, finding)| match finding.stage {
            FindingStage::Pending | FindingStage::Gone => true,
            FindingStage::KeptBoth => is_in_place(path),
            FindingStage::Repaired | FindingStage::Shown | FindingStage::Published => false,
        })?;
        Some(finding)
    }

    /// Moves the warning about published suspect bytes to the file that they are now recorded as, or as a conflict copy of.
    fn follow(&mut self, path: &RelPath, row: &Installed) {
        let to = row.copy_of.as_ref().unwrap_or(path);
        if self.by_path.contains_key(to) {
            return;
        }
        let has_moved = |_: &RelPath, finding: &mut Finding| {
            row.entry.node.content() == Some(finding.found)
                && match finding.stage {
                    FindingStage::KeptBoth => row.copy_of.is_some(),
                    FindingStage::Published => row.fingerprint.ino == finding.ino,
                    _ => false,
                }
        };
        let moved = self.by_path.extract_if(.., has_moved).next();
        if let Some((_, finding)) = moved {
            self.by_path.insert(to.clone(), finding);
            self.is_unsaved = true;
        }
    }

    /// Adds a finding; returns `false` if the list is full of files that await repair.
    pub(super) fn insert(&mut self, path: &RelPath, finding: Finding) -> bool {
        if self.by_path.len() >= MAX_FINDINGS && !self.by_path.contains_key(path) {
            let closed = self
                .by_path
                .iter()
                .filter(|(_, old)| old.stage != FindingStage::Pending);
            let Some(oldest) = closed
                .min_by_key(|(_, old)| old.at_ms)
                .map(|(path, _)| path.clone())
            else {
                return false;
            };
            self.by_path.remove(&oldest);
        }
        self.announce(finding.damage(path));
        self.by_path.insert(path.clone(), finding);
        self.is_unsaved = true;
        true
    }

    pub(super) fn remove(&mut self, path: &RelPath) {
        self.is_unsaved |= self.by_path.remove(path).is_some();
    }

    /// Notes the content that is now recorded as installed at a path.
    fn installed(&mut self, path: &RelPath, content: Option<ContentHash>) {
        let is_over =
            |finding: &&mut Finding| finding.stage == FindingStage::Pending && content != Some(finding.found);
        let Some(finding) = self.by_path.get_mut(path).filter(is_over) else {
            return;
        };
        self.is_unsaved = true;
        finding.stage = content.map_or(FindingStage::Gone, |_| FindingStage::Repaired);
        if content.is_some() {
            let damage = finding.damage(path);
            self.announce(damage);
        }
    }

    pub(super) fn mark_shown(&mut self, shown: &[Damage]) {
        for damage in shown {
            if damage.state == DamageState::Published {
                self.remove(&damage.path);
            }
            let finding = self.by_path.get_mut(&damage.path);
            if let Some(finding) = finding.filter(|finding| finding.stage == FindingStage::Repaired) {
                (finding.stage, self.is_unsaved) = (FindingStage::Shown, true);
            }
        }
    }

    pub(super) fn dismiss_shown(&mut self, is_selected: impl Fn(&RelPath) -> bool) {
        let before = self.by_path.len();
        self.by_path
            .retain(|path, finding| finding.stage != FindingStage::Shown || !is_selected(path));
        self.is_unsaved |= self.by_path.len() != before;
    }

    /// Queues a change for the log. It replaces an earlier one of the same path that was not taken.
    fn announce(&mut self, damage: Damage) {
        self.news.retain(|other| other.path != damage.path);
        if self.news.len() < MAX_FINDINGS {
            self.news.push_back(damage);
        }
    }
}

impl Scrub {
    /// Returns the damage that users should know of, by path.
    pub(in crate::engine::folder) fn damage(
        &self,
        now: Now,
        deps: ScrubDeps<'_>,
        store: Store<'_>,
    ) -> Vec<Damage> {
        let is_open = |(path, finding): &(&RelPath, &Finding)| match finding.stage {
            FindingStage::Pending => deps.work.needs(path) || deps.state.phase != Phase::Running,
            FindingStage::Repaired | FindingStage::Shown => {
                now.wall_ms < finding.at_ms.saturating_add(REPORT_MS)
            }
            FindingStage::KeptBoth => {
                let state = store.path_state(path).unwrap_or_default();
                let found = finding.node(finding.found);
                let is_conflict = !state.shown.is_empty() && !state.heads_with(Some(&found)).is_empty();
                is_conflict || deps.unpublished.is_waiting(path) || deps.unpublished.awaits_join_choice(path)
            }
            FindingStage::Published => {
                let is_current = |row: Installed| {
                    row.entry.node.content() == Some(finding.found) && !deps.work.needs(path)
                };
                now.wall_ms < finding.at_ms.saturating_add(REPORT_MS)
                    && store.installed(path).is_some_and(is_current)
            }
            FindingStage::Gone => false,
        };
        let suspects = self
            .suspects
            .iter()
            .map(|(path, suspect)| (path, &suspect.finding));
        let open = self.findings.by_path.iter().filter(is_open);
        let by_path: BTreeMap<&RelPath, &Finding> = open.chain(suspects).collect();
        let damage = by_path.into_iter().map(|(path, finding)| finding.damage(path));
        damage.collect()
    }

    /// Returns the next damage that was found, or whose state has changed.
    pub(in crate::engine) fn next_news(&mut self) -> Option<Damage> {
        self.findings.news.pop_front()
    }

    pub(in crate::engine::folder) fn awaits_repair(&self, path: &RelPath) -> bool {
        self.findings.pending(path).is_some()
    }

    /// Returns whether a content was found to be suspect at a path.
    pub(in crate::engine::folder) fn has_finding(&self, path: &RelPath, content: ContentHash) -> bool {
        self.findings
            .get(path)
            .is_some_and(|finding| finding.found == content)
    }

    /// Notes that the installed row of a path is replaced.
    pub(in crate::engine::folder) fn note_installed(
        &mut self,
        path: &RelPath,
        old: Option<&Installed>,
        new: Option<&Installed>,
    ) {
        if let Some(row) = new {
            self.findings.follow(path, row);
        }
        let [old, new] = [old, new].map(|row| row?.entry.node.content());
        if old != new {
            self.findings.installed(path, new);
        }
    }
}

fn encode(findings: &BTreeMap<RelPath, Finding>) -> Vec<u8> {
    codec::encode::<Stored>(&(Format, findings.clone()))
}

fn decode(bytes: &[u8]) -> Result<BTreeMap<RelPath, Finding>, ShapeError> {
    Ok(codec::decode::<Stored>(bytes)?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_is_stable() {
        let bytes = [
            &b"\x82\x02\x81\x88\x41a\x01\x03\x58\x20"[..],
            &[1; 32],
            b"\x58\x20",
            &[2; 32],
            b"\x05\x06\x07",
        ]
        .concat();
        let finding = Finding {
            kind: DamageKind::Unreadable,
            stage: FindingStage::KeptBoth,
            expected: ContentHash::new([1; 32]),
            found: ContentHash::new([2; 32]),
            size: 5,
            ino: 6,
            at_ms: 7,
        };
        let findings = BTreeMap::from([(RelPath::parse("a").unwrap(), finding)]);
        assert_eq!(encode(&findings), bytes);
        for (version, is_known) in [(1, true), (2, true), (3, false)] {
            let stored = [&[0x82, version], &bytes[2..]].concat();
            assert_eq!(decode(&stored).ok().as_ref(), is_known.then_some(&findings));
        }
        assert!((0..bytes.len()).all(|len| decode(&bytes[..len]).is_err()));
    }
}
