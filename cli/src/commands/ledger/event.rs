//! Formats ledger events and their items as text and JSON.

mod bursts;
mod json;
#[cfg(test)]
mod tests;
mod text;

pub(super) use self::bursts::{end_of_burst, summarized};
pub(super) use self::json::{EventJson, ItemJson, items, kind};
pub(super) use self::text::{author, heading, judged, lines, name_unlocked, render, role_then, time};
