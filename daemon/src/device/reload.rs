//! Applies a reloaded configuration to all folders, and starts and stops declared ones.

use std::sync::Arc;
use std::time::Duration;

use p2p_sync_folder::error_chain;
use tokio::time::timeout;

use super::plan::{Origin, Plan, note_declared};
use super::{Device, Folder, locked};
use crate::config::Settings;

/// How long a folder may take to confirm new settings. One that hangs gets them later.
const PATIENCE: Duration = Duration::from_secs(10);

/// Returns whether a running folder can continue as the planned one.
fn continues(running: &Plan, planned: &Plan) -> bool {
    let identity = |plan: &Plan| {
        (
            plan.name.clone(),
            plan.path().to_owned(),
            plan.settings.mode,
            plan.overrides.clone(),
        )
    };
    identity(running) == identity(planned)
}

fn check_rules(settings: &Settings) -> Result<(), String> {
    settings
        .rule_source()
        .read()
        .map(drop)
        .map_err(|error| error_chain(&error))
}

impl Device {
    /// Checks everything first, so that an invalid configuration changes nothing.
    pub(crate) async fn reload(self: &Arc<Self>, next: &Settings) -> Result<(), String> {
        let _changing = self.begin_change().await.map_err(|error| error_chain(&error))?;
        let next = locked(&self.settings).reloaded(next);
        let plans = Plan::all(&next, &locked(&self.registry)).map_err(|error| error_chain(&error))?;
        let plans: Vec<Plan> =
            tokio::task::block_in_place(|| plans.into_iter().map(Plan::with_overrides).collect());
        let overridden = tokio::task::block_in_place(|| super::settings::overridden(&next))
            .map_err(|error| error_chain(&error))?;
        let (mut kept, mut ended) = (Vec::new(), Vec::new());
        for folder in self.folders() {
            match plans.iter().find(|plan| continues(&folder.plan, plan)) {
                Some(plan) => {
                    let to = Arc::new(folder.settings.borrow().reloaded(&plan.settings));
                    check_rules(&to)?;
                    kept.push((to, folder));
                }
                None => ended.push(folder),
            }
        }
        let is_new = |plan: &&Plan| !kept.iter().any(|(_, folder)| continues(&folder.plan, plan));
        let new: Vec<Plan> = plans.iter().filter(is_new).cloned().collect();
        for plan in new.iter().filter(|plan| plan.origin == Origin::Declared) {
            check_rules(&plan.settings)?;
        }
        let send = |(to, folder): &(Arc<Settings>, Arc<Folder>)| folder.settings.send_replace(Arc::clone(to));
        let before: Vec<_> = kept.iter().map(send).collect();
        let applied = futures::future::join_all(kept.iter().map(|(to, folder)| folder.confirms(to))).await;
        if applied == [false] && new.is_empty() && ended.is_empty() {
            kept[0].1.settings.send_replace(Arc::clone(&before[0]));
            return Err("sync has stopped; see the daemon's log".to_owned());
        }
        self.limiter.configure(next.speed_limits.clone());
        self.hosts.configure(&overridden);
        self.web_access.configure(overridden.web.clone()).await;
        self.set_overridden(overridden);
        *locked(&self.settings) = next;
        let mut problems = Vec::new();
        for folder in ended {
            problems.extend(self.stop_folder(&folder).await.err());
        }
        let noted = tokio::task::block_in_place(|| note_declared(&plans, &mut locked(&self.registry)));
        problems.extend(noted.err().map(Into::into));
        problems.extend(new.into_iter().filter_map(|plan| self.start_declared(plan).err()));
        for problem in problems {
            tracing::error!(error = error_chain(&problem), "Cannot apply the list of folders");
        }
        Ok(())
    }
}

impl Folder {
    /// Waits until the running folder has applied the settings, and returns whether it did.
    async fn confirms(&self, to: &Arc<Settings>) -> bool {
        let Some(mut applied) = self.current().and_then(|run| run.applied) else {
            return false;
        };
        let confirmed = timeout(PATIENCE, applied.wait_for(|now| Arc::ptr_eq(now, to))).await;
        confirmed.is_ok_and(|now| now.is_ok())
    }
}
