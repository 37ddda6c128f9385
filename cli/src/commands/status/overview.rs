//! `syncctl` without a command: the sync state and the most common commands.

use p2p_sync_proto::v1;
use serde::Serialize;

use super::text;
use crate::client::{Daemon, queries};
use crate::exit::{Failure, Stop};
use crate::text::{escape, prose};
use crate::ui::Ui;
use crate::view::{StatusJson, folder};
use crate::workflows::folders;

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct OverviewJson {
        schema: &'static str,
        running: bool,
        status: Option<StatusJson>,
    }
    if let Ok(Some(list)) = folders::unselected(daemon).await
        && !ui.json
    {
        let problems = folders::problem_counts(daemon, ui, &list).await;
        return folder::show_status(ui, &list, &problems);
    }
    let status = queries::status(daemon).await;
    let text = render(status.as_ref());
    let status = status.ok().map(StatusJson::from);
    let json = OverviewJson {
        schema: "p2psync.overview/1",
        running: status.is_some(),
        status,
    };
    ui.answer(&json, || text)
}

fn render(status: Result<&v1::Status, &Failure>) -> String {
    let state = match status {
        Ok(status) => {
            let folder = status.folder.clone().unwrap_or_default();
            format!("{}: {}", escape(&folder.path), text::state(status))
        }
        Err(failure) => match &failure.hint {
            Some(hint) => format!("{}\n  {}", prose(&failure.message), hint.replace('\n', "\n  ")),
            None => prose(&failure.message),
        },
    };
    format!(
        "{state}\n\n\
         syncctl status          Show the sync state\n\
         syncctl peers           List devices\n\
         syncctl lock PATH       Lock a file for editing\n\
         syncctl invite create   Invite another device\n\
         syncctl join TICKET     Join a group\n\
         syncctl --help          List all commands\n"
    )
}
