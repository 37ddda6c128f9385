//! Suggests paths of the folder for a text field.

use maud::{Markup, html};
use p2p_sync_daemon_api::argument;
use p2p_sync_daemon_api::files::NameFilter;

use crate::state::Site;
use crate::state::listing::{self, Column, Kind, ListingQuery};

/// Returns the options of a `datalist`: the paths below the typed directory whose names contain the rest.
pub(crate) async fn options(site: &Site, typed: &str) -> Markup {
    matching(site, typed, |_| true).await
}

/// Like [`options`], with directories only.
pub(crate) async fn directories(site: &Site, typed: &str) -> Markup {
    matching(site, typed, |kind| kind == Kind::Directory).await
}

async fn matching(site: &Site, typed: &str, is_wanted: fn(Kind) -> bool) -> Markup {
    let (dir, name) = typed.rsplit_once('/').unwrap_or(("", typed));
    let Ok(dir) = argument::rel_path(dir.into()) else {
        return html! {};
    };
    let wanted = ListingQuery {
        dir,
        filter: NameFilter::new(name),
        at: None,
        column: Column::Name,
        descending: false,
        skip: 0,
        photo: None,
    };
    let rows = listing::list(site, wanted).await.map(|listing| listing.rows);
    html! {
        @for (path, details) in rows.unwrap_or_default().into_iter().filter(|(_, it)| is_wanted(it.kind)) {
            @if let Ok(text) = str::from_utf8(path.as_bytes()) {
                option value={ (text) @if details.kind == Kind::Directory { "/" } } {}
            }
        }
    }
}
