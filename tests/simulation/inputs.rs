//! Lists the engine's inputs that no random schedule produces, so that a search cannot be taken for evidence about them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Write};
use std::fs;
use std::path::PathBuf;
use std::rc::Rc;

use p2p_sync_core::engine::{EngineInput, Input};
use p2p_sync_sim::failure;
use p2p_sync_sim::plan::{Draw, Plan};
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::{Moment, Observer, World};

/// Only scripted scenarios and tests with real daemons can cover these. Prefer generating a new input to listing it.
/// Like the daemon, the simulator sends `ScrubInput::Changes` in place of `Input::LocalChanges`. Longer searches do
/// produce `FolderInput::DecideHeld` and `MergeInput::Cancel`.
const NEVER_PRODUCED: &str = "
    Command::Leave Command::Pair Command::ResolveJoin Command::Why
    CopiesInput::Cancel CopiesInput::CheckSaves CopiesInput::CheckWithdrawn CopiesInput::Compare
    EngineInput::Reconfigure EngineInput::Summary EngineInput::UtcOffset
    FolderInput::DecideHeld FolderInput::FetchFirst FolderInput::Override FolderInput::PauseUntil
    FolderInput::ReplyWhenDurable FolderInput::Withdraw
    Input::LocalChanges Input::Parts Input::ScanFailed
    MassInput::MovedOut MassInput::Restore MassInput::RestoreDeletions MassInput::Tracked
    MemberInput::AutomateVoters MemberInput::CancelLeave MemberInput::Refused MemberInput::RenewRecovery MemberInput::ResetLedger
    MergeInput::Cancel
    PurgeInput::Finish PurgeInput::Order PurgeInput::Review
    ScrubInput::Accept ScrubInput::Cancel
    SelectionInput::DropMovedPatterns SelectionInput::Migrate SelectionInput::OptIn SelectionInput::Waive
    VaultInput::Erased VaultInput::Erasure
";

/// The number of seeds of each kind.
const SEEDS: u64 = 40;
const ENGINE: &str = "../../crates/core/src/engine";

/// Returns the variants of the input types as `Type::Variant`, except those that only wrap another input type.
fn declared() -> BTreeSet<String> {
    let api = fs::read_dir(format!("{ENGINE}/api")).expect("the sources");
    let others = ["io.rs", "io/command.rs"].map(|file| PathBuf::from(ENGINE).join(file));
    let mut variants = BTreeMap::new();
    for path in api.map(|entry| entry.expect("an entry").path()).chain(others) {
        // A directory has no inputs.
        let text = fs::read_to_string(path).unwrap_or_default();
        for rest in text.split("\npub enum ").skip(1) {
            let (name, body) = (words(rest)[0], rest.split("\n}").next().unwrap_or(rest));
            let lines = body.lines().filter_map(|line| line.strip_prefix("    "));
            let lines = lines.filter(|line| line.starts_with(char::is_uppercase));
            if name.ends_with("Input") || name == "Command" {
                variants.extend(lines.map(|line| (format!("{name}::{}", words(line)[0]), line.to_owned())));
            }
        }
    }
    variants.retain(|name, line| !line.contains("Input") && name != "Input::Command");
    variants.into_keys().collect()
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

    fn see_input(&mut self, input: &EngineInput<'_>) {
        let (outer, value): (&str, &dyn Debug) = match input {
            EngineInput::Basic(Input::Command { command, .. }) => ("Command", command),
            EngineInput::Basic(input) => ("Input", input),
            input => ("EngineInput", input),
        };
        let mut start = Start(String::new());
        let _cut = write!(start, "{value:?}");
        let (words, mut seen) = (words(&start.0), self.0.borrow_mut());
        seen.insert(format!("{outer}::{}", words[0]));
        // A feature's variant is named like the type that it wraps.
        seen.extend(words.get(1).map(|inner| format!("{}Input::{inner}", words[0])));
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
            .chain([Plan::intent(seed)])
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
