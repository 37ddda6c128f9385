//! Chooses the daemon and the folder that a command acts on.
//!
//! `--folder` or `--sync-dir` decides, else a path argument that leads into a synced folder, else the working directory. Only
//! that folder's daemon is used: any other would share, pause or leave the wrong folder.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use p2p_sync_platform::ext::{MetadataExt as _, OsStringExt as _};
use p2p_sync_proto::socket_path::{COMMON_NAME, SOCKET_RECORD, failure_name, folder_socket_name, real_path};
use p2p_sync_proto::v1;
use tonic::transport;

use super::selection::{self, path_of};
use super::{
    Ambiguity, CALL_TIMEOUT, Channel, Client, Environment, Folders, HOW_TO_START, connect, time_is_up,
};
use crate::args::Global;
use crate::exit::{Exit, Failure};
use crate::text::shell;

/// The folder of a daemon that was started without one.
const DEFAULT_FOLDER: &str = "sync_folder";
/// The directory that marks the top of a synced folder.
pub(crate) const MARKER: &str = ".p2p-sync";
pub(super) const NOT_RUNNING: &str = "NOT_RUNNING";

/// What a command needs a connection for.
#[derive(Debug, Clone)]
pub(crate) enum Purpose {
    /// The daemon as a whole.
    Device,
    /// One folder; `path` is the command's first path argument.
    Folder {
        path: Option<PathBuf>,
        ambiguity: Ambiguity,
    },
}

impl Purpose {
    /// A folder that options or the working directory must select.
    pub(crate) const ONE_FOLDER: Self = Self::Folder {
        path: None,
        ambiguity: Ambiguity::Fail,
    };
}

/// Asks a daemon which folder it syncs.
pub(crate) async fn folder_of(channel: Channel, timeout: Duration) -> Result<PathBuf, Failure> {
    let mut client = Client::new(channel);
    let answer = tokio::time::timeout(timeout, client.get_status(v1::GetStatusRequest {})).await;
    let status = answer.map_err(|_| time_is_up(timeout))??.into_inner().status;
    let folder = status.and_then(|status| status.folder).unwrap_or_default();
    Ok(OsString::from_vec(folder.path).into())
}

/// Asks a daemon for the paths of all its folders.
pub(crate) async fn folder_paths(channel: Channel, timeout: Duration) -> Result<Vec<PathBuf>, Failure> {
    let mut client = Folders::new(channel);
    let call = client.list_folders(v1::ListFoldersRequest { without_status: true });
    let list = tokio::time::timeout(timeout, call)
        .await
        .map_err(|_| time_is_up(timeout))??;
    Ok(list
        .get_ref()
        .folders
        .iter()
        .map(|folder| path_of(folder).to_owned())
        .collect())
}

pub(super) async fn reach_once(
    global: &Global,
    wanted: &Purpose,
    environment: &Environment,
) -> Result<Channel, Failure> {
    let (sockets, here) = (Sockets::of(environment), &environment.current_dir);
    let timeout = global.timeout.unwrap_or(CALL_TIMEOUT);
    let socket = global.socket.as_ref().filter(|path| !path.as_os_str().is_empty());
    let folder = sockets.folder(global.sync_dir.as_deref(), wanted, here)?;
    let is_by_name = matches!(wanted, Purpose::Device) || global.folder.is_some();
    let connection = match (socket, &folder) {
        (Some(socket), _) => connect(socket).await?,
        (None, Some(folder)) => match sockets.reach_folder(folder, timeout).await {
            Ok((connection, _)) if is_by_name => connection,
            Err(_) if is_by_name && global.sync_dir.is_none() => sockets.reach_default(here).await?,
            result => return result.map(|(_, channel)| channel),
        },
        (None, None) => sockets.reach_default(here).await?,
    };
    let Purpose::Folder { ambiguity, path } = wanted else {
        return Ok(selection::unselected(&connection));
    };
    let mut list = selection::list(&connection, timeout).await?;
    if let Some(name) = &global.folder {
        let path = real_path(&here.join(name)).ok().filter(|_| name.contains('/'));
        let is_meant = |folder: &&v1::Folder| {
            folder.name.eq_ignore_ascii_case(name) || Some(path_of(folder)) == path.as_deref()
        };
        let found = list.folders.iter().find(is_meant);
        return selection::select(&connection, found.ok_or_else(|| selection::unknown(name, &list))?);
    }
    list.is_folder_socket &= socket.is_some() || *ambiguity != Ambiguity::All;
    // A read-only folder has no marker.
    let listed = |path: PathBuf| {
        let path = real_path(&path).ok()?;
        list.folders
            .iter()
            .map(path_of)
            .find(|folder| path.starts_with(folder))
            .map(Path::to_owned)
    };
    let folder = folder
        .or_else(|| listed(here.join(path.as_ref()?)))
        .or_else(|| listed(here.clone()));
    // With --socket, a daemon with one folder is used from anywhere.
    let Some(dir) = folder.filter(|_| list.folders.len() > 1 && !list.is_folder_socket) else {
        return selection::default(&connection, &list, *ambiguity);
    };
    match list
        .folders
        .iter()
        .find(|folder| is_same_dir(path_of(folder), &dir))
    {
        Some(folder) => selection::select(&connection, folder),
        None => Err(selection::unknown(&dir.display().to_string(), &list)),
    }
}

/// Selects the folder at `dir` if the daemon syncs it.
async fn select_dir(
    connection: &transport::Channel,
    dir: &Path,
    timeout: Duration,
) -> Result<Option<Channel>, Failure> {
    let list = selection::list(connection, timeout).await?;
    let found = list
        .folders
        .iter()
        .find(|folder| is_same_dir(path_of(folder), dir));
    found
        .map(|folder| selection::select(connection, folder))
        .transpose()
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
        // As under cron: the daemon lacked the variable. Anybody can create a directory of this name.
        let temporary = environment.runtime.temp_dir.join(format!("p2p-sync-{uid}"));
        if !dirs.contains(&temporary) && owner(&temporary) == Some(uid) {
            dirs.push(temporary);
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

    /// Returns the socket that a folder's daemon has recorded. Only root follows another user's record, and only to a socket of
    /// that user.
    fn recorded(&self, folder: &Path) -> Option<PathBuf> {
        let file = folder.join(SOCKET_RECORD);
        let meta = file.symlink_metadata().ok()?;
        if !meta.is_file() || meta.len() > 4096 || ![0, meta.uid()].contains(&self.uid) {
            return None;
        }
        let socket = PathBuf::from(OsString::from_vec(
            std::fs::read(file).ok()?.strip_prefix(b"1 ")?.to_vec(),
        ));
        (socket.metadata().ok()?.uid() == meta.uid()).then_some(socket)
    }

    fn enclosing_folder(&self, dir: &Path) -> Option<PathBuf> {
        let is_folder =
            |dir: &&Path| dir.join(MARKER).is_dir() || !self.named(&folder_socket_name(dir)).is_empty();
        dir.ancestors().find(is_folder).map(Path::to_owned)
    }

    /// Returns the folder that `--sync-dir`, a path argument or the working directory names.
    fn folder(
        &self,
        sync_dir: Option<&Path>,
        wanted: &Purpose,
        here: &Path,
    ) -> Result<Option<PathBuf>, Failure> {
        if let Some(named) = sync_dir {
            let unresolved = |error| {
                Failure::new(
                    Exit::Usage,
                    "BAD_FOLDER",
                    format!("Cannot resolve {}: {error}", named.display()),
                )
            };
            return real_path(&here.join(named)).map(Some).map_err(unresolved);
        }
        let of_argument = match wanted {
            Purpose::Folder { path: Some(path), .. } => self.folder_of_argument(&here.join(path)),
            _ => None,
        };
        Ok(of_argument
            .or_else(|| self.enclosing_folder(&real_path(here).unwrap_or_else(|_| here.to_owned()))))
    }

    /// The last part of the path is not followed: a symbolic link belongs to the folder that contains it.
    fn folder_of_argument(&self, path: &Path) -> Option<PathBuf> {
        let parent = path.file_name().and(path.parent());
        let of_parent = parent.and_then(|parent| self.enclosing_folder(&real_path(parent).ok()?));
        of_parent.or_else(|| self.enclosing_folder(&real_path(path).ok()?))
    }

    /// Returns the connection to a folder's daemon, and the same with that folder selected.
    async fn reach_folder(
        &self,
        folder: &Path,
        timeout: Duration,
    ) -> Result<(transport::Channel, Channel), Failure> {
        for socket in self.named(&folder_socket_name(folder)) {
            match connect(&socket).await {
                Err(failure) if failure.reason == NOT_RUNNING => {}
                result => {
                    return result.map(|connection| (connection.clone(), selection::unselected(&connection)));
                }
            }
        }
        let recorded = self.recorded(folder);
        for socket in recorded
            .iter()
            .chain(&self.named(COMMON_NAME))
            .chain([&self.system])
        {
            let asked = async {
                let connection = connect(socket).await?;
                Ok::<_, Failure>((select_dir(&connection, folder, timeout).await?, connection))
            };
            match asked.await {
                Ok((Some(channel), connection)) => return Ok((connection, channel)),
                // Errors of the system service say nothing about a user's own folder.
                Err(failure)
                    if *socket == self.system && failure.reason != NOT_RUNNING && self.is_foreign(folder) =>
                {
                    return Err(failure);
                }
                _ => {}
            }
        }
        let text = format!("p2p-sync is not running for {}", folder.display());
        let quoted = |dir: &Path| shell(dir.as_os_str().as_encoded_bytes());
        let hint = match self.enclosing_folder(folder).filter(|top| top != folder) {
            Some(top) => format!("it is inside a synced folder; use --sync-dir {}", quoted(&top)),
            None => format!(
                "{HOW_TO_START} --sync-dir {0}\nor add it to a running daemon: syncctl folder add {0}\n\
                 if it uses a custom socket, pass --socket",
                quoted(folder)
            ),
        };
        Err(self.with_last_failure(
            Failure::new(Exit::Unavailable, NOT_RUNNING, text).hint(hint),
            Some(folder),
        ))
    }

    /// Outside any folder: the daemon of `./sync_folder`, the user's first one, or the system service.
    async fn reach_default(&self, here: &Path) -> Result<transport::Channel, Failure> {
        let below = here.join(DEFAULT_FOLDER).canonicalize();
        let below = below.iter().flat_map(|dir| self.named(&folder_socket_name(dir)));
        let below = below.collect::<Vec<_>>();
        let mut own = None;
        // A daemon that was killed leaves its socket.
        for socket in if below.is_empty() {
            self.named(COMMON_NAME)
        } else {
            below
        } {
            match connect(&socket).await {
                Err(failure) if failure.reason == NOT_RUNNING => own = own.or(Some(socket)),
                result => return result,
            }
        }
        if own.is_none() {
            let has_run_own = self.dirs.iter().any(|dir| dir.exists());
            match connect(&self.system).await {
                Err(failure) if failure.reason == NOT_RUNNING => {}
                Err(failure) if failure.exit == Exit::NoPerm && has_run_own => {}
                result => return result,
            }
        }
        let socket = own.unwrap_or_else(|| self.dirs[0].join(COMMON_NAME));
        connect(&socket)
            .await
            .map_err(|failure| self.with_last_failure(failure, None))
    }

    /// Returns whether another user's daemon has set up the folder.
    fn is_foreign(&self, folder: &Path) -> bool {
        match folder.join(MARKER).metadata() {
            Ok(marker) => marker.uid() != self.uid,
            Err(error) => error.kind() == io::ErrorKind::PermissionDenied,
        }
    }

    /// Adds the newest error that a daemon recorded. One without a folder is about the configuration.
    fn with_last_failure(&self, mut failure: Failure, folder: Option<&Path>) -> Failure {
        let files = [folder, None]
            .into_iter()
            .flat_map(|folder| self.named(&failure_name(folder)));
        let own = files.filter_map(|file| {
            let meta = file
                .symlink_metadata()
                .ok()
                .filter(|meta| meta.is_file() && meta.uid() == self.uid)?;
            Some((meta.modified().ok()?, std::fs::read_to_string(&file).ok()?, file))
        });
        if let Some((_, why, file)) = own.max() {
            failure.message += &format!("; last daemon error: {}", why.replace('\n', "; "));
            if file.ends_with(failure_name(None)) {
                return failure.hint("fix the configuration, then start the daemon again");
            }
        }
        failure
    }
}

fn owner(path: &Path) -> Option<u32> {
    path.symlink_metadata().ok().map(|meta| meta.uid())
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
