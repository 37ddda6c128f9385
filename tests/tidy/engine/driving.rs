//! Only an input changes the engine: `SyncEngine` has no setter or wrapper besides those that the manual shows.

use anyhow::Result;

use super::ENGINE;
use crate::source::{self, none};

const ALLOWED: [&str; 4] = ["handle", "handle_fs_event", "handle_network_event", "poll_output"];

/// Returns the public methods of `SyncEngine` that take `&mut self`.
fn mutators(text: &str) -> Vec<String> {
    let blocks = text
        .split("\nimpl SyncEngine {")
        .skip(1)
        .filter_map(|rest| rest.split("\n}").next());
    let code: String = blocks
        .flat_map(str::lines)
        .map(source::code)
        .flat_map(str::split_whitespace)
        .collect();
    let code = code.replace("pubconstfn", "pubfn");
    let signatures = code
        .split("pubfn")
        .skip(1)
        .filter_map(|rest| rest.split_once('('));
    let mutating = signatures.filter(|(_, rest)| rest.starts_with("&mutself"));
    mutating.map(|(name, _)| name.to_owned()).collect()
}

#[test]
fn there_is_one_way_into_the_engine() -> Result<()> {
    let mut methods = mutators(&source::read(format!("{ENGINE}.rs").as_ref())?);
    for path in source::rust_files(&format!("{ENGINE}/api"))? {
        methods.extend(mutators(&source::read(&path)?));
    }
    assert!(methods.iter().any(|name| name == "handle"));
    methods.retain(|name| !ALLOWED.contains(&name.as_str()));
    none("Add an Input, or a field of EngineConfig", &methods)
}

#[test]
fn a_setter_is_found() {
    let api = "\nimpl SyncEngine {\npub const fn pause(\n&mut self) {}\npub fn status(&self) {}\n}\nimpl Other {\npub fn set(&mut self) {}";
    assert_eq!(mutators(api), ["pause"]);
}
