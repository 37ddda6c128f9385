//! `syncctl edit`.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::{reason, v1};

use super::{LockJson, is_absent, release, request_lock, resource};
use crate::args::EditArgs;
use crate::client::{CALL_TIMEOUT, Daemon, folder_of, place, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::escape;
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::view::lock::{one, what};
use crate::workflows::download::download;

/// A program that succeeds sooner without changing the file has probably handed it to another process.
const HANDOVER: Duration = Duration::from_secs(2);
const OPENER: &str = "xdg-open";

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: EditArgs) -> Result<(), Stop> {
    let again = place::again(&args.path);
    let words = if args.program.is_empty() {
        default_program()
    } else {
        args.program
    };
    let Some((program, options)) = words.split_first() else {
        let failure = Failure::new(
            Exit::Usage,
            "NO_PROGRAM",
            "No program is given, and $EDITOR is not set",
        );
        return Err(failure
            .hint(format!("name one: {SYNCCTL} edit {again} -- PROGRAM"))
            .into());
    };
    let path = resource(daemon, &args.path).await?;
    let folder = folder_of(daemon.channel().await?, daemon.timeout(CALL_TIMEOUT)).await?;
    let file = folder.join(OsStr::from_bytes(&path.path));
    // The note tells this run's lock from one that this device held before.
    let note = format!("syncctl edit, process {}", std::process::id());
    let lock = acquire(daemon, path, &args.path, note.clone(), args.wait)
        .await
        .map_err(|stop| match stop {
            Stop::Failed(failure) if failure.reason == reason::LOCKED => failure
                .hint(format!("wait for the lock: {SYNCCTL} edit --wait 10m {again}"))
                .into(),
            other => other,
        })?;
    // Ctrl-C also reaches the program, which decides whether to end. Polling installs the handler for good.
    let _elapsed = tokio::time::timeout(Duration::ZERO, tokio::signal::ctrl_c()).await;
    let modified = || file.metadata().and_then(|file| file.modified()).ok();
    let (before, began) = (modified(), Instant::now());
    let result = execute(program, options, &file);
    let may_be_open =
        result.is_ok() && modified() == before && (program == OPENER || began.elapsed() < HANDOVER);
    if lock.note == note && !may_be_open {
        release(daemon, ui, &args.path).await?;
    } else {
        let text = match lock.note == note {
            true => format!(
                "{} may still be open, so it stays locked; when you are done: {SYNCCTL} unlock {again}",
                what(&lock)
            ),
            false => format!(
                "{} was already locked by this device, and stays locked",
                what(&lock)
            ),
        };
        let json = LockJson {
            schema: "p2psync.lock/1",
            lock: one(lock),
        };
        ui.answer(&json, || text)?;
    }
    Ok(result?)
}

/// Returns a new lock on a path, or the one of this device that covers it.
async fn acquire(
    daemon: &Daemon,
    path: v1::LockedPath,
    typed: &OsString,
    note: String,
    wait: Duration,
) -> Result<v1::Lock, Stop> {
    let covers =
        |dir: &v1::LockedPath| dir.directory && path.path.starts_with(&[&dir.path[..], b"/"].concat());
    let mut locks = queries::locks(daemon).await?.locks.into_iter();
    let is_on_it = |locked: &v1::LockedPath| covers(locked) || locked.path == path.path;
    let own = locks.find(|lock| lock.mine && lock.paths.iter().any(is_on_it));
    // A directory's lock downloads nothing, and a locked file may have been excluded since.
    if own.is_some() && is_absent(daemon, &path.path).await? {
        download(daemon, &path.path, typed, false).await?;
    }
    if let Some(lock) = own.filter(|lock| lock.paths.iter().any(covers)) {
        return Ok(lock);
    }
    let request = v1::AcquireLockRequest {
        path: Some(path),
        until: None,
        note,
        wait: wait.try_into().ok(),
    };
    Ok(request_lock(daemon, request, typed, wait)
        .await?
        .lock
        .unwrap_or_default())
}

fn default_program() -> Vec<OsString> {
    let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
    if variable("DISPLAY")
        .or_else(|| variable("WAYLAND_DISPLAY"))
        .is_some()
    {
        return vec![OPENER.into()];
    }
    let words = variable("VISUAL")
        .or_else(|| variable("EDITOR"))
        .and_then(|line| shlex::split(&line));
    words.into_iter().flatten().map(OsString::from).collect()
}

fn execute(program: &OsStr, options: &[OsString], file: &Path) -> Result<(), Failure> {
    let name = escape(program.as_bytes());
    let message = match Command::new(program).args(options).arg(file).status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => format!("{name} failed ({status})"),
        Err(error) => format!("Cannot run {name}: {error}"),
    };
    Err(Failure::new(Exit::No, "PROGRAM_FAILED", message))
}
