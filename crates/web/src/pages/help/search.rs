//! Searches the sections of the manual.

use maud::{Markup, html};
use pulldown_cmark::{Event, Options, Parser, TagEnd};

use super::{TASKS, anchor, title};
use crate::sections::manual::{self, PAGES};

const MAX_RESULTS: usize = 20;
/// The length of an excerpt in words, and how many of them precede the match.
const EXCERPT: usize = 30;
const LEAD: usize = 6;

struct Section {
    page: &'static str,
    page_title: &'static str,
    heading: &'static str,
    body: String,
}

pub(super) fn results(query: &str) -> Markup {
    let stems = manual::stems(query);
    let found = search(&stems);
    html! {
        section {
            h1 { @if found.is_empty() { "No section has all of these words" } @else { "Results" } }
            ul.effects {
                @for it in found {
                    li {
                        a href={ (it.page) "#" (anchor(it.heading)) } {
                            (it.page_title) @if it.heading != it.page_title { ": " (plain(it.heading)) }
                        }
                        p.faint { (excerpt(&it.body, &stems)) }
                    }
                }
            }
        }
    }
}

/// Returns the sections that have every stem, the best first.
fn search(stems: &[String]) -> Vec<Section> {
    let mut found = Vec::new();
    for (page, text) in PAGES {
        for part in text.split("\n##") {
            let (heading, body) = part.split_once('\n').unwrap_or((part, ""));
            let (heading, body) = (heading.trim_start_matches(['#', ' ']), plain(body));
            let in_one_sentence = body
                .split(['.', '\n'])
                .map(|it| manual::hits(it, stems))
                .max()
                .unwrap_or(0);
            // In a browser, the pages about the web UI help most, and the command reference least.
            let score = 2 * manual::hits(heading, stems)
                + in_one_sentence
                + 2 * usize::from(page.starts_with("web-"))
                + 2 * usize::from(*page == TASKS) * manual::hits(heading, stems);
            let rank = (
                manual::hits(&format!("{heading} {body}"), stems),
                *page != "commands.md",
                score,
            );
            found.push((
                rank,
                Section {
                    page,
                    page_title: title(text),
                    heading,
                    body,
                },
            ));
        }
    }
    found.sort_by_key(|(rank, _)| std::cmp::Reverse(*rank));
    let best = found
        .into_iter()
        .take_while(|(rank, _)| rank.0 == stems.len().max(1));
    best.take(MAX_RESULTS).map(|(_, section)| section).collect()
}

/// Returns the text without markup, with a line for each paragraph or table row.
fn plain(markdown: &str) -> String {
    let mut text = String::new();
    for event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
        text += match &event {
            Event::Text(part) | Event::Code(part) => part,
            Event::SoftBreak => " ",
            Event::End(TagEnd::TableCell) => " \u{b7} ",
            Event::End(TagEnd::Paragraph | TagEnd::Item | TagEnd::TableHead | TagEnd::TableRow) => "\n",
            _ => "",
        };
    }
    text
}

fn excerpt(body: &str, stems: &[String]) -> Markup {
    let line = body
        .lines()
        .rev()
        .max_by_key(|line| manual::hits(line, stems))
        .unwrap_or_default();
    let words: Vec<&str> = line
        .trim_end_matches([' ', '\u{b7}'])
        .split_whitespace()
        .collect();
    let first = words
        .iter()
        .position(|word| manual::hits(word, stems) > 0)
        .unwrap_or(0);
    let start = first
        .saturating_sub(LEAD)
        .min(words.len().saturating_sub(EXCERPT));
    html! {
        @if start > 0 { "\u{2026} " }
        @for word in words.iter().skip(start).take(EXCERPT) {
            @if manual::hits(word, stems) > 0 { strong { (word) } } @else { (word) } " "
        }
        @if words.len() > start + EXCERPT { "\u{2026}" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sections::manual::stems;

    #[test]
    fn a_question_finds_its_section_and_shows_the_match() {
        assert_eq!(
            search(&stems("How do I report bugs?"))[0].heading,
            "Reporting a bug"
        );
        assert!(results("pausing").0.contains("<strong>Pause</strong>"));
    }

    #[test]
    fn a_search_needs_every_word_and_prefers_headings() {
        assert_eq!(search(&stems("BANDWIDTH limits"))[0].heading, "Bandwidth limits");
        assert!(search(&stems("bandwidth xyzzy")).is_empty() && search(&stems("?")).is_empty());
    }

    #[test]
    fn everyday_questions_lead_to_steps_in_the_web_ui() {
        for (query, heading) in [
            ("deleted photo", "Get back"),
            ("How do I add a laptop?", "Add a device"),
            ("disk full", "Free up"),
            ("conflict", "Resolve a"),
            ("stolen laptop", "Remove a"),
            ("wifi slow", "Pause"),
            ("subfolder", "Free up"),
            ("is my data encrypted", "Check that"),
        ] {
            let best = &search(&stems(query))[0];
            assert!(
                best.page == TASKS && best.heading.starts_with(heading),
                "{query}: {}",
                best.heading
            );
        }
    }
}
