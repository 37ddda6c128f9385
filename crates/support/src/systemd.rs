//! systemd notifications: readiness, status, stopping and watchdog. They do nothing without systemd.
//!
//! A failed notification is logged and never interrupts sync.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use sd_notify::NotifyState;

/// Each part of a status line is cut to this many bytes; `systemctl status` shows one line.
const MAX_STATUS_LEN: usize = 200;

/// Returns the name of the unit, if it is one of the sandboxed system units; only those set the variable.
pub fn sandboxed_unit() -> Option<String> {
    std::env::var("P2P_SYNC_UNIT").ok()
}

/// Says that the daemon is ready: the control socket answers and recovery is done.
pub fn ready() {
    send(&[NotifyState::Ready]);
}

/// Signals that the configuration is being reloaded; [`ready`] ends that.
pub fn reloading() {
    match NotifyState::monotonic_usec_now() {
        Ok(now) => send(&[NotifyState::Reloading, now]),
        Err(error) => tracing::debug!(%error, "Cannot read the clock"),
    }
}

/// Says in a line what the daemon is doing, for `systemctl status`.
pub fn status(text: &str) {
    folder_status("", Some(text.to_owned()));
}

/// Sets the state of one folder in that line; `None` removes the folder.
pub fn folder_status(name: &str, text: Option<String>) {
    let mut line = LINE.lock().unwrap_or_else(PoisonError::into_inner);
    if line.folders.get(name) != text.as_ref() {
        match text {
            Some(text) => line.folders.insert(name.to_owned(), text),
            None => line.folders.remove(name),
        };
        line.send();
    }
}

/// Adds to the line what the administrator should know, until there is something else to be known.
pub fn remark(text: Option<String>) {
    let mut line = LINE.lock().unwrap_or_else(PoisonError::into_inner);
    line.remark = text;
    line.send();
}

/// What the service manager shows.
struct StatusText {
    folders: BTreeMap<String, String>,
    remark: Option<String>,
}

static LINE: Mutex<StatusText> = Mutex::new(StatusText {
    folders: BTreeMap::new(),
    remark: None,
});

impl StatusText {
    /// Lists the folders that are not in sync first, because the line may be cut.
    fn doing(&self) -> String {
        if self.folders.len() <= 1 {
            return self
                .folders
                .values()
                .next()
                .cloned()
                .unwrap_or_else(|| "no folders".to_owned());
        }
        let mut folders: Vec<_> = self.folders.iter().collect();
        folders.sort_by_key(|(_, text)| *text == "in sync");
        let parts: Vec<String> = folders
            .iter()
            .map(|(name, text)| format!("{name}: {text}"))
            .collect();
        parts.join("; ")
    }

    fn send(&self) {
        let doing = one_line(&self.doing());
        let text = match &self.remark {
            Some(remark) => format!("{doing}; {}", one_line(remark)),
            None => doing,
        };
        send(&[NotifyState::Status(&text)]);
    }
}

/// Says that the daemon is stopping.
pub fn stopping() {
    send(&[NotifyState::Stopping]);
}

/// Says that the daemon is alive; to be called from the event loop itself, so that a loop that hangs is noticed.
pub fn alive() {
    send(&[NotifyState::Watchdog]);
}

/// Returns how often to call [`alive`]: half of what systemd asks for (`WatchdogSec=`); `None` if it does not ask.
#[must_use]
pub fn alive_interval() -> Option<Duration> {
    sd_notify::watchdog_enabled()
        .map(|limit| limit / 2)
        .filter(|interval| !interval.is_zero())
}

/// Returns the ticks of the watchdog. Without a watchdog they are rare.
#[must_use]
pub fn alive_ticks() -> tokio::time::Interval {
    let every = alive_interval().unwrap_or(Duration::from_secs(3600));
    let mut ticks = tokio::time::interval(every);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    ticks
}

/// Feeds the watchdog and extends the start timeout while no event loop runs, such as during a rebuild. Never returns.
pub async fn keep_alive() {
    const EVERY: Duration = Duration::from_secs(10);
    const EXTENSION_USEC: u32 = 60_000_000;
    loop {
        send(&[
            NotifyState::Watchdog,
            NotifyState::ExtendTimeoutUsec(EXTENSION_USEC),
        ]);
        tokio::time::sleep(alive_interval().unwrap_or(EVERY).min(EVERY)).await;
    }
}

fn send(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::debug!(%error, "Cannot notify the service manager");
    }
}

fn one_line(text: &str) -> String {
    let mut line: String = text
        .chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect();
    let mut end = line.len().min(MAX_STATUS_LEN);
    while !line.is_char_boundary(end) {
        end -= 1;
    }
    line.truncate(end);
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_systemd_nothing_happens() {
        ready();
        status("in sync");
        alive();
        stopping();
    }

    #[test]
    fn a_status_is_one_short_line() {
        assert_eq!(one_line("a\nb"), "a b");
        assert_eq!(one_line(&"\u{e9}".repeat(150)).len(), MAX_STATUS_LEN);
        assert_eq!(
            one_line(&format!("x{}", "\u{e9}".repeat(150))).len(),
            MAX_STATUS_LEN - 1
        );
    }
}
