//! Checks that every release in `tests/releases.txt` is covered where that list is not read.

use anyhow::Result;

use crate::source::{self, none};

#[test]
fn every_release_has_stored_state_and_is_documented() -> Result<()> {
    let mut findings = Vec::new();
    for release in source::read("tests/releases.txt".as_ref())?.lines() {
        let short = &release[..7];
        for (file, text) in [
            ("tests/end_to_end/released.rs", format!("released/{short}.tar.gz")),
            ("docs/internals/formats.md", short.to_owned()),
        ] {
            if !source::read(file.as_ref())?.contains(&text) {
                findings.push(format!("{file}: {text}"));
            }
        }
    }
    none("These files lack a release", &findings)
}
