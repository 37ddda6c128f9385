//! The menu of an entry in a listing. It hides actions that cannot apply; the daemon checks each one again.

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;

use super::locks::Locks;
use super::{from_listing, upload};
use crate::auth::Visitor;
use crate::http::{Query, link};
use crate::state::listing::{Details, Kind};
use crate::ui::icon;

/// Returns a button that opens `items`. Browsers keep only one `details` of a name open.
pub(super) fn popup(label: &str, items: &Markup) -> Markup {
    html! {
        details.file-menu name="file-menu" { summary.tool aria-label=(label) title=(label) { (icon("dots")) } div { (items) } }
    }
}

pub(super) fn item(to: &str, symbol: &str, label: &str) -> Markup {
    html! { a.item href=(to) { (icon(symbol)) (label) } }
}

/// Returns the items that need write access.
pub(super) fn changes(
    visitor: &Visitor,
    listing: &Query,
    locks: &Locks,
    path: &RelPath,
    details: Details,
) -> Markup {
    let url = |to: &str| from_listing(to, path, listing);
    let lock_form = |to: &str, buttons: Markup| match details.kind {
        Kind::Directory => visitor.form(&link(&url(to), "directory", b"1"), &buttons),
        _ => visitor.form(&url(to), &buttons),
    };
    let is_file = details.kind == Kind::File;
    html! {
        @if let Some(lock) = locks.own(path.as_bytes()) {
            (lock_form(&super::locks::unlock_address(lock), html! { button.item { (icon("unlock")) "Unlock" } }))
            @if is_file { (item(&visitor.at(&url(upload::PATH)), "upload", "Upload and unlock\u{2026}")) }
        } @else if locks.can_lock(path.as_bytes()) {
            (lock_form("/lock", html! {
                button.item { (icon("lock")) "Lock" }
                @if is_file { button.item name="download" { (icon("download")) "Lock and download" } }
            }))
        }
        @if !locks.is_held_by_other(path.as_bytes()) {
            (item(&visitor.at(&url("/files/rename")), "pencil", "Rename\u{2026}"))
            (item(&visitor.at(&url("/files/move")), "folder", "Move\u{2026}"))
            (item(&visitor.at(&url("/files/delete")), "trash", "Delete\u{2026}"))
        }
    }
}
