//! `syncctl vault recover`: restores a folder from a vault, with this device as an owner of its group.

use std::time::Duration;

use p2p_sync_proto::v1::vault_recovery_service_client::VaultRecoveryServiceClient;
use p2p_sync_proto::{reason, v1, vault};
use serde_json::json;

use super::{CHECK_TIMEOUT, locate};
use crate::args::RecoverArgs;
use crate::client::{Daemon, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::{counted, escape, number, prose, when};
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::ui::phrase::read_phrase;
use crate::view::folder::FolderJson;
use crate::workflows::folders;

pub(super) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: RecoverArgs) -> Result<(), Stop> {
    let (location, bucket) = locate(daemon, ui, args.place)?;
    let mut client = VaultRecoveryServiceClient::new(daemon.device_channel().await?);
    let secret = read_phrase(ui)?.to_vec();
    let vault = v1::ListVaultGroupsRequest {
        location,
        bucket,
        secret,
    };
    let list = async { Ok(client.list_vault_groups(vault.clone()).await?.into_inner()) };
    let group = choose(daemon.in_time(CHECK_TIMEOUT, list).await?.groups, args.group)?;
    ui.note(&format!("Found {}", describe(&group)));
    doubts(&group).for_each(|doubt| ui.warn(&doubt));
    let question = "Is this the group that you wrote down with the phrase, and is the date plausible?";
    confirm(ui, args.yes, question)?;
    let request = v1::RecoverVaultRequest {
        vault: Some(vault),
        group: group.id.clone(),
        path: folders::absolute(daemon, &args.path),
        name: args.name.unwrap_or_default(),
    };
    let recover = async { Ok(client.recover_vault(request).await?.into_inner()) };
    let recovered = daemon.in_time(CHECK_TIMEOUT, recover).await;
    let v1::RecoverVaultResponse {
        folder,
        skipped_count,
    } = recovered.map_err(folders::with_remedies)?;
    if skipped_count > 0 {
        let events = counted(skipped_count, "event", "events");
        ui.warn(&format!("{events} could not be applied; changes may be missing"));
    }
    let folder = folder.unwrap_or_default();
    let daemon = &daemon.in_folder(&folder.name);
    // The answer has no status if the folder starts slowly.
    let started = async {
        loop {
            match queries::status(daemon)
                .await
                .map(|it| it.device.unwrap_or_default().id)
            {
                Ok(id) if !id.is_empty() => return Ok(id),
                Err(failure) if failure.exit != Exit::TempFail => return Err(failure),
                _ => tokio::time::sleep(Duration::from_millis(200)).await,
            }
        }
    };
    let device = daemon.in_time(CHECK_TIMEOUT, started).await?;
    let question = "Locks need the former voters. Are they lost for good, so that this device replaces them?";
    let mut forced = Ok(false);
    if args.force_voters || (!args.yes && confirm(ui, false, question).is_ok()) {
        let set = queries::set_voters(daemon, Some(vec![device.clone()]), true);
        forced = set.await.map(|_| true);
    }
    let is_forced = matches!(forced, Ok(true));
    let json = json!({
        "schema": "p2psync.vault-recover/1",
        "folder": FolderJson::from(&folder),
        "group": group.id,
        "skipped_count": skipped_count,
        "locked_count": group.locked_count,
        "damaged_count": group.damaged_count,
        "voters_forced": is_forced,
    });
    let text = || next_steps(&folder, (!is_forced).then_some(&device));
    ui.answer(&json, text)?;
    Ok(forced.map(drop)?)
}

fn describe(group: &v1::VaultGroup) -> String {
    prose(&vault::describe(
        &group.id,
        &group.founder,
        group.changed_at.map(when::local),
        &group.names,
    ))
}

/// Anybody who knows the phrase's public key can add a group that it opens, so this never picks one of several.
fn choose(mut groups: Vec<v1::VaultGroup>, wanted: Option<String>) -> Result<v1::VaultGroup, Failure> {
    let (all, wanted) = (
        Vec::from_iter(groups.iter().map(describe)),
        wanted.unwrap_or_default(),
    );
    groups.retain(|it| it.id.starts_with(&wanted.to_ascii_lowercase()));
    match <[_; 1]>::try_from(groups) {
        Ok([only]) => Ok(only),
        Err(matching) => {
            let text = match matching.len() {
                0 => "--group matches none of the groups that this phrase opens",
                _ => "This phrase opens several groups; choose one with --group ID",
            };
            Err(Failure::new(Exit::Usage, reason::INVALID_ARGUMENT, text).hint(all.join("\n")))
        }
    }
}

/// Returns the reasons why the recovered folder may not be the one that the user expects.
fn doubts(group: &v1::VaultGroup) -> impl Iterator<Item = String> {
    let locked = "This phrase does not open the newest changes. If it was replaced, use the new one: members accept no other";
    let objects = counted(group.damaged_count, "object is", "objects are");
    let damaged = format!("{objects} damaged or from a later release, so some changes may be missing");
    let deleted = group.deleted_at.map(|time| {
        let (count, time) = (number(group.deleted_count), when::local(time));
        format!("{count} paths were deleted shortly before the last backup. To get them back afterwards, rewind their directory to '{time}'")
    });
    let locked = (group.locked_count > 0).then(|| locked.to_owned());
    [locked, (group.damaged_count > 0).then_some(damaged), deleted]
        .into_iter()
        .flatten()
}

/// `voter` is this device, if it has yet to replace the voters.
fn next_steps(folder: &v1::Folder, voter: Option<&String>) -> String {
    let (name, path) = (&folder.name, escape(&folder.path));
    let voters =
        voter.map(|id| format!("\nReplace lost voters:  syncctl --folder {name} voters set --force {id:.8}"));
    format!(
        "Recovered {path} as {name}; this device is an owner, and is downloading the files\n\n\
         Wait for the files:   syncctl --folder {name} wait --for vault\n\
         Remove lost devices:  syncctl --folder {name} member remove DEVICE{}",
        voters.unwrap_or_default()
    )
}
