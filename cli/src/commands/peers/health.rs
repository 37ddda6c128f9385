//! Last-seen times, connection errors, backlogs and relays in `syncctl peers`.

use std::fmt::Write as _;

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::text::{prose, when};
use crate::view::device_text;
use crate::view::reach::host_port;

#[derive(Debug, Serialize)]
pub(super) struct HealthJson<'a> {
    last_seen: Option<String>,
    last_error: Option<ErrorJson<'a>>,
    backlog: Option<BacklogJson>,
}

#[derive(Debug, Serialize)]
struct ErrorJson<'a> {
    message: &'a str,
    time: Option<String>,
}

#[derive(Debug, Serialize)]
struct BacklogJson {
    files: Option<u64>,
    bytes: Option<u64>,
    events: Option<u64>,
}

#[derive(Debug, Serialize)]
pub(super) struct RelayJson<'a> {
    address: &'a str,
    state: &'static str,
    last_error: Option<ErrorJson<'a>>,
}

impl<'a> HealthJson<'a> {
    pub(super) fn of(health: Option<&'a v1::PeerHealth>) -> Self {
        Self {
            last_seen: health
                .and_then(|health| health.last_seen)
                .map(|time| time.to_string()),
            last_error: health
                .and_then(|health| health.last_error.as_ref())
                .map(ErrorJson::of),
            backlog: health.map(|health| BacklogJson {
                files: health.backlog_files,
                bytes: health.backlog_bytes,
                events: health.backlog_events,
            }),
        }
    }
}

impl<'a> ErrorJson<'a> {
    fn of(error: &'a v1::ConnectionError) -> Self {
        Self {
            message: &error.message,
            time: error.time.map(|time| time.to_string()),
        }
    }
}

impl<'a> RelayJson<'a> {
    pub(super) fn of(relay: &'a v1::Relay) -> Self {
        Self {
            address: &relay.address,
            state: relay.state().label(),
            last_error: relay.last_error.as_ref().map(ErrorJson::of),
        }
    }
}

/// Returns the lines below the table: one for each member that is offline or behind, and one for each relay.
pub(super) fn render(peers: &[&v1::Peer], relays: &[v1::Relay]) -> String {
    let mut text = String::new();
    let mut add = |line: String, error: Option<&v1::ConnectionError>| {
        let _ = writeln!(text, "{line}");
        if let Some(error) = error {
            let _ = writeln!(text, "  last error: {}", prose(&error.message));
        }
    };
    for peer in peers {
        let (Some(device), Some(health)) = (&peer.device, &peer.health) else {
            continue;
        };
        let seen = (peer.state() == v1::PeerState::Disconnected).then(|| match health.last_seen {
            Some(time) => format!("offline since {}", when::local(time)),
            None => "not seen yet".to_owned(),
        });
        let facts: Vec<String> = seen.into_iter().chain(health.backlog()).collect();
        if !facts.is_empty() {
            add(
                format!("{}: {}", device_text(device), facts.join(", ")),
                health.last_error.as_ref(),
            );
        }
    }
    for relay in relays {
        let line = format!("Relay {}: {}", host_port(&relay.address), relay.state().label());
        add(line, relay.last_error.as_ref());
    }
    if text.is_empty() {
        text
    } else {
        format!("\n{text}")
    }
}
