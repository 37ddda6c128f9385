//! `syncctl lock`, `unlock`, `edit` and `locks`.

pub(crate) mod edit;

use std::ffi::{OsStr, OsString};
use std::time::{Duration, SystemTime};

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::reason::{BEHIND, NO_QUORUM};
use p2p_sync_proto::v1;
use serde::Serialize;

use crate::client::{Channel, Locks};
use crate::exit::Failure;
use crate::output::{Stop, escape, prose, table};
use crate::view::lock::{self, OneJson, one, since, what};
use crate::view::{DeviceJson, device_text};
use crate::{CALL_TIMEOUT, Client, Session, confirm, place, queries, when};

/// What the daemon may take beside the waiting: it has the newest version first, or publishes the last change.
const LOCK_TIMEOUT: Duration = Duration::from_secs(35);

/// The pause between attempts while the voters are offline.
const RETRY: Duration = Duration::from_secs(2);

/// The arguments of `lock`.
#[derive(Debug)]
pub(crate) struct LockOptions {
    pub(crate) path: OsString,
    pub(crate) lasts: Option<Duration>,
    pub(crate) note: String,
    pub(crate) wait: Duration,
}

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
struct ListJson {
    schema: &'static str,
    locks: Vec<OneJson>,
    voters: Vec<VoterJson>,
}

#[derive(Debug, Serialize)]
struct VoterJson {
    device: Option<DeviceJson>,
    reachable: bool,
}

pub(crate) async fn lock(session: &mut Session<'_>, wanted: LockOptions) -> Result<(), Stop> {
    let again = place::again(&wanted.path);
    let mut path = resource(session, &wanted.path).await?;
    path.directory = path.directory || is_directory(session, path.path.clone()).await;
    let mut result = acquire(session, &path, &wanted).await;
    if let Err(failure) = &result
        && failure.reason == NO_QUORUM
        && wanted.wait.is_zero()
        && wants_to_wait(session, failure).await?
    {
        session.note("Waiting; to give up, press Ctrl-C");
        // A request that waited in the daemon would outlive Ctrl-C.
        while result
            .as_ref()
            .is_err_and(|it| [NO_QUORUM, BEHIND].contains(&&*it.reason))
        {
            tokio::time::sleep(RETRY).await;
            result = acquire(session, &path, &wanted).await;
        }
    }
    if let Err(failure) = &mut result
        && failure.reason == NO_QUORUM
        && matches!(queries::vault(session).await, Ok(Some(_)))
    {
        failure.message += ". A vault cannot grant locks";
    }
    let lock = result?.lock.unwrap_or_default();
    if is_nowhere(session, path.path).await {
        session.warn(&format!(
            "{} does not exist; the lock reserves its name\n  hint: if this was a typo: \
             syncctl unlock {again}",
            what(&lock)
        ));
    }
    let text = format!(
        "Locked {}; when you are done: syncctl unlock {again}",
        what(&lock)
    );
    let json = LockJson {
        schema: "p2psync.lock/1",
        lock: one(lock),
    };
    session.out.answer(&json, || text)
}

async fn acquire(
    session: &Session<'_>,
    path: &v1::LockedPath,
    wanted: &LockOptions,
) -> Result<v1::AcquireLockResponse, Failure> {
    let request = v1::AcquireLockRequest {
        path: Some(path.clone()),
        until: wanted.lasts.map(|lasts| (SystemTime::now() + lasts).into()),
        note: wanted.note.clone(),
        wait: wanted.wait.try_into().ok(),
    };
    let call = async |channel: Channel| Locks::new(channel).acquire_lock(request).await;
    session.call_on(LOCK_TIMEOUT + wanted.wait, call).await
}

/// Offers to wait for offline voters, unless a script may be running the command.
async fn wants_to_wait(session: &mut Session<'_>, failure: &Failure) -> Result<bool, Stop> {
    let is_interactive = session.input.is_terminal && session.out.is_terminal && !session.out.json;
    if !is_interactive
        || session.global.timeout.is_some()
        || !queries::locks(session).await.is_ok_and(|it| it.awaits_voters())
    {
        return Ok(false);
    }
    let question = format!(
        "{}.\nWait, and take the lock as soon as possible? [y/N] ",
        prose(&failure.message)
    );
    let answer = confirm::ask(session, &question)?.to_ascii_lowercase();
    Ok(matches!(&*answer, "y" | "yes"))
}

/// Returns whether a path is neither on the disk nor known to the daemon, which may not have scanned it yet.
async fn is_nowhere(session: &Session<'_>, path: Vec<u8>) -> bool {
    use v1::PathCause::{Deleted, Unknown};
    let folder = queries::status(session)
        .await
        .ok()
        .and_then(|status| status.folder);
    let on_disk = [&folder.unwrap_or_default().path[..], &path].join(&b'/');
    if std::fs::symlink_metadata(OsStr::from_bytes(&on_disk)).is_ok() {
        return false;
    }
    let call = async |mut client: Client| client.why(v1::WhyRequest { path }).await;
    let answer = session.call(CALL_TIMEOUT, call).await;
    answer.is_ok_and(|answer| !answer.present && matches!(answer.cause(), Unknown | Deleted))
}

pub(crate) async fn unlock(session: &mut Session<'_>, path: &OsString) -> Result<(), Stop> {
    let path = Some(locked_resource(session, path).await?);
    let request = v1::ReleaseLockRequest { path };
    let call = async |channel: Channel| Locks::new(channel).release_lock(request).await;
    let done = session.call_on(LOCK_TIMEOUT, call).await.map_err(|failure| {
        if failure.reason == p2p_sync_proto::reason::LOCKED {
            failure.hint(
                "run this command on the device that holds the lock\n\
                 or break it as an admin: syncctl unlock --force --reason TEXT PATH",
            )
        } else {
            failure
        }
    })?;
    ended(session, done.lock, done.by_majority)
}

pub(crate) async fn force(session: &mut Session<'_>, path: &OsString, reason: String) -> Result<(), Stop> {
    let path = Some(locked_resource(session, path).await?);
    let request = v1::BreakLockRequest { path, reason };
    let call = async |channel: Channel| Locks::new(channel).break_lock(request).await;
    let lock = session.call_on(CALL_TIMEOUT, call).await?.lock;
    ended(session, lock, true)
}

fn ended(session: &mut Session<'_>, lock: Option<v1::Lock>, by_majority: bool) -> Result<(), Stop> {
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
    session.out.answer(&json, || text)
}

/// Lists the locks; `mine`: this device's only, or others' only.
pub(crate) async fn list(session: &mut Session<'_>, mine: Option<bool>) -> Result<(), Stop> {
    let mut all = queries::locks(session).await?;
    all.locks.retain(|lock| mine.is_none_or(|mine| lock.mine == mine));
    let text = render(&all);
    let voter = |voter: v1::Voter| VoterJson {
        device: voter.device.map(DeviceJson::from),
        reachable: voter.reachable,
    };
    let json = ListJson {
        schema: "p2psync.locks/1",
        locks: all.locks.into_iter().map(one).collect(),
        voters: all.voters.into_iter().map(voter).collect(),
    };
    session.out.answer(&json, || text)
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

async fn is_directory(session: &Session<'_>, path: Vec<u8>) -> bool {
    let call = async |channel: Channel| {
        v1::choose_service_client::ChooseServiceClient::new(channel)
            .list_parts(v1::ListPartsRequest { path })
            .await
    };
    session.call_on(CALL_TIMEOUT, call).await.is_ok()
}

/// Like [`resource`], but a directory's lock is found without the slash.
async fn locked_resource(session: &mut Session<'_>, typed: &OsString) -> Result<v1::LockedPath, Stop> {
    let typed = resource(session, typed).await?;
    let locks = queries::locks(session).await.unwrap_or_default().locks;
    let same = locks
        .into_iter()
        .flat_map(|lock| lock.paths)
        .filter(|it| it.path == typed.path && !typed.directory);
    Ok(same.min_by_key(|it| it.directory).unwrap_or(typed))
}

/// Reads what was typed: a slash at the end names a directory with all that is below it.
async fn resource(session: &mut Session<'_>, typed: &OsString) -> Result<v1::LockedPath, Stop> {
    let directory = typed.as_bytes().ends_with(b"/");
    let path = place::of(session, typed).await?;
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
