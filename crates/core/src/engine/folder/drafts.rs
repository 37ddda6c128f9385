//! Drafts the events that accompany local changes: moved conflict copies, orphans and overrides.

use super::Folder;
use super::purges::Purges;
use super::run_state::Phase;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::global::draft::{Draft, MovedCopy};
use crate::engine::io::{OverrideOutcome, OverrideReport};
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;

/// The maximum number of passes over the differing paths. Overriding a path can make a conflict copy the file, or rename a copy,
/// which the next pass corrects.
pub(in crate::engine) const MAX_OVERRIDE_PASSES: usize = 4;

impl Folder {
    /// Drafts one author's moved conflict copies as versions of their files, and removes them from `rest`. Returns the draft and
    /// the paths of the copies, to which an install then gives their new names.
    pub(in crate::engine) fn draft_moved_copies(
        &mut self,
        rest: &mut Vec<(Option<String>, MovedCopy)>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<(Draft, Vec<RelPath>)> {
        let (author, _) = rest.first()?;
        let log = global.replica.own_log();
        let mut draft = Draft {
            seq: log.size(),
            author: author.clone(),
            ..Draft::default()
        };
        let mut paths = Vec::new();
        for (author, mut copy) in std::mem::take(rest) {
            if author != draft.author || draft.is_full() || !draft.written.insert(copy.origin.clone()) {
                rest.push((author, copy));
                continue;
            }
            if let Some(path) = copy.row.copy_of.clone().filter(|_| !copy.row.dots.is_empty()) {
                let drop = std::mem::take(&mut copy.row.dots);
                draft.add(Item::Discard { path, drop });
            }
            copy.row.dots = vec![draft.next_dot(log.name)];
            draft.add(Item::Put(Put {
                moved_from: copy.row.copy_of.replace(copy.origin.clone()),
                path: copy.origin,
                entry: copy.row.entry.clone(),
                base: Vec::new(),
                flags: PutFlags {
                    import: true,
                    metadata: false,
                },
            }));
            self.record_installed(&copy.path, Some(copy.row), cx);
            paths.push(copy.path);
        }
        Some((draft, paths))
    }

    /// Returns the differing paths that an override does not skip.
    pub(in crate::engine) fn paths_to_override(
        &self,
        purges: &Purges,
        global: &GlobalState,
        store: Store<'_>,
    ) -> OverrideReport {
        let mut paths = self.differences(purges, global, store);
        paths.retain(|_, outcome| !matches!(outcome, OverrideOutcome::Skipped(_)));
        paths
    }

    /// Drafts the overrides of the first paths, and removes those from `paths`. Returns `None` when nothing is left to publish.
    pub(in crate::engine) fn draft_override(
        &mut self,
        paths: &mut OverrideReport,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Draft> {
        while !paths.is_empty() {
            let mut draft = Draft {
                seq: global.replica.own_log().size(),
                ..Draft::default()
            };
            while !draft.is_full()
                && let Some((path, _)) = paths.pop_first()
            {
                if self.work.needs(&path) {
                    self.override_path(path, &mut draft, global, cx);
                }
            }
            if !draft.items.is_empty() {
                return Some(draft);
            }
        }
        None
    }

    /// Marks the paths that still differ after an override as skipped.
    pub(in crate::engine) fn report_remaining(
        &self,
        report: &mut OverrideReport,
        purges: &Purges,
        global: &GlobalState,
        store: Store<'_>,
    ) {
        for (path, outcome) in self.differences(purges, global, store) {
            let skipped = match outcome {
                OverrideOutcome::Skipped(_) => outcome,
                _ => OverrideOutcome::Skipped("it still differs"),
            };
            report.insert(path, skipped);
        }
    }
}

/// Drafts the events that give orphans their names. Local changes go first, since they may concern the orphans.
pub(in crate::engine) fn draft_orphans(
    folder: &mut Folder,
    global: &GlobalState,
    store: Store<'_>,
) -> Vec<Draft> {
    let is_due = !folder.orphans.is_empty()
        && folder.state.phase == Phase::Running
        && !folder.state.is_suspended()
        && folder.state.may_hold(global).is_ok()
        && folder.is_all_published();
    if !is_due {
        return Vec::new();
    }
    let paths = std::mem::take(&mut folder.orphans);
    Draft::split(
        paths.iter().filter_map(|path| global.name_orphan(path, store)),
        Draft::default,
    )
}
