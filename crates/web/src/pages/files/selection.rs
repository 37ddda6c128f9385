//! The entries that an action applies to: one `path`, or the `item`s that were ticked in a listing.

use std::fmt;

use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::argument;
use percent_encoding::percent_decode;
use tonic::Status;

use super::{dir_of, listing_parameters, origin, path_of};
use crate::auth::Visitor;
use crate::http::{Query, encoded, link};
use crate::ui::icon;

/// Not empty, and no entry contains another.
pub(super) struct Selection(pub(super) Vec<RelPath>);

impl Selection {
    pub(super) fn of(query: &Query) -> Result<Self, Status> {
        let dir = dir_of(&origin(query))?
            .map(|dir| [dir.as_bytes(), b"/"].concat())
            .unwrap_or_default();
        let items = query
            .all("item")
            .map(|item| argument::path(dir.iter().copied().chain(percent_decode(item)).collect()));
        let all: std::collections::BTreeSet<RelPath> = items
            .chain(path_of(query).transpose())
            .collect::<Result<_, _>>()?;
        if all.is_empty() {
            return Err(Status::invalid_argument("Select at least one file or directory."));
        }
        Ok(Self(
            all.iter()
                .filter(|path| !all.iter().any(|dir| path.is_below(dir)))
                .cloned()
                .collect(),
        ))
    }

    /// Names the entries if there are several.
    pub(super) fn list(&self) -> Markup {
        html! { @if self.0.len() > 1 { p.faint { (Vec::from_iter(self.0.iter().map(ToString::to_string)).join(", ")) } } }
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0[..] {
            [path] => write!(f, "{path}"),
            paths => write!(f, "{} items", paths.len()),
        }
    }
}

/// Returns the URL of an action on the selection of this request.
pub(super) fn url(action: &str, query: &Query) -> String {
    let fields = ["path", "back", "item"]
        .into_iter()
        .flat_map(|name| query.all(name).map(move |value| (name, value)));
    fields.fold(action.to_owned(), |url, (name, value)| link(&url, name, value))
}

/// `item` is relative to the listed directory. A field cannot hold every byte, so unusual names are percent-encoded.
pub(super) fn checkbox(item: &[u8], name: &str) -> Markup {
    let plain = str::from_utf8(item)
        .ok()
        .filter(|text| !text.contains(|c: char| c == '%' || c.is_control()));
    html! { input type="checkbox" form="selection" name="item" value=(plain.map_or_else(|| encoded(item), str::to_owned)) aria-label={ "Select " (name) }; }
}

/// Returns the actions, which appear once an entry is ticked.
pub(super) fn bar(visitor: &Visitor, listing: &Query) -> Markup {
    html! {
        form #selection.acts method="get" action=(visitor.at("/files/move")) {
            input type="hidden" name="back" value=(listing_parameters(listing));
            button { (icon("folder")) "Move selected\u{2026}" }
            button.quiet.danger formaction=(visitor.at("/files/delete")) { (icon("trash")) "Delete selected\u{2026}" }
            button.quiet type="button" data-select-all { "Select page" }
            button.quiet type="reset" { "Clear" }
        }
    }
}
