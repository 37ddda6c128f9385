//! Compares the current version of each path with the events that members have confirmed.

mod changes;

use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::backlog::{Backlog, BacklogQuery, Backlogs};

use self::changes::{Changes, Lacks};
use super::presence::has_confirmed;
use super::{DeviceHealth, Report};
use p2p_sync_daemon_store::StoreView;

fn lacks((id, health): (&DeviceId, &DeviceHealth), path: &RelPath, version: &Version) -> bool {
    !has_confirmed(id, health.receipt.at(path), version.dot)
}

impl Report {
    /// Returns whether any other member wrote or confirmed a version.
    pub(crate) fn is_delivered(&self, path: &RelPath, version: &Version) -> bool {
        self.devices.iter().any(|member| !lacks(member, path, version))
    }

    pub(crate) fn backlogs(&self, view: &StoreView, query: &BacklogQuery) -> Backlogs {
        let behind = self.devices.iter().filter(|(id, health)| {
            health.events_behind != Some(0) && query.member.as_ref().is_none_or(|it| *it == id.to_hex())
        });
        let mut members: Vec<_> = behind
            .map(|member| (member, Backlog::default(), Backlog::default()))
            .collect();
        let mut all = Backlogs::default();
        if members.is_empty() {
            return all;
        }
        let mut changes = Changes::new(view);
        view.for_each_state(|path, state| {
            let mut count = |backlog: &mut Backlog, named, lacks: Lacks<'_>| {
                let lacking = state.standing().filter(|it| lacks(path, it));
                let changed = lacking.filter_map(|it| Some((it, changes.of(path, it, lacks)?)));
                if let Some((version, change)) = changed.max_by_key(|(it, _)| it.order()) {
                    backlog.add(path, version.hlc, change, named);
                }
            };
            for ((id, health), backlog, since_report) in &mut members {
                count(backlog, query.named, &|path, it| lacks((id, health), path, it));
                if let Some((_, logs)) = &health.reported {
                    count(since_report, 0, &|_, it| !has_confirmed(id, logs, it.dot));
                }
            }
            count(&mut all.unsent, 0, &|path, it| !self.is_delivered(path, it));
        });
        for ((id, health), mut backlog, since) in members {
            if let Some((lacks, _)) = &health.reported {
                let (paths, bytes) = (
                    lacks.paths.saturating_add(since.paths()),
                    lacks.bytes.saturating_add(since.bytes),
                );
                backlog.reduce_to(paths, bytes);
                all.unsent.reduce_to(paths, bytes);
            }
            all.members.insert(id.to_hex(), backlog);
        }
        all
    }
}
