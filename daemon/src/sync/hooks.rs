//! Runs the user's hooks when files arrive or something needs attention.

pub mod arrivals;
pub mod notices;
