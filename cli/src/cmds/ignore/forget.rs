//! `syncctl ignore forget`.

use p2p_sync_proto::reason;

use crate::confirm::confirm;
use crate::exit::{Exit, Failure};
use crate::output::Stop;
use crate::recorded::{RESETS, describe, list, reset};
use crate::{Session, queries};

pub(super) async fn run(session: &mut Session<'_>, yes: bool) -> Result<(), Stop> {
    let files = list(session).await?;
    let json = serde_json::json!({ "schema": "p2psync.ignore_forget/1", "total": files.total });
    if files.total == 0 {
        return session.out.answer(&json, || {
            "Nothing to do: no ignored file would be shared".to_owned()
        });
    }
    if !files.can_reset && queries::vault(session).await.is_ok_and(|it| it.is_some()) {
        let text = format!(
            "Cannot forget {}: the folder has a vault, which may already have a copy",
            describe(&files.paths, files.total)
        );
        let hint = "if the folder was never shared, delete the vault's files after: syncctl vault remove\n\
                    otherwise delete them on the other devices: syncctl ignore withdraw PATH";
        return Err(Failure::new(Exit::No, reason::HAS_VAULT, text).hint(hint).into());
    }
    if !files.can_reset {
        let text = format!(
            "Cannot forget {}: the folder has been shared, or is joining",
            describe(&files.paths, files.total)
        );
        let hint = "to delete them on the other devices: syncctl ignore withdraw PATH";
        return Err(Failure::new(Exit::No, "ALREADY_SHARED", text).hint(hint).into());
    }
    let question = format!("Forget {}? {RESETS}", describe(&files.paths, files.total));
    confirm(session, yes, &question)?;
    reset(session).await?;
    session.out.answer(&json, || {
        format!(
            "Forgot {}; earlier invites no longer work",
            describe(&files.paths, files.total)
        )
    })
}
