//! Takes changes back by the core's plan, as the daemon's rewind does.

use p2p_sync_core::engine::FoundBy;
use p2p_sync_core::engine::rewind::{Facts, Plan, Reversal, RewindRequest, RewindStep, Timeline};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ledger::Header;
use p2p_sync_core::tree::{Entry, Node};

use super::{Work, World};
use crate::disk::Kind;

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
                RewindStep::Put { entry, was, .. } if found.as_ref() == was.as_ref().map(|it| &it.node) => {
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
