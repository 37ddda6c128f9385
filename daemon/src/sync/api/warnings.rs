//! The warnings that are derived from a status snapshot.

mod joining;
mod mass_changes;
mod members;

use std::time::Duration;

use p2p_sync_core::engine::{FolderState, LockStatus, VoterStatus};
use p2p_sync_proto::action;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::counted;

pub(crate) use self::mass_changes::warnings as mass_change_warnings;
pub(crate) use self::members::rejected_by_role;
use super::{StatusSnapshot, Warning};

/// How long after the start there is a warning that the folder was restored or reset.
const RESET_WARNING: Duration = Duration::from_secs(24 * 3600);

impl StatusSnapshot {
    /// Returns the status of this folder after it was ejected.
    pub(crate) fn ejected(&self) -> Self {
        let mut status = Self::starting(self.name.clone(), self.folder.clone(), self.started_at);
        status.engine = self.engine.clone();
        status.engine.state = FolderState::Paused;
        for peer in &mut status.engine.peers {
            peer.connected = false;
        }
        status.warnings.push(Warning::new(
            Code::FOLDER_EJECTED,
            "The folder is ejected; mount its disk again, or resume it if it is still mounted",
        ));
        status
    }

    /// Returns the warning of an ejected folder.
    pub(crate) fn ejection(&self) -> Option<&Warning> {
        self.warnings
            .iter()
            .find(|warning| warning.code == Code::FOLDER_EJECTED)
    }

    fn has_warning(&self, code: Code) -> bool {
        self.warnings.iter().any(|warning| warning.code == code)
    }

    /// Returns the failure with its actions; empty if there is none.
    pub(crate) fn failure_text(&self) -> String {
        let text = |why: &str| action::text(why, &self.failure_actions, None);
        self.failure.as_deref().map(text).unwrap_or_default()
    }

    /// Returns why the folder takes no commands, if it has failed or is ejected.
    pub(crate) fn why_stopped(&self) -> Option<String> {
        self.failure
            .clone()
            .or_else(|| Some(self.ejection()?.message.clone()))
    }

    /// Returns the number of paths in which a send-only folder differs from the group; 0 in the other modes.
    pub(crate) fn differing_paths(&self) -> u64 {
        let differs = self.has_warning(Code::SEND_ONLY_DIFFERS);
        if differs { self.engine.files_needed } else { 0 }
    }

    /// Returns everything that needs the user's attention.
    #[must_use]
    pub fn all_warnings(&self) -> Vec<Warning> {
        // The others would advise commands that an ejected folder refuses.
        self.ejection()
            .map_or_else(|| all_warnings(self), |warning| vec![warning.clone()])
    }
}

fn all_warnings(snapshot: &StatusSnapshot) -> Vec<Warning> {
    let engine = &snapshot.engine;
    let mut list = Vec::new();
    let mut warn = |code, message| list.push(Warning::new(code, message));
    let is_rebuilding = snapshot.has_warning(Code::DATABASE_REBUILDING);
    if engine.own_events_missing > 0 && !is_rebuilding && !joining::is_lost(engine) {
        let missing = counted(engine.own_events_missing, "event", "events");
        warn(
            Code::STATE_OLD,
            format!(
                "This device's database is an old copy and is missing {missing}. Local changes will not \
                 sync until an up-to-date member connects or a vault is read. If there is none, start the daemon once with \
                 --rebind"
            ),
        );
    }
    let age = snapshot.started_at.elapsed().unwrap_or_default();
    if snapshot.was_put_back && age < RESET_WARNING {
        warn(
            Code::FOLDER_PUT_BACK,
            "The folder was restored from a backup or snapshot. Its files are updated to the group's current state. \
             If it was syncing during the restore, some old files may have been sent; check the log".to_owned(),
        );
    }
    if snapshot.was_bare && age < RESET_WARNING {
        warn(
            Code::FOLDER_RESET,
            "The directory .p2p-sync was deleted, along with the old versions in it. All files were checked \
             against the shared versions"
                .to_owned(),
        );
    }
    list.extend(
        joining::warnings(engine).filter(|warning| !is_rebuilding || warning.code != Code::STATE_LOST),
    );
    list.extend(joining::requests(&engine.join_requests));
    let mut warn = |code, message| list.push(Warning::new(code, message));
    if engine.join_held > 0 {
        let held = counted(engine.join_held, "local file differs", "local files differ");
        warn(Code::JOIN_HELD, format!("{held} from the shared version"));
    }
    if engine.deletions_held > 0 {
        let held = counted(engine.deletions_held, "entry is", "entries are");
        warn(
            Code::DELETIONS_HELD,
            format!("Deletions are paused: {held} unexpectedly missing"),
        );
    }
    if engine.conflicts > 0 {
        warn(
            Code::CONFLICTS,
            counted(engine.conflicts, "conflict", "conflicts"),
        );
    }
    let stuck = engine.stuck_count + snapshot.unreadable_count;
    if stuck > 0 {
        let stuck = counted(stuck, "path", "paths");
        warn(Code::PATH_STUCK, format!("{stuck} cannot be synced"));
    }
    if let Some(why) = &snapshot.watcher_degraded {
        warn(
            Code::WATCHER_DEGRADED,
            format!("Changes may be detected late: {why}"),
        );
    }
    list.extend(members::warnings(engine));
    list.extend(members::over_quota(snapshot));
    list.extend(snapshot.warnings.iter().cloned());
    list
}

/// Names the voters that are missing for a majority.
pub(crate) fn missing_voters(locks: &LockStatus) -> String {
    let describe = |voter: &VoterStatus| {
        let state = if voter.is_member {
            "offline"
        } else {
            "no longer a member"
        };
        format!("{} is {state}", voter.name)
    };
    let missing = locks.voters.iter().filter(|voter| !voter.is_online);
    let missing = missing.map(describe).collect::<Vec<_>>().join(", ");
    match locks.voters.len() {
        1 => format!("the lock voter {missing}"),
        all => format!("{} of {all} lock voters are needed, but {missing}", locks.needed),
    }
}
