//! Runs the notification hook for conflicts, join requests, stuck or held changes, a failed folder and absent devices.
//!
//! Notices are derived from the status after a short delay, so a hundred conflicts produce one notice. Only
//! one hook runs at a time: the next notice waits, and a hook that hangs is killed.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use p2p_sync_core::engine::FolderState;
use p2p_sync_proto::findings::{Code, Entry};
use p2p_sync_proto::words::escape_line;
use tokio::sync::watch;

use super::desktop;
use crate::config::NOTICE;
use crate::sync::api::{StatusSnapshot, Warning, warning};
use p2p_sync_daemon_support::user_program;

/// Each distinct message with these codes is news. In the others, only numbers change.
const ONE_BY_ONE: [Code; 5] = [
    Code::JOIN_REQUESTED,
    Code::DAMAGE_REPAIRED,
    Code::SAVED_UNDER_LOCK,
    Code::LOCK_BROKEN,
    Code::DEVICE_ABSENT,
];
/// What comes within this time is one notice.
const SETTLE: Duration = Duration::from_secs(2);
/// How long the program may run.
const PATIENCE: Duration = Duration::from_secs(60);

/// The notify hook. Clones share the record of past notices, so a daemon that is started again repeats none.
#[derive(Debug, Clone)]
pub(crate) struct Notifier {
    command: Vec<String>,
    /// Whether the desktop gets the notices instead.
    uses_desktop: bool,
    told: Arc<Mutex<Told>>,
}

impl Notifier {
    /// Takes the program and its arguments; an empty command disables the hook.
    pub(crate) fn new(command: Vec<String>) -> Self {
        Self {
            command,
            uses_desktop: false,
            told: Arc::default(),
        }
    }

    /// Uses desktop notifications if they are wanted and there is no hook.
    pub(crate) fn or_desktop(mut self, is_wanted: bool) -> Self {
        self.uses_desktop = is_wanted && self.command.is_empty() && desktop::is_available();
        self
    }

    /// Runs the hook for each notice until the folder has stopped. `label` returns the folder's name if there are several.
    pub(crate) async fn run(
        self,
        mut status: watch::Receiver<Arc<StatusSnapshot>>,
        label: impl Fn() -> Option<String>,
    ) {
        status.mark_changed();
        while (self.uses_desktop || !self.command.is_empty()) && status.changed().await.is_ok() {
            tokio::time::sleep(SETTLE).await;
            let snapshot = status.borrow_and_update().clone();
            let notices = self.notices(&snapshot);
            if self.uses_desktop {
                if desktop::show(&notices, label()).await {
                    tokio::time::sleep(desktop::INTERVAL).await;
                }
                continue;
            }
            for mut notice in notices {
                if let Some(name) = label() {
                    notice.message = format!("folder {name}: {}", notice.message);
                }
                run(&self.command, notice).await;
            }
        }
    }

    fn notices(&self, snapshot: &StatusSnapshot) -> Vec<Warning> {
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        let engine = &snapshot.engine;
        let Some(why) = &snapshot.failure else {
            told.has_failed &= engine.state != FolderState::InSync;
            return told.news(engine.state, engine.conflicts, snapshot.all_warnings());
        };
        if std::mem::replace(&mut told.has_failed, true) {
            return Vec::new();
        }
        vec![
            warning!(FOLDER_FAILED, "Cannot sync {}: {why}", snapshot.folder.display())
                .instead(snapshot.failure_actions.clone()),
        ]
    }
}

/// What the user has been told.
#[derive(Debug, Default)]
struct Told {
    /// `None` until the folder was looked at: the copies that lay there at the start are no news.
    conflicts: Option<u64>,
    warnings: BTreeSet<String>,
    /// Whether a failure was reported since the folder was last in sync.
    has_failed: bool,
}

impl Told {
    /// Returns the warnings that are news. One that was told is news again only after it was gone.
    fn news(&mut self, state: FolderState, conflicts: u64, warnings: Vec<Warning>) -> Vec<Warning> {
        let is_known = !matches!(state, FolderState::Starting | FolderState::Scanning);
        let has_more = self.conflicts.is_some_and(|before| conflicts > before);
        if is_known {
            self.conflicts = Some(conflicts);
        }
        let worth = warnings
            .into_iter()
            .filter(|warning| Entry::of(warning.code).notifies);
        let before = std::mem::take(&mut self.warnings);
        let mut news = Vec::new();
        for warning in worth {
            let name = match ONE_BY_ONE.iter().any(|code| warning.code == *code) {
                true => warning.text(),
                false => warning.code.to_owned(),
            };
            let is_news = match warning.code == Code::CONFLICTS {
                true => is_known && has_more,
                false => !before.contains(&name),
            };
            self.warnings.insert(name);
            if is_news {
                news.push(warning);
            }
        }
        // When this device is cut off, all others become absent at once.
        news.dedup_by(|next, first| {
            let is_merged = first.code == Code::DEVICE_ABSENT && next.code == Code::DEVICE_ABSENT;
            if is_merged {
                first.message = format!("{}. {}", first.text(), next.message);
                first.actions = std::mem::take(&mut next.actions);
            }
            is_merged
        });
        news
    }
}

/// Returns one line that begins with fixed words. Others choose the names in a warning, and programs take a leading `-` or `~`
/// for an option or a command.
fn text_of(notice: &Warning) -> String {
    format!("Action needed: {}", escape_line(notice.text().as_bytes()))
}

/// Runs the program. A notice that cannot be given is worth a line in the log.
pub(crate) async fn run(line: &[String], notice: Warning) {
    let message = text_of(&notice);
    let text = [(NOTICE, OsStr::new(&message))];
    let (Some(program), Some(mut command)) = (line.first(), user_program::command(line, &text)) else {
        return;
    };
    command.env("NOTICE", notice.code);
    let input = format!("{message}\n").into_bytes();
    let ended = user_program::run(command, input, PATIENCE).await;
    user_program::log_failure("notify.command", program, &ended);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning(code: &'static str, message: &str) -> Warning {
        Warning {
            code,
            message: message.to_owned(),
            actions: Vec::new(),
        }
    }

    fn codes(news: &[Warning]) -> Vec<&str> {
        news.iter().map(|warning| warning.code).collect()
    }

    #[test]
    fn conflicts_of_earlier_runs_are_no_news_and_each_new_one_is() {
        let mut told = Told::default();
        let some = || vec![warning("CONFLICTS", "some")];
        assert!(told.news(FolderState::Scanning, 0, vec![]).is_empty());
        assert!(told.news(FolderState::InSync, 2, some()).is_empty());
        assert_eq!(
            codes(&told.news(FolderState::Syncing, 3, some())),
            [Code::CONFLICTS]
        );
        assert!(told.news(FolderState::InSync, 3, some()).is_empty());
        assert!(told.news(FolderState::InSync, 1, some()).is_empty());
        assert_eq!(
            codes(&told.news(FolderState::InSync, 2, some())),
            [Code::CONFLICTS]
        );
    }

    #[test]
    fn what_is_held_is_told_once_and_each_request_to_join_by_itself() {
        let mut told = Told::default();
        let held = |count: &str| warning("DELETIONS_HELD", count);
        let request = |name: &str| warning("JOIN_REQUESTED", name);
        let mut news = |warnings| told.news(FolderState::InSync, 0, warnings);
        assert_eq!(news(vec![held("200"), warning("RECOVERY_UNREAD", "")]).len(), 1);
        assert!(news(vec![held("201")]).is_empty());
        assert_eq!(news(vec![held("201"), request("anna"), request("ben")]).len(), 2);
        assert_eq!(news(vec![request("ben"), request("carl")]).len(), 1);
        assert_eq!(news(vec![held("3"), request("ben")]).len(), 1);
    }

    #[test]
    fn each_absence_is_reported_once_and_simultaneous_ones_together() {
        let mut told = Told::default();
        let mut news = |names: &[&str]| {
            let warnings = names.iter().map(|name| warning("DEVICE_ABSENT", name)).collect();
            let news = told.news(FolderState::InSync, 0, warnings).into_iter();
            news.map(|notice| notice.message).collect::<Vec<_>>()
        };
        assert_eq!(news(&["anna", "ben"]), ["anna. ben"]);
        assert!(news(&["ben"]).is_empty());
        assert_eq!(news(&["ben", "carl"]), ["carl"]);
    }

    #[test]
    fn a_name_never_begins_a_line_of_a_notice() {
        let text = text_of(&warning("MASS_CHANGES", "--laptop\n~x deleted files"));
        assert_eq!(text, r"Action needed: --laptop\x0a~x deleted files");
    }
}
