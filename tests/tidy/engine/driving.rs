//! The daemon and the simulator change a running engine only through `SyncEngine::handle`.

use anyhow::Result;

use super::ENGINE;
use crate::source::{self, none};

/// The methods that they may call besides, apart from those that start with `take_` and collect a result.
const ALLOWED: [&str; 7] = [
    "handle",
    "poll",
    "poll_kept_back_pages",
    // Set-up, before the first input.
    "configure_scrub",
    "restore_kept_back",
    "set_merge_rules",
    "track_group_rules",
];

fn without_spaces(text: &str) -> String {
    text.lines()
        .map(source::code)
        .flat_map(str::split_whitespace)
        .collect()
}

/// Returns the public methods that take `&mut self` and are not allowed.
fn bypasses(text: &str) -> Vec<String> {
    let text = without_spaces(&text.replace("pub const fn", "pub fn"));
    let signatures = text
        .split("pubfn")
        .skip(1)
        .filter_map(|rest| rest.split_once('('));
    let mutating = signatures.filter(|(_, rest)| rest.starts_with("&mutself"));
    let names = mutating.filter_map(|(name, _)| name.split('<').next());
    let names = names.filter(|name| !ALLOWED.contains(name) && !name.starts_with("take_"));
    names.map(str::to_owned).collect()
}

fn calls(text: &str, method: &str) -> bool {
    let text = without_spaces(text).replace(").", ".");
    text.contains(&format!("engine.{method}(")) || text.contains(&format!("SyncEngine::{method})"))
}

#[test]
fn the_daemon_and_the_simulator_use_one_way_into_the_engine() -> Result<()> {
    let mut methods = bypasses(&source::read(format!("{ENGINE}.rs").as_ref())?);
    for path in source::rust_files(&format!("{ENGINE}/api"))? {
        methods.extend(bypasses(&source::read(&path)?));
    }
    assert!(methods.iter().any(|name| name == "handle_input"));
    let mut findings = Vec::new();
    for dir in ["daemon/src/sync", "tests/simulation/src/world"] {
        for path in source::rust_files(dir)? {
            let text = source::read(&path)?;
            let called = methods.iter().filter(|method| calls(&text, method));
            findings.extend(called.map(|method| format!("{}: {method}", path.display())));
        }
    }
    none("Pass an EngineInput to SyncEngine::handle", &findings)
}

#[test]
fn a_bypass_is_found() {
    let api = "pub const fn pause(\n&mut self) {}\npub fn status(&self) {}\npub fn handle<'a>(&mut self) {}";
    assert_eq!(bypasses(api), ["pause"]);
    for call in [
        "self.engine\n.pause()",
        "(self.engine).pause()",
        "it.map(SyncEngine::pause)",
    ] {
        assert!(calls(call, "pause"), "{call}");
    }
    assert!(!calls("self.pause()", "pause"));
}
