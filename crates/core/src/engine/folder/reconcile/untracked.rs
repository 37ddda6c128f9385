//! Moves entries that are not synced along with their directory: ignored files, and files that this device may not publish.

use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::global::{GlobalState, IMPLIED_DIR};
use crate::engine::io::{InstallAction, InstallJob, Observed};
use crate::rel_path::RelPath;
use crate::tree::Installed;
use crate::tree::stat::Stat;

impl InstallJob {
    /// Creates a job that renames an untracked entry of any kind. It has the form of a directory's move without a fingerprint.
    fn move_untracked(from: RelPath, to: RelPath) -> Self {
        let action = InstallAction::Move {
            from,
            from_expect: Stat::default().into(),
            entry: IMPLIED_DIR,
        };
        Self {
            path: to,
            expect: None,
            action,
        }
    }

    /// Returns the path of an untracked entry, if this job renames one. The entry is moved as it is and replaces nothing.
    #[must_use]
    pub const fn untracked_source(&self) -> Option<&RelPath> {
        match &self.action {
            InstallAction::Move {
                from,
                from_expect,
                entry,
            } if entry.node.is_dir() && from_expect.stat().mode.is_none() => Some(from),
            _ => None,
        }
    }
}

impl Folder {
    /// Moves the rows of entries that were synced before they were ignored. Without its row, an outdated file would be published
    /// as new once the pattern is gone.
    pub(super) fn move_ignored_rows(&mut self, from: &RelPath, to: &RelPath, cx: &mut Context<'_>) {
        let mut paths = cx.store().installed_below(Some(from));
        let next = |after: Option<&RelPath>| cx.view.next_installed_below(Some(from), after);
        paths.extend(std::iter::successors(next(None), |path| next(Some(path))));
        for old in paths.iter().chain([from]) {
            if let Some(row) = cx.store().installed(old).filter(Installed::is_set_aside)
                && let Some(new) = old.rebased(from, to)
            {
                self.record_installed(old, None, cx);
                self.record_installed(
                    &new,
                    Some(Installed {
                        // The move may have set the change time, so a later one is no sign of a write.
                        fingerprint: Stat {
                            ctime_ns: None,
                            ..row.fingerprint.stat()
                        }
                        .into(),
                        dots: Vec::new(),
                        copy_of: None,
                        ..row
                    }),
                    cx,
                );
            }
        }
    }

    /// Queues the moves of the untracked entries that remain in a directory that was moved. An entry stays if it would be
    /// published at its new path.
    pub(super) fn move_untracked(&mut self, entries: &[RelPath], global: &GlobalState, store: Store<'_>) {
        let as_dir = Observed {
            entry: IMPLIED_DIR,
            fingerprint: Stat::default().into(),
            manifest: None,
        };
        for from in entries {
            let is_tracked = store.installed(from).is_some_and(|row| !row.is_set_aside());
            let route = || self.dir_moves.route(from, None, &global.replica, store);
            let Some((to, _)) = (!is_tracked).then(route).flatten() else {
                continue;
            };
            // The kind of the entry is unknown, and a pattern may apply to directories only.
            let [before, after] = [from, &to].map(|path| {
                [None, Some(&as_dir)].map(|kind| self.ignoring.is_report_ignored(path, kind, None))
            });
            let stays_ignored =
                before.contains(&true) && before.iter().zip(after).all(|(was, is)| is || !was);
            let stays_refused = !global.replica.may_write(from)
                && !global.replica.may_write(&to)
                && global.want(&to, store).is_none();
            if stays_ignored || stays_refused || self.ignoring.is_withheld(from) {
                self.work
                    .installs_mut()
                    .add_unrecorded(InstallJob::move_untracked(from.clone(), to));
            }
        }
    }
}
