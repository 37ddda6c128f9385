//! Adapts the daemon's messages, which are written for a terminal, to the web UI.

use super::time;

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
    ("entry is withheld because", "item is not shared yet, because"),
    (
        "entries are withheld because",
        "items are not shared yet, because",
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
