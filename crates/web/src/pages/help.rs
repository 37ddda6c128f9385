//! Serves the manual.

pub(crate) mod search;

use maud::{PreEscaped, html};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use crate::http::{Query, Reply};
use crate::paths::HELP;
use crate::sections::manual::{self, PAGES};

const TASKS: &str = "web-tasks.md";

fn title(text: &str) -> &str {
    text.lines()
        .find_map(|line| line.strip_prefix("# "))
        .unwrap_or_default()
}

/// Returns `None` for other paths.
pub(crate) fn page(path: &str, query: &Query) -> Option<Reply> {
    let text = manual::find(path.strip_prefix(HELP)?)?;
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
                is_linked = name.is_empty() || name.starts_with("https://") || manual::find(name).is_some();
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
    use crate::sections::manual::find;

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
