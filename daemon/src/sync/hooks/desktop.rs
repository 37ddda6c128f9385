//! Shows notices as desktop notifications, through `notify-send`.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::words::escape_line;

use crate::sync::api::Warning;
use p2p_sync_daemon_support::user_program;

/// The shortest time between two notifications of a folder. What comes up meanwhile is combined.
pub(super) const INTERVAL: Duration = Duration::from_secs(30);
const PATIENCE: Duration = Duration::from_secs(10);
const LINES_MAX: usize = 4;

/// The notices that need a person, most urgent first, with their titles.
const TITLES: [(Code, &str); 14] = [
    (Code::FOLDER_FAILED, "Sync has stopped"),
    (Code::SAVED_UNDER_LOCK, "You saved a locked file"),
    (Code::LOCK_BROKEN, "Your lock was broken"),
    (Code::MASS_CHANGES, "Changes await your decision"),
    (Code::DELETIONS_HELD, "Deletions await your decision"),
    (Code::JOIN_HELD, "Differing files await your decision"),
    (Code::LEFTOVERS, "Deleted files await your decision"),
    (Code::PURGES_HELD, "A purge awaits your decision"),
    (Code::MASS_CHANGE_APPLIED, "Many files were changed"),
    (Code::DAMAGE_UNREPAIRED, "A file is damaged"),
    (Code::DAMAGE_SUSPECTED, "A file may be damaged"),
    (Code::CONFLICTS, "New sync conflict"),
    (Code::FILES_WITHHELD, "Files are withheld"),
    (Code::JOIN_REQUESTED, "A device asks to join"),
];

/// Returns whether the user has a session bus. System services have none.
pub(super) fn is_available() -> bool {
    std::env::var_os("XDG_RUNTIME_DIR").is_some_and(|dir| Path::new(&dir).join("bus").exists())
}

/// Shows the notices that need a person in one notification; returns whether there were any.
pub(super) async fn show(notices: &[Warning], folder: Option<String>) -> bool {
    let Some((mut title, body)) = compose(notices) else {
        return false;
    };
    title.extend(folder.map(|name| format!(" ({name})")));
    let mut command = Command::new("notify-send");
    command.args([
        "--app-name=p2p-sync",
        "--icon=p2p-sync",
        "--hint=string:desktop-entry:p2p-sync",
        "--",
        &title,
        &body,
    ]);
    // A service may run in the C locale, where the program refuses names that are not ASCII.
    command.env("LC_ALL", "C.UTF-8");
    // A server can have a session bus but no desktop, so a failure is normal.
    command.stderr(Stdio::null());
    let result = user_program::run(command, Vec::new(), PATIENCE).await;
    tracing::debug!(?result, "Sent a desktop notification");
    true
}

fn compose(notices: &[Warning]) -> Option<(String, String)> {
    let sorted = TITLES.iter().flat_map(|(code, title)| {
        notices
            .iter()
            .filter(move |notice| notice.code == *code)
            .map(move |notice| (*title, line(&notice.message)))
    });
    let (titles, lines): (Vec<_>, Vec<_>) = sorted.take(LINES_MAX).unzip();
    Some((
        (*titles.first()?).to_owned(),
        lines.join("\n") + "\nOpen p2p-sync for details.",
    ))
}

/// Escapes a sentence: the program reads backslash escapes, and desktops read markup.
fn line(message: &str) -> String {
    let text = escape_line(message.as_bytes());
    text.replace('\\', "\\\\")
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        + "."
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notices_are_combined_by_urgency_without_commands_or_markup() {
        let notices = [
            (Code::PATH_STUCK, "1 path cannot be synced"),
            (Code::CONFLICTS, "2 conflicts"),
            (Code::LOCK_BROKEN, "<b>R&D broke your lock"),
        ]
        .map(|(code, message)| Warning::new(code, message));
        assert_eq!(compose(&notices[..1]), None);
        let (title, body) = compose(&notices).unwrap();
        assert_eq!(title, "Your lock was broken");
        assert_eq!(
            body,
            "&lt;b>R&amp;D broke your lock.\n2 conflicts.\nOpen p2p-sync for details."
        );
    }
}
