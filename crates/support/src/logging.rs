//! Logging to standard error.
//!
//! A bare level, as in `log = "debug"`, applies to this program; libraries log only warnings. A full filter,
//! as in `p2p_sync_daemon=info,libp2p_swarm=debug`, sets a level per module. If standard error is the systemd
//! journal, each line starts with its priority and omits the timestamp, which the journal adds.

mod recent;

use std::io::{self, IsTerminal as _, Write};
use std::sync::Arc;

use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::Registry;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::format::PrettyFields;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::reload;
use tracing_subscriber::util::SubscriberInitExt as _;

use self::recent::Recent;

/// The log's priorities, as syslog counts them.
const ERROR: u8 = 3;
const WARNING: u8 = 4;
const INFO: u8 = 6;
const DEBUG: u8 = 7;

/// The running log.
#[derive(Debug, Clone)]
pub struct Log {
    filter: reload::Handle<EnvFilter, Registry>,
    recent: Arc<Recent>,
}

/// Starts the log with a filter that [`check`] accepts.
#[must_use]
pub fn start(filter: &str) -> Log {
    let (layer, handle) = reload::Layer::new(read(filter).unwrap_or_default());
    let recent = Arc::<Recent>::default();
    // Layers with the same field formatter share the text of a span, including its colours.
    let kept = tracing_subscriber::fmt::layer().fmt_fields(PrettyFields::new());
    let kept = kept
        .with_target(false)
        .with_ansi(false)
        .with_writer(Arc::clone(&recent));
    let registry = tracing_subscriber::registry().with(layer).with(kept);
    let lines = tracing_subscriber::fmt::layer().with_target(false);
    if is_journal() {
        let lines = lines.with_ansi(false).without_time();
        registry.with(lines.with_writer(Journal)).init();
        std::panic::set_hook(Box::new(|panic| print_error(&panic.to_string())));
    } else {
        let lines = lines.with_ansi(has_colours());
        registry.with(lines.with_writer(io::stderr)).init();
    }
    Log {
        filter: handle,
        recent,
    }
}

impl Log {
    /// Returns the last messages, oldest first.
    #[must_use]
    pub fn recent(&self) -> Vec<String> {
        self.recent.messages()
    }

    /// Replaces the filter by one that [`check`] accepts.
    pub fn show(&self, filter: &str) {
        if let Ok(filter) = read(filter) {
            // It fails only where the log is gone.
            let _ = self.filter.reload(filter);
        }
    }
}

/// Returns whether a text can say what the log shows.
///
/// # Errors
/// What is wrong with it.
pub fn check(filter: &str) -> Result<(), String> {
    read(filter).map(drop)
}

fn read(filter: &str) -> Result<EnvFilter, String> {
    let filter = filter.trim();
    let expected = "expected error, warn, info, debug, trace or off, or per-module levels like \
        \"p2p_sync_daemon=debug,libp2p_swarm=warn\"";
    let wrong = || format!("{expected}, found {filter:?}");
    let text = match filter.parse::<LevelFilter>() {
        // mDNS takes it for an error, once a minute, that a VPN or a modem carries no multicast.
        Ok(level) => format!(
            "{},libp2p_mdns=off,p2p_sync_daemon={level}",
            level.min(LevelFilter::WARN)
        ),
        // A name alone would be a target, and hide all others.
        Err(_) if filter.chars().all(|c| c.is_ascii_alphabetic()) => return Err(wrong()),
        Err(_) => filter.to_owned(),
    };
    EnvFilter::builder().parse(text).map_err(|_| wrong())
}

/// Says what is wrong with the command line; in the journal without colours.
pub fn print_usage(error: &clap::Error) {
    if is_journal() {
        print_error(&error.to_string());
    } else {
        let _ = error.print();
    }
}

/// Writes a message to the standard error.
pub fn print_error(text: &str) {
    let text = format!("{}\n", text.trim_end());
    let text = if is_journal() {
        prefixed(ERROR, text.as_bytes())
    } else {
        text.into_bytes()
    };
    // Nothing is left to do if the standard error is gone, too.
    let _ = io::stderr().lock().write_all(&text);
}

/// Returns whether the standard error is the journal's. A program that was started from a service with an output of its own
/// has the variable, too, so it names the very file.
fn is_journal() -> bool {
    let named = std::env::var("JOURNAL_STREAM").ok();
    let stat = p2p_sync_platform::fs::stat(io::stderr());
    named
        .zip(stat.ok())
        .is_some_and(|(named, stat)| named == format!("{}:{}", stat.dev, stat.ino))
}

/// Returns whether the standard error is for escape codes: <https://no-color.org>.
fn has_colours() -> bool {
    let unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    !unwanted && io::stderr().is_terminal()
}

/// Writes lines with their priority.
struct Journal;

/// Writes one message to the journal.
struct Message {
    priority: u8,
}

impl<'a> MakeWriter<'a> for Journal {
    type Writer = Message;

    fn make_writer(&'a self) -> Message {
        Message { priority: INFO }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> Message {
        let priority = match *metadata.level() {
            Level::ERROR => ERROR,
            Level::WARN => WARNING,
            Level::INFO => INFO,
            Level::DEBUG | Level::TRACE => DEBUG,
        };
        Message { priority }
    }
}

impl Write for Message {
    /// Takes a whole message, which is how they come.
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        io::stderr().lock().write_all(&prefixed(self.priority, message))?;
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns lines, each behind its priority as systemd reads it.
fn prefixed(priority: u8, text: &[u8]) -> Vec<u8> {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines
        .flat_map(|line| [format!("<{priority}>").as_bytes(), line].concat())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_for_the_daemon_reach_its_other_crates() {
        for (filter, is_shown) in [
            ("debug", true),
            ("p2p_sync_daemon_support=debug", true),
            ("p2p_sync_daemon_store=debug", false),
        ] {
            let log = tracing_subscriber::registry().with(read(filter).unwrap());
            assert_eq!(
                tracing::subscriber::with_default(log, || tracing::enabled!(Level::DEBUG)),
                is_shown,
                "{filter}"
            );
        }
    }

    #[test]
    fn each_line_of_a_message_has_its_priority() {
        assert_eq!(prefixed(ERROR, b"a\nb\n"), b"<3>a\n<3>b\n");
        assert_eq!(prefixed(DEBUG, b"a"), b"<7>a");
    }

    #[test]
    fn a_level_alone_is_of_this_program_and_libraries_may_warn() {
        let shown = |filter: &str| read(filter).unwrap().to_string();
        assert!(shown("debug").contains("p2p_sync_daemon=debug"));
        assert!(shown("debug").contains("warn"));
        assert!(shown("debug").contains("libp2p_mdns=off"));
        assert!(shown("off").split(',').all(|part| part.ends_with("off")));
        assert_eq!(shown("libp2p_swarm=debug"), "libp2p_swarm=debug");
        for bad in ["warning", "inf", "p2p_sync_daemon=loud"] {
            assert!(check(bad).is_err(), "{bad}");
        }
        for good in ["INFO", "3", "warn,libp2p=debug", "p2p_sync_daemon_network=trace"] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
    }
}
