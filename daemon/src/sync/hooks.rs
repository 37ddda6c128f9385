//! Runs the user's hooks when files arrive or something needs attention.

pub(crate) mod arrivals;
mod desktop;
pub(crate) mod notices;
