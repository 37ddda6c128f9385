//! The actions of `simulate --intent`: everyday work on a tree of documents whose directories keep being renamed.
//!
//! Every save has unique bytes, so each can be traced to the end of the run.

use p2p_sync_core::lock::Resource;
use p2p_sync_core::rel_path::RelPath;

use super::World;
use super::group_file::POPULATE_RULES;
use super::locks::resource_word;
use crate::actions::{Hand, is_copy};
use crate::disk::Kind;
use crate::rng::Rng;

/// Draws and takes the steps of an action on a device, whose daemon may be stopped.
pub(crate) type Perform = fn(&mut World, usize, &mut Rng) -> Result<(), String>;

/// The actions: the name, the relative frequency, and the implementation.
pub(crate) const ACTIONS: &[(&str, u64, Perform)] = &[
    (POPULATE, 0, World::populate),
    ("edit", 30, |world, device, rng| {
        world.take_drawn(device, |hand| edit(hand, rng))
    }),
    ("create", 12, |world, device, rng| {
        world.take_drawn(device, |hand| create(hand, rng))
    }),
    ("delete", 4, |world, device, rng| {
        world.take_drawn(device, |hand| delete(hand, rng))
    }),
    ("rename-file", 6, |world, device, rng| {
        world.take_drawn(device, |hand| rename_file(hand, rng))
    }),
    ("rename-dir", 16, |world, device, rng| {
        world.take_drawn(device, |hand| rename_dir(hand, rng))
    }),
    ("mass-change", 5, World::mass_change),
    (super::merging::POPULATE_TEXTS, 0, |world, device, _| {
        world.take(device, super::merging::POPULATE_TEXTS.to_owned())
    }),
    ("edit-text", 20, World::edit_text),
    ("unmerge", 4, World::unmerge_some),
    ("lock", 8, World::lock_existing),
    ("unlock", 6, World::unlock_own),
    ("exclude", 6, World::exclude_some),
    ("include", 3, World::include_some),
    ("put-excluded", 6, World::put_into_excluded),
    ("wait-for-others", 4, World::wait_some),
    ("leave", 2, World::leave_some),
    ("rot", 2, World::rot_some),
    ("ignore", 4, World::ignore_some),
    ("unignore", 2, World::unignore_some),
    ("save-secret", 4, World::save_secret),
    ("save-private", 6, World::save_private),
    ("lose-rules", 3, World::lose_group_rules),
    ("release", 2, World::release_some),
    ("empty-at-once", 1, World::empty_at_once),
    ("empty-slowly", 1, World::delete_next),
    ("save-temporary", 6, World::save_temporary),
    ("rename-temporary", 0, World::rename_temporary),
    ("copy-dir", 3, World::copy_some_dir),
    ("move-out", 3, World::move_some_out),
    ("move-in", 0, World::move_some_in),
    ("pause", 3, |world, device, _| {
        world.take(device, "pause".to_owned())
    }),
    ("resume", 0, |world, device, _| {
        world.take(device, "resume".to_owned())
    }),
    ("rewind", 3, World::rewind_some),
    ("undo", 3, World::undo_some),
];

/// The further actions of `simulate --privacy`.
const PRIVACY_ACTIONS: &[(&str, u64, Perform)] = &[
    (POPULATE_RULES, 0, |world, device, _| {
        world.take(device, POPULATE_RULES.to_owned())
    }),
    ("add-group-rule", 0, World::add_group_rule),
    ("drop-group-rules", 0, World::drop_group_rules),
    ("save-by-group-rule", 0, World::save_by_group_rule),
    ("save-key", 0, World::save_key),
    ("purge", 0, World::purge_some),
];

/// Returns all actions.
pub(crate) fn actions() -> impl Iterator<Item = &'static (&'static str, u64, Perform)> {
    ACTIONS
        .iter()
        .chain(PRIVACY_ACTIONS)
        .chain(super::on_demand::PARTIAL_ACTIONS)
}

/// The actions that others follow on the same device: the first, the next, how often, and the longest time between two.
pub(crate) const SEQUELS: &[(&str, &str, u64, u64)] = &[
    ("empty-slowly", "empty-slowly", 14, 4_000),
    ("save-temporary", "rename-temporary", 1, 3_000),
    ("move-out", "move-in", 1, 30_000),
    ("pause", "resume", 1, 60_000),
];

/// The action that creates [`FILES`]; every schedule begins with it.
pub(crate) const POPULATE: &str = "populate";
const FILES: [&str; 6] = ["a", "d/x", "d/y", "d/e/z", "f/v", "f/w"];
/// Names that users reuse, so that renames collide and return to earlier names.
pub(super) const DIR_NAMES: [&str; 4] = ["d", "e", "f", "h"];
const FILE_NAMES: [&str; 3] = ["x", "y", "n"];

impl World {
    pub(super) fn perform_action(&mut self, device: usize, action: &str, seed: u64) -> Result<(), String> {
        let known = actions().find(|(name, ..)| *name == action);
        let (.., perform) = known.ok_or_else(|| format!("Unknown action {action}"))?;
        perform(self, device, &mut Rng::new(seed))
    }

    fn populate(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        FILES.iter().try_for_each(|name| {
            self.take_drawn(device, |hand| hand.draw_save(&RelPath::parse(*name).ok()?, rng))
        })
    }

    fn lock_existing(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.take_drawn(device, |hand| {
            let resource = if rng.percent(25) {
                Resource::subtree(hand.some_dir(rng)?)
            } else {
                Resource::file(some_document(hand, rng)?)
            };
            Some(format!("lock {}", resource_word(&resource.ok()?)))
        })
    }

    fn unlock_own(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let here = &self.devices[device];
        let held = here
            .engine
            .iter()
            .flat_map(|engine| engine.own_locked(here.store.durable()));
        match rng.pick(&held.collect::<Vec<_>>()) {
            Some(resource) => self.take(device, format!("unlock {}", resource_word(resource))),
            None => Ok(()),
        }
    }
}

fn edit(hand: &Hand<'_>, rng: &mut Rng) -> Option<String> {
    hand.draw_save(&some_document(hand, rng)?, rng)
}

fn create(hand: &Hand<'_>, rng: &mut Rng) -> Option<String> {
    hand.draw_save(&some_name(hand.some_dir(rng), &FILE_NAMES, rng)?, rng)
}

/// Deletes a file, a conflict copy or a directory.
fn delete(hand: &Hand<'_>, rng: &mut Rng) -> Option<String> {
    Some(hand.rm(&hand.some_entry(rng)?))
}

fn rename_file(hand: &Hand<'_>, rng: &mut Rng) -> Option<String> {
    let from = some_document(hand, rng)?;
    Some(hand.mv(&from, &some_name(hand.some_dir(rng), &FILE_NAMES, rng)?))
}

/// Renames a directory in place, or moves it into another one or to the top.
fn rename_dir(hand: &Hand<'_>, rng: &mut Rng) -> Option<String> {
    let from = hand.some_dir(rng)?;
    let parent = match rng.below(5) {
        0 => hand.some_dir(rng),
        1 => None,
        _ => from.ancestors().next(),
    };
    let to = some_name(parent, &DIR_NAMES, rng)?;
    Some(format!("mvdir {} {}", hand.word(&from), hand.word(&to)))
}

pub(super) fn some_document(hand: &Hand<'_>, rng: &mut Rng) -> Option<RelPath> {
    let mut files = hand.paths(|kind| matches!(kind, Kind::File(_)));
    files.retain(|path| !is_copy(path));
    rng.pick(&files).cloned()
}

/// Returns a path in a directory: one of the common names or, more often, a new one.
pub(super) fn some_name(dir: Option<RelPath>, common: &[&str], rng: &mut Rng) -> Option<RelPath> {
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
