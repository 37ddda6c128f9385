//! Limits the rate of the loopback interface, for all programs alike.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// A limit that lasts until it is dropped. Both directions share it.
pub(super) struct Shaped;

impl Shaped {
    /// `rate` is in the notation of `tc`.
    pub(super) fn to(rate: &str) -> Result<Self> {
        let table = fs::read_to_string("/proc/self/net/dev").context("Listing the interfaces")?;
        let mut names = table
            .lines()
            .filter_map(|line| Some(line.split_once(':')?.0.trim()));
        ensure!(
            names.all(|name| name == "lo"),
            "Limiting loopback would slow down other programs; run the benchmark in `unshare -n`"
        );
        // The burst must hold one packet of loopback's 64 KiB.
        tc(&[
            "add", "dev", "lo", "root", "tbf", "rate", rate, "burst", "80kb", "latency", "200ms",
        ])?;
        Ok(Self)
    }
}

impl Drop for Shaped {
    fn drop(&mut self) {
        // If this fails, so does the next attempt to set a limit.
        let _ = tc(&["del", "dev", "lo", "root"]);
    }
}

fn tc(args: &[&str]) -> Result<()> {
    let status = Command::new("tc").arg("qdisc").args(args).status();
    let status = status.context("Running tc; is iproute2 installed?")?;
    ensure!(status.success(), "tc ended with {status}");
    Ok(())
}
