//! Compiles only while the public paths of releases f20f8cf and a19c34f exist: modules, items, variants, fields, and inherent
//! functions that are not generic. Signatures are not checked.
//!
//! To rename an item, keep a `#[doc(hidden)]`, `#[deprecated]` alias; never remove a name from these lists.

#![expect(deprecated, reason = "old names are the subject")]

/// Checks that each name can be imported from its module or enum.
macro_rules! items {
    ($($($parent:ident)::+ { $($name:ident)+ })+) => {$(
        #[allow(unused_imports)]
        use $($parent)::+::{$($name as _),+};
    )+};
}

/// Checks that each type has these associated functions and constants.
macro_rules! functions {
    ($($owner:ty { $($name:ident)+ })+) => {$(
        const _: fn() = || { $(let _ = <$owner>::$name;)+ };
    )+};
}

/// Checks that each struct has these public fields.
macro_rules! fields {
    ($($owner:ty { $($name:ident)+ })+) => {$(
        const _: fn(&$owner) = |value| { $(let _ = &value.$name;)+ };
    )+};
}

mod core_paths;
mod daemon_paths;
mod other_paths;

use std::any::TypeId;

use p2p_sync_core::{access, engine, fold, lock};
use p2p_sync_daemon::{installer, watcher, worktree};

#[track_caller]
fn same<A: 'static, B: 'static>() {
    assert_eq!(TypeId::of::<A>(), TypeId::of::<B>());
}

#[test]
fn old_names_are_aliases_of_the_current_types() {
    same::<access::Deed, access::RoleChange>();
    same::<access::GrantDeed, access::GrantChange>();
    same::<access::Branch, access::Fork>();
    same::<fold::Said, fold::Operation>();
    same::<lock::succession::Succession, lock::reconfiguration::Succession>();
    same::<worktree::Worktree, installer::Installer>();
    same::<worktree::WorktreeError, installer::InstallerError>();
}

#[test]
fn the_daemon_exports_the_components_that_it_runs() {
    same::<p2p_sync_daemon::sync::SyncEngine, engine::SyncEngine>();
    same::<p2p_sync_daemon::sync::FileWatcher, watcher::FileWatcher>();
    same::<p2p_sync_daemon::lock::LockManager, lock::LockManager>();
    same::<p2p_sync_daemon::lock::LockError, lock::LockError>();
}
