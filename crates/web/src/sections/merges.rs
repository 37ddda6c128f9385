//! Recent merges, and the button that undoes one.

use maud::{Markup, html};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::escape;

use crate::auth::Visitor;
use crate::http::link;
use crate::time;

/// Returns the section with the recent merges; nothing if there are none.
pub(crate) fn recent(visitor: &Visitor, merges: &[v1::Merge]) -> Markup {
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
pub(crate) fn undo_button(visitor: &Visitor, merge: &v1::Merge) -> Markup {
    let action = link(
        &link("/unmerge", "path", &merge.path),
        "version",
        merge.version.as_bytes(),
    );
    html! {
        @if merge.undo().is_some() {
            (visitor.form(&action, &html! { button.quiet { "Undo merge" } }))
        }
    }
}
