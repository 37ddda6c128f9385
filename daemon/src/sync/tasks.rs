//! The threads that do the event loop's blocking disk work.

pub(crate) mod install;
pub(crate) mod scan;
pub(crate) mod scrub;
pub(crate) mod versions;
