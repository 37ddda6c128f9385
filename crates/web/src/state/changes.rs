//! Classifies the items of events, and finds the newest changes to a folder's files.

use p2p_sync_daemon_api::client::Client;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use p2p_sync_proto::v1::other_item::Annotation;

/// The numbers of events to read in turn. Locks and membership changes may follow the last file change.
const PAGES: [i32; 2] = [24, 200];
const MAX_RECENT: usize = 6;
const MAX_ITEMS: u32 = 20;

/// The kind of a withdrawal, whose items are recorded as deletions and edits although their author made none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Withdrawn {
    ByUser,
    Undelivered,
    /// Its author no longer has it either.
    Lost,
}

impl Withdrawn {
    pub(crate) fn of(event: &v1::Event) -> Option<Self> {
        event.items.iter().find_map(Self::of_item)
    }

    pub(crate) fn of_item(item: &v1::EventItem) -> Option<Self> {
        let Some(What::Other(v1::OtherItem {
            annotation: Some(Annotation::Marker(marker)),
            ..
        })) = item.what
        else {
            return None;
        };
        match marker.try_into() {
            Ok(v1::Marker::Withdrawal) => Some(Self::ByUser),
            Ok(v1::Marker::Cancellation) => Some(Self::Undelivered),
            Ok(v1::Marker::Loss) => Some(Self::Lost),
            _ => None,
        }
    }

    pub(crate) async fn of_version(rpcs: &Client, id: &str) -> Option<Self> {
        Self::of(&event_of(rpcs, id).await?)
    }
}

/// Returns the ids of the versions that a version replaces.
pub(crate) async fn base_of(rpcs: &Client, id: &str) -> Vec<String> {
    match item(rpcs, id).await {
        Some(What::Put(v1::PutItem { base, .. }) | What::Del(v1::DelItem { base, .. })) => base,
        _ => Vec::new(),
    }
}

/// What a write is known to be, if it is no edit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// It brings back a deleted file or an earlier version.
    Restore,
    /// It replaces a version by one that was concurrent with it.
    Choice,
}

/// One change, with the paths that it concerns.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) item: v1::EventItem,
    /// The path that a move leads to comes first.
    pub(crate) paths: Vec<Vec<u8>>,
    pub(crate) origin: Option<Origin>,
    pub(crate) withdrawal: Option<Withdrawn>,
}

impl Change {
    pub(crate) const fn new(item: v1::EventItem, paths: Vec<Vec<u8>>) -> Self {
        Self {
            item,
            paths,
            origin: None,
            withdrawal: None,
        }
    }
}

/// Returns an item's kind in the log's filter, and its action in the export.
pub(crate) fn kind(item: &v1::EventItem) -> (&'static str, &'static str) {
    match &item.what {
        Some(What::Put(put)) if put.merge.is_some() => ("write", "merge"),
        Some(What::Put(put)) if !put.moved_from.is_empty() => ("move", "move"),
        Some(What::Put(put)) if put.is_metadata => ("write", "metadata"),
        Some(What::Put(put)) if put.base.is_empty() => ("write", "add"),
        Some(What::Put(_)) => ("write", "change"),
        Some(What::Del(del)) if !del.moved_to.is_empty() => ("move", "move-away"),
        Some(What::Del(_)) => ("delete", "delete"),
        Some(What::DirMove(_)) => ("move", "move"),
        Some(What::Discard(_)) => ("write", "resolve"),
        Some(What::LockGrant(_)) => ("lock", "lock"),
        Some(What::LockEnd(_)) => ("lock", "unlock"),
        Some(What::LockBreak(_)) => ("lock", "break-lock"),
        Some(What::Voters(_)) => ("lock", "voters"),
        Some(What::Policy(_)) => ("lock", "lock-policy"),
        Some(What::Genesis(_)) => ("member", "create-group"),
        Some(What::Grant(_)) => ("member", "grant"),
        Some(What::Revoke(_)) => ("member", "revoke"),
        Some(What::Invite(_)) => ("member", "invite"),
        Some(What::Cancel(_)) => ("member", "revoke-invite"),
        Some(What::Name(_)) => ("member", "rename-device"),
        Some(What::Person(_)) => ("member", "person"),
        Some(What::Reviewed(_)) => ("other", "review"),
        Some(What::Other(_)) | None => ("other", "other"),
    }
}

/// Looks up the event of an item's id, `DEVICE-EVENT-ITEM`.
async fn event_of(rpcs: &Client, id: &str) -> Option<v1::Event> {
    let request = v1::GetEventRequest {
        event: id.rsplit_once('-')?.0.replace('-', ":"),
    };
    rpcs.ledger().get_event(request).await.ok()?.into_inner().event
}

pub(crate) async fn item(rpcs: &Client, id: &str) -> Option<What> {
    let index: u32 = id.rsplit_once('-')?.1.parse().ok()?;
    let mut items = event_of(rpcs, id).await?.items.into_iter();
    items.find(|item| item.index == index)?.what
}

/// The last file change of an event.
#[derive(Debug)]
pub(crate) struct RecentChange {
    pub(crate) event: v1::Event,
    pub(crate) change: Change,
    /// Whether the event has other changes too.
    pub(crate) has_more: bool,
}

impl RecentChange {
    /// Returns the newest first.
    pub(crate) async fn list(rpcs: &Client) -> Vec<Self> {
        let (mut found, mut page_token) = (Vec::new(), String::new());
        for page_size in PAGES {
            let request = v1::ListEventsRequest {
                page_size,
                page_token,
                max_items: MAX_ITEMS,
                brief: true,
                ..Default::default()
            };
            let page = rpcs.ledger().list_events(request).await;
            let page = page.map(tonic::Response::into_inner).unwrap_or_default();
            found.extend(page.events.into_iter().filter_map(Self::of));
            page_token = page.next_page_token;
            if page_token.is_empty() || found.len() >= MAX_RECENT {
                break;
            }
        }
        found.truncate(MAX_RECENT);
        found
    }

    fn of(mut event: v1::Event) -> Option<Self> {
        let (withdrawal, mut items) = (Withdrawn::of(&event), std::mem::take(&mut event.items));
        items.retain(|item| {
            let is_directory_date = matches!(&item.what, Some(What::Put(put)) if put.is_metadata && put.kind() == v1::VersionKind::Directory);
            !event.void && !item.void && !is_directory_date && matches!(kind(item), ("write" | "delete", _) | (_, "move"))
        });
        let change = Change {
            withdrawal,
            ..Change::new(items.pop()?, Vec::new())
        };
        Some(Self {
            event,
            change,
            has_more: !items.is_empty(),
        })
    }
}
