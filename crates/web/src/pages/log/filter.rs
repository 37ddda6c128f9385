//! Reads the ledger through the log's filters. `ListEvents` applies the device, the start and a file's path; the rest is applied
//! here.

use jiff::Timestamp;
use p2p_sync_core::ledger::MAX_ITEMS;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;
use p2p_sync_daemon_api::client::Client;
use p2p_sync_daemon_api::files::NameFilter;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use tonic::Status;

use crate::http::Query;
use crate::state::changes::{self, Change};
use crate::time;

/// The parameters of a filter.
pub(super) const FIELDS: [&str; 5] = ["device", "path", "kind", "since", "until"];
/// The values of `kind`, and their labels.
pub(super) const KINDS: [(&str, &str); 8] = [
    ("", "All changes"),
    ("write", "Added or changed"),
    ("delete", "Deleted"),
    ("move", "Moved"),
    ("lock", "Locks"),
    ("member", "Members and invites"),
    ("rejected", "Rejected"),
    ("all", "All, with technical entries"),
];
/// Events in one request.
const PAGE: i32 = 50;

#[derive(Debug, Clone)]
pub(super) struct Filter {
    device: String,
    /// A file, or a directory with all below it.
    path: Vec<u8>,
    kind: String,
    since: Option<Timestamp>,
    /// Exclusive.
    until: Option<Timestamp>,
    /// Whether the path has only ever been a file, whose events the store finds by index.
    is_file: bool,
    /// The words to look for in names, if the ledger has never had the path.
    words: Option<NameFilter>,
}

/// Events without their items, each with the changes that match.
pub(super) type Found = Vec<(v1::Event, Vec<Change>)>;

/// The part of its events that a row shows.
pub(super) struct Scope {
    pub(super) path: Vec<u8>,
    pub(super) kind: String,
}

/// Returns whether an item changes only a directory's date, which follows its entries.
async fn is_dir_date(rpcs: &Client, item: &v1::EventItem) -> bool {
    if let Some(What::Put(put)) = &item.what
        && put.is_metadata
        && put.kind() == v1::VersionKind::Directory
        && !item.void
        && let Some(base) = put.base.first()
    {
        return matches!(changes::item(rpcs, base).await, Some(What::Put(old)) if old.mode == put.mode);
    }
    false
}

impl Filter {
    /// Returns `None` for a search by words, to which no undo can be limited.
    pub(super) fn scope(&self) -> Option<Scope> {
        (self.words.is_none() || self.path.is_empty()).then(|| Scope {
            path: self.path.clone(),
            kind: self.kind.clone(),
        })
    }

    pub(super) async fn of(rpcs: &Client, query: &Query) -> Result<Self, Status> {
        let typed = query.get("path").unwrap_or_default();
        let typed = typed.strip_prefix(b"/").unwrap_or(typed);
        let path = typed.strip_suffix(b"/").unwrap_or(typed).to_vec();
        let kind = query.text("kind");
        if !KINDS.iter().any(|(known, _)| *known == kind) {
            return Err(Status::invalid_argument("Unknown kind of change."));
        }
        let until = query.text("until");
        // A date includes its whole day.
        let next_day = until
            .parse::<jiff::civil::Date>()
            .ok()
            .filter(|_| !until.contains(':'));
        let until = next_day
            .and_then(|day| day.tomorrow().ok())
            .map_or(until, |day| day.to_string());
        let is_file = is_file(rpcs, &path).await;
        Ok(Self {
            is_file: path == typed && is_file == Some(true),
            words: (is_file.is_none() && !typed.contains(&b'/'))
                .then(|| NameFilter::new(&query.text("path"))),
            device: query.text("device"),
            since: time::parse(&query.text("since"))?,
            until: time::parse(&until)?,
            path,
            kind,
        })
    }

    /// Returns the matches among the next events, and the token of those after them. With `is_brief`, bookkeeping is omitted
    /// unless the filter asks for it.
    pub(super) async fn page(
        &self,
        rpcs: &Client,
        token: String,
        is_brief: bool,
    ) -> Result<(Found, String), Status> {
        let filters_items = !matches!(&*self.kind, "" | "all") || self.is_directory();
        let request = v1::ListEventsRequest {
            path: if self.is_file {
                self.path.clone()
            } else {
                Vec::new()
            },
            device: self.device.clone(),
            since: self.since.map(|since| time::system(since).into()),
            page_size: PAGE,
            page_token: token,
            max_items: u32::try_from(MAX_ITEMS).unwrap_or(u32::MAX),
            brief: is_brief && self.kind != "all",
            ..Default::default()
        };
        let page = rpcs.ledger().list_events(request).await?.into_inner();
        let mut found = Vec::new();
        for mut event in page.events {
            let time_ms = i64::try_from(Hlc::from_bits(event.hlc).wall_ms()).unwrap_or(i64::MAX);
            if self.until.is_some_and(|until| time_ms >= until.as_millisecond()) {
                continue;
            }
            let (mut changes, withdrawal) = (Vec::new(), changes::Withdrawn::of(&event));
            let mut has_dates = false;
            for mut item in std::mem::take(&mut event.items) {
                item.void |= event.void;
                let is_dir_date = is_dir_date(rpcs, &item).await;
                has_dates |= is_dir_date;
                if self.has_kind(&item) && !(is_dir_date && is_brief && self.kind.is_empty()) {
                    let paths = paths(rpcs, &item).await;
                    changes.extend(self.has_path(&paths).then_some(Change {
                        withdrawal,
                        ..Change::new(item, paths)
                    }));
                }
            }
            if !((filters_items || has_dates) && changes.is_empty()) {
                found.push((event, changes));
            }
        }
        Ok((found, page.next_page_token))
    }

    const fn is_directory(&self) -> bool {
        !self.path.is_empty() && !self.is_file
    }

    fn has_kind(&self, item: &v1::EventItem) -> bool {
        match &*self.kind {
            "" | "all" => true,
            "rejected" => item.void,
            wanted => wanted == changes::kind(item).0,
        }
    }

    fn has_path(&self, paths: &[Vec<u8>]) -> bool {
        let is_within = |path: &Vec<u8>| matches!(path.strip_prefix(&self.path[..]), Some([] | [b'/', ..]));
        let is_named = |path: &Vec<u8>| {
            self.words
                .as_ref()
                .is_some_and(|words| RelPath::parse(&path[..]).is_ok_and(|it| words.matches(&it)))
        };
        !self.is_directory() || paths.iter().any(|path| is_within(path) || is_named(path))
    }
}

/// Returns `None` for a path without a history.
async fn is_file(rpcs: &Client, path: &[u8]) -> Option<bool> {
    let request = v1::GetHistoryRequest {
        path: path.to_vec(),
        ..Default::default()
    };
    let history = rpcs.control().get_history(request).await;
    history.ok().map(|history| {
        let mut kinds = history.get_ref().versions.iter().map(v1::PathVersion::kind);
        kinds.all(|kind| kind != v1::VersionKind::Directory)
    })
}

async fn paths(rpcs: &Client, item: &v1::EventItem) -> Vec<Vec<u8>> {
    let mut paths = match &item.what {
        Some(What::Put(put)) => vec![put.path.clone(), put.moved_from.clone()],
        Some(What::Del(del)) => vec![del.path.clone(), del.moved_to.clone()],
        Some(What::DirMove(moved)) => vec![moved.to.clone(), moved.from.clone()],
        Some(What::Discard(discard)) => vec![discard.path.clone()],
        Some(What::LockGrant(lock)) => lock.resources.clone(),
        Some(
            What::LockEnd(v1::LockEndItem { grant, .. }) | What::LockBreak(v1::LockBreakItem { grant, .. }),
        ) => locked_paths(rpcs, grant).await.unwrap_or_default(),
        _ => Vec::new(),
    };
    paths.retain(|path| !path.is_empty());
    paths
}

async fn locked_paths(rpcs: &Client, grant: &str) -> Option<Vec<Vec<u8>>> {
    match changes::item(rpcs, grant).await? {
        What::LockGrant(lock) => Some(lock.resources),
        _ => None,
    }
}
