//! Merges in the web UI, and the button that undoes one.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;
use tonic::{Request, Status};

use super::query::{Query, link};
use super::sessions::Visitor;
use super::{Site, time};

/// Returns the section with the recent merges; nothing if there are none.
pub(super) fn recent(visitor: &Visitor, merges: &[v1::Merge]) -> Markup {
    html! {
        @if !merges.is_empty() {
            section {
                h2 { "Recently merged" }
                ul.devices {
                    @for merge in merges {
                        li {
                            strong { a href=(link(&visitor.at("/file"), "path", &merge.path)) { (escape(&merge.path)) } }
                            span.way { (merge.time.map(time::local).unwrap_or_default()) }
                            p { (merge.summary()) }
                            div.acts { (undo_button(visitor, merge)) }
                        }
                    }
                }
            }
        }
    }
}

/// Returns the button that undoes a merge; nothing if there is nothing to undo.
pub(super) fn undo_button(visitor: &Visitor, merge: &v1::Merge) -> Markup {
    let action = link(
        &link("/unmerge", "path", &merge.path),
        "version",
        merge.version.as_bytes(),
    );
    html! {
        @if merge.undo_command().is_some() {
            (visitor.form(&action, &html! { button.quiet { "Undo merge" } }))
        }
    }
}

/// Undoes a merge; returns the view to go back to, and the result.
pub(super) async fn undo(site: &Site, query: &Query) -> (String, Result<String, Status>) {
    let path = query.get("path").unwrap_or_default().to_vec();
    let back = link("/file", "path", &path);
    let request = v1::UndoMergeRequest {
        path,
        version: query.text("version"),
    };
    let undone = site.rpcs.undo_merge(Request::new(request)).await;
    (back, undone.map(|undone| undone.get_ref().summary()))
}
