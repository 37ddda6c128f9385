//! Checks that only the Linux back end of `crates/platform` names system-specific interfaces. Tests are exempt.

use std::path::Path;

use anyhow::Result;

use crate::source::{self, none};

const BACK_END: &str = "crates/platform/src/linux";

/// Crates, modules, paths and socket options that not every system has.
const SPECIFIC: [&str; 20] = [
    "rustix",
    "libc",
    "nix::",
    "os::unix",
    "os::linux",
    "os::fd",
    "\"/proc",
    "\"/sys",
    "\"/dev",
    "inotify::",
    "INotify",
    "listenfd",
    "tcp_user_timeout",
    "tcp_notsent_lowat",
    "target_os",
    "UnixStream",
    "UnixListener",
    "signal::unix",
    "sd_notify",
    "fuser::",
];

/// What remains outside the back end, by path prefix; `docs/internals/platform.md` gives the reasons.
const EXCEPTIONS: &[(&str, &[&str])] = &[
    ("crates/platform/src/lib.rs", &["target_os"]),
    ("daemon/src/control/server", &["UnixStream", "UnixListener"]),
    ("cli/src/client.rs", &["UnixStream"]),
    ("daemon/src/program/signals.rs", &["signal::unix"]),
    ("crates/support/src/systemd.rs", &["sd_notify"]),
    ("cli/src/commands/mount.rs", &["signal::unix"]),
    ("crates/mount", &["fuser::"]),
];

/// Returns each use of a specific interface as path, line and term.
fn uses() -> Result<Vec<(String, usize, &'static str)>> {
    let is_test = |path: &Path| path.iter().any(|part| part == "tests" || part == "tests.rs");
    let mut found = Vec::new();
    for dir in ["cli/src", "crates", "daemon/src", "proto/src"] {
        for path in source::rust_files(dir)? {
            let name = path.display().to_string();
            if is_test(&path) || name.starts_with(BACK_END) {
                continue;
            }
            for (number, line) in source::without_tests(&source::read(&path)?) {
                let terms = SPECIFIC
                    .into_iter()
                    .filter(|term| names(source::code(line), term));
                found.extend(terms.map(|term| (name.clone(), number, term)));
            }
        }
    }
    Ok(found)
}

/// Returns whether the code contains a term at the start of a word.
fn names(code: &str, term: &str) -> bool {
    let mut starts = code.match_indices(term).map(|(at, _)| at);
    starts.any(|at| !code[..at].ends_with(char::is_alphanumeric))
}

#[test]
fn only_the_back_end_names_system_specific_interfaces() -> Result<()> {
    let mut findings = Vec::new();
    for (path, number, term) in uses()? {
        let allows = |(prefix, terms): &(&str, &[&str])| path.starts_with(prefix) && terms.contains(&term);
        if !EXCEPTIONS.iter().any(allows) {
            findings.push(format!("{path}:{number}: {term}"));
        }
    }
    none("Move this to crates/platform", &findings)
}

#[test]
fn every_exception_is_needed() -> Result<()> {
    let uses = uses()?;
    let mut findings = Vec::new();
    for (prefix, terms) in EXCEPTIONS {
        let is_used = |term: &str| {
            uses.iter()
                .any(|(path, _, used)| path.starts_with(prefix) && *used == term)
        };
        let unused = terms.iter().filter(|term| !is_used(term));
        findings.extend(unused.map(|term| format!("{prefix}: {term}")));
    }
    none("Remove these from EXCEPTIONS", &findings)
}
