//! The names of the stored settings.
//!
//! A setting that this release does not know comes from a later one, and may be what keeps a file from being published or
//! deleted. The shell therefore refuses such a store. For the same reason, a value that earlier releases would misread needs a new
//! name. Names are never removed from the list.

const NAMES: &[&str] = &[
    "anchor_inodes",
    "broken_locks",
    "choosing",
    "damage",
    "deletions_held",
    "departed_anchors",
    "dial",
    "dir_moves",
    "dirs_recorded",
    "first_sync",
    "former",
    "gap",
    "group",
    "hidden_edits",
    "ignored_by",
    "join_counts",
    "joining",
    "left",
    "locks",
    "mass_bursts",
    "mass_changes",
    "mass_listings",
    "merging",
    "moved_patterns",
    "name",
    "paused",
    "presence",
    "presented",
    "purges",
    "rebuild",
    "recovery",
    "remade_dirs",
    "removed",
    "removed_copies",
    "scrub",
    "selection",
    "unsent",
    "upgrades",
    "vault",
    "voter",
    "votes",
    "waived_versions",
];
/// The starts of the names of settings that come in families.
const PREFIXES: &[&str] = &["kept_back"];

/// Returns whether this release knows a stored setting. An engine must not be started with any other.
#[must_use]
pub fn is_known_setting(name: &str) -> bool {
    NAMES.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
