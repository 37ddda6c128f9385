//! The actions of `simulate --intent`: everyday work on a tree of documents whose directories keep being renamed.
//!
//! Every save has unique bytes, so each can be traced to the end of the run.

use std::time::Duration;

use p2p_sync_core::engine::LockCommand;
use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;

use super::World;
use crate::actions::{Action, Hand, is_copy};
use crate::disk::Kind;
use crate::rng::Rng;

/// Performs an action on a device, whose daemon may be stopped.
type Perform = fn(&mut World, usize, &mut Rng) -> Result<(), String>;

/// The actions: the name in a plan, the relative frequency, and the implementation.
pub(crate) const ACTIONS: &[(&str, u64, Perform)] = &[
    (POPULATE, 0, World::populate),
    ("edit", 30, |world, device, rng| world.by_hand(device, rng, edit)),
    ("create", 12, |world, device, rng| {
        world.by_hand(device, rng, create)
    }),
    ("delete", 4, |world, device, rng| {
        world.by_hand(device, rng, delete)
    }),
    ("rename-file", 6, |world, device, rng| {
        world.by_hand(device, rng, rename_file)
    }),
    ("rename-dir", 16, |world, device, rng| {
        world.by_hand(device, rng, rename_dir)
    }),
    ("mass-change", 5, World::mass_change),
    (super::merging::POPULATE_TEXTS, 0, World::populate_texts),
    ("edit-text", 20, World::edit_text),
    ("unmerge", 4, World::unmerge_some),
    ("lock", 8, World::lock_existing),
    ("unlock", 6, World::unlock_own),
    ("exclude", 6, World::exclude_some),
    ("include", 3, World::include_some),
    ("put-excluded", 6, World::put_into_excluded),
    ("wait-for-others", 4, World::wait_some),
    ("leave", 2, World::leave_some),
    ("rot", 2, |world, device, rng| {
        world.rot_some(device, rng);
        Ok(())
    }),
    ("ignore", 4, World::ignore_some),
    ("unignore", 2, World::unignore_some),
    ("save-secret", 4, World::save_secret),
    ("save-private", 6, World::save_private),
    ("lose-rules", 3, World::lose_group_rules),
    ("release", 2, World::release_some),
];

/// The action that creates [`FILES`]; every schedule begins with it.
pub(crate) const POPULATE: &str = "populate";
const FILES: [&str; 6] = ["a", "d/x", "d/y", "d/e/z", "f/v", "f/w"];
/// Names that users reuse, so that renames collide and return to earlier names.
const DIR_NAMES: [&str; 4] = ["d", "e", "f", "h"];
const FILE_NAMES: [&str; 3] = ["x", "y", "n"];

impl World {
    pub(super) fn perform_action(&mut self, device: usize, action: &str, seed: u64) -> Result<(), String> {
        let known = ACTIONS.iter().find(|(name, ..)| *name == action);
        let (.., perform) = known.ok_or_else(|| format!("Unknown action {action}"))?;
        self.watch_private_saves(device, |world| perform(world, device, &mut Rng::new(seed)))?;
        self.observe_copies();
        Ok(())
    }

    /// Lets a user change files, and the watcher report it.
    #[allow(clippy::unnecessary_wraps, reason = "it is the result of an action")]
    pub(super) fn by_hand(
        &mut self,
        device: usize,
        rng: &mut Rng,
        change: impl FnOnce(&mut Hand<'_>, &mut Rng) -> Option<Action>,
    ) -> Result<(), String> {
        if let Some(action) = self.with_hand(device, |hand| change(hand, rng)) {
            self.acted(device, &action);
        }
        Ok(())
    }

    fn populate(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        FILES.iter().try_for_each(|name| {
            self.by_hand(device, rng, |hand, rng| {
                save(hand, &RelPath::parse(*name).ok()?, rng)
            })
        })
    }

    fn lock_existing(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let resource = self.with_hand(device, |hand| {
            if rng.percent(25) {
                Resource::subtree(some_dir(hand, rng)?).ok()
            } else {
                Resource::file(some_document(hand, rng)?).ok()
            }
        });
        let Some(resource) = resource else { return Ok(()) };
        let command = LockCommand::Acquire {
            resource,
            until_ms: None,
            note: String::new(),
            wait: Duration::ZERO,
        };
        self.lock_command(device, command)
    }

    fn unlock_own(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let here = &self.devices[device];
        let held = here
            .engine
            .iter()
            .flat_map(|engine| engine.own_locked(here.store.durable()));
        match rng.pick(&held.collect::<Vec<_>>()).cloned() {
            Some(resource) => self.lock_command(device, LockCommand::Release { resource }),
            None => Ok(()),
        }
    }
}

fn edit(hand: &mut Hand<'_>, rng: &mut Rng) -> Option<Action> {
    let path = some_document(hand, rng)?;
    save(hand, &path, rng)
}

fn create(hand: &mut Hand<'_>, rng: &mut Rng) -> Option<Action> {
    let path = some_name(some_dir(hand, rng), &FILE_NAMES, rng)?;
    save(hand, &path, rng)
}

/// Deletes a file, a conflict copy or a directory.
fn delete(hand: &mut Hand<'_>, rng: &mut Rng) -> Option<Action> {
    let path = rng.pick(&hand.paths(|_| true))?.clone();
    hand.remove(&path)
}

fn rename_file(hand: &mut Hand<'_>, rng: &mut Rng) -> Option<Action> {
    let from = some_document(hand, rng)?;
    let to = some_name(some_dir(hand, rng), &FILE_NAMES, rng)?;
    hand.move_to(&from, &to)
}

/// Renames a directory in place, or moves it into another one or to the top.
fn rename_dir(hand: &mut Hand<'_>, rng: &mut Rng) -> Option<Action> {
    let from = some_dir(hand, rng)?;
    let parent = match rng.below(5) {
        0 => some_dir(hand, rng),
        1 => None,
        _ => from.ancestors().next(),
    };
    let to = some_name(parent, &DIR_NAMES, rng)?;
    let action = hand.move_to(&from, &to)?;
    hand.users.last_saves.dir_renames.push((from, to));
    Some(action)
}

fn save(hand: &mut Hand<'_>, path: &RelPath, rng: &mut Rng) -> Option<Action> {
    let bytes = hand.fresh(rng);
    hand.write_file(path, bytes, rng)
}

fn some_document(hand: &Hand<'_>, rng: &mut Rng) -> Option<RelPath> {
    let mut files = hand.paths(|kind| matches!(kind, Kind::File(_)));
    files.retain(|path| !is_copy(path));
    rng.pick(&files).cloned()
}

fn some_dir(hand: &Hand<'_>, rng: &mut Rng) -> Option<RelPath> {
    rng.pick(&hand.paths(|kind| *kind == Kind::Dir)).cloned()
}

/// Returns a path in a directory: one of the common names or, more often, a new one.
fn some_name(dir: Option<RelPath>, common: &[&str], rng: &mut Rng) -> Option<RelPath> {
    let stem = rng.pick(common)?;
    let name = if rng.percent(30) {
        (*stem).to_owned()
    } else {
        format!("{stem}{}", rng.below(10_000))
    };
    match dir {
        Some(dir) => dir.join(name.as_bytes()).ok(),
        None => RelPath::parse(name).ok(),
    }
}
