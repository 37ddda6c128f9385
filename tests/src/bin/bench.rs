//! Measures p2p-sync on this machine, beside Syncthing and rsync where they are installed.

use std::process::ExitCode;

use anyhow::Context;
use clap::Parser;
use p2p_sync_tests::bench::{self, Options};

fn main() -> ExitCode {
    let options = Options::parse();
    let run = bench::run(&options).and_then(|report| {
        if let Some(path) = &options.svg {
            std::fs::write(path, report.to_svg()).with_context(|| format!("Writing {}", path.display()))?;
        }
        Ok(report)
    });
    match run {
        Ok(report) => {
            print!(
                "{}",
                if options.json {
                    report.to_json()
                } else {
                    report.to_table()
                }
            );
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}
