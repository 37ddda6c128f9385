//! Records, while they hold, the facts that excuse a single save or content in the final checks.

use p2p_sync_core::engine::{Batch, FolderState, InstallContext, Write};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ledger::Item;
use p2p_sync_core::rel_path::RelPath;

use super::World;
use crate::plan::Happening;

impl World {
    /// Records the files that a device's role does not cover now, and of which it keeps no local copy.
    pub(super) fn note_rights(&mut self, device: usize) {
        let here = &self.devices[device];
        let Some(engine) = here.engine.as_ref().filter(|_| self.plan.changes_roles()) else {
            return;
        };
        let status = engine.status();
        if status.role.is_none() && status.state != FolderState::Removed {
            return;
        }
        let tree = here.disk.tree();
        let files = tree.iter().filter(|(path, inode)| {
            let is_of_git = path.components().any(|name| name == b".git");
            (is_of_git || inode.entry().node.size() == 0) && !engine.may_write(path)
        });
        let contents = files.filter_map(|(_, inode)| inode.entry().node.content());
        self.users
            .forbidden_without_copy
            .extend(contents.map(|content| (device, content)));
    }

    /// Records the contents that a device publishes in a batch.
    pub(super) fn note_published(&mut self, device: usize, batch: &Batch) {
        for write in &batch.writes {
            if let Write::Event(stored) = write
                && stored.author == self.devices[device].id
                && let Ok(event) = stored.event.read_stored()
            {
                self.users
                    .published
                    .extend(event.body.items.iter().filter_map(|item| match item {
                        Item::Put(put) => Some((device, put.entry.node.content()?)),
                        _ => None,
                    }));
            }
        }
    }

    /// Records the local copies that a group of installs is going to make, and those that they replace.
    pub(super) fn note_local_copies(&mut self, device: usize, context: &InstallContext) {
        for copy in context.local_copies.values() {
            let Some(content) = copy.entry.node.content() else {
                continue;
            };
            self.users.copied.insert(content);
            let earlier = self.users.local_copies.insert((device, copy.of.clone()), content);
            (self.users.earlier_copies).extend(earlier.filter(|it| *it != content));
        }
    }

    /// Returns whether no member has a content, for a reason that no protocol can avoid. The group reports that, and goes on
    /// asking.
    #[must_use]
    pub fn is_out_of_reach(&self, content: &ContentHash) -> bool {
        if self.devices.iter().any(|device| device.disk.keeps(content)) {
            // Perhaps only on a device that was removed.
            return self.plan.changes_roles() && !self.insiders().iter().any(|it| it.disk.keeps(content));
        }
        let has_rotted = (self.users.rotten.values()).any(|intact| ContentHash::of(intact) == *content);
        let mut givers =
            (0..self.devices.len()).filter(|it| self.users.given_up_on.contains(&(*it, *content)));
        givers.any(|device| has_rotted || self.may_fail_to_publish(device, content))
    }

    /// Returns whether the group may never learn that a device's user has replaced or deleted a content.
    fn may_fail_to_publish(&self, device: usize, content: &ContentHash) -> bool {
        let here = &self.devices[device];
        let has_forgotten = here.stood.is_none();
        let is_restricted = !self.plan.devices[device].role.may_write()
            || self.has_taken(
                |_, words| matches!(words, ["role" | "remove", whom, ..] if whom.parse() == Ok(device)),
            );
        // The deletion of an ignored file is never published, even if it was the only copy.
        let ignores = self.has_ignored(device);
        let states = self.devices.iter().flat_map(|it| &it.store.durable().path_states);
        let mut wanted = states.filter(|(_, state)| {
            let mut nodes = state
                .heads
                .iter()
                .chain(&state.fenced)
                .filter_map(|head| head.node());
            nodes.any(|node| node.content() == Some(*content))
        });
        has_forgotten
            || is_restricted
            || ignores
            || wanted.any(|(path, _)| self.was_locked_against(device, path))
    }

    /// Returns whether another device has locked a path at some time, or an owner has required locks there.
    fn was_locked_against(&self, device: usize, path: &RelPath) -> bool {
        let is_above = |word: &str| {
            let top = RelPath::parse(word.trim_end_matches('/'));
            word == "." || top.is_ok_and(|top| *path == top || path.is_below(&top))
        };
        let versions = self.devices[0].store.durable().versions.get(path);
        let mut versions = versions.into_iter().flat_map(|all| all.values());
        versions.any(|version| version.standing.fenced)
            || self.has_taken(|by, words| match words {
                ["lock", top, ..] => by != device && is_above(top),
                ["policy", top, "required"] => is_above(top),
                _ => false,
            })
    }

    /// Returns whether a device has ever had ignore rules.
    pub(crate) fn has_ignored(&self, device: usize) -> bool {
        self.has_taken(|by, words| {
            by == device && matches!(words, ["ignore" | "group-ignore", ..])
                || matches!(words, ["populate-rules" | "group-file", ..])
        })
    }

    /// Returns whether a user has asked to reject some of a device's events.
    pub(crate) fn was_cut(&self, device: usize) -> bool {
        self.has_taken(|_, words| match words {
            ["remove", whom, "cut", ..] | ["role", whom, .., "now"] => whom.parse() == Ok(device),
            _ => false,
        })
    }

    fn has_taken(&self, is_it: impl Fn(usize, &[&str]) -> bool) -> bool {
        self.taken.iter().any(|one| {
            matches!(one, Happening::Step { device, step, .. } if is_it(*device, &Vec::from_iter(step.split_whitespace())))
        })
    }
}
