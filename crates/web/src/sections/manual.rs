//! The manual's pages and links to them. They are compiled in, so that they match the daemon and need no network.

use crate::auth::Visitor;
use crate::paths::HELP;

const MAX_QUERY_WORDS: usize = 30;

macro_rules! pages {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../../../docs/", $name)))),*]
    };
}

pub(crate) const PAGES: &[(&str, &str)] = pages![
    "commands.md",
    "configuration-reference.md",
    "configuration.md",
    "daemon.md",
    "desktop.md",
    "disks.md",
    "files-on-demand.md",
    "folders.md",
    "getting-files-back.md",
    "getting-started.md",
    "glossary.md",
    "guarantees.md",
    "ignoring.md",
    "install.md",
    "ledger.md",
    "locks.md",
    "members.md",
    "monitoring.md",
    "moving.md",
    "nas-and-laptops.md",
    "network.md",
    "one-way-sync.md",
    "programs.md",
    "remote-access.md",
    "scripting.md",
    "selective-sync.md",
    "service.md",
    "syncthing.md",
    "tour.md",
    "troubleshooting.md",
    "two-offices.md",
    "upgrading.md",
    "vault.md",
    "versions.md",
    "web-tasks.md",
    "web-ui.md"
];
/// The words of a question that say nothing about its topic.
const FILLERS: &str = "a an are can do does how i in is my of the to what where why";

/// Returns the URL of a page, given as in the manual's links.
pub(crate) fn link(visitor: &Visitor, page: &str) -> String {
    visitor.at(&format!("{HELP}{page}"))
}

/// Returns the page that explains a view.
pub(super) fn topic(place: &str) -> &'static str {
    match place {
        "/files" => "web-ui.md#files",
        "/questions" => "web-tasks.md#decide-about-held-changes",
        "/members" => "web-tasks.md#add-a-device-such-as-a-laptop-or-share-a-folder-with-someone",
        "/this-device" => "web-ui.md#device-settings",
        "/locks" => "web-tasks.md#lock-a-file-so-that-others-cannot-edit-it",
        "/settings" => "web-ui.md#folder-settings",
        "/log" => "web-ui.md#log",
        "/health" => "troubleshooting.md",
        "/" | "/folders" => "web-ui.md#checking-the-state",
        _ => "web-ui.md",
    }
}

pub(crate) fn find(name: &str) -> Option<&'static str> {
    let page = PAGES.iter().find(|(known, _)| *known == name);
    page.map(|(_, text)| *text)
}

/// Returns whether a text has every word of a query, in any form.
pub(crate) fn has_all_words(text: &str, query: &str) -> bool {
    let stems = stems(query);
    hits(text, &stems) == stems.len()
}

/// Drops common endings, so that "pausing" finds "paused".
pub(crate) fn stems(query: &str) -> Vec<String> {
    let query = query.to_lowercase();
    let all = words(&query).take(MAX_QUERY_WORDS);
    let topical = all.filter(|word| *word == query || !FILLERS.split(' ').any(|filler| filler == *word));
    let stem = |word: &str| {
        let stem = ["ing", "ed", "es", "s", "e"]
            .iter()
            .find_map(|ending| word.strip_suffix(ending));
        stem.filter(|stem| stem.len() > 2).unwrap_or(word).to_owned()
    };
    topical.map(stem).collect()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
        .filter(|word| !word.is_empty())
}

/// Counts the stems that begin a word of the text.
pub(crate) fn hits(text: &str, stems: &[String]) -> usize {
    let text = text.to_lowercase();
    stems
        .iter()
        .filter(|stem| words(&text).any(|word| word.starts_with(*stem)))
        .count()
}
