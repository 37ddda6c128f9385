//! Adapts the daemon's messages, which are written for a terminal, to the web UI.

use crate::time;

/// Phrases that name a flag, a key or a command, or use a term that the web UI does not, and their replacements. Each has
/// several words, so that it is unlikely to be part of a file name.
const PHRASES: &[(&str, &str)] = &[
    ("use: --mode send-only", "choose Send only"),
    ("another name with --name", "another label"),
    (" reserved (folder.min_free)", " must stay free"),
    (", to free it: syncctl versions prune --all", " (see Settings)"),
    (
        "is not an absolute path",
        "is not a full path, such as ~/Pictures",
    ),
    (
        "Invalid ticket: it must start with",
        "This is not an invite. Invites start with",
    ),
    ("The ticket is ", "The invite is "),
    ("The ticket contains ", "The invite contains "),
    ("Unsupported ticket version", "Unsupported invite version"),
    ("any address in the ticket", "any address in the invite"),
    ("rejected the ticket: ", "refused: "),
    (
        "the invite has no uses left",
        "the invite was already used. Ask for a new one",
    ),
    (
        " (private network only)",
        ". Check that it is switched on and on the same network",
    ),
    (
        "This device is already in a group with other devices",
        "This directory is already shared with other devices. Choose another one",
    ),
    (
        "This device is not in a group yet",
        "This device is not a member of this folder",
    ),
    ("was not published: ", "was not sent: "),
    ("were not published: ", "were not sent: "),
    ("may not publish changes there", "may only receive changes there"),
    (
        ", so it would not be published",
        "; change it in your file manager, or remove the ignore rule",
    ),
    ("now: the lock voter ", "now, because "),
    (
        ". To publish: syncctl ignore release PATH. To keep private: syncctl ignore add PATTERN",
        "",
    ),
    (
        "entry is withheld as possibly private",
        "item may be private, and stays here until you decide",
    ),
    (
        "entries are withheld as possibly private",
        "items may be private, and stay here until you decide",
    ),
    ("entry is unexpectedly", "item is unexpectedly"),
    ("entries are unexpectedly", "items are unexpectedly"),
    (
        "still mounted, run: syncctl resume",
        "still mounted, choose Resume",
    ),
    (
        "The journal failed: ",
        "The folder's disk does not accept changes: ",
    ),
    ("path differs from the group", "item differs on other devices"),
    ("paths differ from the group", "items differ on other devices"),
    (
        "differs from the group's version (this folder is send-only)",
        "another device's change is not applied, because this folder is send-only",
    ),
    (
        "to sync the change, run: syncctl lock PATH",
        "lock it to send the change",
    ),
    (
        "requires a lock; run syncctl lock ",
        "requires a lock; first lock ",
    ),
    ("locked first with syncctl lock", "locked first"),
    ("path cannot be synced", "item cannot be synced"),
    ("paths cannot be synced", "items cannot be synced"),
    (
        "A path component must be 1 to 255 bytes long, contain no NUL, and not be . or ..",
        "A name cannot be empty, \".\", \"..\" or longer than 255 bytes",
    ),
    (
        "Permission denied (os error 13)",
        "p2p-sync has no permission to access it",
    ),
    (
        "Relay has no reservation for destination.",
        "it is not connected there either",
    ),
    (
        "withheld as possibly private",
        "It may be private, and stays here until you share it under Activity",
    ),
    (
        "it is withheld; move it away first, or run: syncctl ignore release PATH",
        "a private file has that name. Move it away first, or share it under Activity",
    ),
    (
        "This device is the group's only owner",
        "This device is the only owner. Make another device an owner, in case this one is lost",
    ),
    ("The group has no usable", "This folder has no usable"),
    ("was removed from the group", "was removed from this folder"),
    (
        "Removed from the group but still counted as a lock voter",
        "Locking works, but a removed device is still among those that grant locks",
    ),
    ("from the group's version", "from the shared version"),
    ("against the group's versions", "against the shared versions"),
    (
        "is waiting for a group or for its ledger",
        "is waiting for its history from another device",
    ),
    ("the group's ledger", "the folder's history"),
    ("the group's history", "the folder's history"),
    ("the group's ignore rules", "the ignore rules of all devices"),
    ("a member of the group", "a member of this folder"),
    ("it is in another group", "it no longer shares that folder"),
    (" lock voter reachable", " device that grants locks is online"),
    (" lock voters reachable", " devices that grant locks are online"),
    (" lock voters are needed", " devices must be online"),
    (
        "Too few lock voters are online",
        "Too few of the devices that grant locks are online",
    ),
    ("The lock voters ", "The devices that grant locks "),
    ("This lock voter ", "This device "),
    ("A lock voter has", "A device that grants locks has"),
    ("It votes again", "It grants locks again"),
    (
        "No recovery phrase awaits backup on this device",
        "There is nothing to back up on this device",
    ),
    ("No change is dated in the future", "No clock problems found"),
    (" grants no reservation", " does not accept this device"),
    ("an ignore pattern: ", "an ignore rule: "),
    ("The ignore pattern ", "The ignore rule "),
    ("the ignore patterns;", "the ignore rules;"),
    ("a built-in pattern", "a built-in rule"),
    (
        "run: syncctl ignore add '!PATTERN'",
        "add a rule that starts with ! in Settings",
    ),
    ("periodic scans (folder.scan_interval)", "periodic scans"),
    (
        " is missing or was replaced. Sync resumes when it is put back or its disk is mounted",
        " was moved or deleted, or its disk is not connected. Sync resumes when it is back",
    ),
    (
        "The folder was moved, replaced or unmounted. Sync resumes when it is put back or its disk is mounted",
        "The folder was moved or deleted, or its disk is not connected. Sync resumes when it is back",
    ),
    (
        " is missing or was replaced. Another directory is in its place. If that is a complete copy,",
        " was moved or deleted, and another directory is in its place. If that is a copy,",
    ),
    (
        "moved, replaced or unmounted. Another directory is in its place. If that is a complete copy,",
        "moved or deleted, and another directory is in its place. If that is a copy,",
    ),
    (" in the web UI (syncctl open)", ""),
    ("; is its disk mounted?", "; is its disk connected?"),
    (
        " was synced with another group.",
        " belongs to another shared folder.",
    ),
    ("To sync it with this group,", "To join this folder in it,"),
    ("; choose one with --mode", "; choose its direction"),
    (
        "no connected device has its content",
        "no device can send this version right now",
    ),
    (
        ". To bring one back: syncctl restore PATH. The web UI lists them all, under Files > Deleted",
        "",
    ),
    ("restart the daemon", "restart p2p-sync"),
    ("while the daemon was", "while p2p-sync was"),
    ("; to choose them, set [network] listen", ""),
    ("awaits confirmation", "is waiting for your decision"),
    ("await confirmation", "are waiting for your decision"),
    (". To do so, run: syncctl folder move NAME PATH", ""),
    (
        "ask for a new ticket, then run: syncctl join TICKET",
        "ask a member for a new invite",
    ),
];

/// The starts of commands that run to the end of their line, and what does the same in the web UI.
const COMMANDS: &[(&str, &str)] = &[
    (
        "or a copy of it. If it was moved, run: syncctl folder move ",
        "or a copy of it. If it was moved, open that folder and choose Locate folder.",
    ),
    (
        "To resume that, run: syncctl folder add ",
        "To resume that, choose Add a folder.",
    ),
];

/// Returns a message in the terms of the web UI and with local times. It loses error numbers, and references to commands that
/// only show more. A command that is the remedy stays.
pub(super) fn adapt(message: &str) -> String {
    let replace = |text: String, (from, to): &(&str, &str)| text.replace(from, to);
    let mut text = PHRASES.iter().fold(time::localize(message), replace);
    while let Some((before, rest)) = text.split_once(" (os error ")
        && let Some(after) = rest
            .trim_start_matches(|c: char| c.is_ascii_digit())
            .strip_prefix(')')
    {
        text = format!("{before}{after}");
    }
    if let Some((before, rest)) = text.split_once("Cannot write to /")
        && let Some((_, why)) = rest.split_once("/.p2p-sync/tmp: ")
    {
        text = format!("{before}Cannot download it: {why}");
    }
    for (command, action) in COMMANDS {
        if let Some((before, rest)) = text.split_once(command) {
            let after = rest.find('\n').map_or("", |end| &rest[end..]);
            text = format!("{before}{action}{after}");
        }
    }
    if let Some((before, command)) = text.rsplit_once("; see: syncctl ")
        && !command.contains([';', '.'])
    {
        text.truncate(before.len());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_terminal_details_are_dropped() {
        assert_eq!(
            adapt("a: Is a directory (os error 21); see: syncctl peers"),
            "a: Is a directory"
        );
        for kept in [
            "ticket (os error log).txt",
            "Run: syncctl scrub",
            "a; see: syncctl peers. Then retry",
        ] {
            assert_eq!(adapt(kept), kept);
        }
    }
}
