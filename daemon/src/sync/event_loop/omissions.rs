//! Counts the shared files that this device ignores, excludes or withholds, for the members to display.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use p2p_sync_core::engine::{BatchNo, FolderState, Status, SyncEngine};
use p2p_sync_core::ignore::{IgnoreRules as _, OwnVerdict};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_proto::words::counted;
use tokio::task::JoinSet;

use super::Monitor;
use crate::sync::api::files::WithdrawalScope;
use crate::sync::api::{Warning, warning};
use crate::sync::health::Receipt;
use crate::sync::history::History;
use p2p_sync_daemon_network::Omitted;

/// The pause after a count, as a multiple of its duration. A count reads every path.
const REST: u32 = 100;

#[derive(Default)]
pub(super) struct Omissions {
    /// The batch of the last count, and the receipts by which it covered undelivered files.
    counted_after: Option<(BatchNo, Vec<Arc<Receipt>>)>,
    /// Whether anything but the built-in rules could leave a file out at the last check.
    had_own_rules: bool,
    /// At most one count, with its pause.
    counting: JoinSet<()>,
    /// The number of ignored files that no other member has confirmed.
    undelivered: Arc<AtomicU64>,
}

impl Monitor {
    /// Warns while the files can still be kept from the first other member.
    pub(super) fn recorded_warning(&self, engine: &SyncEngine) -> Option<Warning> {
        let files = self.markers.borrow().omitted?.files;
        (files > 0 && engine.can_reset_ledger()).then(|| {
            warning!(
                IGNORED_BUT_RECORDED,
                "A device that joins would see the name of {}, because the rule came after the scan",
                counted(files, "ignored file", "ignored files")
            )
        })
    }

    /// Warns about files that the other members wait for in vain.
    pub(super) fn undelivered_warning(&self) -> Option<Warning> {
        let files = self.omissions.undelivered.load(Ordering::Relaxed);
        (files > 0).then(|| {
            warning!(
                IGNORED_BUT_QUEUED,
                "Other devices may be waiting for {}, which this device does not send",
                counted(files, "ignored file", "ignored files")
            )
        })
    }

    /// Returns `None` if nothing can be undelivered.
    fn undelivered_scope(&self, rules: Option<&Arc<Rules>>) -> Option<WithdrawalScope> {
        let report = Arc::clone(&self.health.lock().report);
        if report.devices.is_empty() || report.devices.values().any(|it| it.events_behind == Some(0)) {
            return None;
        }
        Some(WithdrawalScope {
            rules: Arc::clone(rules?),
            paths: None,
            members: report,
            include_missing: true,
        })
    }

    pub(super) fn forget_omissions(&mut self) {
        self.omissions = Omissions::default();
    }

    /// Counts while the folder is in sync, when every missing file is missing on purpose. The built-in rules alone can leave
    /// files out too, if another member has turned them off.
    pub(super) fn announce_omissions(
        &mut self,
        engine: &SyncEngine,
        rules: Option<&Arc<Rules>>,
        history: &Arc<History>,
        durable: BatchNo,
        status: &Status,
    ) {
        let has_own_rules = rules.is_some_and(|rules| rules.has_user_patterns())
            || !engine.selection().is_empty()
            || engine.withheld().next().is_some();
        let markers = self.markers.clone();
        let may_omit = has_own_rules || markers.borrow().omitted.is_some_and(|it| it.files > 0);
        let announce = move |omitted| {
            markers.send_if_modified(|it| std::mem::replace(&mut it.omitted, omitted) != omitted)
        };
        let scope = self.undelivered_scope(rules).filter(|_| may_omit);
        let own = &mut self.omissions;
        if scope.is_none() {
            own.undelivered.store(0, Ordering::Relaxed);
        }
        own.counting.try_join_next();
        if std::mem::replace(&mut own.had_own_rules, has_own_rules) != has_own_rules {
            own.counting.abort_all();
            own.counted_after = None;
        }
        if own.counted_after.is_none() {
            announce((!has_own_rules).then(Omitted::default));
        }
        let members = scope.iter().flat_map(|scope| scope.members.devices.values());
        let due = (
            durable,
            members.map(|it| Arc::clone(&it.receipt)).collect::<Vec<_>>(),
        );
        if status.state == FolderState::InSync
            && own.counting.is_empty()
            && own.counted_after.replace(due.clone()) != Some(due)
        {
            let (history, undelivered) = (history.clone(), Arc::clone(&own.undelivered));
            let built_in = rules.cloned().filter(|_| !has_own_rules);
            let may_be_omitted = move |path: &RelPath| {
                has_own_rules
                    || built_in
                        .as_ref()
                        .is_some_and(|rules| rules.is_ignored(path, false))
            };
            own.counting.spawn(async move {
                let start = Instant::now();
                announce(history.inventory.count_omitted(may_be_omitted).await.ok());
                if let Some(scope) = scope {
                    let rules = Arc::clone(&scope.rules);
                    let mut found = history.inventory.withdrawable(scope).await.unwrap_or_default();
                    // Nobody waits for what a rule of the group ignores.
                    found.retain(|path, _| rules.own_verdict(path, true) == OwnVerdict::Ignored);
                    undelivered.store(found.values().map(|it| it.undelivered).sum(), Ordering::Relaxed);
                }
                tokio::time::sleep(start.elapsed() * REST).await;
            });
        }
    }
}
