//! The pages, one module for each subject. No subject imports another; shared parts are in `sections`.

pub(crate) mod files;
pub(crate) mod folders;
pub(crate) mod help;
pub(crate) mod locks;
pub(crate) mod log;
pub(crate) mod members;
pub(crate) mod overview;
pub(crate) mod pending;
pub(crate) mod settings;
