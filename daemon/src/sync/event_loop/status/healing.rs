//! Warnings about a rebuilt database and a recovering lock voter.

use std::time::Duration;

use crate::sync::api::Warning;
use crate::sync::event_loop::EventLoop;

/// How long a rebuild is reported, unless the user deletes the damaged file.
const REPORT_FOR: Duration = Duration::from_secs(24 * 3600);

impl EventLoop {
    pub(super) fn healing_warnings(&self) -> Vec<Warning> {
        let mut list = Vec::new();
        let mut warn = |code, message| list.push(Warning { code, message });
        if self.engine.is_rebuilding() {
            let alone = if self.engine.status().role.is_some() {
                "start the daemon once with --rebind"
            } else {
                "start a new group with: syncctl leave --yes"
            };
            warn(
                "DATABASE_REBUILDING",
                format!(
                    "The database was damaged or lost. Sync resumes when other members have supplied the ledger: bring them \
                 online, or run: syncctl peers connect ADDRESS. If they are gone for good, {alone}"
                ),
            );
        } else if let Some((path, at)) = &self.services.damaged_copy
            && at.elapsed().unwrap_or_default() < REPORT_FOR
            && path.exists()
        {
            warn(
                "DATABASE_REBUILT",
                format!(
                    "The database was damaged or lost and has been rebuilt. Check the disk, then delete {}*",
                    path.display()
                ),
            );
        }
        if let Some(offline) = self.engine.voter_recovery() {
            let next = if offline.is_empty() {
                "It votes again within two minutes".to_owned()
            } else {
                format!(
                    "It votes again after syncing with {}. To skip the wait, an owner can run: syncctl voters set DEVICE --force",
                    offline.join(", ")
                )
            };
            warn(
                "VOTER_RECOVERING",
                format!("This lock voter lost its record of granted locks. {next}"),
            );
        }
        list
    }
}
