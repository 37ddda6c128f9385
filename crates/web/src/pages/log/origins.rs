//! Tells restores, choices in conflicts and dropped withdrawals from other changes, by the versions that they replace.

use p2p_sync_daemon_api::client::Client;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;

use super::filter::Found;
use super::{ENOUGH, FEW};
use crate::state::changes::{self, Origin, Withdrawn};

/// Each check reads an event or a history, so large changes are not checked.
pub(super) async fn mark(rpcs: &Client, found: &mut Found) {
    let small = found.iter_mut().filter(|(_, changes)| changes.len() <= FEW);
    for change in small.flat_map(|(_, changes)| changes).take(ENOUGH * FEW) {
        match &mut change.item.what {
            Some(What::Put(put)) => change.origin = origin(rpcs, put).await,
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
async fn origin(rpcs: &Client, put: &mut v1::PutItem) -> Option<Origin> {
    let [base] = &put.base[..] else {
        return None;
    };
    match changes::item(rpcs, base).await? {
        What::Del(deletion) => {
            let is_withdrawn = Withdrawn::of_version(rpcs, base).await.is_some();
            put.base.clear();
            let ([last], false) = (&deletion.base[..], is_withdrawn) else {
                return None;
            };
            let last = changes::item(rpcs, last).await;
            matches!(last, Some(What::Put(last)) if (&last.content, last.mtime_ns) == (&put.content, put.mtime_ns)).then_some(Origin::Restore)
        }
        What::Put(replaced) if put.size > 0 && replaced.content != put.content => {
            let request = v1::GetHistoryRequest {
                path: put.path.clone(),
                ..Default::default()
            };
            // The newest version comes first.
            let versions = rpcs
                .control()
                .get_history(request)
                .await
                .ok()?
                .into_inner()
                .versions;
            let is_alike =
                |it: &&v1::PathVersion| it.content == put.content && it.author.is_some() && !it.void;
            for alike in versions.iter().filter(is_alike).take(FEW) {
                if changes::base_of(rpcs, &alike.id).await == replaced.base {
                    return Some(Origin::Choice);
                }
            }
            let mut earlier = versions.iter().skip_while(|it| it.id != *base);
            earlier
                .any(|it| is_alike(&it) && !it.conflict)
                .then_some(Origin::Restore)
        }
        _ => None,
    }
}
