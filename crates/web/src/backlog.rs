//! Shows the changes that another device has not confirmed.

use maud::{Markup, html};
use p2p_sync_daemon_api::backlog::{Backlog, Change};
use p2p_sync_proto::words::{counted, escape, number, size};

use super::query::link;
use super::sessions::Visitor;

/// Returns the sum, such as `2 files (4 KiB), 1 deletion`; `None` if there is nothing.
pub(super) fn amount(backlogs: &[&Backlog]) -> Option<String> {
    let sum = |part: fn(&Backlog) -> u64| backlogs.iter().copied().map(part).fold(0, u64::saturating_add);
    let count = |part, one, many| {
        Some(sum(part))
            .filter(|sum| *sum > 0)
            .map(|sum| counted(sum, one, many))
    };
    let parts = [
        count(|it| it.files, "file", "files").map(|files| format!("{files} ({})", size(sum(|it| it.bytes)))),
        count(|it| it.deletions, "deletion", "deletions"),
        count(|it| it.others, "directory or link", "directories or links"),
    ];
    parts
        .into_iter()
        .flatten()
        .reduce(|all, part| format!("{all}, {part}"))
}

/// Returns a collapsed list of the newest changes. `folder` is needed among the lists of other folders.
pub(super) fn list(visitor: &Visitor, device: &str, folder: Option<&str>, backlog: &Backlog) -> Markup {
    let more = backlog.paths() - backlog.newest.len() as u64;
    html! {
        @if backlog.paths() > 0 {
            details {
                summary id={ "backlog-" (device) (visitor.base) } {
                    (counted(backlog.paths(), "change", "changes"))
                    @if let Some(folder) = folder { " in " (folder) }
                    " since it was up to date"
                }
                ul.backlog {
                    @for (_, path, change) in backlog.newest.iter().rev() {
                        li {
                            a href=(visitor.at(&link("/log", "path", path.as_bytes()))) { (escape(path.as_bytes())) }
                            span.faint.nowrap {
                                @match change {
                                    Change::File { size: bytes } => (size(*bytes)),
                                    Change::Directory => "directory",
                                    Change::Link => "link",
                                    Change::Deletion => "deleted",
                                }
                            }
                        }
                    }
                    @if more > 0 { li { a href=(visitor.at("/log")) { (number(more)) " more in the log" } } }
                }
            }
        }
    }
}
