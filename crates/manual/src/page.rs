//! Renders the man pages of a program and its subcommands.

use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};

use crate::COMMANDS;
use crate::prose::{self, Prose};

/// Returns the names and texts of all pages.
pub(crate) fn of_program(command: Command, more: &str, see_also: &[&str]) -> Vec<(String, String)> {
    let mut root = command.disable_help_subcommand(true);
    root.build();
    let version = root.get_version().unwrap_or_default().to_owned();
    let own = after_help(&root);
    let own = Prose::parse(&own);
    let book = Book {
        version,
        exit_status: own.section("EXIT STATUS").unwrap_or_default(),
        see_also,
    };
    let mut pages = Vec::new();
    book.add(&root, more, None, &mut pages);
    pages
}

/// What all pages of a program share.
struct Book<'a> {
    version: String,
    exit_status: &'a [&'a str],
    see_also: &'a [&'a str],
}

impl Book<'_> {
    fn add(&self, command: &Command, more: &str, above: Option<&str>, pages: &mut Vec<(String, String)>) {
        let name = display_name(command);
        pages.push((name.clone(), self.page(command, more, above)));
        for below in commands(command) {
            self.add(below, "", Some(&name), pages);
        }
    }

    fn page(&self, command: &Command, more: &str, above: Option<&str>) -> String {
        let man = Man::new(command.clone());
        let help = after_help(command);
        let whole = format!("{help}\n\n{more}");
        let prose = Prose::parse(&whole);
        let mut page = title(&display_name(command), COMMANDS, &self.version);
        page += &from_library(|out| man.render_name_section(out));
        page += &synopsis(command);
        page += &description(command, &prose);
        if command.get_arguments().any(|argument| !argument.is_hide_set()) {
            page += &from_library(|out| man.render_options_section(out));
        }
        page += &list_of_commands(command);
        let mut roff = Roff::new();
        if !self.exit_status.is_empty() {
            roff.control("SH", ["EXIT STATUS"]);
            prose::paragraph(&mut roff, self.exit_status);
        }
        for name in ["FILES", "ENVIRONMENT"] {
            if let Some(lines) = prose.section(name) {
                roff.control("SH", [name]);
                prose::paragraph(&mut roff, lines);
            }
        }
        if let Some(lines) = prose.section("EXAMPLES") {
            roff.control("SH", ["EXAMPLES"]);
            prose::literal(&mut roff, lines);
        }
        self.references(&mut roff, above);
        page + &text(&roff)
    }

    fn references(&self, roff: &mut Roff, above: Option<&str>) {
        let above = above.map(|name| format!("{name}({COMMANDS})"));
        let others = self.see_also.iter().map(|name| (*name).to_owned());
        let all: Vec<String> = above.into_iter().chain(others).collect();
        if !all.is_empty() {
            roff.control("SH", ["SEE ALSO"]).text([roman(all.join(", "))]);
        }
    }
}

/// The library would name every option, without its value.
fn synopsis(command: &Command) -> String {
    let usage = command.clone().render_usage().to_string();
    let name = command.get_bin_name().unwrap_or_else(|| command.get_name());
    let mut roff = Roff::new();
    roff.control("SH", ["SYNOPSIS"]);
    for (number, line) in usage.trim_start_matches("Usage:").lines().enumerate() {
        if number > 0 {
            roff.control("br", []);
        }
        let line = line.trim();
        match line.strip_prefix(name) {
            Some(rest) => roff.text([bold(name), roman(rest)]),
            None => roff.text([roman(line)]),
        };
    }
    text(&roff)
}

fn description(command: &Command, prose: &Prose<'_>) -> String {
    let mut roff = Roff::new();
    roff.control("SH", ["DESCRIPTION"]);
    let about = command.get_long_about().or_else(|| command.get_about());
    if let Some(about) = about {
        let about = about.to_string();
        roff.text([roman(format!("{}.", about.trim_end_matches('.')))]);
    }
    for paragraph in &prose.description {
        roff.control("PP", []);
        prose::paragraph(&mut roff, paragraph);
    }
    let names: Vec<&str> = command.get_visible_aliases().collect();
    if !names.is_empty() {
        roff.control("PP", [])
            .text([roman(format!("Aliases: {}.", names.join(", ")))]);
    }
    text(&roff)
}

fn list_of_commands(command: &Command) -> String {
    let mut roff = Roff::new();
    for (number, below) in commands(command).enumerate() {
        if number == 0 {
            roff.control("SH", ["COMMANDS"]);
        }
        let about = below.get_about().map(ToString::to_string).unwrap_or_default();
        roff.control("TP", [])
            .text([bold(display_name(below)), roman(format!("({COMMANDS})"))])
            .text([roman(about)]);
    }
    text(&roff)
}

/// Returns the commands below one that are for users.
fn commands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|below| !below.is_hide_set())
}

fn display_name(command: &Command) -> String {
    command
        .get_display_name()
        .unwrap_or_else(|| command.get_name())
        .to_owned()
}

fn after_help(command: &Command) -> String {
    let text = command.get_after_long_help().or_else(|| command.get_after_help());
    text.map(ToString::to_string).unwrap_or_default()
}

/// Returns what the library writes. Writing to memory does not fail.
fn from_library(write: impl FnOnce(&mut dyn std::io::Write) -> std::io::Result<()>) -> String {
    let mut bytes = Vec::new();
    let _ = write(&mut bytes);
    without_preamble(&String::from_utf8_lossy(&bytes))
}

pub(crate) fn text(roff: &Roff) -> String {
    without_preamble(&roff.render())
}

/// Returns how a page begins. It has no date, so that the same version gives the same page; the library leaves out an empty
/// one, and what follows would take its place.
pub(crate) fn title(name: &str, section: &str, version: &str) -> String {
    let preamble = Roff::new().render();
    format!("{preamble}.TH \"{name}\" \"{section}\" \"\" \"p2p-sync {version}\" \"p2p-sync Manual\"\n")
}

/// Removes the definition of apostrophes, which the library repeats in each text and a page needs once.
fn without_preamble(text: &str) -> String {
    text.strip_prefix(&Roff::new().render())
        .unwrap_or(text)
        .to_owned()
}
