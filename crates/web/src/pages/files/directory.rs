//! The view of a directory, now or at an earlier time, and of a search below it.

use std::collections::BTreeMap;

use futures::future::join_all;
use jiff::Timestamp;
use maud::{Markup, html};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::files::{MAX_MATCHES, NameFilter};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::{counted, escape, number, size};
use tokio::time::timeout;

use super::locks::Locks;
use super::state::{self, State};
use super::{
    bytes, dir_of, from_listing, menu, pager, parts, path_field, search_field, selection, steps_to, tabs,
    upload,
};
use crate::auth::Visitor;
use crate::http::{Query, Refusal, link};
use crate::pages::files;
use crate::paths::{FETCH, REWIND};
use crate::sections::locks;
use crate::state::listing::{self, Column, Details, Kind, Listing, ListingQuery, PAGE};
use crate::state::{Site, thumbnails};
use crate::time;
use crate::ui::{self, Mood, icon};

/// Directory sizes need a pass over the ledger's tree, so larger folders show them only under "Selective sync".
const MAX_FILES_FOR_SIZES: u64 = 10_000;

/// Each column's value of `sort`, and its heading.
const COLUMNS: [(Column, &str, &str); 3] = [
    (Column::Name, "name", "Name"),
    (Column::Size, "size", "Size"),
    (Column::Modified, "modified", "Modified"),
];

/// The parameters of the view, from which its links are made.
struct ViewParams<'a> {
    visitor: &'a Visitor,
    query: &'a Query,
    wanted: ListingQuery,
    at: Option<Timestamp>,
    locks: Locks,
    may_change: bool,
    has_downloads: bool,
    /// Whether this device leaves anything out. Otherwise every entry is pinned, which needs no badge.
    shows_places: bool,
}

struct Row {
    path: RelPath,
    details: Details,
    state: Option<State>,
    place: v1::Place,
    lock: Markup,
    /// Of a directory, including its contents.
    size: Option<u64>,
}

pub(super) fn listing_query(query: &Query) -> Result<ListingQuery, Refusal> {
    let at = time::parse(&query.text("at"))?;
    let sort = query.text("sort");
    let column = COLUMNS
        .iter()
        .find(|(_, name, _)| *name == sort.trim_start_matches('-'));
    Ok(ListingQuery {
        dir: dir_of(query)?,
        filter: NameFilter::new(&query.text("q")),
        at: at.map(time::system),
        column: column.map_or(Column::Name, |(column, ..)| *column),
        descending: sort.starts_with('-'),
        skip: usize::try_from(query.number("skip")).unwrap_or(usize::MAX),
        photo: None,
    })
}

pub(super) async fn view(site: &Site, visitor: &Visitor, query: &Query) -> Result<Markup, Refusal> {
    let (at, wanted) = (time::parse(&query.text("at"))?, listing_query(query)?);
    let locks = match at {
        None => Locks::held(site).await.lasting(),
        Some(_) => Locks::default(),
    };
    let listing = listing::list(site, wanted.clone()).await?;
    let rows = rows(site, &wanted, &listing, &locks).await;
    let place = ViewParams {
        visitor,
        query,
        wanted,
        at,
        locks,
        has_downloads: at.is_none() && site.status().folder.is_some_and(|it| it.bytes_needed > 0),
        shows_places: !site.status().folder.unwrap_or_default().left_out.is_empty()
            || rows.iter().any(|row| row.place > v1::Place::Pinned),
        may_change: at.is_none() && site.may_write(),
    };
    let may_add = place.may_change && place.wanted.filter.is_empty();
    let dir = bytes(place.wanted.dir.as_ref());
    Ok(html! {
        (place.locks.download(visitor, query))
        div.heading.files-heading {
            (steps_to(&place.with(&["at", "view", "sort"]), dir))
            div.acts {
                @if may_add { (upload::button(visitor, dir)) }
                (menu::popup("More", &html! { @if may_add { (upload::options(visitor, dir)) } (place.date_form())
                    @if place.may_change { a.button.quiet href=(place.of(REWIND, dir)) { (icon("restore")) "Rewind\u{2026}" } }
                }))
            }
        }
        (tabs(visitor, dir, "/files"))
        @if let Some(at) = at { (place.past(at, site.may_write())) }
        section #dropzone {
            @if may_add { (upload::progress()) }
            @if may_add { (locks::requirement(site, dir).await) }
            (place.toolbar())
            div #listing data-transient[rows.iter().flat_map(|row| &row.state).any(State::is_transient)] {
                @if rows.is_empty() { (place.empty()) }
                @else if query.text("view") == "grid" { ul.gallery { @for row in &rows { (place.card(row)) } } }
                @else { (place.table(&rows)) }
                @if place.may_change { (selection::bar(visitor, query)) }
                @if listing.total > 0 { (place.pager(&listing)) }
            }
        }
    })
}

async fn rows(site: &Site, wanted: &ListingQuery, listing: &Listing, locks: &Locks) -> Vec<Row> {
    let is_now = wanted.at.is_none();
    let is_small = site.status().folder.unwrap_or_default().files_total <= MAX_FILES_FOR_SIZES;
    let mut sizes = BTreeMap::new();
    if is_now && is_small && listing.rows.iter().any(|(_, it)| it.kind == Kind::Directory) {
        let parts = parts::list(site, bytes(wanted.dir.as_ref())).await.parts;
        sizes.extend(parts.into_iter().map(|part| (part.path, part.bytes)));
    }
    let sizes = &sizes;
    let paths = listing.rows.iter().filter(|_| is_now);
    let paths = paths.map(|(path, details)| (path.clone(), details.kind == Kind::Directory));
    let places = timeout(state::PATIENCE, site.files.places(paths.collect())).await;
    let places = places
        .into_iter()
        .flatten()
        .flatten()
        .chain(std::iter::repeat(v1::Place::Unspecified));
    let rows = listing
        .rows
        .iter()
        .zip(places)
        .map(|((path, details), place)| async move {
            let is_dir = details.kind == Kind::Directory;
            Row {
                state: if is_now {
                    state::of(site, path, is_dir).await
                } else {
                    None
                },
                place,
                lock: locks.on(path.as_bytes()),
                size: sizes.get(path.as_bytes()).copied(),
                path: path.clone(),
                details: *details,
            }
        });
    join_all(rows).await
}

impl ViewParams<'_> {
    /// Returns the view's URL with the given parameters of this request, and no path.
    fn with(&self, kept: &[&str]) -> String {
        kept.iter().fold(self.visitor.at("/files"), |url, name| {
            match self.query.get(name).filter(|value| !value.is_empty()) {
                Some(value) => link(&url, name, value),
                None => url,
            }
        })
    }

    fn here(&self, kept: &[&str]) -> String {
        link(&self.with(kept), "path", bytes(self.wanted.dir.as_ref()))
    }

    /// Returns the URL of another view of a path at the time that is shown.
    fn of(&self, view: &str, path: &[u8]) -> String {
        let url = link(&self.visitor.at(view), "path", path);
        match self.at {
            Some(at) => link(&url, "at", at.to_string().as_bytes()),
            None => url,
        }
    }

    fn hidden(&self, kept: &[&str]) -> Markup {
        html! {
            (path_field(bytes(self.wanted.dir.as_ref())))
            @for name in kept.iter().filter(|name| !self.query.text(name).is_empty()) {
                input type="hidden" name=(name) value=(self.query.text(name));
            }
        }
    }

    fn toolbar(&self) -> Markup {
        let label = if self.at.is_some() {
            "Filter by name"
        } else {
            "Search by name"
        };
        let other = self.here(&["q", "at", "sort", "skip"]);
        html! {
            div.file-tools {
                form.acts.grow role="search" method="get" action=(self.visitor.at("/files")) {
                    (self.hidden(&["at", "view", "sort"])) (search_field(self.query, label))
                }
                @if self.query.text("view") == "grid" { a.button.quiet href=(other) { (icon("log")) span.caption { "List" } } }
                @else { a.button.quiet href=(link(&other, "view", b"grid")) { (icon("image")) span.caption { "Gallery" } } }
            }
        }
    }

    fn date_form(&self) -> Markup {
        html! {
            form method="get" action=(self.visitor.at("/files")) {
                (self.hidden(&["view", "sort"]))
                label for="at" { "Browse as of" }
                input #at type="datetime-local" name="at" step="1" required value=[self.at.map(time::field)];
                button.quiet { (icon("clock")) "Show" }
            }
        }
    }

    fn past(&self, at: Timestamp, may_write: bool) -> Markup {
        let dir = bytes(self.wanted.dir.as_ref());
        html! {
            div.notice.look.past {
                (icon("clock"))
                p { "You are viewing the files as of " strong.nowrap { (time::exact(at)) } "." }
                div.acts {
                    @if may_write { a.button href=(self.of("/restore", dir)) { (icon("restore")) "Restore these files\u{2026}" } }
                    a.button.quiet href=(self.here(&["view", "sort"])) { "Back to now" }
                }
            }
        }
    }

    fn empty(&self) -> Markup {
        match (self.wanted.filter.is_empty(), self.at) {
            (false, Some(_)) => ui::empty("search", "No matching names", "Only this directory was searched."),
            (false, None) => ui::empty(
                "search",
                "No matching names",
                "Ignored and deleted files are not searched.",
            ),
            (true, Some(_)) => ui::empty("clock", "Nothing was here at that time", "Choose another date."),
            (true, None) => ui::empty(
                "folder",
                "This directory is empty",
                "Files that you add appear here.",
            ),
        }
    }

    fn pager(&self, listing: &Listing) -> Markup {
        let Listing { total, skip, .. } = *listing;
        let mut summary = counted(total as u64, "item", "items");
        if total > PAGE {
            let last = total.min(skip + PAGE);
            summary = format!(
                "{} to {} of {summary}",
                number(skip as u64 + 1),
                number(last as u64)
            );
        }
        if total >= MAX_MATCHES && !self.wanted.filter.is_empty() {
            summary.push_str("; more names match, so add a word");
        }
        pager(
            &self.here(&["q", "at", "view", "sort"]),
            skip,
            skip + PAGE < total,
            &summary,
        )
    }

    fn table(&self, rows: &[Row]) -> Markup {
        html! {
            table.files {
                thead { tr {
                    @for (column, value, name) in COLUMNS { (self.heading(column, value, name)) }
                    th { span.unseen { "Actions" } }
                } }
                tbody { @for row in rows { (self.line(row)) } }
            }
        }
    }

    fn heading(&self, column: Column, value: &str, name: &str) -> Markup {
        let current = (self.wanted.column == column).then_some(self.wanted.descending);
        // The largest and the newest files are the interesting ones.
        let descending = current.map_or(column != Column::Name, |descending| !descending);
        let sort = format!("{}{value}", if descending { "-" } else { "" });
        let order = current.map(|descending| if descending { "descending" } else { "ascending" });
        html! {
            th.right[column != Column::Name] aria-sort=[order] {
                a href=(link(&self.here(&["q", "at"]), "sort", sort.as_bytes())) {
                    (name) @if order.is_some() { (icon("chevron")) }
                }
            }
        }
    }

    fn target(&self, row: &Row) -> String {
        match row.details.kind {
            Kind::Directory => link(&self.with(&["at", "view", "sort"]), "path", row.path.as_bytes()),
            _ if self.has_thumbnail(row) => from_listing(&self.visitor.at("/photo"), &row.path, self.query),
            _ => self.of("/file", row.path.as_bytes()),
        }
    }

    /// In a search, the name includes the subdirectory.
    fn relative<'r>(&self, row: &'r Row) -> &'r [u8] {
        &row.path.as_bytes()[self.wanted.dir.as_ref().map_or(0, |dir| dir.as_bytes().len() + 1)..]
    }

    fn checkbox(&self, row: &Row) -> Markup {
        html! { @if self.may_change && row.details.is_on_disk { (selection::checkbox(self.relative(row), &self.name(row))) } }
    }

    fn name(&self, row: &Row) -> String {
        let slash = if row.details.kind == Kind::Directory {
            "/"
        } else {
            ""
        };
        escape(self.relative(row)) + slash
    }

    fn has_bytes(&self, row: &Row) -> bool {
        row.details.kind == Kind::File && (row.details.is_on_disk || self.at.is_some())
    }

    fn has_thumbnail(&self, row: &Row) -> bool {
        self.has_bytes(row) && thumbnails::is_offered(row.path.as_bytes(), row.details.size)
    }

    fn menu(&self, row: &Row) -> Markup {
        let path = row.path.as_bytes();
        let history = match row.details.kind {
            Kind::Directory => link(&self.visitor.at("/log"), "path", path),
            _ => self.of("/file", path) + "#versions",
        };
        let is_pinned_dir = row.details.kind == Kind::Directory && row.place <= v1::Place::Pinned;
        let items = html! {
            @if self.has_bytes(row) { (menu::item(&self.of("/download", path), "download", "Download")) }
            @if self.has_downloads && (is_pinned_dir || row.is_busy()) {
                (self.visitor.form(&files::from_listing(FETCH, &row.path, self.query), &html! { button.item { (ui::icon("download")) "Download first" } }))
            }
            @if !row.is_busy() { (parts::items(self.visitor, self.query, &row.path, row.place)) }
            (menu::item(&history, "clock", "History"))
            @if self.may_change && row.details.is_on_disk {
                (menu::changes(self.visitor, self.query, &self.locks, &row.path, row.details))
            }
        };
        menu::popup(&format!("Actions for {}", self.name(row)), &items)
    }

    fn picture(&self, row: &Row) -> Markup {
        let url = self
            .has_thumbnail(row)
            .then(|| self.of("/thumbnail", row.path.as_bytes()));
        files::thumbnails::small(
            row.details.kind == Kind::Directory,
            row.path.as_bytes(),
            url.as_deref(),
        )
    }

    fn line(&self, row: &Row) -> Markup {
        let name = self.name(row);
        html! {
            tr {
                td { div.entry {
                    (self.checkbox(row))
                    (self.picture(row))
                    div { a href=(self.target(row)) { (name) } (row.lock) }
                    (self.badges(row))
                } }
                td.right.faint {
                    @match row.details.kind {
                        Kind::File => { (size(row.details.size)) }
                        Kind::Directory => { (row.size.map(size).unwrap_or_default()) }
                        Kind::Link => "link",
                        Kind::Special => "special file",
                    }
                }
                td.right.faint { @if row.details.mtime_ns != 0 { (time::of_nanos(row.details.mtime_ns)) } }
                td.right { (self.menu(row)) }
            }
        }
    }

    fn card(&self, row: &Row) -> Markup {
        html! { li { a href=(self.target(row)) { (self.picture(row)) (self.name(row)) } (self.checkbox(row)) (self.menu(row)) (self.badges(row)) (row.lock) } }
    }

    /// The normal state is there only for screen readers. The place replaces the state of an excluded entry.
    fn badges(&self, row: &Row) -> Markup {
        let is_shown = |state: &&State| {
            row.details.kind != Kind::Special
                && (state.label != state::EXCLUDED || row.place == v1::Place::Unspecified)
        };
        html! {
            @if let Some(state) = row.state.as_ref().filter(is_shown) {
                span.sync-state.unseen[state.mood == Mood::Well] title=[(!state.detail.is_empty()).then_some(&state.detail)] {
                    (ui::badge(state.mood, state.label))
                }
            }
            @if self.shows_places && !row.is_busy() { (parts::badge(row.place)) }
        }
    }
}

impl Row {
    fn is_busy(&self) -> bool {
        self.state.as_ref().is_some_and(|state| state.mood == Mood::Busy)
    }
}
