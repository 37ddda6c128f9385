//! `syncctl` without a command: the sync state and the most common commands.

use p2p_sync_proto::v1;
use serde::Serialize;

use super::text;
use crate::exit::Failure;
use crate::output::{Stop, escape, prose};
use crate::view::{StatusJson, folder};
use crate::{Session, folders, queries};

pub(crate) async fn run(session: &mut Session<'_>) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct Json {
        schema: &'static str,
        running: bool,
        status: Option<StatusJson>,
    }
    if let Ok(Some(list)) = folders::unselected(session).await
        && !session.out.json
    {
        let problems = queries::problem_counts(session, &list).await;
        return folder::show_status(session, &list, &problems);
    }
    let status = queries::status(session).await;
    let text = render(status.as_ref());
    let status = status.ok().map(StatusJson::from);
    let json = Json {
        schema: "p2psync.overview/1",
        running: status.is_some(),
        status,
    };
    session.out.answer(&json, || text)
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
