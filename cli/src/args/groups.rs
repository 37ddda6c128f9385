//! Groups the commands by topic in `syncctl --help`; clap itself prints a flat list.

use clap::Subcommand as _;

use super::Command;

/// Each heading with the names of its commands, in display order.
const GROUPS: &[(&str, &str)] = &[
    (
        "Everyday commands",
        "status peers lock unlock edit locks open web",
    ),
    (
        "Share folders",
        "folder invite join approve member device recovery leave",
    ),
    (
        "Review and undo changes",
        "log history undo rewind restore versions purge conflict confirm-deletes override quarantine",
    ),
    (
        "Control syncing",
        "pause resume fetch rescan exclude include choose ignore limit",
    ),
    ("Back up", "vault"),
    ("Read files on demand", "mount cat"),
    ("Configure locking", "policy voters samba"),
    (
        "Monitor and troubleshoot",
        "doctor progress why watch wait scrub journal ledger",
    ),
    ("Other commands", "version completions manual"),
];

fn commands() -> clap::Command {
    Command::augment_subcommands(clap::Command::new("syncctl"))
}

/// Returns clap's template for the top-level help.
pub(super) fn template() -> String {
    let commands = commands();
    let mut text = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        text.push_str(&format!("\n{heading}:\n"));
        for command in names.split(' ').filter_map(|name| commands.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            text.push_str(&format!("  {:<17}{about}\n", command.get_name()));
        }
    }
    text + "\nOptions:\n{options}{after-help}"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let commands = commands();
        let visible = commands
            .get_subcommands()
            .filter(|command| !command.is_hide_set());
        let mut defined: Vec<&str> = visible.map(clap::Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        defined.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, defined);
    }
}
