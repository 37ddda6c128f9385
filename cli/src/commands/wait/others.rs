//! `syncctl wait --for others`: waits until this device can safely be shut down.
//!
//! Every connected device must have all of this device's changes, including file contents. Offline devices
//! can later sync from them, so at least one device must be connected. Being up to date says nothing about files that a device
//! ignores, excludes or has damaged, so each file must then be confirmed by one of them.
//!
//! The wait covers what was written before it began, so a program that keeps writing does not prolong it.

use std::cell::RefCell;
use std::time::Duration;

use p2p_sync_proto::v1::{Elsewhere, FolderState, Holds, Progress, SettleRequest};

use super::{Met, daemon};
use crate::client::{Channel, queries};
use crate::exit::{Exit, Failure};
use crate::text::program::{self, SYNCCTL};
use crate::text::{counted, prose};
use crate::view::progress::{is_nobody_whole, lack, names};

/// How long progress must stand still before local-only files end the wait. They may have just been removed.
const LOCAL_ONLY_GRACE: Duration = Duration::from_secs(3);

/// The time between two checks for copies while files are still on their way.
const CHECK_PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn wait(channel: Channel, quick: bool, missing: &RefCell<String>) -> Result<Met, Failure> {
    until_delivered(channel.clone(), missing).await?;
    let mut request = SettleRequest {
        until_synced: false,
        scan: !quick,
    };
    loop {
        daemon::settle(channel.clone(), request, missing).await?;
        request.scan = false;
        until_delivered(channel.clone(), missing).await?;
        let copies = daemon::check_copies(channel.clone(), quick, missing).await?;
        if copies.lacking == 0 {
            // Only the check shows that all scanned changes are published, and it needs just one device for each file.
            let progress = until_delivered(channel, missing).await?;
            return Ok(Met {
                text: describe(&progress),
                verified: Some(!quick && copies.unverified_on.is_empty()),
            });
        }
        let text = format!("may have the only copy of {}", copies.lacking_text);
        if !copies.transient {
            let hint = "connect a device that keeps these files, or stop ignoring or excluding them on one";
            return Err(
                Failure::new(Exit::No, "NOT_HELD_ELSEWHERE", format!("This device {text}")).hint(hint),
            );
        }
        missing.replace(prose(&format!("this device {text}")));
        tokio::time::sleep(CHECK_PAUSE).await;
    }
}

/// Returns whether all connected devices have what is published, even if each of them excludes something.
fn is_delivered(progress: &Progress) -> bool {
    let is_done = |holds| matches!(holds, Holds::All | Holds::Chosen | Holds::Away);
    let is_sent = progress.unpublished + progress.held == 0 && progress.local_only.is_empty();
    progress.elsewhere() == Elsewhere::Everywhere
        || progress.elsewhere() == Elsewhere::NotYet
            && is_sent
            && progress.devices.iter().all(|it| is_done(it.holds()))
}

async fn until_delivered(channel: Channel, missing: &RefCell<String>) -> Result<Progress, Failure> {
    let mut stream = queries::follow_progress(channel).await?;
    let mut local_only = String::new();
    loop {
        let message = tokio::select! {
            message = stream.message() => message?,
            () = tokio::time::sleep(LOCAL_ONLY_GRACE), if !local_only.is_empty() => {
                let hint = format!("move the files out of the folder, or ignore them: {SYNCCTL} ignore add PATTERN");
                return Err(Failure::new(Exit::No, "LOCAL_ONLY", local_only).hint(hint));
            }
        };
        let progress = message
            .ok_or_else(Failure::stream_ended)?
            .progress
            .unwrap_or_default();
        if let Some(failure) = in_vain(&progress) {
            return Err(failure);
        }
        if is_delivered(&progress) {
            return Ok(progress);
        }
        missing.replace(what_is_missing(&progress));
        local_only = progress.local_only_parts().text(program::selected().as_deref());
    }
}

/// Returns why waiting is of no use.
fn in_vain(progress: &Progress) -> Option<Failure> {
    let no = |reason, text: &str| Some(Failure::new(Exit::No, reason, text));
    match progress.state() {
        FolderState::Failed => {
            return no("FOLDER_FAILED", "Sync has stopped after an error")
                .map(|it| it.hint(format!("see: {SYNCCTL} status")));
        }
        FolderState::Paused => {
            return no("PAUSED", "Sync is paused")
                .map(|it| it.hint(format!("to continue: {SYNCCTL} resume")));
        }
        FolderState::Removed => {
            return no(
                "REMOVED",
                "This device is no longer a member, so its changes are not synced",
            )
            .map(|it| it.hint(format!("to rejoin: {SYNCCTL} join TICKET")));
        }
        _ => {}
    }
    if progress.elsewhere() == Elsewhere::Alone {
        return no("ALONE", "The folder is not shared with any other device")
            .map(|it| it.hint(format!("invite another device: {SYNCCTL} invite create")));
    }
    if progress.held > 0 && progress.unpublished == 0 {
        let files = counted(progress.held, "local file differs", "local files differ");
        let text = format!("{files} from the group's and will not sync until you choose");
        return no("JOIN_HELD", &text).map(|it| {
            it.hint(format!(
                "choose: {SYNCCTL} join --keep-both, or {SYNCCTL} join --prefer-group"
            ))
        });
    }
    None
}

/// Returns the answer to whether this device may be switched off.
fn describe(progress: &Progress) -> String {
    let best = names(progress, Holds::All).map_or(Holds::Chosen, |_| Holds::All);
    let have = names(progress, best).unwrap_or_default();
    let several = |holds: Holds| progress.devices.iter().filter(|it| it.holds() == holds).count() > 1;
    let verb = |holds| if several(holds) { "are" } else { "is" };
    let unread = progress.devices.iter().map(|it| it.unread);
    let mut text = match unread.fold(progress.differing, u64::saturating_add) {
        0 => format!("{have} {} up to date", verb(best)),
        paths => format!(
            "All changes were sent to {have}, but {}; see: {SYNCCTL} status",
            counted(paths, "path differs", "paths differ")
        ),
    };
    if let Some(away) = names(progress, Holds::Away) {
        text.push_str(&format!(
            "\n{away} {} offline and can sync from {have} later",
            verb(Holds::Away)
        ));
    }
    text
}

/// Returns who lacks what, for when time is up.
fn what_is_missing(progress: &Progress) -> String {
    match progress.elsewhere() {
        Elsewhere::NobodyConnected => "no other device is connected".to_owned(),
        _ if !progress.local_only.is_empty() => program::explain(&progress.local_only_parts()),
        _ if progress.unpublished > 0 => {
            let changes = counted(progress.unpublished, "change", "changes");
            format!("{changes} waiting to be sent")
        }
        _ => {
            let lacking: Vec<String> = progress.devices.iter().filter_map(lack).collect();
            if lacking.is_empty() && is_nobody_whole(progress) {
                return "every connected device excludes some directories".to_owned();
            }
            if lacking.is_empty() {
                return "scanning for local changes".to_owned();
            }
            lacking.join("; ")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::progress::samples::sample;

    #[test]
    fn the_answer_names_who_has_it_and_who_is_off() {
        let mut progress = sample();
        progress.devices.remove(1);
        progress.devices.remove(0);
        assert_eq!(
            describe(&progress),
            "lap\\x1btop is up to date\nphone is offline and can sync from lap\\x1btop later"
        );
        progress.devices.truncate(1);
        assert_eq!(describe(&progress), "lap\\x1btop is up to date");
    }

    #[test]
    fn a_pointless_wait_ends_at_once() {
        let reason = |progress: &Progress| in_vain(progress).map(|failure| failure.reason);
        let mut progress = sample();
        assert_eq!(reason(&progress), None);
        progress.held = 5;
        assert_eq!(reason(&progress), None, "first what can be told");
        progress.unpublished = 0;
        assert_eq!(reason(&progress).as_deref(), Some("JOIN_HELD"));
        progress.elsewhere = Elsewhere::Alone.into();
        assert_eq!(reason(&progress).as_deref(), Some("ALONE"));
        progress.state = FolderState::Paused.into();
        assert_eq!(reason(&progress).as_deref(), Some("PAUSED"));
    }

    #[test]
    fn what_is_missing_is_named() {
        let mut progress = sample();
        assert_eq!(what_is_missing(&progress), "3 changes waiting to be sent");
        progress.unpublished = 0;
        assert_eq!(
            what_is_missing(&progress),
            "nas needs 2 files, 1.0 GiB; old is out of sync"
        );
        progress.elsewhere = Elsewhere::NobodyConnected.into();
        assert_eq!(what_is_missing(&progress), "no other device is connected");
    }
}
