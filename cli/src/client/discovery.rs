//! Chooses the daemon that a command talks to.
//!
//! With `--sync-dir`, or inside a synced folder, only that folder's daemon is used: any other would share,
//! pause or leave the wrong folder. A socket matches if it is named after the folder or its daemon reports
//! that folder.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use p2p_sync_proto::socket_path::{COMMON_NAME, failure_name, folder_socket_name, real_path};
use p2p_sync_proto::v1;
use tokio::time::Instant;
use tonic::transport::Channel;

use super::{CONNECT_PAUSE, Client, Environment, HOW_TO_START, connect};
use crate::args::Global;
use crate::exit::{Exit, Failure};
use crate::output::shell;
use crate::{CALL_TIMEOUT, time_is_up};

/// The folder of a daemon that was started without one.
const DEFAULT_FOLDER: &str = "sync_folder";
/// The directory that marks the top of a synced folder.
const MARKER: &str = ".p2p-sync";
const NOT_RUNNING: &str = "NOT_RUNNING";

/// Connects to the right daemon, and retries for `patience` while it is not running.
pub(crate) async fn reach(
    global: &Global,
    environment: &Environment,
    patience: Duration,
) -> Result<Channel, Failure> {
    let deadline = Instant::now() + patience;
    loop {
        match reach_once(global, environment).await {
            Err(failure) if failure.reason == NOT_RUNNING && Instant::now() + CONNECT_PAUSE <= deadline => {
                tokio::time::sleep(CONNECT_PAUSE).await;
            }
            result => return result,
        }
    }
}

/// Asks a daemon which folder it syncs.
pub(crate) async fn folder_of(channel: Channel, timeout: Duration) -> Result<PathBuf, Failure> {
    let mut client = Client::new(channel);
    let answer = tokio::time::timeout(timeout, client.get_status(v1::GetStatusRequest {})).await;
    let status = answer.map_err(|_| time_is_up(timeout))??.into_inner().status;
    let folder = status.and_then(|status| status.folder).unwrap_or_default();
    Ok(OsString::from_vec(folder.path).into())
}

async fn reach_once(global: &Global, environment: &Environment) -> Result<Channel, Failure> {
    if let Some(socket) = global.socket.as_ref().filter(|path| !path.as_os_str().is_empty()) {
        return connect(socket).await;
    }
    let sockets = Sockets::of(environment);
    let named = global.sync_dir.as_deref();
    let here = &environment.current_dir;
    let dir = named.map_or_else(|| here.clone(), |dir| here.join(dir));
    let folder = match (named, real_path(&dir)) {
        (Some(_), Ok(real)) => Some(real),
        (Some(named), Err(error)) => {
            let text = format!("Cannot resolve {}: {error}", named.display());
            return Err(Failure::new(Exit::Usage, "BAD_FOLDER", text));
        }
        (None, real) => sockets.enclosing_folder(&real.unwrap_or(dir)),
    };
    match folder {
        Some(folder) => {
            sockets
                .reach_folder(&folder, global.timeout.unwrap_or(CALL_TIMEOUT))
                .await
        }
        None => sockets.reach_default(here).await,
    }
}

/// The places where daemons listen.
struct Sockets {
    /// The user's runtime directories, in order of preference; never empty.
    dirs: Vec<PathBuf>,
    system: PathBuf,
    uid: u32,
}

impl Sockets {
    fn of(environment: &Environment) -> Self {
        let (run, uid) = (&environment.run_dir, environment.runtime.uid);
        let mut dirs = vec![environment.runtime.directory()];
        if environment.runtime.xdg_runtime_dir.is_none() {
            // As after "su -": the variable is missing, but the user's service is running.
            dirs.push(run.join(format!("user/{uid}/p2p-sync")));
        }
        if let Some(user) = environment.user.as_deref().filter(|user| !user.contains('/')) {
            dirs.push(run.join(format!("p2p-sync-{user}")));
        }
        Self {
            dirs,
            system: run.join("p2p-sync").join(COMMON_NAME),
            uid,
        }
    }

    /// Returns the existing files of this name in the user's runtime directories.
    fn named(&self, name: &str) -> Vec<PathBuf> {
        self.dirs
            .iter()
            .map(|dir| dir.join(name))
            .filter(|path| path.exists())
            .collect()
    }

    fn enclosing_folder(&self, dir: &Path) -> Option<PathBuf> {
        let is_folder =
            |dir: &&Path| dir.join(MARKER).is_dir() || !self.named(&folder_socket_name(dir)).is_empty();
        dir.ancestors().find(is_folder).map(Path::to_owned)
    }

    async fn reach_folder(&self, folder: &Path, timeout: Duration) -> Result<Channel, Failure> {
        for socket in self.named(&folder_socket_name(folder)) {
            match connect(&socket).await {
                Err(failure) if failure.reason == NOT_RUNNING => {}
                result => return result,
            }
        }
        for socket in self.named(COMMON_NAME).iter().chain([&self.system]) {
            let asked = async {
                let channel = connect(socket).await?;
                Ok::<_, Failure>((folder_of(channel.clone(), timeout).await?, channel))
            };
            match asked.await {
                Ok((synced, channel)) if is_same_dir(&synced, folder) => return Ok(channel),
                // Errors of the system service say nothing about a user's own folder.
                Err(failure)
                    if *socket == self.system && failure.reason != NOT_RUNNING && self.is_foreign(folder) =>
                {
                    return Err(failure);
                }
                _ => {}
            }
        }
        let text = format!(
            "p2p-sync is not running for {}{}",
            folder.display(),
            self.last_failure(Some(folder))
        );
        let quoted = |dir: &Path| shell(dir.as_os_str().as_encoded_bytes());
        let hint = match self.enclosing_folder(folder).filter(|top| top != folder) {
            Some(top) => format!("it is inside a synced folder; use --sync-dir {}", quoted(&top)),
            None => format!(
                "{HOW_TO_START} --sync-dir {}\nif it uses a custom socket, pass --socket",
                quoted(folder)
            ),
        };
        Err(Failure::new(Exit::Unavailable, NOT_RUNNING, text).hint(hint))
    }

    /// Outside any folder: the daemon of `./sync_folder`, the user's first one, or the system service.
    async fn reach_default(&self, here: &Path) -> Result<Channel, Failure> {
        let below = here.join(DEFAULT_FOLDER).canonicalize();
        let below = below.iter().flat_map(|dir| self.named(&folder_socket_name(dir)));
        let own = below.chain(self.named(COMMON_NAME)).next();
        if own.is_none() {
            let has_run_own = self.dirs.iter().any(|dir| dir.exists());
            match connect(&self.system).await {
                Err(failure) if failure.reason == NOT_RUNNING => {}
                Err(failure) if failure.exit == Exit::NoPerm && has_run_own => {}
                result => return result,
            }
        }
        let socket = own.unwrap_or_else(|| self.dirs[0].join(COMMON_NAME));
        connect(&socket).await.map_err(|mut failure| {
            failure.message += &self.last_failure(None);
            failure
        })
    }

    /// Returns whether another user's daemon has set up the folder.
    fn is_foreign(&self, folder: &Path) -> bool {
        match folder.join(MARKER).metadata() {
            Ok(marker) => marker.uid() != self.uid,
            Err(error) => error.kind() == io::ErrorKind::PermissionDenied,
        }
    }

    /// Returns the newest error that a daemon recorded, as the end of a sentence; empty if there is none.
    fn last_failure(&self, folder: Option<&Path>) -> String {
        let files = [folder, None]
            .into_iter()
            .flat_map(|folder| self.named(&failure_name(folder)));
        let own = files.filter_map(|file| {
            let meta = file
                .symlink_metadata()
                .ok()
                .filter(|meta| meta.is_file() && meta.uid() == self.uid)?;
            Some((meta.modified().ok()?, std::fs::read_to_string(file).ok()?))
        });
        own.max().map_or_else(String::new, |(_, why)| {
            format!("; last daemon error: {}", why.replace('\n', "; "))
        })
    }
}

/// Also recognises a directory that is reached through a bind mount.
fn is_same_dir(a: &Path, b: &Path) -> bool {
    let id = |dir: &Path| dir.metadata().ok().map(|meta| (meta.dev(), meta.ino()));
    a == b || id(a).is_some_and(|a| Some(a) == id(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_subdirectory_of_a_synced_folder_points_to_that_folder() {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path();
        std::fs::create_dir(top.join(MARKER)).unwrap();
        let sockets = Sockets {
            dirs: vec![top.to_owned()],
            system: top.join("none"),
            uid: 0,
        };
        for (folder, is_nested) in [(top.join("sub"), true), (top.to_owned(), false)] {
            let failure = sockets.reach_folder(&folder, CALL_TIMEOUT).await.unwrap_err();
            assert_eq!(
                format!("{failure:?}").contains("inside a synced folder"),
                is_nested
            );
        }
    }
}
