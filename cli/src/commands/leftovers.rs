//! `syncctl leftovers`: lists, keeps or discards the files that are here although the group has deleted them.

use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::guard_service_client::GuardServiceClient;
use p2p_sync_proto::words::leftovers_answered;
use serde_json::json;

use crate::args::{Answer, LeftoversArgs};
use crate::client::Daemon;
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, number};
use crate::ui::Ui;

/// An answer publishes or records one item for each file.
const TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: LeftoversArgs) -> Result<(), Stop> {
    let (keep, dry_run) = (args.answer == Some(Answer::Keep), args.answer.is_none());
    let request = v1::ResolveLeftoversRequest { keep, dry_run };
    let call = async |channel| GuardServiceClient::new(channel).resolve_leftovers(request).await;
    let v1::ResolveLeftoversResponse {
        resolved,
        paths,
        total,
    } = daemon.call_on(TIMEOUT, call).await?;
    let listed: Vec<_> = paths.iter().map(|path| JsonPath::new(path)).collect();
    let json =
        json!({"schema": "p2psync.leftovers/1", "resolved": resolved, "paths": listed, "total": total});
    ui.answer(&json, || {
        let mut lines: Vec<String> = paths.iter().map(|path| escape(path)).collect();
        let more = total.saturating_sub(paths.len() as u64);
        lines.extend((more > 0).then(|| format!("and {} more", number(more))));
        lines.push(match total {
            _ if !dry_run => leftovers_answered(keep, resolved, total),
            0 => "No leftovers".to_owned(),
            _ => format!("\nTo publish them again: {SYNCCTL} leftovers keep\nTo remove them: {SYNCCTL} leftovers discard"),
        });
        lines.join("\n")
    })?;
    if total > 0 && !dry_run {
        let failure = Failure::new(Exit::No, "LEFTOVERS", "The listed files still await an answer");
        return Err(failure
            .hint(format!(
                "move out those that you need, then run: {SYNCCTL} leftovers discard"
            ))
            .into());
    }
    Ok(())
}
