//! `syncctl version`. It also works without a daemon.

use serde::Serialize;

use crate::client::{Daemon, queries};
use crate::exit::Stop;
use crate::text::escape;
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct ProgramVersionsJson {
    schema: &'static str,
    syncctl: &'static str,
    daemon: Option<String>,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let json = ProgramVersionsJson {
        schema: "p2psync.version/1",
        syncctl: env!("CARGO_PKG_VERSION"),
        daemon: queries::status(daemon).await.ok().map(|status| status.version),
    };
    let daemon = json
        .daemon
        .as_deref()
        .unwrap_or("not reachable; see: syncctl status");
    ui.answer(&json, || {
        format!("syncctl {}\ndaemon  {}", json.syncctl, escape(daemon.as_bytes()))
    })
}
