//! Two devices race for one lock: one gets it, and the other's error names the holder and the next command.

use std::sync::Barrier;
use std::thread;

use anyhow::{Result, anyhow, ensure};

use crate::harness::{Ctl, Device, Group, settle_within};
use crate::soak::turns::PATIENCE;

const PATH: &str = "raced";
const NOTE: &str = "first come";

/// Lets the first two devices race so many times.
pub(super) fn race(group: &Group, count: u64, say: &mut dyn FnMut(&str)) -> Result<()> {
    group[0].write(PATH, "")?;
    settle_within(&group.devices.iter().collect::<Vec<_>>(), PATIENCE)?;
    let (one, other) = (&group[0], &group[1]);
    let mut won = [0, 0];
    for number in 0..count {
        let start = Barrier::new(2);
        let ask = |device: &Device| {
            start.wait();
            device.ctl(["lock", PATH, "--note", NOTE])
        };
        let both = thread::scope(|scope| {
            let theirs = scope.spawn(|| ask(other));
            let ours = ask(one)?;
            let theirs = theirs.join().map_err(|_| anyhow!("A user's thread panicked"))??;
            Ok::<_, anyhow::Error>([ours, theirs])
        })?;
        let winner = usize::from(both[0].code != Some(0));
        let [holder, loser] = if winner == 0 { [one, other] } else { [other, one] };
        ensure!(
            both[winner].code == Some(0),
            "Race {number}: nobody has it: {both:?}"
        );
        is_told(&both[1 - winner], holder)
            .map_err(|error| error.context(format!("Race {number}, {}", loser.name)))?;
        holder.ctl_ok(["unlock", PATH])?;
        won[winner] += 1;
    }
    say(&format!(
        "{count} races: {} had it {} times, {} {}",
        one.name, won[0], other.name, won[1]
    ));
    Ok(())
}

fn is_told(answer: &Ctl, holder: &Device) -> Result<()> {
    ensure!(answer.code == Some(1), "It has it, too: {answer:?}");
    for part in [
        "is locked by",
        &holder.name,
        "since 20",
        NOTE,
        "syncctl lock --wait",
    ] {
        ensure!(
            answer.stderr.contains(part),
            "{part:?} is not in: {}",
            answer.stderr
        );
    }
    Ok(())
}
