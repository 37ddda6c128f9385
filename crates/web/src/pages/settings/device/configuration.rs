//! Lists and searches every setting, with its value and the place where it is changed.

mod catalogue;

use maud::{Markup, html};
use p2p_sync_daemon_api::caller::require_own_user;

use self::catalogue::{Entry, Place, TOPICS};
use super::service::RESTART;
use crate::auth::{Visitor, as_user};
use crate::http::{Query, Reply, link};
use crate::paths::DEVICE;
use crate::sections::manual;
use crate::state::folders::{self, Configuration};
use crate::ui;

pub(super) const CONFIGURATION: &str = "/this-device/configuration";
const REFERENCE: &str = "configuration-reference.md";
const WORDS: &str = "q";
const FOLDER: &str = "of";

/// Returns the search box of a settings page. It searches the settings of the device and of the visitor's folder.
pub(crate) fn search_box(visitor: &Visitor) -> Markup {
    let folder = folders::split(&visitor.base).0;
    html! {
        @if require_own_user(&as_user(visitor, ()), "").is_ok() {
            (search_form("", &html! {
                @if let Some(name) = folder { input type="hidden" name=(FOLDER) value=(name); }
            }))
        }
    }
}

fn search_form(words: &str, folder: &Markup) -> Markup {
    html! {
        form.acts.filter role="search" method="get" action=(CONFIGURATION) {
            input type="search" name=(WORDS) value=(words) aria-label="Find a setting" placeholder="Find a setting";
            (folder)
            button.quiet { "Search" }
        }
    }
}

pub(super) fn view(visitor: &Visitor, configuration: &Configuration, query: &Query) -> Reply {
    const TITLE: &str = "All settings";
    let (words, folders) = (query.text(WORDS), &configuration.folders);
    let named = folders.iter().find(|(name, _)| *name == query.text(FOLDER));
    let (chosen, values) = named
        .or(folders.first())
        .map_or(("", &[][..]), |(name, values)| (name, values));
    let mut entries = catalogue::entries(chosen, values);
    entries.retain(|entry| manual::has_all_words(&entry.search_text(), &words));
    let mut topics: Vec<_> = TOPICS.iter().collect();
    let is_on_a_page = |entry: &Entry| matches!(entry.place, Place::Page(_));
    topics.sort_by_key(|topic| {
        !entries
            .iter()
            .any(|it| it.topic.title == topic.title && is_on_a_page(it))
    });
    let label = |name: &str| {
        visitor
            .device
            .labels
            .get(name)
            .map_or(name, String::as_str)
            .to_owned()
    };
    let file = configuration.file.as_deref();
    let view = html! {
        (ui::heading(TITLE, "The values in effect, and where to change them.", &html! {
            a.button.quiet href=(manual::link(visitor, REFERENCE)) { "Reference" }
        }))
        (search_form(&words, &html! {
            @if folders.len() > 1 {
                select name=(FOLDER) aria-label="Folder" {
                    @for (name, _) in folders { option value=(name) selected[name == chosen] { (label(name)) } }
                }
            }
        }))
        @if entries.is_empty() {
            section {
                (ui::empty("settings", "No setting has these words", "Try fewer or other words."))
                p { a href=(link(&manual::link(visitor, "web-tasks.md"), WORDS, words.as_bytes())) { "Search the manual instead" } }
            }
        } @else {
            section {
                @for topic in topics {
                    @let found: Vec<_> = entries.iter().filter(|entry| entry.topic.title == topic.title).collect();
                    @if !found.is_empty() {
                        details.group.topic open[!words.is_empty()] {
                            summary {
                                (topic.title) @if topic.is_of_folder && folders.len() > 1 { " in " (label(chosen)) }
                                " " span.hint { (topic.about) }
                            }
                            ul.rows { @for entry in found { (row(entry)) } }
                        }
                    }
                }
            }
        }
        @if !entries.iter().all(is_on_a_page) {
            p.faint {
                "Settings that run programs, skip an approval or could expose files are changed only in "
                code { (file.unwrap_or("~/.config/p2p-sync/config.toml")) } @if file.is_none() { ", which you can create" }
                ". After editing it, " a href=(RESTART) { "restart p2p-sync" } "."
            }
        }
    };
    Reply::view(TITLE, DEVICE, view)
}

fn row(entry: &Entry) -> Markup {
    let name = entry.setting.as_ref().map_or(&*entry.label, |(key, _)| key);
    html! {
        li {
            div.row {
                div {
                    (entry.label)
                    @if let Some((key, value)) = &entry.setting { p.text { strong { (value) } " " span.hint { (key) } } }
                    @if let Place::File(example) = &entry.place {
                        details { summary { "Change it in the configuration file" } p { (entry.about) } pre { (example) } }
                    }
                }
                @if let Place::Page(url) = &entry.place {
                    @let verb = if entry.setting.is_some() { "Change" } else { "Open" };
                    div.acts { a.button.quiet href=(url) aria-label={ (verb) " " (name) } { (verb) } }
                }
            }
        }
    }
}
