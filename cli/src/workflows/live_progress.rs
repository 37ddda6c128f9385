//! Redraws the progress display in place on a terminal.

use std::convert::Infallible;
use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use p2p_sync_platform::ext::AsFd;
use p2p_sync_proto::v1;

use crate::client::queries::follow_progress;
use crate::client::{Daemon, Purpose, Vaults};
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::view::progress::{Style, lines};
use crate::view::vault;

/// The size of a terminal that does not report it.
const SIZE: (usize, usize) = (80, 24);
/// A shorter wait shows no progress.
const PATIENCE: Duration = Duration::from_millis(700);
/// The time between two attempts to reach the daemon.
const PAUSE: Duration = Duration::from_secs(1);

/// Returns columns and rows of a terminal.
fn dimensions(terminal: impl AsFd) -> (usize, usize) {
    match p2p_sync_platform::terminal::size(terminal) {
        Some((columns @ 1.., rows @ 1..)) => (columns.into(), rows.into()),
        _ => SIZE,
    }
}

/// Returns whether the cursor of a terminal can be moved.
pub(crate) fn can_move() -> bool {
    std::env::var_os("TERM").is_some_and(|term| !term.is_empty() && term != "dumb")
}

/// Returns whether live lines can be shown on stderr. Only the program itself has a pipe, and so the process's stderr.
pub(crate) fn is_visible(ui: &Ui<'_>) -> bool {
    ui.pipe.is_some() && !ui.json && std::io::stderr().is_terminal() && can_move()
}

/// The lines that are on the terminal.
#[derive(Debug, Default)]
pub(crate) struct Block {
    lines: usize,
}

impl Block {
    /// Returns the output that replaces the lines with those of `progress`.
    pub(crate) fn replace(&mut self, progress: &v1::Progress, (width, rows): (usize, usize)) -> String {
        let style = Style { bars: true, width };
        let mut lines = lines(progress, style);
        let room = rows.saturating_sub(1).max(1);
        if lines.len() > room {
            let more = lines.len() - room + 1;
            lines.truncate(room - 1);
            lines.push(format!("and {more} more lines: {SYNCCTL} progress"));
        }
        self.replace_lines(&lines)
    }

    fn replace_lines(&mut self, lines: &[String]) -> String {
        let mut text = self.clear();
        // A line that is too long is cut by the terminal, which knows how wide each character is.
        text.push_str("\x1b[?7l");
        for line in lines {
            text.push_str(line);
            text.push('\n');
        }
        text.push_str("\x1b[?7h");
        self.lines = lines.len();
        text
    }

    /// Returns the output that erases the lines.
    pub(crate) fn clear(&mut self) -> String {
        match std::mem::take(&mut self.lines) {
            0 => String::new(),
            lines => format!("\x1b[{lines}A\r\x1b[J"),
        }
    }

    pub(crate) fn replace_on(&mut self, progress: &v1::Progress, terminal: impl AsFd) -> String {
        self.replace(progress, dimensions(terminal))
    }
}

/// Shows the progress on stderr, for as long as it is polled.
pub(crate) async fn show(daemon: &Daemon, block: &mut Block) -> Infallible {
    tokio::time::sleep(PATIENCE).await;
    loop {
        // The wait itself reports errors.
        if let Ok(channel) = daemon.reach(&Purpose::ONE_FOLDER, Duration::ZERO).await
            && let Ok(mut stream) = follow_progress(channel).await
        {
            while let Ok(Some(message)) = stream.message().await {
                let text = block.replace_on(&message.progress.unwrap_or_default(), std::io::stderr());
                let _ = std::io::stderr().write_all(text.as_bytes());
            }
        }
        let _ = std::io::stderr().write_all(block.clear().as_bytes());
        tokio::time::sleep(PAUSE).await;
    }
}

/// Shows the vault's state on stderr, for as long as it is polled.
pub(crate) async fn show_vault(daemon: &Daemon, block: &mut Block) -> Infallible {
    loop {
        tokio::time::sleep(PATIENCE).await;
        // The command itself reports errors.
        if let Ok(channel) = daemon.reach(&Purpose::ONE_FOLDER, Duration::ZERO).await
            && let Ok(response) = Vaults::new(channel).get_vault(v1::GetVaultRequest {}).await
            && let Some(vault) = response.into_inner().vault
        {
            // The state lags behind a request that has yet to start.
            let state = match vault.state() {
                v1::VaultState::Complete | v1::VaultState::Incomplete => {
                    "waiting for recent changes".to_owned()
                }
                _ => vault::state(&vault),
            };
            let text = block.replace_lines(&[format!("Vault: {state}")]);
            let _ = std::io::stderr().write_all(text.as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::progress::samples::sample;

    #[test]
    fn what_stood_there_is_written_over_and_never_more_than_a_screen() {
        let mut block = Block::default();
        let first = block.replace(&sample(), (80, 24));
        assert!(first.starts_with("\x1b[?7lDownloading"), "{first:?}");
        let second = block.replace(&sample(), (80, 4));
        assert!(second.starts_with("\x1b[10A\r\x1b[J"), "{second:?}");
        assert_eq!(second.lines().count(), 4, "{second:?}");
        assert!(second.contains("and 8 more lines"), "{second:?}");
        assert_eq!(block.clear(), "\x1b[3A\r\x1b[J");
        assert_eq!(block.clear(), "");
    }
}
