//! Kills daemons while users work, and checks that nothing is lost.

use std::process::ExitCode;

use clap::Parser;
use p2p_sync_tests::soak::{self, Options};

fn main() -> ExitCode {
    match soak::run(&Options::parse(), &mut |line| println!("{line}")) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("soak: {error:#}");
            ExitCode::FAILURE
        }
    }
}
