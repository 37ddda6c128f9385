//! Adds, joins, shares, moves, leaves and removes folders.

pub(crate) mod adding;
pub(crate) mod bundle;
pub(crate) mod directory;
pub(crate) mod existing;
mod initial_rules;
pub(crate) mod leaving;
mod lifecycle;
mod missing;
pub(crate) mod nearby;
pub(crate) mod offers;
pub(crate) mod stopped;
