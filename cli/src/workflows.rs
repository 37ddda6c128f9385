//! Steps that several commands share. Unlike `client` and `view`, they may both call the daemon and talk to the user.

pub(crate) mod all_folders;
pub(crate) mod announce;
pub(crate) mod download;
pub(crate) mod folders;
pub(crate) mod joining;
pub(crate) mod lan;
pub(crate) mod last_copies;
pub(crate) mod live_progress;
pub(crate) mod mass_undo;
pub(crate) mod part;
pub(crate) mod recorded;
pub(crate) mod roles;
