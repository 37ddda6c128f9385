//! `syncctl confirm-deletes`: answers the guard against mass changes.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::ConfirmDeletesArgs;
use crate::client::{CALL_TIMEOUT, Client, Daemon};
use crate::exit::Stop;
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::workflows::mass_undo;

#[derive(Debug, Serialize)]
struct ConfirmJson {
    schema: &'static str,
    restore: bool,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: ConfirmDeletesArgs) -> Result<(), Stop> {
    let device = args.device.unwrap_or_default();
    if args.restore {
        return mass_undo::run(daemon, ui, device, args.only, args.dry_run).await;
    }
    let request = v1::ConfirmDeletesRequest {
        restore: false,
        device: device.clone(),
    };
    daemon
        .call(CALL_TIMEOUT, async |mut client: Client| {
            client.confirm_deletes(request).await
        })
        .await?;
    let json = ConfirmJson {
        schema: "p2psync.confirm-deletes/1",
        restore: false,
    };
    let text = format!("Applying the changes on all devices; to wait: {SYNCCTL} wait --for in-sync");
    ui.answer(&json, || text)
}
