//! Compares the current version of each path with the events that members have confirmed.

use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_daemon_api::backlog::{Backlog, Backlogs};

use super::presence::has_confirmed;
use super::{DeviceHealth, Report};
use crate::store::StoreView;

fn lacks((id, health): (&DeviceId, &DeviceHealth), version: &Version) -> bool {
    !has_confirmed(id, health.confirmed.as_deref(), version.dot)
}

impl Report {
    pub(crate) fn backlogs(&self, view: &StoreView) -> Backlogs {
        let behind = self
            .devices
            .iter()
            .filter(|(_, health)| health.events_behind != Some(0));
        let mut members: Vec<_> = behind.map(|member| (member, Backlog::default())).collect();
        if members.is_empty() {
            return Backlogs::default();
        }
        let mut unsent = Backlog::default();
        view.for_each_state(|path, state| {
            let count = |backlog: &mut Backlog, is_lacking: &dyn Fn(&Version) -> bool| {
                if let Some(version) = state
                    .standing()
                    .filter(|it| is_lacking(it))
                    .max_by_key(|it| it.order())
                {
                    backlog.add(path, version);
                }
            };
            for (member, backlog) in &mut members {
                count(backlog, &|version| lacks(*member, version));
            }
            count(&mut unsent, &|version| {
                self.devices.iter().all(|member| lacks(member, version))
            });
        });
        let members = members
            .into_iter()
            .map(|((id, _), backlog)| (id.to_hex(), backlog))
            .collect();
        Backlogs { members, unsent }
    }
}
