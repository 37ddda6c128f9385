//! Users and groups.

use std::ffi::CString;
use std::io;

use nix::unistd::{Gid, Group, Uid, User, getgrouplist};

/// Returns the effective user of this process; 0 is root.
#[must_use]
pub fn user_id() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Returns the real user and group of this process.
#[must_use]
pub fn real_ids() -> (u32, u32) {
    (
        rustix::process::getuid().as_raw(),
        rustix::process::getgid().as_raw(),
    )
}

/// Returns the number of a group.
///
/// # Errors
/// The group database cannot be read; no such group is `Ok(None)`.
pub fn group_id(name: &str) -> io::Result<Option<u32>> {
    Ok(Group::from_name(name)?.map(|group| group.gid.as_raw()))
}

/// Returns the primary and supplementary groups of a user; none if the user is unknown.
pub fn groups_of(uid: u32) -> io::Result<Vec<u32>> {
    let Some(user) = User::from_uid(Uid::from_raw(uid))? else {
        return Ok(Vec::new());
    };
    let groups = getgrouplist(&CString::new(user.name)?, user.gid)?;
    Ok(groups.into_iter().map(Gid::as_raw).collect())
}

/// Returns the name of a user, if the user database has one.
#[must_use]
pub fn user_name(uid: u32) -> Option<String> {
    Some(User::from_uid(Uid::from_raw(uid)).ok()??.name)
}
