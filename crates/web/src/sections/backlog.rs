//! Summarises the changes that another device has not confirmed.

use maud::{Markup, html};
use p2p_sync_proto::v1::{Backlog, BacklogChangeKind as Kind};
use p2p_sync_proto::words::{counted, escape, number, size};

use crate::auth::Visitor;
use crate::http::link;
use crate::paths::BACKLOG;

/// Returns the sum, such as `2 files (4 KiB), 1 deletion`; `None` if there is nothing.
pub(super) fn amount(backlogs: &[&Backlog]) -> Option<String> {
    let sum = |part: fn(&Backlog) -> u64| backlogs.iter().copied().map(part).fold(0, u64::saturating_add);
    if backlogs.iter().any(|it| it.remaining_paths.is_some()) {
        let (paths, bytes) = (
            sum(|it| it.remaining_paths.unwrap_or(it.paths)),
            sum(|it| it.remaining_bytes.unwrap_or(it.bytes)),
        );
        let about = format!("about {}", counted(paths, "change", "changes"));
        return Some(if bytes == 0 {
            about
        } else {
            format!("{about} ({})", size(bytes))
        });
    }
    let count = |part, one, many| {
        Some(sum(part))
            .filter(|sum| *sum > 0)
            .map(|sum| counted(sum, one, many))
    };
    let parts = [
        count(|it| it.files, "file", "files").map(|files| format!("{files} ({})", size(sum(|it| it.bytes)))),
        count(|it| it.directories, "directory", "directories"),
        count(|it| it.links, "link", "links"),
        count(|it| it.renames, "rename", "renames"),
        count(|it| it.attributes, "attribute change", "attribute changes"),
        count(|it| it.deletions, "deletion", "deletions"),
    ];
    parts
        .into_iter()
        .flatten()
        .reduce(|all, part| format!("{all}, {part}"))
}

/// Returns a collapsed list of the newest changes. `folder` is needed among the lists of other folders.
pub(super) fn list(
    visitor: &Visitor,
    device: &str,
    folder: Option<&str>,
    backlog: &Backlog,
    has_other_sources: bool,
) -> Markup {
    html! {
        @if backlog.paths > 0 {
            details {
                summary id={ "backlog-" (device) (visitor.base) } {
                    "Unconfirmed changes" @if let Some(folder) = folder { " in " (folder) }
                }
                @let arrived = backlog.paths - backlog.remaining_paths.unwrap_or(backlog.paths);
                @if arrived > 0 { p { "It already has about " (number(arrived)) " of these " (number(backlog.paths)) "." } }
                (rows(visitor, backlog))
                @if arrived == 0 && has_other_sources { p.hint { "It may have received some since, from another device." } }
                @if has_more(backlog, 0) { p { a href=(url(visitor, device, 0)) { "Show all" } } }
            }
        }
    }
}

pub(crate) fn has_more(backlog: &Backlog, skipped: u64) -> bool {
    backlog.paths > skipped.saturating_add(backlog.changes.len() as u64)
}

pub(crate) fn url(visitor: &Visitor, device: &str, page: u32) -> String {
    visitor.at(&format!("{BACKLOG}?device={device}&page={page}"))
}

pub(crate) fn rows(visitor: &Visitor, backlog: &Backlog) -> Markup {
    html! {
        ul.backlog {
            @for change in &backlog.changes {
                li {
                    a href=(visitor.at(&link("/log", "path", &change.path))) { (escape(&change.path)) }
                    span.faint.nowrap[change.kind() != Kind::Rename] {
                        @match change.kind() {
                            Kind::File => (size(change.size)),
                            Kind::Directory => "directory",
                            Kind::Link => "link",
                            Kind::Attributes => "permissions or time",
                            Kind::Deletion => "deleted",
                            Kind::Rename => { "renamed from " (escape(&change.from)) }
                            Kind::Unspecified => {}
                        }
                    }
                }
            }
        }
    }
}
