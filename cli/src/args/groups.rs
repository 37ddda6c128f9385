//! Groups the commands by topic in `syncctl --help` and `-h`; clap itself prints a flat list.

use clap::Subcommand as _;

use super::Command;

/// Each heading with the names of its commands, in display order.
const GROUPS: &[(&str, &str)] = &[
    ("Check and manage", "status peers open web"),
    ("Lock files", "lock unlock edit locks policy voters samba"),
    (
        "Share folders",
        "folder invite join approve member device recovery leave",
    ),
    (
        "Review and undo changes",
        "log history undo rewind restore versions purge conflict confirm-deletes leftovers override quarantine",
    ),
    (
        "Control syncing",
        "pause resume fetch rescan exclude include choose ignore limit",
    ),
    ("Back up", "vault"),
    ("Use files on demand", "ls mount cat"),
    (
        "Monitor and troubleshoot",
        "doctor progress why watch wait scrub journal ledger",
    ),
    ("Other commands", "version completions manual"),
];

/// The commands of a first day, for `-h`.
const EVERYDAY: &[(&str, &str)] = &[
    ("Check", "status doctor open"),
    ("Share folders", "folder invite join peers ignore"),
    ("Work together", "lock unlock conflict"),
    ("Get files back", "log history restore undo vault"),
];

fn commands() -> clap::Command {
    Command::augment_subcommands(clap::Command::new("syncctl"))
}

/// Returns clap's template for `--help`.
pub(super) fn template() -> String {
    listing(GROUPS) + "\nOptions:\n{options}{after-help}"
}

/// Returns clap's template for `-h`.
pub(super) fn short_template() -> String {
    listing(EVERYDAY)
        + "\nFor all commands and options:  syncctl --help\nFor details and examples:      syncctl help COMMAND"
}

fn listing(groups: &[(&str, &str)]) -> String {
    let commands = commands();
    let mut text = String::from("{about}\n\n{usage-heading} {usage}\n");
    for (heading, names) in groups {
        text.push_str(&format!("\n{heading}:\n"));
        for command in names.split(' ').filter_map(|name| commands.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            text.push_str(&format!("  {:<17}{about}\n", command.get_name()));
        }
    }
    text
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
