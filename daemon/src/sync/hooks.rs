//! Runs the user's hooks when files arrive or something needs attention.

pub mod arrivals;
mod desktop;
pub mod notices;
