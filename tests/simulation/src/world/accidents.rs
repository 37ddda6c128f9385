//! Accidents and their remedies in random schedules: emptied folders, copies, moves out of the folder, pauses and rewinds.

use p2p_sync_core::engine::Command;
use p2p_sync_core::rel_path::RelPath;

use super::World;
use super::ignoring::SECRET;
use super::intent::{DIR_NAMES, some_document, some_name};
use crate::actions::words::{escape, number, path};
use crate::actions::{Hand, is_copy};
use crate::disk::{Inode, Kind};
use crate::rng::Rng;

/// The suffix of the name under which a program writes a save.
const TEMPORARY: &str = ".new";

/// An entry and those below it, by the rest of their paths.
pub(super) type Subtree = Vec<(Vec<u8>, Inode)>;

fn subtree(hand: &Hand<'_>, top: &RelPath) -> Subtree {
    let paths = hand.paths(|_| true).into_iter();
    let inside = paths.filter(|path| path == top || (path.is_below(top) && !is_copy(path)));
    let entry = |path: RelPath| {
        Some((
            path.as_bytes()[top.as_bytes().len()..].to_vec(),
            hand.disk.lstat(&path)?,
        ))
    };
    inside.filter_map(entry).collect()
}

/// The generator.
impl World {
    pub(super) fn empty_at_once(&mut self, device: usize, _: &mut Rng) -> Result<(), String> {
        let mut tops = self.with_hand(device, |hand| hand.paths(|_| true));
        tops.retain(|path| path.parent().is_none());
        tops.iter()
            .try_for_each(|top| self.take_drawn(device, |hand| Some(hand.rm(top))))
    }

    /// Deletes the entry that `rm -r` would delete next.
    pub(super) fn delete_next(&mut self, device: usize, _: &mut Rng) -> Result<(), String> {
        self.take_drawn(device, |hand| Some(hand.rm(hand.paths(|_| true).last()?)))
    }

    pub(super) fn save_temporary(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.take_drawn(device, |hand| {
            // The temporary name of a secret would not be ignored.
            let document =
                some_document(hand, rng).filter(|it| !it.file_name().starts_with(SECRET.as_bytes()))?;
            let name = [document.as_bytes(), TEMPORARY.as_bytes()].concat();
            hand.draw_save(&RelPath::parse(name).ok()?, rng)
        })
    }

    pub(super) fn rename_temporary(&mut self, device: usize, _: &mut Rng) -> Result<(), String> {
        self.take_drawn(device, |hand| {
            hand.paths(|kind| matches!(kind, Kind::File(_)))
                .iter()
                .find_map(|from| {
                    let to = RelPath::parse(from.as_bytes().strip_suffix(TEMPORARY.as_bytes())?).ok()?;
                    Some(hand.mv(from, &to))
                })
        })
    }

    pub(super) fn copy_some_dir(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.take_drawn(device, |hand| {
            let from = hand.some_dir(rng)?;
            let to = some_name(from.parent(), &DIR_NAMES, rng)?;
            Some(format!("cp {} {}", hand.word(&from), hand.word(&to)))
        })
    }

    pub(super) fn move_some_out(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        self.take_drawn(device, |hand| {
            let path = hand.some_entry(rng).filter(|path| !is_copy(path))?;
            Some(format!("move-out {}", escape(path.as_bytes())))
        })
    }

    /// Moves back what was last moved out, to its old path or a new one.
    pub(super) fn move_some_in(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let old = self.outside.get(&device).map(|(path, _)| path.clone());
        self.take_drawn(device, |hand| {
            let to = if rng.percent(50) {
                old?
            } else {
                some_name(hand.some_dir(rng), &DIR_NAMES, rng)?
            };
            Some(format!("move-in {}", escape(to.as_bytes())))
        })
    }

    pub(super) fn rewind_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let ago = rng.below(self.time_ms);
        self.take_drawn(device, |hand| {
            let top = hand.some_dir(rng).filter(|_| rng.percent(50));
            Some(format!(
                "rewind {} {ago}",
                top.map_or(".".to_owned(), |top| escape(top.as_bytes()))
            ))
        })
    }

    pub(super) fn undo_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let author = if rng.percent(50) {
            device
        } else {
            rng.index(self.devices.len())
        };
        self.take(device, format!("undo {author} {}", rng.below(self.time_ms / 2)))
    }
}

/// The steps.
impl World {
    pub(super) fn accident_step(&mut self, device: usize, words: &[&str]) -> Result<(), String> {
        // The checks of private files follow them by their bytes, and could not tell them from their copies.
        let may_copy = !self.patterns.contains_key(&device);
        match *words {
            ["cp", from, to] => {
                let Some(paths) = self
                    .with_hand(device, |hand| hand.resolve(&[from, to]))?
                    .filter(|_| may_copy)
                else {
                    return Ok(());
                };
                let from = path(&paths[0])?;
                let entries = self.with_hand(device, |hand| subtree(hand, &from));
                self.unpack(device, &path(&paths[1])?, entries, false);
            }
            ["move-out", at] => {
                let top = path(at)?;
                let entries = self.with_hand(device, |hand| subtree(hand, &top));
                self.outside.extend(may_copy.then_some((device, (top, entries))));
                self.change_by_hand(device, &["rm", at])?;
            }
            ["move-in", to] => {
                let entries = self.outside.remove(&device).map(|(_, entries)| entries);
                self.unpack(device, &path(to)?, entries.unwrap_or_default(), true);
            }
            [verb @ ("pause" | "resume")] => self.set_paused(device, verb == "pause")?,
            ["rewind", top, ago] => {
                let top = (top != ".").then(|| path(top)).transpose()?;
                self.rewind_now(device, top, None, number(ago)?);
            }
            ["undo", author, ago] => self.rewind_now(device, None, Some(number(author)?), number(ago)?),
            _ => return Err(format!("Unknown step {words:?}")),
        }
        Ok(())
    }

    fn unpack(&mut self, device: usize, top: &RelPath, entries: Subtree, keeps_dates: bool) {
        if let Some(action) = self.with_hand(device, |hand| hand.unpack(top, entries, keeps_dates)) {
            self.acted(device, &action);
        }
    }

    pub(super) fn set_paused(&mut self, device: usize, paused: bool) -> Result<(), String> {
        self.trace.line(format_args!(
            "{:>8} {device} user: paused = {paused}",
            self.time_ms
        ));
        self.last_activity_ms = self.time_ms;
        self.command(device, Command::SetPaused { paused }).map(drop)
    }
}
