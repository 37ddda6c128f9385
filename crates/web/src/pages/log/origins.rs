//! Tells restores and dropped withdrawals from other changes, by the versions that they replace.

use p2p_sync_daemon_api::folder::FolderApi;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;

use super::filter::Found;
use super::{ENOUGH, FEW};
use crate::state::changes::{self, Withdrawn};

/// Each check reads an event or a history, so large changes are not checked.
pub(super) async fn mark(rpcs: &dyn FolderApi, found: &mut Found) {
    let small = found.iter_mut().filter(|(_, changes)| changes.len() <= FEW);
    for change in small.flat_map(|(_, changes)| changes).take(ENOUGH * FEW) {
        match &mut change.item.what {
            Some(What::Put(put)) => change.is_restore = is_restore(rpcs, put).await,
            Some(What::Discard(discard))
                if let ([dropped], None) = (&discard.dropped[..], change.withdrawal) =>
            {
                // Whatever its cause was, the discarded withdrawal had no effect.
                change.withdrawal = Withdrawn::of_version(rpcs, dropped)
                    .await
                    .map(|_| Withdrawn::Undelivered);
            }
            _ => {}
        }
    }
}

/// Also clears the base of a file that replaces only its own deletion, so that it is shown as added.
async fn is_restore(rpcs: &dyn FolderApi, put: &mut v1::PutItem) -> bool {
    let [base] = &put.base[..] else {
        return false;
    };
    match changes::item(rpcs, base).await {
        Some(What::Del(deletion)) => {
            let is_withdrawn = Withdrawn::of_version(rpcs, base).await.is_some();
            put.base.clear();
            let ([last], false) = (&deletion.base[..], is_withdrawn) else {
                return false;
            };
            let last = changes::item(rpcs, last).await;
            matches!(last, Some(What::Put(last)) if (&last.content, last.mtime_ns) == (&put.content, put.mtime_ns))
        }
        Some(What::Put(replaced)) if put.size > 0 && replaced.content != put.content => {
            let request = tonic::Request::new(v1::GetHistoryRequest {
                path: put.path.clone(),
                ..Default::default()
            });
            let history = rpcs.get_history(request).await.map(tonic::Response::into_inner);
            // The newest version comes first.
            let versions = history.unwrap_or_default().versions.into_iter();
            let mut earlier = versions.skip_while(|it| it.id != *base);
            earlier.any(|it| it.content == put.content && it.author.is_some() && !it.conflict && !it.void)
        }
        _ => false,
    }
}
