//! Measures what a group costs: one edit, idling, and a join after many saves.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

use super::contender::{Contender, sum};
use super::{Found, PATIENCE, Row, Scale, Timed, bring, pass, timed};
use crate::harness::{Random, wait_until};

/// An edit is measured until its automatic lock has ended, which is a further event.
const EDIT: Duration = Duration::from_secs(50);
/// The time that the programs get to become idle.
const CALMING: Duration = Duration::from_secs(90);

/// Measures the forming of a fully connected group, one 1 KiB edit in it, and then the idle group.
pub(super) fn edit_and_idle(contender: &mut dyn Contender, size: usize, scale: Scale) -> Result<Vec<Row>> {
    let (name, is_continuous) = (contender.name(), contender.is_continuous());
    let formed = timed(contender, |contender| {
        (1..size).try_for_each(|_| contender.join())?;
        contender.settle()
    })?;
    save(contender, 1)?;
    // rsync compares times by the second.
    pass(if is_continuous {
        CALMING
    } else {
        Duration::from_secs(1)
    })?;
    let edit = timed(contender, |contender| {
        save(contender, 2)?;
        if is_continuous { pass(EDIT) } else { Ok(()) }
    })?;
    let edit = edit.row(name, &format!("edit, {size} devices"), 1024, 1);
    if !is_continuous {
        return Ok(vec![edit]);
    }
    let formed = formed.row(name, &format!("form, {size} devices"), 0, 0);
    Ok(vec![formed, edit, idle(contender, scale)?])
}

/// Saves 1 KiB, and waits until all devices have it. The author is the device that joined last, unless only the first can send.
fn save(contender: &mut dyn Contender, seed: u64) -> Result<()> {
    let mut bytes = vec![0; 1024];
    Random::new(seed).fill(&mut bytes);
    let notes: Vec<_> = contender.folders().iter().map(|dir| dir.join("note")).collect();
    let author = if contender.is_continuous() {
        notes.len() - 1
    } else {
        0
    };
    fs::write(&notes[author], &bytes).context("Saving the note")?;
    contender.push()?;
    wait_until("the note", PATIENCE, || {
        let lacking = (notes.iter()).find(|note| !fs::read(note).is_ok_and(|read| read == bytes));
        Ok(lacking.map_or(Ok(()), |note| Err(format!("{} is not current", note.display()))))
    })
}

/// Measures a device alone, and then a pair.
pub(super) fn idle_small(found: Found<'_>, scale: Scale) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for size in [1, 2] {
        let mut contender = found(size)?;
        if contender.is_continuous() {
            (1..size).try_for_each(|_| contender.join())?;
            contender.settle()?;
            pass(CALMING)?;
            rows.push(idle(&mut *contender, scale)?);
        }
    }
    Ok(rows)
}

/// Measures idle devices. Each byte on loopback counts for its sender and for its receiver.
fn idle(contender: &mut dyn Contender, scale: Scale) -> Result<Row> {
    let before = contender.usages()?;
    let timed = timed(contender, |_| pass(scale.idle))?;
    let wakeups = sum(&contender.usages()?)
        .wakeups
        .saturating_sub(sum(&before).wakeups);
    let device_seconds = timed.wall.as_secs_f64() * before.len() as f64;
    let mebibytes = 2.0 * timed.traffic_bytes as f64 / f64::from(1 << 20);
    let work = match before.len() {
        1 => "idle, alone".to_owned(),
        size => format!("idle, {size} devices"),
    };
    let mut row = timed.row(contender.name(), &work, 0, 0);
    row.figures = vec![
        ("mib_per_hour_each", mebibytes * 3600.0 / device_seconds),
        ("wakeups_per_s_each", wakeups as f64 / device_seconds),
    ];
    Ok(row)
}

/// Measures the device that joins after `saves` saves of one file, from its start until it is in sync.
pub(super) fn join_after(contender: &mut dyn Contender, saves: usize) -> Result<Row> {
    for number in 1..=saves {
        contender.record("note", &format!("save {number}"))?;
    }
    let timed = Timed::of(
        contender,
        |contender| Ok(sum(&contender.usages()?[1..])),
        |contender| {
            contender.join()?;
            let note = contender.folders()[1].join("note");
            bring(contender, "the note", [note], PATIENCE)?;
            contender.settle()
        },
    )?;
    Ok(timed.row(contender.name(), &format!("join, {saves} saves"), 0, 1))
}
