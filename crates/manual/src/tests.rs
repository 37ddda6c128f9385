use clap::{Arg, Command};

use super::*;

const HELP: &str = "\
A tree is kept as it's found; if it moved, type
  tool --again
and wait.

auto  by itself
off   never

Examples:
  tool --again | jq '.x'
  tool grow oak    (grows)

Exit codes:
  0   done
  64  wrong usage
Others mean failure.";

fn tool() -> Command {
    Command::new("tool")
        .version("1.2")
        .about("Keep trees")
        .after_help(HELP)
        .arg(Arg::new("again").long("again").num_args(0).help("Once more"))
        .subcommand(
            Command::new("grow")
                .about("Grow a tree")
                .visible_alias("rise")
                .arg(Arg::new("kind").required(true).help("Which")),
        )
        .subcommand(Command::new("secret").hide(true))
}

fn manual() -> Manual {
    Manual {
        command: tool(),
        more: "Files:\n  /etc/tool  what to keep",
        see_also: &["other(1)"],
    }
}

/// Returns the lines of a section of a page.
fn section<'a>(page: &'a str, name: &str) -> Vec<&'a str> {
    let mut lines = page.lines().skip_while(|line| {
        let quoted = format!(".SH \"{name}\"");
        *line != format!(".SH {name}") && *line != quoted
    });
    assert!(lines.next().is_some(), "{name} is missing in\n{page}");
    lines.take_while(|line| !line.starts_with(".SH")).collect()
}

#[test]
fn a_program_and_each_of_its_commands_have_a_page() {
    let dir = tempfile::tempdir().unwrap();
    let mut written = manual().write(dir.path()).unwrap();
    written.sort();
    let names = ["man1/tool-grow.1", "man1/tool.1"];
    assert_eq!(written, names.map(|name| dir.path().join(name)));
    let again = manual().write(dir.path()).unwrap();
    assert_eq!(again.len(), 2, "pages that are there are replaced");
}

#[test]
fn help_becomes_sections_that_keep_what_is_to_be_typed() {
    let pages = page::of_program(tool(), manual().more, manual().see_also);
    let page = &pages[0].1;
    let title = ".TH \"tool\" \"1\" \"\" \"p2p-sync 1.2\" \"p2p-sync Manual\"";
    assert!(page.lines().any(|line| line == title), "{page}");
    assert_eq!(section(page, "NAME"), ["tool \\- Keep trees"]);
    let description = section(page, "DESCRIPTION");
    assert!(description.contains(&"Keep trees."), "{description:?}");
    assert!(description.contains(&"tool \\-\\-again"), "{description:?}");
    assert!(description.contains(&"\\fBauto\\fR"), "{description:?}");
    assert_eq!(
        section(page, "EXAMPLES"),
        [
            ".RS 4",
            ".nf",
            "tool \\-\\-again | jq \\*(Aq.x\\*(Aq",
            "tool grow oak    (grows)",
            ".fi",
            ".RE"
        ]
    );
    assert_eq!(
        section(page, "EXIT STATUS"),
        [
            ".TP",
            "\\fB0\\fR",
            "done",
            ".TP",
            "\\fB64\\fR",
            "wrong usage",
            ".PP",
            "Others mean failure."
        ]
    );
    assert_eq!(
        section(page, "FILES"),
        [".TP", "\\fB/etc/tool\\fR", "what to keep"]
    );
    assert!(section(page, "COMMANDS").join(" ").contains("tool\\-grow"));
    assert!(!page.contains("secret"));
    assert_eq!(section(page, "SYNOPSIS"), ["\\fBtool\\fR [OPTIONS] [COMMAND]"]);
    assert_eq!(section(&pages[1].1, "SYNOPSIS"), ["\\fBtool grow\\fR <kind>"]);
}

#[test]
fn the_page_of_a_command_names_the_programs_exit_codes_and_page() {
    let pages = page::of_program(tool(), "", &["other(1)"]);
    let (name, page) = &pages[1];
    assert_eq!(name, "tool-grow");
    assert_eq!(section(page, "SEE ALSO"), ["tool(1), other(1)"]);
    assert!(section(page, "EXIT STATUS").contains(&"wrong usage"));
    assert!(section(page, "DESCRIPTION").join(" ").contains("rise"));
}

#[test]
fn each_key_of_a_file_stands_with_the_comment_before_it() {
    let page = SettingsPage {
        name: "tool.toml",
        about: "what tool keeps",
        description: "Everything has a default.\n\nFiles:\n  /etc/tool.toml  of the machine",
        file: "# About the file.\nversion = 1\n\n[tree]\n# Its name,\n# for people.\n#name = \"oak\"\nage = 3\n",
        see_also: "tool(1)",
    };
    let page = page.page("1.2");
    let keys = section(&page, "KEYS");
    let expected = [
        ".SS [tree]",
        ".TP",
        "\\fBname = \"oak\"\\fR",
        "Its name,",
        "for people.",
        ".TP",
        "\\fBage = 3\\fR",
    ];
    assert_eq!(keys, expected);
    assert!(!page.contains("About the file"));
}

#[test]
fn completions_name_the_commands() {
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        let mut out = Vec::new();
        write_completions(shell, tool(), &mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.contains("grow") && text.contains("again"), "{shell}: {text}");
    }
}
