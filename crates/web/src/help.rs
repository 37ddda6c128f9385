//! Serves the manual, which is compiled in so that it matches the daemon and needs no network.

mod search;

use maud::{PreEscaped, html};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

pub(super) use self::search::has_all_words;
use super::frame::Reply;
use super::query::Query;
use super::sessions::Visitor;

/// The start of the pages' URL paths. The file name follows, so that the manual's relative links work.
pub(super) const HELP: &str = "/help/";

const TASKS: &str = "web-tasks.md";

macro_rules! pages {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../../docs/", $name)))),*]
    };
}

const PAGES: &[(&str, &str)] = pages![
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
    "ignoring.md",
    "install.md",
    "ledger.md",
    "locks.md",
    "members.md",
    "monitoring.md",
    "moving.md",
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
    "versions.md",
    "web-files.md",
    "web-tasks.md",
    "web-ui.md"
];

/// Returns the URL of a page, given as in the manual's links.
pub(super) fn link(visitor: &Visitor, page: &str) -> String {
    visitor.at(&format!("{HELP}{page}"))
}

/// Returns the page that explains a view.
pub(super) fn topic(place: &str) -> &'static str {
    match place {
        "/files" => "web-files.md",
        "/questions" => "web-ui.md#pending",
        "/members" => "web-ui.md#members",
        "/this-device" => "web-ui.md#device-settings",
        "/locks" => "web-ui.md#locks",
        "/settings" => "web-ui.md#folder-settings",
        "/log" => "web-files.md#log",
        "/health" => "web-ui.md#health",
        "/" | "/folders" => "web-ui.md#dashboard-and-overview",
        _ => "web-ui.md",
    }
}

pub(super) fn find(name: &str) -> Option<&'static str> {
    PAGES
        .iter()
        .find_map(|(known, text)| (*known == name).then_some(*text))
}

fn title(text: &str) -> &str {
    text.lines()
        .find_map(|line| line.strip_prefix("# "))
        .unwrap_or_default()
}

/// Returns `None` for other paths.
pub(super) fn page(path: &str, query: &Query) -> Option<Reply> {
    let text = find(path.strip_prefix(HELP)?)?;
    let words = query.text("q");
    let mut contents: Vec<_> = PAGES.iter().map(|(name, text)| (title(text), name)).collect();
    contents.sort_by_key(|(title, _)| title.to_lowercase());
    let view = html! {
        form.acts.filter role="search" method="get" action="#" {
            input type="search" name="q" value=(words) aria-label="Search the manual" placeholder="Search the manual";
            button.quiet { "Search" }
            a.button.quiet href=(TASKS) { "How do I\u{2026}?" }
        }
        @if words.is_empty() && path.ends_with(TASKS) {
            nav aria-label="Tasks" { section { ul.topics {
                @for task in text.lines().filter_map(|line| line.strip_prefix("## ")) { li { a href={ "#" (anchor(task)) } { (task) } } }
            } } }
        }
        @if words.is_empty() { section.manual { (PreEscaped(render(text))) } }
        @else { (search::results(&words)) }
        section { h2 { "All topics" } ul.topics { @for (title, name) in contents { li { a href=(name) { (title) } } } } }
    };
    Some(Reply::view(title(text), HELP, view))
}

/// Gives headings their anchors, and drops images, HTML and the links to files that are not served.
fn render(text: &str) -> String {
    let (mut events, mut is_linked) = (Vec::new(), false);
    let mut parser = Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter();
    while let Some((mut event, range)) = parser.next() {
        match &mut event {
            Event::Start(Tag::Heading { id, .. }) => *id = Some(anchor(&text[range]).into()),
            Event::Start(Tag::Link { dest_url, .. }) => {
                let name = dest_url.split('#').next().unwrap_or_default();
                is_linked = name.is_empty() || name.starts_with("https://") || find(name).is_some();
                if !is_linked {
                    continue;
                }
            }
            Event::End(TagEnd::Link) if !is_linked => continue,
            Event::Start(Tag::Image { .. }) => {
                parser.find(|(event, _)| *event == Event::End(TagEnd::Image));
                continue;
            }
            Event::Html(_) | Event::InlineHtml(_) => continue,
            _ => {}
        }
        events.push(event);
    }
    let mut page = String::new();
    pulldown_cmark::html::push_html(&mut page, events.into_iter());
    page
}

fn anchor(heading: &str) -> String {
    let mut text = heading
        .trim_start_matches('#')
        .trim()
        .to_lowercase()
        .replace(' ', "-");
    text.retain(|c| c.is_alphanumeric() || matches!(c, '-' | '_'));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_is_served() {
        for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs")).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            assert_eq!(find(&name).is_some(), name.ends_with(".md"), "{name}");
        }
    }

    #[test]
    fn every_link_leads_to_a_heading() {
        for (own, text) in PAGES {
            let page = render(text);
            let links = page
                .split("<a href=\"")
                .skip(1)
                .filter_map(|rest| rest.split('"').next());
            for (name, anchor) in links
                .filter(|link| !link.starts_with("https:"))
                .filter_map(|link| link.split_once('#'))
            {
                let target = render(find(name).unwrap_or(text));
                assert!(
                    target.contains(&format!(" id=\"{anchor}\"")),
                    "{own}: {name}#{anchor}"
                );
            }
        }
    }
}
