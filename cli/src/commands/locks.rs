//! `syncctl lock`, `unlock`, `edit` and `locks`.

pub(crate) mod edit;
mod outdated;

use std::ffi::{OsStr, OsString};
use std::time::{Duration, SystemTime};

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::reason::{BEHIND, NO_QUORUM, NO_SUCH_DIRECTORY};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::choose_service_client::ChooseServiceClient;
use serde::Serialize;

use crate::args::{LockArgs, UnlockArgs};
use crate::client::{CALL_TIMEOUT, Channel, Client, Daemon, Locks, place, queries};
use crate::exit::{Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{escape, prose, when};
use crate::ui::{Ui, confirm};
use crate::view::lock::{self, OneJson, one, since, what};
use crate::view::{DeviceJson, device_text};
use crate::workflows::download::download;

/// What the daemon may take beside the waiting: it has the newest version first, or publishes the last change.
const LOCK_TIMEOUT: Duration = Duration::from_secs(35);

/// The pause between attempts while the voters are offline.
const RETRY: Duration = Duration::from_secs(2);

#[derive(Debug, Serialize)]
struct LockJson {
    schema: &'static str,
    #[serde(flatten)]
    lock: OneJson,
}

#[derive(Debug, Serialize)]
struct UnlockJson {
    schema: &'static str,
    #[serde(flatten)]
    lock: OneJson,
    /// Whether the others can have it at once.
    by_majority: bool,
}

#[derive(Debug, Serialize)]
struct LocksJson {
    schema: &'static str,
    locks: Vec<OneJson>,
    voters: Vec<LockVoterJson>,
}

#[derive(Debug, Serialize)]
struct LockVoterJson {
    device: Option<DeviceJson>,
    reachable: bool,
}

pub(crate) async fn lock(daemon: &Daemon, ui: &mut Ui<'_>, wanted: LockArgs) -> Result<(), Stop> {
    let again = place::again(&wanted.path);
    let mut path = resource(daemon, &wanted.path).await?;
    path.directory = path.directory || is_directory(daemon, path.path.clone()).await;
    let mut result = acquire(daemon, &path, &wanted).await;
    if let Err(failure) = &result
        && failure.reason == NO_QUORUM
        && wanted.wait.is_zero()
        && wants_to_wait(daemon, ui, failure).await?
    {
        ui.note("Waiting; to give up, press Ctrl-C");
        // A request that waited in the daemon would outlive Ctrl-C.
        while result
            .as_ref()
            .is_err_and(|it| [NO_QUORUM, BEHIND].contains(&&*it.reason))
        {
            tokio::time::sleep(RETRY).await;
            result = acquire(daemon, &path, &wanted).await;
        }
    }
    if let Err(failure) = &mut result
        && failure.reason == NO_QUORUM
        && matches!(queries::vault(daemon).await, Ok(Some(_)))
    {
        failure.message += ". A vault cannot grant locks";
    }
    let lock = result?.lock.unwrap_or_default();
    if is_nowhere(daemon, path.path).await {
        ui.warn(&format!(
            "{} does not exist; the lock reserves its name\n  hint: if this was a typo: \
             {SYNCCTL} unlock {again}",
            what(&lock)
        ));
    }
    let text = format!(
        "Locked {}; when you are done: {SYNCCTL} unlock {again}",
        what(&lock)
    );
    let json = LockJson {
        schema: "p2psync.lock/1",
        lock: one(lock),
    };
    ui.answer(&json, || text)
}

async fn acquire(
    daemon: &Daemon,
    path: &v1::LockedPath,
    wanted: &LockArgs,
) -> Result<v1::AcquireLockResponse, Failure> {
    let request = v1::AcquireLockRequest {
        path: Some(path.clone()),
        until: wanted.lasts.map(|lasts| (SystemTime::now() + lasts).into()),
        note: wanted.note.clone(),
        wait: wanted.wait.try_into().ok(),
    };
    request_lock(daemon, request, &wanted.path, wanted.wait).await
}

/// Requests a lock. The daemon waits only briefly for the file, so a longer download of an absent one is waited for here.
async fn request_lock(
    daemon: &Daemon,
    request: v1::AcquireLockRequest,
    typed: &OsString,
    wait: Duration,
) -> Result<v1::AcquireLockResponse, Failure> {
    let call = async |channel: Channel| Locks::new(channel).acquire_lock(request.clone()).await;
    let result = daemon.call_on(LOCK_TIMEOUT + wait, &call).await;
    let is_behind = result.as_ref().is_err_and(|failure| failure.reason == BEHIND);
    let Some(file) = request.path.as_ref().filter(|it| is_behind && !it.directory) else {
        return result;
    };
    if !is_absent(daemon, &file.path).await? {
        return result;
    }
    download(daemon, &file.path, typed, false).await?;
    daemon.call_on(LOCK_TIMEOUT + wait, &call).await
}

/// Returns whether the group has a file at a path, and this device does not.
async fn is_absent(daemon: &Daemon, path: &[u8]) -> Result<bool, Failure> {
    let request = v1::ListFilesRequest {
        path: path.to_vec(),
        recursive: false,
    };
    let call = async |channel: Channel| {
        let mut pages = ChooseServiceClient::new(channel)
            .list_files(request)
            .await?
            .into_inner();
        let first = pages
            .message()
            .await?
            .and_then(|page| page.files.into_iter().next());
        let is_absent = first.is_some_and(|it| it.path == path && it.place() == v1::Place::Elsewhere);
        Ok(tonic::Response::new(is_absent))
    };
    match daemon.call_on(CALL_TIMEOUT, call).await {
        Err(failure) if failure.reason == NO_SUCH_DIRECTORY => Ok(false),
        result => result,
    }
}

/// Offers to wait for offline voters, unless a script may be running the command.
async fn wants_to_wait(daemon: &Daemon, ui: &mut Ui<'_>, failure: &Failure) -> Result<bool, Stop> {
    let is_interactive = ui.input.is_terminal && ui.is_terminal && !ui.json;
    if !is_interactive
        || daemon.global.timeout.is_some()
        || !queries::locks(daemon).await.is_ok_and(|it| it.awaits_voters())
    {
        return Ok(false);
    }
    let question = format!(
        "{}.\nWait, and take the lock as soon as possible? [y/N] ",
        prose(&failure.message)
    );
    let answer = confirm::ask(ui, &question)?.to_ascii_lowercase();
    Ok(matches!(&*answer, "y" | "yes"))
}

/// Returns whether a path is neither on the disk nor known to the daemon, which may not have scanned it yet.
async fn is_nowhere(daemon: &Daemon, path: Vec<u8>) -> bool {
    use v1::PathCause::{Deleted, Unknown};
    let folder = queries::status(daemon)
        .await
        .ok()
        .and_then(|status| status.folder);
    let on_disk = [&folder.unwrap_or_default().path[..], &path].join(&b'/');
    if std::fs::symlink_metadata(OsStr::from_bytes(&on_disk)).is_ok() {
        return false;
    }
    let call = async |mut client: Client| client.why(v1::WhyRequest { path }).await;
    let answer = daemon.call(CALL_TIMEOUT, call).await;
    answer.is_ok_and(|answer| !answer.present && matches!(answer.cause(), Unknown | Deleted))
}

pub(crate) async fn unlock(daemon: &Daemon, ui: &mut Ui<'_>, args: UnlockArgs) -> Result<(), Stop> {
    match args.reason {
        _ if args.outdated => outdated::unlock(daemon, ui, &args.path).await,
        Some(reason) => force(daemon, ui, &args.path, reason).await,
        None => release(daemon, ui, &args.path).await,
    }
}

async fn release(daemon: &Daemon, ui: &mut Ui<'_>, path: &OsString) -> Result<(), Stop> {
    let path = Some(locked_resource(daemon, path).await?);
    let request = v1::ReleaseLockRequest { path };
    let call = async |channel: Channel| Locks::new(channel).release_lock(request).await;
    let done = daemon.call_on(LOCK_TIMEOUT, call).await.map_err(|failure| {
        if failure.reason == p2p_sync_proto::reason::LOCKED {
            failure.hint(format!(
                "run this command on the device that holds the lock\n\
                 or break it as an admin: {SYNCCTL} unlock --force --reason TEXT PATH"
            ))
        } else {
            failure
        }
    })?;
    ended(ui, done.lock, done.by_majority)
}

async fn force(daemon: &Daemon, ui: &mut Ui<'_>, path: &OsString, reason: String) -> Result<(), Stop> {
    let path = Some(locked_resource(daemon, path).await?);
    let request = v1::BreakLockRequest { path, reason };
    let call = async |channel: Channel| Locks::new(channel).break_lock(request).await;
    let lock = daemon.call_on(CALL_TIMEOUT, call).await?.lock;
    ended(ui, lock, true)
}

fn ended(ui: &mut Ui<'_>, lock: Option<v1::Lock>, by_majority: bool) -> Result<(), Stop> {
    let lock = lock.unwrap_or_default();
    let later = if by_majority {
        ""
    } else {
        "; others can lock it once the lock voters are notified"
    };
    let text = format!("Unlocked {}{later}", what(&lock));
    let json = UnlockJson {
        schema: "p2psync.unlock/1",
        lock: one(lock),
        by_majority,
    };
    ui.answer(&json, || text)
}

/// Lists the locks; `mine`: this device's only, or others' only.
pub(crate) async fn list(daemon: &Daemon, ui: &mut Ui<'_>, mine: Option<bool>) -> Result<(), Stop> {
    let mut all = queries::locks(daemon).await?;
    all.locks.retain(|lock| mine.is_none_or(|mine| lock.mine == mine));
    let text = render(&all);
    let voter = |voter: v1::Voter| LockVoterJson {
        device: voter.device.map(DeviceJson::from),
        reachable: voter.reachable,
    };
    let json = LocksJson {
        schema: "p2psync.locks/1",
        locks: all.locks.into_iter().map(one).collect(),
        voters: all.voters.into_iter().map(voter).collect(),
    };
    ui.answer(&json, || text)
}

fn render(all: &v1::ListLocksResponse) -> String {
    let voters = lock::voters_text(&all.voters);
    if all.locks.is_empty() {
        return format!("No active locks\n{voters}");
    }
    let heading = ["PATH", "HOLDER", "SINCE", "UNTIL", "NOTE"];
    let mut rows = vec![heading.map(str::to_owned).to_vec()];
    rows.extend(all.locks.iter().map(row));
    format!("{}\n{voters}", table(&rows).trim_end())
}

fn row(lock: &v1::Lock) -> Vec<String> {
    let holder = match &lock.holder {
        Some(device) if lock.mine && lock.confirmed => format!("{} (this device)", device_text(device)),
        Some(device) if lock.mine => format!("{} (this device, unconfirmed)", device_text(device)),
        Some(device) => device_text(device),
        None => "-".to_owned(),
    };
    vec![
        what(lock),
        holder,
        since(lock),
        lock.until.map_or_else(|| "-".to_owned(), when::local),
        escape(lock.note.as_bytes()),
    ]
}

async fn is_directory(daemon: &Daemon, path: Vec<u8>) -> bool {
    let call = async |channel: Channel| {
        v1::choose_service_client::ChooseServiceClient::new(channel)
            .list_parts(v1::ListPartsRequest { path })
            .await
    };
    daemon.call_on(CALL_TIMEOUT, call).await.is_ok()
}

/// Like [`resource`], but a directory's lock is found without the slash.
async fn locked_resource(daemon: &Daemon, typed: &OsString) -> Result<v1::LockedPath, Stop> {
    let typed = resource(daemon, typed).await?;
    let locks = queries::locks(daemon).await.unwrap_or_default().locks;
    let same = locks
        .into_iter()
        .flat_map(|lock| lock.paths)
        .filter(|it| it.path == typed.path && !typed.directory);
    Ok(same.min_by_key(|it| it.directory).unwrap_or(typed))
}

/// Reads what was typed: a slash at the end names a directory with all that is below it.
async fn resource(daemon: &Daemon, typed: &OsString) -> Result<v1::LockedPath, Stop> {
    let directory = typed.as_bytes().ends_with(b"/");
    let path = place::of(daemon, typed).await?;
    Ok(v1::LockedPath { path, directory })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::sample_status;

    #[test]
    fn lock_list_snapshot() {
        let mut list = v1::ListLocksResponse::default();
        list.locks.push(v1::Lock {
            paths: vec![v1::LockedPath {
                path: b"drawings".to_vec(),
                directory: true,
            }],
            holder: sample_status().device,
            since: sample_status().started_at,
            note: "moving walls".into(),
            ..Default::default()
        });
        list.voters.push(v1::Voter {
            device: sample_status().device,
            ..Default::default()
        });
        expect_test::expect_file!["../../snapshots/locks.txt"].assert_eq(&(render(&list) + "\n"));
    }
}
