//! A short run of random user actions and daemon kills; `soak` runs longer ones.

use std::path::PathBuf;

use anyhow::Result;
use p2p_sync_tests::soak::{Options, run};

fn options(seed: u64, devices: u64, kills: u64) -> Options {
    Options {
        seed,
        seeds: 1,
        devices,
        rounds: 1,
        kills,
        quiet: 1,
        editor_race: None,
        turns: None,
        races: None,
        automatic_locks: false,
        bin_dir: None,
        clocks: None,
        work_dir: None::<PathBuf>,
    }
}

#[test]
fn two_users_lose_nothing_while_their_daemons_are_killed() -> Result<()> {
    run(&options(11, 2, 4), &mut |_| {})
}

#[test]
#[ignore = "long: .ci/run includes it"]
fn two_other_users_lose_nothing_while_their_daemons_are_killed() -> Result<()> {
    run(&options(12, 2, 4), &mut |_| {})
}

#[test]
#[ignore = "long: .ci/run includes it"]
fn three_users_lose_nothing_while_their_daemons_are_killed() -> Result<()> {
    run(&options(13, 3, 4), &mut |_| {})
}

#[test]
#[ignore = "long: .ci/run includes it"]
fn three_take_turns_under_locks_while_their_daemons_are_killed() -> Result<()> {
    let turns = Options {
        turns: Some(30),
        ..options(15, 3, 0)
    };
    run(&turns, &mut |_| {})
}

#[test]
fn of_two_who_ask_for_a_lock_at_a_time_one_has_it_and_the_other_is_told_who() -> Result<()> {
    let races = Options {
        races: Some(20),
        ..options(16, 2, 0)
    };
    run(&races, &mut |_| {})
}

#[test]
#[ignore = "long: .ci/run includes it"]
fn two_users_whose_files_are_locked_while_they_change_them_lose_nothing() -> Result<()> {
    let locked = Options {
        automatic_locks: true,
        ..options(17, 2, 2)
    };
    run(&locked, &mut |_| {})
}

#[test]
#[ignore = "long: .ci/run includes it"]
fn two_editors_of_one_file_lose_no_save() -> Result<()> {
    let race = Options {
        editor_race: Some(4),
        ..options(14, 2, 0)
    };
    run(&race, &mut |_| {})
}
