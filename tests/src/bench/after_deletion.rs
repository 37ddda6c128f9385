//! Measures what a finished mass deletion adds to the cost of a save and of a restart.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

use super::contender::{Contender, sum};
use super::{Found, PATIENCE, Row, Scale, pair, pass, timed, timed_until_idle, tiny};
use crate::harness::{Random, wait_until};

const SAVES: u32 = 5;
const SAVE_BYTES: usize = 20_000;
/// Longer than the pause after which the mass-change guard evaluates a burst.
const BETWEEN_SAVES: Duration = Duration::from_secs(12);

pub(super) fn rows(found: Found<'_>, scale: Scale) -> Result<Vec<Row>> {
    let (mut contender, folders) = pair(found)?;
    let contender = &mut *contender;
    let random = &mut Random::new(4);
    save(contender, random)?;
    let mut rows = vec![tiny::moved_in(contender, &folders, scale)?];
    rows.extend(saves_and_restart(contender, random, "before")?);
    let dirs = (0..scale.tiny_dirs * 2 / 5).map(|number| format!("tiny/{number:03}"));
    timed_until_idle(contender, |contender| {
        for dir in dirs.clone() {
            fs::remove_dir_all(folders[0].join(dir)).context("Deleting tiny files")?;
        }
        wait_until("the deletion", PATIENCE, || {
            let left = dirs.clone().find(|dir| folders[1].join(dir).exists());
            Ok(left.map_or(Ok(()), Err))
        })?;
        contender.settle()
    })?;
    rows.extend(saves_and_restart(contender, random, "after")?);
    Ok(rows)
}

fn saves_and_restart(contender: &mut dyn Contender, random: &mut Random, when: &str) -> Result<[Row; 3]> {
    let name = contender.name();
    pass(BETWEEN_SAVES)?;
    let saves = timed(contender, |contender| {
        (0..SAVES).try_for_each(|_| save(contender, random).and_then(|()| pass(BETWEEN_SAVES)))
    })?;
    let mut restart = timed_until_idle(contender, |contender| contender.restart())?;
    // The processes are new.
    restart.cpu = sum(&contender.usages()?).cpu;
    let next = timed_until_idle(contender, |contender| save(contender, random))?;
    Ok([
        saves.row(name, &format!("{SAVES} saves {when}"), 0, SAVES as usize),
        restart.row(name, &format!("restart {when}"), 0, 0),
        next.row(name, &format!("next save {when}"), 0, 1),
    ])
}

/// Rewrites one file, and waits until the other device has it.
fn save(contender: &dyn Contender, random: &mut Random) -> Result<()> {
    let (folders, mut bytes) = (contender.folders(), vec![0; SAVE_BYTES]);
    random.fill(&mut bytes);
    fs::write(folders[0].join("note"), &bytes).context("Saving the note")?;
    wait_until("the note", PATIENCE, || {
        let is_current = fs::read(folders[1].join("note")).is_ok_and(|read| read == bytes);
        Ok(is_current.then_some(()).ok_or("it is not current".to_owned()))
    })
}
