//! The engine's types: their names, and the privacy of their fields.

use std::collections::BTreeSet;

use anyhow::Result;

use super::{begun, check, first_word};
use crate::source::{self, none};

/// The types whose fields only their own module can reach.
const ENCAPSULATED: [&str; 14] = [
    "DeletionGuard",
    "Followers",
    "Ignoring",
    "Installs",
    "LocalOnly",
    "MassChanges",
    "Pace",
    "Reconciler",
    "Renames",
    "Restoring",
    "Scrub",
    "TempFiles",
    "Unpublished",
    "Work",
];

#[test]
fn the_parts_keep_their_fields_private() -> Result<()> {
    let findings = check(|_, text| {
        let open = members(text)
            .into_iter()
            .filter(|(_, name, line)| ENCAPSULATED.contains(name) && is_visible_field(line));
        open.map(|(number, name, _)| (number, name.to_owned())).collect()
    })?;
    none("Add a method instead of opening the field", &findings)
}

#[test]
fn no_two_types_have_one_name() -> Result<()> {
    let mut names = BTreeSet::new();
    let findings = check(|module, text| {
        let lines = source::without_tests(text)
            .into_iter()
            .filter(|_| !module.ends_with(&["tests"]));
        let defined = lines.filter_map(|(number, line)| {
            let (_, rest) = ["struct ", "enum "]
                .iter()
                .find_map(|word| source::code(line).split_once(word))?;
            Some((number, first_word(rest).to_owned()))
        });
        defined.filter(|(_, name)| !names.insert(name.clone())).collect()
    })?;
    none("Another type of the engine has this name", &findings)
}

#[test]
fn visible_fields_are_found() {
    let text = "struct A {\n    pub(super) x: u8,\n    y: u8,\n}\nimpl A {\n    pub const fn f() {\n        fn g() {}\n    }\n}\nfn h() {}";
    assert_eq!(
        members(text)
            .iter()
            .filter(|(.., line)| is_visible_field(line))
            .count(),
        1
    );
}

fn is_visible_field(line: &str) -> bool {
    first_word(line) == "pub" && !line.contains("fn ") && !line.contains("const ")
}

/// Returns the lines directly inside structs and `impl` blocks, with their numbers and the names of their types.
fn members(text: &str) -> Vec<(usize, &str, &str)> {
    let (mut found, mut inside) = (Vec::new(), None);
    for (number, line) in source::without_tests(text) {
        match source::code(line).strip_prefix("    ") {
            Some(member) if !member.starts_with(' ') => {
                found.extend(inside.map(|name| (number, name, member)));
            }
            None if !line.is_empty() => inside = begun(line),
            _ => {}
        }
    }
    found
}
