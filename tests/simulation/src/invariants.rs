//! The invariants checked in every run, one per file. The numbers differ from the I-numbers in docs/internals/invariants.md.
//!
//! | property | file |
//! |---|---|
//! | 1 equal sets of events give equal states and members | `equal_states` |
//! | 2 receiving an event again changes nothing | `idempotent` |
//! | 5 logs and clocks only go forward | `forward` |
//! | 6 nothing is sent before it is durable | `durable_first` |
//! | 9 connected devices reach equal heads | `equal_heads` |
//! | 15 a fenced write never wins, 26 and 27 locks exclude each other and their tokens rise, 29 voters' durable locks are in the ledger | `locks` |
//! | 14 no published content vanishes | `nothing_vanishes` |
//! | 16 names of copies are injective and equal | `copy_names` |
//! | 17 an edit survives a concurrent deletion | `edits_survive` |
//! | 18 the folder matches the ledger on all devices | `equal_trees` |
//! | 19 an idle group is silent | `silence` |
//! | every invited device joins, and every request is answered | `answered` |
//! | 30 an install never causes an event or a lock | `not_blamed` |
//! | the stored ledger passes verification | `sound_ledger` |
//! | strangers learn nothing | `strangers` |
//! | unobserved mass deletions need confirmation | `guarded` |
//! | no user data is lost | `users_bytes` |
//! | a user's last save is the file, a conflict copy, or was knowingly replaced | `intent` |
//! | concurrent work follows a renamed directory | `no_stragglers` |
//! | restarting a group that is in sync changes no folder | `restart` |

mod answered;
mod copy_names;
mod durable_first;
mod edits_survive;
mod equal_heads;
mod equal_states;
mod equal_trees;
mod forward;
mod guarded;
mod idempotent;
pub mod intent;
mod locks;
mod no_stragglers;
mod not_blamed;
mod nothing_vanishes;
mod restart;
mod silence;
mod sound_ledger;
mod strangers;
mod users_bytes;

use crate::failure;
use crate::oracle::Oracle;
use crate::plan::Plan;
use crate::trace::Sink;
use crate::world::{Observer, World};

type Check = fn(&World) -> Result<(), String>;
type CheckByRules = fn(&World, &Oracle) -> Result<(), String>;

/// Checks of a group at rest, with their names.
const AT_REST: [(&str, Check); 7] = [
    ("own saves", World::check_own_saves),
    ("answered", answered::check),
    ("equal heads", equal_heads::check),
    ("forward", forward::check),
    ("no stragglers", no_stragglers::check),
    ("strangers", strangers::check),
    ("sound ledger", sound_ledger::check),
];

/// Checks that it is as the rules say.
const BY_RULES: [(&str, CheckByRules); 8] = [
    ("intent", intent::check),
    ("users' bytes", users_bytes::check),
    ("equal states", equal_states::check),
    ("copy names", copy_names::check),
    ("nothing vanishes", nothing_vanishes::check),
    ("edits survive", edits_survive::check),
    ("equal trees", equal_trees::check),
    ("locks", locks::check),
];

/// Returns the checks that run after each step.
pub fn observers() -> Vec<Box<dyn Observer>> {
    vec![
        Box::new(durable_first::DurableFirst),
        Box::new(guarded::Guarded),
        Box::new(not_blamed::NotBlamed::default()),
    ]
}

/// Runs a plan and checks everything.
///
/// # Errors
/// The first property that does not hold, in words that begin with its name.
pub fn run(plan: Plan, sink: Sink) -> Result<World, String> {
    let mut world = World::with_plan(plan, sink, observers());
    check(&mut world)?;
    Ok(world)
}

/// Runs a plan, and returns it with concrete steps, up to its first failure.
#[must_use]
pub fn make_concrete(plan: Plan) -> Plan {
    let mut world = World::with_plan(plan, Sink::Drop, observers());
    let _outcome = failure::catch(|| world.run());
    world.concrete_plan()
}

fn check(world: &mut World) -> Result<(), String> {
    world.run()?;
    for (name, check) in AT_REST {
        check(world).map_err(|reason| format!("{name}: {reason}"))?;
    }
    let oracle =
        Oracle::read(world.devices[0].store.durable()).map_err(|reason| format!("rules: {reason}"))?;
    for (name, check) in BY_RULES {
        check(world, &oracle).map_err(|reason| format!("{name}: {reason}"))?;
    }
    silence::check(world).map_err(|reason| format!("silence: {reason}"))?;
    idempotent::check(world).map_err(|reason| format!("idempotent: {reason}"))?;
    restart::check(world).map_err(|reason| format!("restart: {reason}"))?;
    Ok(())
}
