//! Takes changes back by the core's plan, as the daemon's rewind does.

use p2p_sync_core::engine::rewind::{Facts, Plan, Reason, Reversal, RewindRequest, RewindStep, Timeline};
use p2p_sync_core::engine::{Fact, FoundBy, Input};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::ledger::Header;
use p2p_sync_core::ledger::Rewind;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Node};

use super::{Work, World};
use crate::actions::done;
use crate::disk::Kind;

/// How long the changes of a rewind in a random schedule are marked as such: longer than the watcher takes.
const MARKED_MS: u64 = 3_000;

/// The facts of a running device, as its daemon would gather them.
struct Known<'w> {
    world: &'w World,
    device: usize,
    /// The check of merges cannot follow a text back to an earlier version.
    texts: Vec<RelPath>,
}

impl Facts for Known<'_> {
    fn obstacle(&mut self, path: &RelPath, is_dir: bool) -> Option<Reason> {
        let here = &self.world.devices[self.device];
        let (engine, tables) = (here.engine.as_ref()?, here.store.durable());
        let row = tables.installed.get(path).map(|row| row.entry.node.clone());
        if here.rules.is_ignored(path, is_dir) || engine.is_excluded(path) {
            Some(Reason::Ignored)
        } else if engine.is_withheld(path) {
            Some(Reason::Withheld)
        } else if tables.needs.contains(path) || row != here.disk.lstat(path).map(|it| it.entry().node) {
            Some(Reason::Unpublished)
        } else {
            (!engine.may_write(path) || self.texts.contains(path)).then(|| Reason::Refused(String::new()))
        }
    }

    fn absence(&mut self, content: ContentHash, _: u64) -> Option<Reason> {
        match self.world.stored_bytes(&content) {
            Some(_) => self.world.is_text(&content).then_some(Reason::Offline),
            None => Some(Reason::Gone),
        }
    }
}

impl World {
    /// Returns the present time by a device's clock, in milliseconds since 1970.
    #[must_use]
    pub fn wall_ms(&self, device: usize) -> u64 {
        self.devices[device].now(self.time_ms).wall_ms
    }

    /// Returns the dates of a device's events.
    #[must_use]
    pub fn timeline(&self, device: usize) -> Timeline {
        let (tables, mut timeline) = (self.devices[device].store.durable(), Timeline::default());
        for key in &tables.arrival {
            if let Ok(header) = Header::from_bytes(&tables.events[key].event.header) {
                timeline.add(key.0, &header, self.wall_ms(device), tables);
            }
        }
        timeline
    }

    /// Plans a request on a device, takes the steps, and lets the group rest. `bytes` supplies the contents.
    ///
    /// # Errors
    /// A step does not fit the disk, or an observer found a fault.
    pub fn rewind(
        &mut self,
        device: usize,
        request: RewindRequest,
        facts: &mut dyn Facts,
        bytes: &dyn Fn(&ContentHash) -> Vec<u8>,
    ) -> Result<Plan, String> {
        let view = self.devices[device].store.durable();
        let plan = Reversal::of(view, request).plan(view, facts);
        let moves = plan
            .steps
            .iter()
            .rposition(|step| matches!(step, RewindStep::Move { .. }));
        let phases: [&[RewindStep]; 2] = plan.steps.split_at(moves.map_or(0, |last| last + 1)).into();
        for steps in phases.into_iter().filter(|steps| !steps.is_empty()) {
            for step in steps {
                self.take_step(device, step, bytes)
                    .ok_or_else(|| format!("Cannot take {step:?} of {plan:#?}"))?;
            }
            let paths = steps
                .iter()
                .flat_map(|step| [Some(step.path()), step.moved_from()]);
            self.later(
                device,
                25,
                Work::Look(paths.flatten().cloned().collect(), FoundBy::Watcher),
            );
            self.pass(90_000)?;
        }
        Ok(plan)
    }

    /// Takes back the changes of the last `ago_ms`, or one author's, while everything else goes on.
    pub(super) fn rewind_now(
        &mut self,
        device: usize,
        top: Option<RelPath>,
        author: Option<usize>,
        ago_ms: u64,
    ) {
        if self.devices[device].engine.is_none() || author.is_some_and(|it| it >= self.devices.len()) {
            return;
        }
        let mut request = RewindRequest::default();
        (request.path, request.since) = (top, self.timeline(device).before(self.wall_ms(device) - ago_ms));
        request.allows_earlier = true;
        request.events = author.map(|author| [(self.devices[author].id.short(), 0..u64::MAX)].into());
        let (view, texts) = (self.devices[device].store.durable(), self.texts_on(device));
        let plan = Reversal::of(view, request).plan(
            view,
            &mut Known {
                world: self,
                device,
                texts,
            },
        );
        self.set_rewinding(device, true);
        self.later(device, MARKED_MS, Work::EndRewind);
        for step in plan.steps {
            let content = match &step {
                RewindStep::Put { entry, .. } => entry.node.content(),
                _ => None,
            };
            let bytes = content.and_then(|it| self.stored_bytes(&it)).unwrap_or_default();
            let path = step.path();
            let replaced = self.with_hand(device, |hand| hand.bytes(path));
            let action = match &step {
                RewindStep::Move { from, .. } if self.devices[device].disk.lstat(path).is_none() => self
                    .with_hand(device, |hand| {
                        hand.disk.lstat(from).and_then(|_| hand.move_to(from, path))
                    }),
                step => (self.take_step(device, step, &|_| bytes.clone()))
                    .and_then(|()| done(format!("rewind {path}"), vec![path.clone()])),
            };
            // Later steps may depend on one that does not fit the disk.
            let Some(action) = action else { break };
            if let Some(replaced) = replaced.filter(|it| *it != bytes) {
                self.users.give_up(device, &action.paths[0], &replaced);
            }
            self.acted(device, &action);
        }
    }

    fn stored_bytes(&self, content: &ContentHash) -> Option<Vec<u8>> {
        self.insiders()
            .iter()
            .find_map(|device| device.disk.bytes_of(content))
    }

    pub(super) fn set_rewinding(&mut self, device: usize, is_rewinding: bool) {
        self.give(
            device,
            Input::Fact(Fact::Rewinding(is_rewinding.then(Rewind::default))),
        );
    }

    /// Refuses what the installer would: a missing parent, an unexpected entry, or a directory that is not empty.
    fn take_step(
        &mut self,
        device: usize,
        step: &RewindStep,
        bytes: &dyn Fn(&ContentHash) -> Vec<u8>,
    ) -> Option<()> {
        self.with_hand(device, |hand| {
            let (disk, path) = (hand.disk, step.path());
            let found = disk.lstat(path).map(|inode| inode.entry().node);
            path.parent()
                .is_none_or(|dir| disk.lstat(&dir).is_some_and(|it| it.is_dir()))
                .then_some(())?;
            match step {
                RewindStep::Move { from, .. } if found.is_none() && disk.lstat(from).is_some() => {
                    disk.rename(from, path);
                }
                RewindStep::Remove { was, .. }
                    if found.as_ref() == Some(&was.node) && disk.below(path).is_empty() =>
                {
                    disk.remove_all(path);
                }
                // A directory may be there only because of its contents.
                RewindStep::Put { entry, was, .. }
                    if found.as_ref() == was.as_ref().map(|it| &it.node)
                        || (found == Some(Node::Dir) && entry.node.is_dir()) =>
                {
                    let Entry { node, mode, mtime_ns } = entry;
                    match node {
                        _ if found.as_ref() == Some(node) => disk.set_meta(path, *mode, *mtime_ns),
                        Node::Dir => disk.create(path, Kind::Dir, *mode, 0),
                        Node::Link { target } => {
                            disk.create(path, Kind::Link(target.clone()), *mode, *mtime_ns);
                        }
                        Node::File { content, .. } => {
                            disk.create(path, Kind::File(bytes(content)), *mode, *mtime_ns);
                        }
                    }
                }
                _ => return None,
            }
            Some(())
        })
    }
}
