//! Summarises the changes that another device has not confirmed.

use maud::{Markup, html};
use p2p_sync_daemon_api::backlog::{Backlog, Change};
use p2p_sync_proto::words::{counted, escape, number, size};

use crate::auth::Visitor;
use crate::http::link;
use crate::paths::BACKLOG;

/// Returns the sum, such as `2 files (4 KiB), 1 deletion`; `None` if there is nothing.
pub(super) fn amount(backlogs: &[&Backlog]) -> Option<String> {
    let sum = |part: fn(&Backlog) -> u64| backlogs.iter().copied().map(part).fold(0, u64::saturating_add);
    if backlogs.iter().any(|it| it.remaining.is_some()) {
        let (paths, bytes) = (sum(|it| it.estimate().0), sum(|it| it.estimate().1));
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
        @if backlog.paths() > 0 {
            details {
                summary id={ "backlog-" (device) (visitor.base) } {
                    "Unconfirmed changes" @if let Some(folder) = folder { " in " (folder) }
                }
                @let arrived = backlog.paths() - backlog.estimate().0;
                @if arrived > 0 { p { "It already has about " (number(arrived)) " of these " (number(backlog.paths())) "." } }
                (rows(visitor, backlog, 0))
                @if arrived == 0 && has_other_sources { p.hint { "It may have received some since, from another device." } }
                @if has_more(backlog) { p { a href=(url(visitor, device, 0)) { "Show all" } } }
            }
        }
    }
}

pub(crate) fn has_more(backlog: &Backlog) -> bool {
    backlog.paths() > backlog.newest.len() as u64
}

pub(crate) fn url(visitor: &Visitor, device: &str, page: usize) -> String {
    visitor.at(&format!("{BACKLOG}?device={device}&page={page}"))
}

pub(crate) fn rows(visitor: &Visitor, backlog: &Backlog, skipped: usize) -> Markup {
    html! {
        ul.backlog {
            @for (_, path, change) in backlog.newest.iter().rev().skip(skipped) {
                li {
                    a href=(visitor.at(&link("/log", "path", path.as_bytes()))) { (escape(path.as_bytes())) }
                    span.faint.nowrap[!matches!(change, Change::Rename { .. })] {
                        @match change {
                            Change::File { size: bytes } => (size(*bytes)),
                            Change::Directory => "directory",
                            Change::Link => "link",
                            Change::Attributes => "permissions or time",
                            Change::Deletion => "deleted",
                            Change::Rename { from } => { "renamed from " (escape(from.as_bytes())) }
                        }
                    }
                }
            }
        }
    }
}
