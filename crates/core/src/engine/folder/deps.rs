//! Borrows one part of the folder together with the parts that it may use.

use super::Folder;
use super::auto_merge::{AutoMerge, MergeDeps};
use super::follow::{FollowDeps, Followers};
use super::mass::{MassChanges, MassDeps};
use super::renames::{RenameDeps, Renames};
use super::scrub::{Scrub, ScrubDeps};
use super::unpublished::Unpublished;
use super::unpublished::guard::GuardDeps;

impl Folder {
    pub(super) const fn split_unpublished(&mut self) -> (&mut Unpublished, GuardDeps<'_>) {
        let deps = GuardDeps {
            state: &self.state,
            work: &mut self.work,
            installed_count: self.installed_count,
        };
        (&mut self.unpublished, deps)
    }

    pub(super) const fn split_renames(&mut self) -> (&mut Renames, RenameDeps<'_>) {
        let deps = RenameDeps {
            state: &self.state,
            selection: &self.selection,
            vanished: &self.vanished,
            unpublished: &mut self.unpublished,
            work: &mut self.work,
            ignoring: &mut self.ignoring,
            pace: &mut self.pace,
        };
        (&mut self.renames, deps)
    }

    pub(in crate::engine) const fn split_followers(&mut self) -> (&mut Followers, FollowDeps<'_>) {
        let deps = FollowDeps {
            state: &self.state,
            pace: &self.pace,
            unpublished: &self.unpublished,
            renames: &self.renames,
            dir_moves: &self.dir_moves,
            work: &self.work,
            ignoring: &self.ignoring,
            selection: &self.selection,
            mass: &self.mass,
        };
        (&mut self.followers, deps)
    }

    pub(in crate::engine) const fn split_mass(&mut self) -> (&mut MassChanges, MassDeps<'_>) {
        let deps = MassDeps {
            state: &self.state,
            pace: &self.pace,
            unpublished: &self.unpublished,
            dir_moves: &self.dir_moves,
            ignoring: &self.ignoring,
            work: &mut self.work,
        };
        (&mut self.mass, deps)
    }

    pub(in crate::engine) const fn split_scrub(&mut self) -> (&mut Scrub, ScrubDeps<'_>) {
        let deps = ScrubDeps {
            state: &self.state,
            unpublished: &self.unpublished,
            work: &self.work,
            vanished: &self.vanished,
        };
        (&mut self.scrub, deps)
    }

    pub(in crate::engine) const fn split_auto_merge(&mut self) -> (&mut AutoMerge, MergeDeps<'_>) {
        let deps = MergeDeps {
            state: &self.state,
            unpublished: &self.unpublished,
            work: &self.work,
            ignoring: &self.ignoring,
            router: self.followers.router(&self.dir_moves),
        };
        (&mut self.auto_merge, deps)
    }
}
