//! Finds the commit for `--version`: `P2P_SYNC_COMMIT`, or in a release build the checkout's. Other builds do not ask git,
//! because every commit would rebuild the programs and their tests.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=P2P_SYNC_COMMIT");
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let commit = env::var("P2P_SYNC_COMMIT")
        .ok()
        .or_else(|| is_release.then(checked_out)?);
    let suffix = commit
        .filter(|commit| !commit.is_empty())
        .map(|commit| format!(" ({commit})"));
    println!("cargo::rustc-env=COMMIT_SUFFIX={}", suffix.unwrap_or_default());
}

fn checked_out() -> Option<String> {
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = rev_parse(&["--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["--short=8", "HEAD"])
}

fn rev_parse(args: &[&str]) -> Option<String> {
    // A source archive may be unpacked inside an unrelated repository.
    let output = Command::new("git")
        .args(["--git-dir=../../.git", "rev-parse"])
        .args(args)
        .output()
        .ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
