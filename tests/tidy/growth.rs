//! The long functions and large types in `limits.txt` may only shrink, and no others may appear.

mod figures;
mod measure;

use std::{env, fs};

use anyhow::Result;

use self::figures::Figures;
use crate::source::{self, none};

const LIMITS: &str = "tests/tidy/limits.txt";
const HEADER: &str = "\
# Long functions and large types, which may only shrink; see \"Size limits\" in CONTRIBUTING.md.
# To record smaller or moved ones: UPDATE_LIMITS=1 cargo test --workspace --test tidy
";

#[test]
fn long_functions_and_large_types_do_not_grow() -> Result<()> {
    let measured = measure::product()?;
    let limits: Figures = source::read(LIMITS.as_ref())?.parse()?;
    if env::var_os("UPDATE_LIMITS").is_none() {
        return none("Make these smaller", &measured.above(&limits));
    }
    none("Limits cannot be raised", &measured.raised_from(&limits))?;
    Ok(fs::write(
        source::root().join(LIMITS),
        format!("{HEADER}{measured}"),
    )?)
}
