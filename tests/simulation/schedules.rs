//! Checks stored plans and a fixed set of random schedules against the invariants. Each test reports all its failures.
//!
//! Plans are stored as concrete steps, because a change in the generator changes the run that a seed
//! produces. Those in `kept/` must pass. Those in `open/` are known failures, which `.ci/search` replays.

use std::fs;
use std::path::PathBuf;

use p2p_sync_sim::plan::{Draw, Plan};
use p2p_sync_sim::trace::Sink;
use p2p_sync_sim::world::World;
use p2p_sync_sim::{failure, invariants};

/// The number of seeds of each kind, which take seconds. `.ci/search` runs fresh ones.
const SEEDS: u64 = 50;
/// One seed in this many runs again, from the seed and from its concrete plan, and must give the same result.
const TWICE_EVERY: u64 = 25;
/// Starts a line of an open plan that names a seed with the same fault, as in `# seed: --intent 17`.
const SEED_LINE: &str = "# seed:";

/// Returns the path and text of each plan in a directory of this package.
fn plans(dir: &str) -> Vec<(PathBuf, String)> {
    let entries = fs::read_dir(dir).expect("a directory of plans");
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.retain(|path| !path.ends_with("README.md"));
    paths.sort();
    let read = |path: PathBuf| (path.clone(), fs::read_to_string(path).expect("a text file"));
    paths.into_iter().map(read).collect()
}

fn replay(text: &str) -> Result<(), String> {
    failure::catch(|| invariants::run(text.parse()?, Sink::Drop).map(drop))
}

/// Returns whether an open plan names this seed, and still breaks the same invariant.
fn explains(open: &str, seed: &str, reason: &str) -> bool {
    let mut listed = open.lines().filter_map(|line| line.strip_prefix(SEED_LINE));
    listed.any(|listed| listed.split_whitespace().eq(seed.split_whitespace()))
        && replay(open).is_err_and(|known| failure::invariant(&known) == failure::invariant(reason))
}

fn run_seed(plan: Plan, twice: bool) -> Result<World, String> {
    if !twice {
        return invariants::run(plan, Sink::Drop);
    }
    let world = invariants::run(plan.clone(), Sink::Hash)?;
    if invariants::run(plan, Sink::Hash)?.trace().hash() != world.trace().hash() {
        return Err("repeat: the second run differs from the first".to_owned());
    }
    let text = world.concrete_plan().to_string();
    let replayed = invariants::run(text.parse()?, Sink::Drop)?;
    let trees = |world: &World| Vec::from_iter(world.devices.iter().map(|device| device.disk.tree()));
    if replayed.concrete_plan().to_string() != text || trees(&replayed) != trees(&world) {
        return Err("repeat: the concrete plan runs differently from its seed".to_owned());
    }
    Ok(world)
}

/// Runs the seeds of the kind that `flags` selects in `simulate`, and passes each correct run to `inspect`.
pub(crate) fn check_seeds(flags: &str, draw: impl Fn(u64) -> Plan, mut inspect: impl FnMut(&World)) {
    let (open, mut failures) = (plans("open"), Vec::new());
    for seed in 0..SEEDS {
        let name = format!("{flags} {seed}");
        match failure::catch(|| run_seed(draw(seed), seed.is_multiple_of(TWICE_EVERY))) {
            Ok(world) => inspect(&world),
            Err(reason) if open.iter().any(|(_, plan)| explains(plan, &name, &reason)) => {}
            Err(reason) => failures.push(format!("simulate {flags} --shrink {seed}\n  {reason}")),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn check_kind(flags: &str) {
    let draw = Draw {
        restores: flags.contains("--restores"),
        roles: flags.contains("--roles"),
        twins: flags.contains("--twins"),
        locks: flags.contains("--locks"),
        disks: flags.contains("--disks"),
        vault: flags.contains("--vault"),
        shared: flags.contains("--shared"),
    };
    check_seeds(flags, |seed| draw.plan(seed), |_| {});
}

#[test]
fn kept_plans_hold_all_invariants() {
    let (kept, mut failures) = (plans("kept"), Vec::new());
    assert!(!kept.is_empty());
    for (path, text) in kept {
        if let Err(reason) = replay(&text) {
            let path = path.display();
            failures.push(format!(
                "simulate --plan tests/simulation/{path} --trace\n  {reason}"
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn open_plans_parse_and_state_their_symptom_and_cause() {
    for (path, text) in plans("open") {
        assert!(path.extension().is_some_and(|it| it == "plan"), "{path:?}");
        assert!(text.starts_with("# ") && !text.starts_with(SEED_LINE), "{path:?}");
        assert!(text.lines().any(|line| line.starts_with("# Cause: ")), "{path:?}");
        assert_eq!(text.parse::<Plan>().err(), None, "{path:?}");
    }
}

#[test]
fn an_open_plan_explains_only_its_own_seeds_and_only_while_it_fails_alike() {
    let passing = format!("# seed: --intent 17\n{}", Plan::quiet(2));
    let failing = format!("{passing}nonsense");
    let reason = replay(&failing).unwrap_err();
    assert!(explains(&failing, "--intent 17", &reason));
    assert!(!explains(&failing, "--intent 1", &reason));
    assert!(!explains(&failing, " 17", &reason));
    assert!(!explains(&failing, "--intent 17", "equal trees: a"));
    assert!(!explains(&passing, "--intent 17", &reason));
}

#[test]
fn seeds_hold_all_invariants() {
    check_kind("");
}

#[test]
fn seeds_with_restored_databases_hold_all_invariants() {
    check_kind("--restores");
}

#[test]
fn seeds_with_twins_hold_all_invariants() {
    check_kind("--twins");
}

#[test]
fn seeds_with_roles_hold_all_invariants() {
    check_kind("--roles");
}

#[test]
fn seeds_with_locks_on_all_kinds_of_disks_hold_all_invariants() {
    check_kind("--disks --locks");
}

#[test]
fn seeds_with_a_vault_instead_of_connections_hold_all_invariants() {
    check_kind("--vault");
}

#[test]
fn seeds_with_file_servers_and_locks_hold_all_invariants() {
    check_kind("--shared --locks");
}

#[test]
fn seeds_with_a_vault_roles_and_restored_databases_hold_all_invariants() {
    check_kind("--vault --roles --restores");
}
