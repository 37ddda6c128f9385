//! `syncctl version`. It also works without a daemon.

use serde::Serialize;

use crate::output::{Stop, escape};
use crate::{Session, queries};

#[derive(Debug, Serialize)]
struct Json {
    schema: &'static str,
    syncctl: &'static str,
    daemon: Option<String>,
}

pub(crate) async fn run(session: &mut Session<'_>) -> Result<(), Stop> {
    let json = Json {
        schema: "p2psync.version/1",
        syncctl: env!("CARGO_PKG_VERSION"),
        daemon: queries::status(session).await.ok().map(|status| status.version),
    };
    let daemon = json
        .daemon
        .as_deref()
        .unwrap_or("not reachable; see: syncctl status");
    session.out.answer(&json, || {
        format!("syncctl {}\ndaemon  {}", json.syncctl, escape(daemon.as_bytes()))
    })
}
