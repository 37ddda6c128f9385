//! Runs the full-scale scenario and prints the duration of each step.

use std::process::ExitCode;

use clap::Parser;
use p2p_sync_tests::main_job::{self, Options};

fn main() -> ExitCode {
    match main_job::run(&Options::parse(), &mut |line| println!("{line}")) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("main_job: {error:#}");
            ExitCode::FAILURE
        }
    }
}
