//! `syncctl vault`: manages this device's vault for the folder.

mod delete;
mod recover;

use std::io::{self, Write as _};
use std::time::Duration;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::vault::{bucket_from_env, is_bucket};
use p2p_sync_proto::{reason, v1};
use serde_json::json;

use crate::args::{VaultCommand, VaultPlace};
use crate::client::{Channel, Daemon, Vaults, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, counted, escape, prose, size, when};
use crate::ui::Ui;
use crate::ui::confirm::{ask, ask_hidden};
use crate::view::vault;
use crate::workflows::folders;
use crate::workflows::live_progress::{Block, is_visible, show_vault};

/// The default time limit of a change; a disk may have to spin up, or a server time out.
const TIMEOUT: Duration = Duration::from_secs(180);
/// The default time limit of a check or a recovery, which may read the whole vault.
const CHECK_TIMEOUT: Duration = Duration::from_hours(30 * 24);

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: Option<VaultCommand>) -> Result<(), Stop> {
    match command.unwrap_or(VaultCommand::Status) {
        VaultCommand::Add(place) => add(daemon, ui, place).await,
        VaultCommand::Recover(args) => recover::run(daemon, ui, args).await,
        VaultCommand::Status => status(daemon, ui).await,
        VaultCommand::Check {
            forget: Some(object),
            yes,
            ..
        } => delete::forget(daemon, ui, object, yes).await,
        VaultCommand::Check { read_data, .. } => check(daemon, ui, read_data).await,
        VaultCommand::Prune { dry_run, keep } => {
            delete::prune(daemon, ui, dry_run, keep.map(|it| it == "all")).await
        }
        VaultCommand::Remove => remove(daemon, ui).await,
    }
}

/// Returns the location, and a bucket's access key from the environment or the terminal; never from the command line, which other
/// users can see.
fn locate(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    place: VaultPlace,
) -> Result<(Vec<u8>, Option<v1::BucketAccess>), Stop> {
    let location = place.location.as_os_str().as_bytes();
    let usage =
        |text| Failure::new(Exit::Usage, reason::BAD_PATH, text).hint("see: syncctl vault add --help");
    if !is_bucket(location) {
        return match place.endpoint.is_some()
            || place.region.is_some()
            || location.windows(3).any(|it| it == b"://")
        {
            true => Err(usage(
                "A bucket is written as s3://BUCKET/PREFIX; a directory has no endpoint or region",
            )
            .into()),
            false => Ok((folders::absolute(daemon, &place.location), None)),
        };
    }
    let mut access = bucket_from_env(place.endpoint, place.region);
    if access.endpoint.is_empty() {
        return Err(usage("Name the bucket's server with --endpoint URL").into());
    }
    if access.access_key_id.is_empty() || access.secret_access_key.is_empty() {
        if !ui.input.is_terminal {
            return Err(
                usage("Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or run this on a terminal").into(),
            );
        }
        access.access_key_id = ask(ui, "Access key id: ")?;
        access.secret_access_key =
            ask_hidden(ui, "Secret access key (not shown): ", |text| !text.is_empty())?;
    }
    Ok((location.to_vec(), Some(access)))
}

async fn add(daemon: &Daemon, ui: &mut Ui<'_>, place: VaultPlace) -> Result<(), Stop> {
    let (location, bucket) = locate(daemon, ui, place)?;
    let request = v1::AddVaultRequest { location, bucket };
    let call = async |channel| Vaults::new(channel).add_vault(request).await;
    let added = daemon.call_on(TIMEOUT, call).await;
    let added = added.map_err(|failure| match failure.reason.as_str() {
        reason::NO_RECOVERY => failure.hint("create one on an owner's device: syncctl recovery new"),
        reason::BAD_PATH => failure.hint("see: syncctl vault add --help"),
        _ => failure,
    })?;
    let vault = added.vault.unwrap_or_default();
    let json = json!({
        "schema": "p2psync.vault-add/1",
        "vault": vault::to_json(&vault),
        "phrase_creators": added.phrase_creators,
        "phrase_obstacle": Some(&added.phrase_obstacle).filter(|it| !it.is_empty()),
        "same_disk": added.same_disk,
    });
    ui.answer(&json, || {
        let creators: Vec<_> = added
            .phrase_creators
            .iter()
            .map(|it| escape(it.as_bytes()))
            .collect();
        format!(
            "Added a vault in {}\nThe recovery phrase created on {} opens it\n\
             Syncing with it in the background; to wait: {SYNCCTL} wait --for vault",
            escape(&vault.location),
            creators.join(" or ")
        )
    })?;
    if !added.phrase_obstacle.is_empty() && !ui.json {
        ui.warn(&format!(
            "No backup is complete yet, because {}",
            prose(&added.phrase_obstacle)
        ));
    }
    if added.same_disk && !ui.json {
        ui.warn("The vault is on the same disk as the folder; if that disk fails, both are lost");
    }
    Ok(())
}

async fn status(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let vault = queries::vault(daemon).await?.ok_or_else(Failure::no_vault)?;
    let json = json!({ "schema": "p2psync.vault-status/1", "vault": vault::to_json(&vault) });
    let stale = if vault.stale { " (overdue)" } else { "" };
    let mut rows = vec![("Location", escape(&vault.location))];
    rows.extend((!vault.endpoint.is_empty()).then(|| ("Endpoint", escape(vault.endpoint.as_bytes()))));
    rows.push(("State", vault::state(&vault)));
    rows.push(("Last complete", vault::last_complete(&vault) + stale));
    rows.extend(vault.read_at.map(|time| ("Last read", when::local(time))));
    let writers = vault.writers.iter().map(vault::writer);
    rows.extend(
        ["Also used by"]
            .into_iter()
            .chain(std::iter::repeat(""))
            .zip(writers),
    );
    rows.extend(vault::unapplied(&vault).map(|text| ("Not applied", text)));
    // The size is unknown until the daemon has seen the vault.
    rows.extend((vault.size > 0).then(|| ("Size", size(vault.size))));
    if !vault.prune_obstacle.is_empty() {
        rows.push(("Not pruned", prose(&vault.prune_obstacle)));
    } else if vault.size > 0 {
        rows.push(("Prunable", size(vault.prunable) + " (estimated daily)"));
    }
    rows.extend((!vault.purge_obstacle.is_empty()).then(|| ("Not purged", prose(&vault.purge_obstacle))));
    if vault.damaged_count > 0 {
        let objects = counted(vault.damaged_count, "object", "objects");
        rows.push((
            "Damaged",
            format!("{objects}; run: {SYNCCTL} vault check --read-data"),
        ));
    }
    if vault.missing_count > 0 {
        let files = counted(vault.missing_count, "file", "files");
        rows.push((
            "Missing",
            format!(
                "{files}; {}",
                Some(prose(&vault.lack_of_space))
                    .filter(|it| !it.is_empty())
                    .unwrap_or_else(vault::why_missing)
            ),
        ));
        rows.extend(
            vault::missing(&vault, usize::MAX)
                .into_iter()
                .map(|name| ("", name)),
        );
    }
    rows.extend(
        vault
            .skipped
            .iter()
            .map(|path| ("Did not fit", format!("an old version of {}", escape(path)))),
    );
    let lines = rows.iter().map(|(name, value)| format!("{name:<15}{value}\n"));
    ui.answer(&json, || lines.collect())
}

/// Makes a call that may read the whole vault, and shows its progress.
async fn with_progress<T>(
    daemon: &Daemon,
    ui: &Ui<'_>,
    call: impl AsyncFnOnce(Channel) -> Result<tonic::Response<T>, tonic::Status>,
) -> Result<T, Failure> {
    let mut block = Block::default();
    let result = tokio::select! {
        result = daemon.call_on(CHECK_TIMEOUT, call) => result,
        never = show_vault(daemon, &mut block), if is_visible(ui) => match never {},
    };
    // Nothing is left to do if stderr is gone.
    let _ = io::stderr().write_all(block.clear().as_bytes());
    result
}

async fn check(daemon: &Daemon, ui: &mut Ui<'_>, read_data: bool) -> Result<(), Stop> {
    let call = async |channel| {
        Vaults::new(channel)
            .check_vault(v1::CheckVaultRequest { read_data })
            .await
    };
    let mut report = with_progress(daemon, ui, call).await?;
    let vault = report.vault.take().unwrap_or_default();
    let verdict = vault::require_complete(&vault).and_then(|()| require_intact(&report));
    let damaged = report.damaged.iter().map(|object| {
        json!({
            "path": object.path,
            "missing": object.missing,
            "replaced": object.lost_chunks == 0,
            "lost_chunks": object.lost_chunks,
        })
    });
    let json = json!({
        "schema": "p2psync.vault-check/1",
        "ok": verdict.is_ok(),
        "read_data": read_data,
        "objects": report.objects,
        "unreadable": report.unreadable,
        "damaged_count": report.damaged_count,
        "damaged": damaged.collect::<Vec<_>>(),
        "vault": vault::to_json(&vault),
    });
    let printed = ui.answer(&json, || check_text(&report, read_data));
    // A closed pipe must not turn damage into success.
    verdict.map_err(Stop::from).and(printed)
}

fn check_text(report: &v1::CheckVaultResponse, read_data: bool) -> String {
    let mut text = format!("Checked {}", counted(report.objects, "object", "objects"));
    if report.damaged.is_empty() {
        text += "; no damage found";
    } else {
        let mut rows = vec![["DAMAGE", "REPAIR", "OBJECT"].map(str::to_owned).to_vec()];
        rows.extend(report.damaged.iter().map(|object| {
            let damage = if object.missing { "missing" } else { "damaged" };
            let repair = match object.lost_chunks {
                0 => "replaced".to_owned(),
                lost => format!("{} lost", counted(lost, "chunk", "chunks")),
            };
            vec![damage.to_owned(), repair, escape(object.path.as_bytes())]
        }));
        text += &format!("\n\n{}\n", table(&rows).trim_end());
        if report
            .damaged
            .iter()
            .any(|it| it.lost_chunks > 0 || it.path.starts_with("log/") && !it.missing)
        {
            text += &format!(
                "\nTo give up an object, so that it blocks no prune: {SYNCCTL} vault check --forget OBJECT"
            );
        }
    }
    if report.unreadable > 0 {
        let objects = counted(report.unreadable, "object that needs", "objects that need");
        text += &format!("\nSkipped {objects} another key or a later release");
    }
    if !read_data {
        text += &format!("\nTo verify the file contents too: {SYNCCTL} vault check --read-data");
    }
    text
}

fn require_intact(report: &v1::CheckVaultResponse) -> Result<(), Failure> {
    if report.damaged_count == 0 {
        return Ok(());
    }
    let objects = counted(report.damaged_count, "object was", "objects were");
    // The new objects are listed first, starting with those that have lost chunks.
    let outcome = match report
        .damaged
        .first()
        .is_some_and(|object| object.lost_chunks > 0)
    {
        true => "some old versions are lost, but every current file is stored",
        false => "the vault is repaired",
    };
    let text = format!("{objects} damaged or missing; {outcome}");
    Err(Failure::new(Exit::No, "VAULT_DAMAGED", text).hint("check the vault's storage"))
}

async fn remove(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |channel| Vaults::new(channel).remove_vault(v1::RemoveVaultRequest {}).await;
    let v1::RemoveVaultResponse { location, unpurged } = daemon.call_on(TIMEOUT, call).await?;
    if unpurged {
        ui.warn("A purge has not reached this vault, so its files may still hold the purged versions");
    }
    let json = json!({ "schema": "p2psync.vault-remove/1", "location": JsonPath::new(&location) });
    ui.answer(&json, || {
        format!("Stopped using the vault; its files stay in {}", escape(&location))
    })
}
