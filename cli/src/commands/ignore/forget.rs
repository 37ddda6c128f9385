//! `syncctl ignore forget`.

use p2p_sync_proto::reason;

use crate::client::{Daemon, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::workflows::recorded::{RESETS, describe, list, reset};

pub(super) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, yes: bool) -> Result<(), Stop> {
    let files = list(daemon).await?;
    let json = serde_json::json!({ "schema": "p2psync.ignore_forget/1", "total": files.total });
    if files.total == 0 {
        return ui.answer(&json, || {
            "Nothing to do: no ignored file would be shared".to_owned()
        });
    }
    if !files.can_reset && queries::vault(daemon).await.is_ok_and(|it| it.is_some()) {
        let text = format!(
            "Cannot forget {}: the folder has a vault, which may already have a copy",
            describe(&files.paths, files.total)
        );
        let hint = format!(
            "if the folder was never shared, delete the vault's files after: {SYNCCTL} vault remove\n\
                    otherwise delete them on the other devices: {SYNCCTL} ignore withdraw PATH"
        );
        return Err(Failure::new(Exit::No, reason::HAS_VAULT, text).hint(hint).into());
    }
    if !files.can_reset {
        let text = format!(
            "Cannot forget {}: the folder has been shared, or is joining",
            describe(&files.paths, files.total)
        );
        let hint = format!("to delete them on the other devices: {SYNCCTL} ignore withdraw PATH");
        return Err(Failure::new(Exit::No, "ALREADY_SHARED", text).hint(hint).into());
    }
    let question = format!("Forget {}? {RESETS}", describe(&files.paths, files.total));
    confirm(ui, yes, &question)?;
    reset(daemon).await?;
    ui.answer(&json, || {
        format!(
            "Forgot {}; earlier invites no longer work",
            describe(&files.paths, files.total)
        )
    })
}
