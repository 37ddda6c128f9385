//! Recognizes withdrawals, whose items are recorded as deletions and edits although their author made none.

use p2p_sync_daemon_api::folder::FolderApi;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;

const TAG_WITHDRAWAL: u64 = 35;
const TAG_CANCELLATION: u64 = 36;
const TAG_LOSS: u64 = 37;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Withdrawn {
    ByUser,
    Undelivered,
    /// Its author no longer has it either.
    Lost,
}

impl Withdrawn {
    pub(super) fn of(event: &v1::Event) -> Option<Self> {
        event.items.iter().find_map(Self::of_item)
    }

    pub(super) const fn of_item(item: &v1::EventItem) -> Option<Self> {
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
        Self::of(&super::filter::event_of(rpcs, id).await?)
    }
}

/// Returns the ids of the versions that a version replaces.
pub(crate) async fn base_of(rpcs: &dyn FolderApi, id: &str) -> Vec<String> {
    match super::filter::item(rpcs, id).await {
        Some(What::Put(v1::PutItem { base, .. }) | What::Del(v1::DelItem { base, .. })) => base,
        _ => Vec::new(),
    }
}
