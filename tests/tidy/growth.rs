//! Product code grows only on purpose: no figure exceeds its limit in `limits.txt`, and only a commit that changes nothing
//! else, and gives a reason, raises a limit.

mod figures;
mod history;
mod measure;

use std::{env, fs};

use anyhow::Result;

use self::figures::Figures;
use crate::source::{self, none};

const LIMITS: &str = "tests/tidy/limits.txt";
const HEADER: &str = "\
# Limits on the size of product code; see \"Size limits\" in CONTRIBUTING.md. Raising one takes a commit of its own.
# To record the current figures: UPDATE_LIMITS=1 cargo test --workspace --test tidy
";

#[test]
fn product_code_is_within_its_limits() -> Result<()> {
    let measured = measure::product()?;
    if env::var_os("UPDATE_LIMITS").is_some() {
        fs::write(source::root().join(LIMITS), format!("{HEADER}{measured}"))?;
    }
    let limits: Figures = source::read(LIMITS.as_ref())?.parse()?;
    none(
        &format!("Make these smaller, or raise their limits in {LIMITS} in a commit of its own"),
        &measured.above(&limits),
    )
}

#[test]
fn each_raised_limit_has_its_own_commit_and_a_reason() -> Result<()> {
    none(
        &format!("A commit that raises a limit changes only {LIMITS}, and its body gives the reason"),
        &history::unexplained_raises(source::root(), LIMITS)?,
    )
}
