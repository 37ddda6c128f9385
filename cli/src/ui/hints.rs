//! Adds `--folder` to the commands that messages suggest, so that they act on the folder that the user has named.
//!
//! Many messages come from the daemon, which does not know how the folder was selected, so commands are recognised by their
//! form. Folder names are local, so a command for another device stays as it is.

use clap::CommandFactory as _;

use crate::args::Cli;
use crate::text::shell;

const PROGRAM: &str = "syncctl ";
/// How the text before a suggested command ends.
const INTRODUCTIONS: [&str; 5] = [":", " run", " or", " see", " with"];

/// Returns the text with `--folder` in each suggested command that acts on one folder of this device.
pub(crate) fn with_folder(text: &str, folder: Option<&str>) -> String {
    let Some(folder) = folder.filter(|_| text.contains(PROGRAM)) else {
        return text.to_owned();
    };
    let (cli, option) = (Cli::command(), format!("--folder {} ", shell(folder.as_bytes())));
    let mut result = String::new();
    for clause in text.split_inclusive([';', '\n']) {
        let mut copied = 0;
        for (at, _) in clause.match_indices(PROGRAM) {
            let end = at + PROGRAM.len();
            let (before, after) = (&clause[..at], &clause[end..]);
            let command = after.split([' ', ',', '.', ';', '\n']).next().unwrap_or_default();
            let is_suggested = INTRODUCTIONS.iter().any(|word| before.trim_end().ends_with(word))
                && cli.find_subcommand(command).is_some();
            let names_folder = command == "folder" || after.contains(" --path ");
            if is_suggested && !names_folder && !is_for_other_device(before, after) {
                result.extend([&clause[copied..end], &option]);
                copied = end;
            }
        }
        result.push_str(&clause[copied..]);
    }
    result
}

fn is_for_other_device(before: &str, after: &str) -> bool {
    let before = before.to_lowercase();
    let words: Vec<&str> = before.split([' ', ':', ',']).collect();
    let names_place = words
        .windows(2)
        .any(|pair| pair[0] == "on" && !["all", "this"].contains(&pair[1]));
    // The items of a list continue a sentence such as "do one of these there".
    names_place || words.contains(&"there") || words[0] == "-" || after.starts_with("join there")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_for_this_folder_name_it() {
        for text in [
            "Joined group 07 as editor; see: syncctl @status",
            "choose: syncctl @join --keep-both, or syncctl @join --prefer-group",
            "To keep both versions:     syncctl @join --keep-both\n",
            "To delete them on all devices: syncctl @confirm-deletes",
            "this device has no write access there; see: syncctl @member list",
        ] {
            let plain = text.replace('@', "");
            assert_eq!(
                with_folder(&plain, Some("work")),
                text.replace('@', "--folder work ")
            );
            assert_eq!(with_folder(&plain, None), plain);
        }
    }

    #[test]
    fn other_commands_and_file_names_are_left_alone() {
        for text in [
            "On the other device, run:           syncctl join TICKET",
            "create a new ticket on the inviting device: syncctl invite create",
            "check that the inviting device is online; run there: syncctl status",
            "- forward its port, and use: syncctl invite create --address HOST:PORT",
            "To add another device, run syncctl join there.",
            "list folders: syncctl folder list",
            "For details: syncctl --folder photos status",
            "to sync it as a further folder: syncctl join TICKET --path DIR",
            "docs/syncctl status.txt",
            "Stuck: syncctl notes.txt",
        ] {
            assert_eq!(with_folder(text, Some("work")), text);
        }
    }
}
