//! `syncctl status`.

pub(crate) mod overview;
mod text;

use std::time::SystemTime;

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;

use crate::client::{Daemon, queries};
use crate::exit::Stop;
use crate::text::escape;
use crate::ui::Ui;
use crate::view::{StatusJson, folder, vault};
use crate::workflows::folders;

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    if let Some(list) = folders::unselected(daemon).await? {
        let problems = folders::problem_counts(daemon, ui, &list).await;
        return folder::show_status(ui, &list, &problems);
    }
    let status = queries::status(daemon).await?;
    if status.version != env!("CARGO_PKG_VERSION") {
        let _ = writeln!(
            ui.err,
            "warning: daemon {} and syncctl {} have different versions",
            escape(status.version.as_bytes()),
            env!("CARGO_PKG_VERSION")
        );
    }
    // A folder that is starting or has failed answers only the status.
    let vault = queries::vault(daemon).await.ok().flatten();
    let text = if ui.json {
        String::new()
    } else {
        let progress = queries::progress(daemon).await.ok();
        let peers = queries::peers(daemon).await.unwrap_or_default();
        let overview = queries::overview(daemon, None).await.ok();
        let rest = text::Rest {
            findings: overview.as_ref().map(|it| &it.findings[..]),
            progress: progress.as_ref(),
            peers: &peers,
            vault: vault.as_ref(),
            details: overview.as_ref().map_or(&[], |it| &it.peers),
        };
        let mut offers = folders::fetch(daemon, true).await.unwrap_or_default();
        // The command that cancels an accepted offer ends with its name.
        let queued = status
            .warning(Code::JOIN_QUEUED)
            .map(v1::Warning::parts)
            .unwrap_or_default();
        let accepted = queued.actions.iter().find_map(|it| it.arguments.last());
        offers.offers.retain(|it| Some(&it.name) != accepted);
        let text = text::render(&status, &rest, SystemTime::now());
        text + &folder::render_offers(&offers)
    };
    let mut json = StatusJson::from(status);
    json.vault = vault.as_ref().map(vault::to_json);
    ui.answer(&json, || text)
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::tests::sample_status;

    #[test]
    fn the_status_as_json() {
        assert_eq!(
            serde_json::to_string(&StatusJson::from(sample_status())).unwrap(),
            r#"{"schema":"p2psync.status/1","version":"0.4.0","device":{"id":"0a0a0a0a0a0a","name":"atlas","peer_id":"12D3Koo","person":"Anna"},"group":"0707070707","role":"owner","started_at":"1970-01-12T13:46:40Z","folder":{"path":"/srv/sync","path_hex":null,"state":"syncing","files_total":12480,"files_needed":2,"bytes_needed":1572864,"conflicts":1,"join_held":0,"deletions_held":0,"stuck":[],"stuck_total":0,"unread":0,"join":null,"rejected":0,"mass_changes":[],"applied_mass_changes":[],"left_out":[],"failure":null},"peers":{"connected":1,"total":2},"listen_addresses":["/ip4/192.0.2.7/tcp/22010/p2p/12D3Koo"],"events":40,"bytes_in":5,"bytes_out":6,"limits":null,"warnings":[{"code":"CONFLICTS","message":"1 conflict"}]}"#
        );
    }

    #[test]
    fn what_is_not_there_is_null() {
        let json = serde_json::to_string(&StatusJson::from(v1::Status::default())).unwrap();
        assert!(
            json.contains(r#""group":null,"role":null,"started_at":null"#),
            "{json}"
        );
    }
}
