//! Lists the engine's inputs that no random schedule produces, so that a search cannot be taken for evidence about them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Write};
use std::fs;
use std::rc::Rc;

use p2p_sync_core::engine::{Command, Input};
use p2p_sync_sim::failure;
use p2p_sync_sim::plan::{Draw, Plan};
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::{Moment, Observer, World};

/// Only scripted scenarios and tests with real daemons can cover these. Prefer generating a new input to listing it.
/// Longer searches do produce `FolderCommand::DecideHeld` and `Input::MergeCancelled`, and `Fact::OwnLog` precedes the observers.
const NEVER_PRODUCED: &str = "
    Command::AutomateVoters Command::Leave Command::Pair Command::Purge Command::RenewRecovery Command::ResetLedger
    Command::ResolveJoin Command::RestoreChanges Command::RestoreDeletions Command::ReviewPurges Command::Why
    Fact::Abandoned Fact::FolderLost Fact::GitTracked Fact::KeptBack Fact::KeptByMembers Fact::KeyLost
    Fact::NoPeersForRebuild Fact::OwnLog Fact::Reconfigured Fact::StoreLost Fact::TicketRefused Fact::UtcOffset
    FolderCommand::AcceptDamage FolderCommand::DecideHeld FolderCommand::Flush FolderCommand::Override
    FolderCommand::PauseUntil FolderCommand::Withdraw
    Input::Compare Input::DropMovedPatterns Input::FormerExclusions Input::HasRoom Input::MergeCancelled Input::MovedOut
    Input::Parts Input::Purged Input::ScanFailed Input::Summary Input::VaultErased Input::WaivePattern
";

/// The number of seeds of each kind.
const SEEDS: u64 = 40;
const ENGINE: &str = "../../crates/core/src/engine";

/// Returns the variants of the input types as `Type::Variant`, except those that only wrap another input type.
fn declared() -> BTreeSet<String> {
    let mut variants = BTreeSet::new();
    for file in ["input", "command", "folder_command"] {
        let text = fs::read_to_string(format!("{ENGINE}/io/{file}.rs")).expect("the source");
        for rest in text.split("\npub enum ").skip(1) {
            let (name, body) = (words(rest)[0], rest.split("\n}").next().unwrap_or(rest));
            let lines = body.lines().filter_map(|line| line.strip_prefix("    "));
            let lines = lines.filter(|line| line.starts_with(char::is_uppercase));
            if ["Input", "Fact", "Command", "FolderCommand"].contains(&name) {
                variants.extend(lines.map(|line| format!("{name}::{}", words(line)[0])));
            }
        }
    }
    variants.retain(|name| !["Input::Command", "Input::Fact", "Command::Folder"].contains(&name.as_str()));
    variants
}

fn words(text: &str) -> Vec<&str> {
    let words = text.split(|c: char| !c.is_alphanumeric());
    words.filter(|word| !word.is_empty()).take(2).collect()
}

/// The start of a `Debug` form, the whole of which would take longer to format than to handle.
struct Start(String);

impl Write for Start {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.push_str(text);
        if self.0.len() < 40 {
            Ok(())
        } else {
            Err(fmt::Error)
        }
    }
}

struct Recorder(Rc<RefCell<BTreeSet<String>>>);

impl Observer for Recorder {
    fn see(&mut self, _: &Moment<'_>) -> Result<(), String> {
        Ok(())
    }

    fn see_input(&mut self, input: &Input) {
        let (outer, value): (&str, &dyn Debug) = match input {
            Input::Command {
                command: Command::Folder(command),
                ..
            } => ("FolderCommand", command),
            Input::Command { command, .. } => ("Command", command),
            Input::Fact(fact) => ("Fact", fact),
            input => ("Input", input),
        };
        let mut start = Start(String::new());
        let _cut = write!(start, "{value:?}");
        self.0
            .borrow_mut()
            .insert(format!("{outer}::{}", words(&start.0)[0]));
    }
}

#[test]
fn the_inputs_that_no_random_schedule_produces_are_listed() {
    let seen = Rc::new(RefCell::new(BTreeSet::new()));
    let kinds = [
        Draw {
            restores: true,
            twins: true,
            ..Draw::default()
        },
        Draw {
            roles: true,
            locks: true,
            disks: true,
            ..Draw::default()
        },
        Draw {
            locks: true,
            shared: true,
            ..Draw::default()
        },
        Draw {
            vault: true,
            ..Draw::default()
        },
    ];
    for seed in 0..SEEDS {
        for plan in kinds
            .iter()
            .map(|draw| draw.plan(seed))
            .chain([Plan::partial(seed)])
        {
            let mut world = World::with_plan(plan, Sink::Drop, vec![Box::new(Recorder(seen.clone()))]);
            // Other tests judge the outcome.
            let _outcome = failure::catch(|| world.run());
        }
    }
    let (declared, seen) = (declared(), seen.borrow());
    let never: Vec<&str> = declared.difference(&seen).map(String::as_str).collect();
    assert_eq!(never, Vec::from_iter(NEVER_PRODUCED.split_whitespace()));
}
