//! Generates a Markdown command reference.

use clap::Command;

/// Returns one Markdown section with the help of the program, and one for each visible subcommand.
/// Global options are listed only in the first.
#[must_use]
pub fn markdown(command: Command) -> String {
    let mut root = command.disable_help_subcommand(true).term_width(80);
    root.build();
    let mut sections = Vec::new();
    add(root, "", &mut sections);
    sections.join("\n")
}

fn add(mut command: Command, parent: &str, sections: &mut Vec<String>) {
    let name = format!("{parent}{}", command.get_name());
    if !parent.is_empty() {
        command = command.mut_args(|arg| {
            let hide = arg.is_hide_set() || arg.is_global_set() || arg.get_id() == "help";
            arg.hide(hide)
        });
    }
    let mut text = format!("## {name}\n\n");
    let aliases: Vec<String> = command
        .get_visible_aliases()
        .map(|alias| format!("`{parent}{alias}`"))
        .collect();
    if !aliases.is_empty() {
        text.push_str(&format!("Also available as {}.\n\n", aliases.join(" or ")));
    }
    let has_long_help = command.get_long_about().is_some()
        || command.get_after_long_help().is_some()
        || command
            .get_arguments()
            .filter(|arg| !arg.is_hide_set())
            .any(|arg| {
                arg.get_long_help().is_some()
                    || arg
                        .get_possible_values()
                        .iter()
                        .any(|value| value.get_help().is_some())
            });
    let help = if has_long_help {
        command.render_long_help()
    } else {
        command.render_help()
    }
    .to_string();
    let lines: Vec<&str> = help.lines().map(str::trim_end).collect();
    sections.push(format!("{text}```text\n{}\n```\n", lines.join("\n")));
    for subcommand in command
        .get_subcommands()
        .filter(|subcommand| !subcommand.is_hide_set())
    {
        add(subcommand.clone(), &format!("{name} "), sections);
    }
}
