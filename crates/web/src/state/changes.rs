//! Classifies the items of events, and finds the newest change to a folder's files.

use p2p_sync_daemon_api::folder::FolderApi;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use tonic::Request;

const TAG_WITHDRAWAL: u64 = 35;
const TAG_CANCELLATION: u64 = 36;
const TAG_LOSS: u64 = 37;
/// The numbers of events to read in turn. Locks and membership changes may follow the last file change.
const PAGES: [i32; 3] = [4, 50, 200];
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

    pub(crate) const fn of_item(item: &v1::EventItem) -> Option<Self> {
        match item.what {
            Some(What::Other(v1::OtherItem {
                tag: TAG_WITHDRAWAL, ..
            })) => Some(Self::ByUser),
            Some(What::Other(v1::OtherItem {
                tag: TAG_CANCELLATION,
                ..
            })) => Some(Self::Undelivered),
            Some(What::Other(v1::OtherItem { tag: TAG_LOSS, .. })) => Some(Self::Lost),
            _ => None,
        }
    }

    pub(crate) async fn of_version(rpcs: &dyn FolderApi, id: &str) -> Option<Self> {
        Self::of(&event_of(rpcs, id).await?)
    }
}

/// Returns the ids of the versions that a version replaces.
pub(crate) async fn base_of(rpcs: &dyn FolderApi, id: &str) -> Vec<String> {
    match item(rpcs, id).await {
        Some(What::Put(v1::PutItem { base, .. }) | What::Del(v1::DelItem { base, .. })) => base,
        _ => Vec::new(),
    }
}

/// One change, with the paths that it concerns.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) item: v1::EventItem,
    /// The path that a move leads to comes first.
    pub(crate) paths: Vec<Vec<u8>>,
    /// Whether it is known to bring back a deleted file or an earlier version.
    pub(crate) is_restore: bool,
    pub(crate) withdrawal: Option<Withdrawn>,
}

impl Change {
    pub(crate) const fn new(item: v1::EventItem, paths: Vec<Vec<u8>>) -> Self {
        Self {
            item,
            paths,
            is_restore: false,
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
async fn event_of(rpcs: &dyn FolderApi, id: &str) -> Option<v1::Event> {
    let request = v1::GetEventRequest {
        event: id.rsplit_once('-')?.0.replace('-', ":"),
    };
    rpcs.get_event(Request::new(request))
        .await
        .ok()?
        .into_inner()
        .event
}

pub(crate) async fn item(rpcs: &dyn FolderApi, id: &str) -> Option<What> {
    let index: u32 = id.rsplit_once('-')?.1.parse().ok()?;
    let mut items = event_of(rpcs, id).await?.items.into_iter();
    items.find(|item| item.index == index)?.what
}

#[derive(Debug)]
pub(crate) struct LastChange(pub(crate) v1::Event, pub(crate) Change);

impl LastChange {
    pub(crate) async fn find(rpcs: &dyn FolderApi) -> Option<Self> {
        let mut page_token = String::new();
        for page_size in PAGES {
            let request = v1::ListEventsRequest {
                page_size,
                page_token,
                max_items: MAX_ITEMS,
                brief: true,
                ..Default::default()
            };
            let page = rpcs.list_events(Request::new(request)).await.ok()?.into_inner();
            for mut event in page.events.into_iter().filter(|event| !event.void) {
                let withdrawal = Withdrawn::of(&event);
                let is_wanted = |item: &v1::EventItem| {
                    let is_directory_date = matches!(&item.what, Some(What::Put(put)) if put.is_metadata && put.kind() == v1::VersionKind::Directory);
                    !item.void
                        && !is_directory_date
                        && matches!(kind(item), ("write" | "delete", _) | (_, "move"))
                };
                if let Some(item) = std::mem::take(&mut event.items).into_iter().rfind(is_wanted) {
                    return Some(Self(
                        event,
                        Change {
                            withdrawal,
                            ..Change::new(item, Vec::new())
                        },
                    ));
                }
            }
            page_token = Some(page.next_page_token).filter(|token| !token.is_empty())?;
        }
        None
    }
}
