//! Creates and removes the control socket's file, and replaces a stale one.
//!
//! One group can have full access and another read-only access. The first owns the socket and the second is
//! in its ACL; if only one is configured, it owns the socket.
//!
//! The mode is set on the socket before it is bound, so there is no moment at which others could connect. A socket is
//! created or replaced under a lock on the directory, so that two daemons that start at once cannot replace each
//! other's. A file is replaced only if it is a socket without a listener, which is what a crash leaves behind.

use std::fs::{self, DirBuilder, File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use p2p_sync_platform::ext::{DirBuilderExt as _, FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use p2p_sync_platform::net::{self, LocalListener};
use p2p_sync_platform::users::group_id;
use p2p_sync_platform::{acl, locks};
use p2p_sync_proto::socket_path;

use super::caller::Access;
use crate::config::paths::SocketPlace;

/// The name that the socket unit gives its descriptor (`FileDescriptorName=`).
const ACTIVATION_NAME: &str = "control";
/// Connections that may wait to be accepted.
const BACKLOG: i32 = 64;

/// The socket that systemd passed. It can be taken only once, but every run of the folder asks for it.
static PASSED: OnceLock<io::Result<Option<LocalListener>>> = OnceLock::new();

/// The error because of which there is no control socket.
#[derive(Debug, thiserror::Error)]
pub enum SocketError {
    /// Another daemon answers there.
    #[error("Another daemon is already listening on {}", path.display())]
    InUse {
        /// The socket.
        path: PathBuf,
    },
    /// Something stands there that is no socket.
    #[error("{} exists and is not a socket; remove it or use --socket", path.display())]
    NotASocket {
        /// The path in the way.
        path: PathBuf,
    },
    /// The directory belongs to another user.
    #[error("{} is not a directory owned by this user", path.display())]
    ForeignDirectory {
        /// The directory.
        path: PathBuf,
    },
    /// The configured group does not exist.
    #[error("There is no group {name:?} on this machine")]
    NoSuchGroup {
        /// The group.
        name: String,
    },
    /// The path is too long for a Unix socket.
    #[error("The socket path is too long (at most {} bytes): {}", socket_path::MAX_LEN, path.display())]
    TooLong {
        /// The path.
        path: PathBuf,
    },
    /// The system refused.
    #[error("Cannot {act} {}", path.display())]
    Io {
        /// The failed action.
        act: &'static str,
        /// Its path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// systemd passed descriptors that are of no use.
    #[error("The socket that systemd passed cannot be used")]
    Activation(#[source] io::Error),
}

/// A listening socket, and the files that are removed with it.
#[derive(Debug)]
pub(crate) struct ControlSocket {
    listener: LocalListener,
    path: PathBuf,
    files: Vec<(PathBuf, u64)>,
    /// Where it was bound; `None` if systemd passed it.
    place: Option<SocketPlace>,
}

impl ControlSocket {
    /// Takes the socket that systemd passed under the name `control`; `None` if it passed none.
    ///
    /// # Errors
    /// [`SocketError::Activation`].
    pub(crate) fn from_systemd() -> Result<Option<Self>, SocketError> {
        let socket = match PASSED.get_or_init(|| net::take_passed_listener(ACTIVATION_NAME)) {
            Ok(passed) => passed.as_ref().map(Self::duplicate).transpose(),
            Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
        };
        socket.map_err(SocketError::Activation)
    }

    /// Lets the program that replaces this process take systemd's socket again.
    pub(crate) fn keep_passed_across_exec() -> io::Result<()> {
        match PASSED.get() {
            Some(Ok(Some(passed))) => net::keep_across_exec(passed),
            _ => Ok(()),
        }
    }

    fn duplicate(passed: &LocalListener) -> io::Result<Self> {
        let listener = passed.try_clone()?;
        let path = listener
            .local_addr()?
            .as_pathname()
            .map(Path::to_owned)
            .unwrap_or_default();
        listener.set_nonblocking(true)?;
        Ok(Self {
            listener,
            path,
            files: Vec::new(),
            place: None,
        })
    }

    /// Makes the socket: mode 0600, or 0660 for groups.
    ///
    /// # Errors
    /// Any [`SocketError`].
    pub(crate) fn bind(place: &SocketPlace, access: &Access) -> Result<Self, SocketError> {
        Self::bind_as(place, access, true)
    }

    /// Binds the socket again if one of its files was deleted, and returns whether it did. A daemon that did not have the common
    /// name does not take it now: that would silently change which folder `syncctl` acts on by default.
    pub(super) fn restore(&mut self, access: &Access) -> Result<bool, SocketError> {
        let is_deleted = |path: &Path| matches!(path.try_exists(), Ok(false));
        let Some(place) = &self.place else {
            return Ok(false);
        };
        // The parent of the socket's directory, such as `/run/user/UID`, is not the daemon's to create.
        let base = self.path.ancestors().nth(2).filter(|base| base.has_root());
        if !self.files.iter().any(|(path, _)| is_deleted(path)) || base.is_some_and(is_deleted) {
            return Ok(false);
        }
        self.remove_files();
        let restored = Self::bind_as(place, access, self.path.ends_with(socket_path::COMMON_NAME))?;
        self.files.clear();
        *self = restored;
        Ok(true)
    }

    fn remove_files(&self) {
        for (path, ino) in &self.files {
            // Another daemon's file of this name stays.
            if fs::symlink_metadata(path).is_ok_and(|m| m.ino() == *ino) {
                let _ = fs::remove_file(path);
            }
        }
    }

    /// Like [`Self::bind`]; takes the common name only if `may_be_default` is set.
    pub(crate) fn bind_as(
        place: &SocketPlace,
        access: &Access,
        may_be_default: bool,
    ) -> Result<Self, SocketError> {
        let group = access.group.as_deref().map(find_group).transpose()?;
        let readers = access.read_only_group.as_deref().map(find_group).transpose()?;
        let second = readers.filter(|_| group.is_some() && readers != group);
        let dir_mode = match (group.or(readers), second) {
            (None, _) => 0o700,
            (Some(_), None) => 0o750,
            // A directory has one group; the socket in it keeps everybody else out.
            (Some(_), Some(_)) => 0o751,
        };
        let mut socket = Self::bind_for(place, group.or(readers), dir_mode, may_be_default)?;
        socket.place = Some(place.clone());
        if let Some(gid) = second {
            let path = &socket.path;
            acl::share(path, &[gid].into())
                .map_err(|e| io_error("give the read-only group access to", path, e))?;
        }
        Ok(socket)
    }

    /// Returns whether the members of a group can reach the socket, as far as its own file decides that; also if there is no
    /// such group or no such file.
    #[must_use]
    pub(crate) fn admits(&self, group: &str) -> bool {
        let (Ok(gid), Ok(meta)) = (find_group(group), stat(&self.path)) else {
            return true;
        };
        let by_mode = meta.mode() & 0o002 != 0 || (meta.gid() == gid && meta.mode() & 0o020 != 0);
        by_mode || acl::names(&self.path, gid)
    }

    /// Lets the groups connect to a socket that systemd made, if its file keeps one of them out.
    ///
    /// # Errors
    /// [`SocketError::Io`] if the file is another user's.
    pub(crate) fn open_to(&self, access: &Access) -> Result<(), SocketError> {
        let groups = || [&access.group, &access.read_only_group].into_iter().flatten();
        if groups().all(|group| self.admits(group)) {
            return Ok(());
        }
        let owning = stat(&self.path)?.gid();
        let others = groups()
            .flat_map(|group| find_group(group))
            .filter(|gid| *gid != owning);
        acl::share(&self.path, &others.collect())
            .map_err(|e| io_error("give the groups access to", &self.path, e))
    }

    fn bind_for(
        place: &SocketPlace,
        group: Option<u32>,
        dir_mode: u32,
        may_be_default: bool,
    ) -> Result<Self, SocketError> {
        match place {
            SocketPlace::Named(path) => {
                let dir = match path.parent() {
                    Some(dir) if !dir.as_os_str().is_empty() => dir,
                    _ => Path::new("."),
                };
                make_dir(dir, group, dir_mode)?;
                let _lock = lock(dir)?;
                Self::bind_at(path, group)
            }
            SocketPlace::Own { dir, name } => {
                make_dir(dir, group, dir_mode)?;
                secure_own_dir(dir, group)?;
                let _lock = lock(dir)?;
                let mut socket = Self::bind_at(&dir.join(name), group)?;
                if may_be_default {
                    socket.claim_common_name(&dir.join(socket_path::COMMON_NAME))?;
                }
                Ok(socket)
            }
        }
    }

    /// Returns where clients reach the socket; empty if systemd's has no path.
    #[must_use]
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the listener, ready for tokio.
    pub(super) fn listener(&self) -> io::Result<LocalListener> {
        self.listener.try_clone()
    }

    fn bind_at(path: &Path, group: Option<u32>) -> Result<Self, SocketError> {
        if !socket_path::fits(path) {
            return Err(SocketError::TooLong {
                path: path.to_owned(),
            });
        }
        remove_dead(path)?;
        let listener = net::listen_locally(path, if group.is_some() { 0o660 } else { 0o600 }, BACKLOG)
            .map_err(|e| io_error("listen on", path, e))?;
        let socket = Self {
            listener,
            path: path.to_owned(),
            files: vec![(path.to_owned(), stat(path)?.ino())],
            place: None,
        };
        if let Some(gid) = group {
            p2p_sync_platform::ext::chown(path, None, Some(gid))
                .map_err(|e| io_error("change the group of", path, e))?;
            set_mode(path, 0o660)?;
        }
        Ok(socket)
    }

    /// Adds the common name unless a living daemon has it.
    fn claim_common_name(&mut self, common: &Path) -> Result<(), SocketError> {
        match remove_dead(common) {
            Ok(()) => {}
            Err(SocketError::InUse { .. }) => return Ok(()),
            Err(other) => return Err(other),
        }
        fs::hard_link(&self.path, common).map_err(|e| io_error("link", common, e))?;
        self.files.push((common.to_owned(), stat(common)?.ino()));
        self.path = common.to_owned();
        Ok(())
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        self.remove_files();
    }
}

fn find_group(name: &str) -> Result<u32, SocketError> {
    let missing = || SocketError::NoSuchGroup {
        name: name.to_owned(),
    };
    let found = group_id(name).map_err(|e| io_error("read", Path::new("/etc/group"), e))?;
    found.ok_or_else(missing)
}

/// Makes a directory that only this user (and the groups) can enter; one that exists stays as it is.
fn make_dir(dir: &Path, group: Option<u32>, mode: u32) -> Result<(), SocketError> {
    if dir.is_dir() {
        return Ok(());
    }
    match DirBuilder::new().recursive(true).mode(mode).create(dir) {
        Ok(()) => {}
        Err(e) => return Err(io_error("make", dir, e)),
    }
    if let Some(gid) = group {
        p2p_sync_platform::ext::chown(dir, None, Some(gid))
            .map_err(|e| io_error("change the group of", dir, e))?;
    }
    Ok(())
}

/// Ensures that no other user can create files in the user's socket directory: in `/tmp` another user may have made it
/// first.
fn secure_own_dir(dir: &Path, group: Option<u32>) -> Result<(), SocketError> {
    let meta = stat(dir)?;
    if !meta.is_dir() || meta.uid() != p2p_sync_platform::users::user_id() {
        return Err(SocketError::ForeignDirectory { path: dir.to_owned() });
    }
    let allowed = if group.is_some() { 0o755 } else { 0o700 };
    if meta.mode() & 0o777 & !allowed != 0 {
        set_mode(dir, allowed & meta.mode() & 0o777 | 0o700)?;
    }
    Ok(())
}

fn lock(dir: &Path) -> Result<File, SocketError> {
    let file = File::open(dir).map_err(|e| io_error("open", dir, e))?;
    locks::lock(&file).map_err(|e| io_error("lock", dir, e.into()))?;
    Ok(file)
}

/// Removes a socket without a listener.
fn remove_dead(path: &Path) -> Result<(), SocketError> {
    let meta = match fs::symlink_metadata(path) {
        Ok(meta) => meta,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(io_error("inspect", path, e)),
    };
    if !meta.file_type().is_socket() {
        return Err(SocketError::NotASocket {
            path: path.to_owned(),
        });
    }
    if net::has_listener(path).map_err(|e| io_error("probe", path, e))? {
        return Err(SocketError::InUse {
            path: path.to_owned(),
        });
    }
    fs::remove_file(path).map_err(|e| io_error("remove", path, e))
}

fn stat(path: &Path) -> Result<Metadata, SocketError> {
    fs::symlink_metadata(path).map_err(|e| io_error("inspect", path, e))
}

fn set_mode(path: &Path, mode: u32) -> Result<(), SocketError> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
        .map_err(|e| io_error("set the mode of", path, e))
}

fn io_error(act: &'static str, path: &Path, source: io::Error) -> SocketError {
    SocketError::Io {
        act,
        path: path.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;

    fn alone() -> Access {
        Access::current(None, None)
    }

    fn mode(path: &Path) -> u32 {
        fs::symlink_metadata(path).unwrap().mode() & 0o7777
    }

    fn own(dir: &Path, name: &str) -> SocketPlace {
        SocketPlace::Own {
            dir: dir.to_owned(),
            name: name.to_owned(),
        }
    }

    #[test]
    fn the_socket_is_0600_in_a_0700_directory_and_goes_with_its_owner() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("new/control.sock");
        let socket = ControlSocket::bind(&SocketPlace::Named(path.clone()), &alone()).unwrap();
        assert_eq!((mode(&path), mode(path.parent().unwrap())), (0o600, 0o700));
        assert!(UnixStream::connect(&path).is_ok());
        drop(socket);
        assert!(!path.exists());
    }

    #[test]
    fn a_dead_socket_is_replaced_and_a_living_one_is_not() {
        let temp = tempfile::tempdir().unwrap();
        let place = SocketPlace::Named(temp.path().join("s"));
        drop(LocalListener::bind(temp.path().join("s")).unwrap());
        let living = ControlSocket::bind(&place, &alone()).unwrap();
        assert!(matches!(
            ControlSocket::bind(&place, &alone()),
            Err(SocketError::InUse { .. })
        ));
        assert!(UnixStream::connect(living.path()).is_ok());
    }

    #[test]
    fn a_file_in_the_way_stays() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("s");
        fs::write(&path, "precious").unwrap();
        let result = ControlSocket::bind(&SocketPlace::Named(path.clone()), &alone());
        assert!(matches!(result, Err(SocketError::NotASocket { .. })));
        assert_eq!(fs::read(path).unwrap(), b"precious");
    }

    #[test]
    fn the_first_daemon_has_the_common_name_and_the_second_only_its_folders() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("run");
        let first = ControlSocket::bind(&own(&dir, "1.sock"), &alone()).unwrap();
        let second = ControlSocket::bind(&own(&dir, "2.sock"), &alone()).unwrap();
        assert_eq!(first.path(), dir.join("control.sock"));
        assert_eq!(second.path(), dir.join("2.sock"));
        assert!(UnixStream::connect(dir.join("1.sock")).is_ok());
        drop(first);
        assert!(!dir.join("control.sock").exists() && !dir.join("1.sock").exists());
        let third = ControlSocket::bind(&own(&dir, "1.sock"), &alone()).unwrap();
        assert_eq!(third.path(), dir.join("control.sock"));
    }

    #[test]
    fn an_own_directory_that_others_could_enter_is_closed() {
        let temp = tempfile::tempdir().unwrap();
        set_mode(temp.path(), 0o755).unwrap();
        let _socket = ControlSocket::bind(&own(temp.path(), "1.sock"), &alone()).unwrap();
        assert_eq!(mode(temp.path()), 0o700);
    }

    #[test]
    fn a_missing_group_and_a_long_path_are_named() {
        let temp = tempfile::tempdir().unwrap();
        let missing = Some("no such group".to_owned());
        for access in [
            Access::current(missing.clone(), None),
            Access::current(None, missing),
        ] {
            let result = ControlSocket::bind(&SocketPlace::Named(temp.path().join("s")), &access);
            assert!(matches!(result, Err(SocketError::NoSuchGroup { .. })));
        }
        let long = temp.path().join("x".repeat(120));
        let result = ControlSocket::bind(&SocketPlace::Named(long), &alone());
        assert!(matches!(result, Err(SocketError::TooLong { .. })));
    }

    #[test]
    fn a_passed_socket_is_opened_to_a_group_that_its_file_keeps_out() {
        let Ok(Some(group)) = group_id("nogroup") else {
            return;
        };
        let temp = tempfile::tempdir().unwrap();
        let passed = LocalListener::bind(temp.path().join("s")).unwrap();
        set_mode(&temp.path().join("s"), 0o600).unwrap();
        let socket = ControlSocket::duplicate(&passed).unwrap();
        let access = Access::current(None, Some("nogroup".to_owned()));
        assert!(!socket.admits("nogroup"));
        match socket.open_to(&access) {
            Ok(()) => {
                assert!(socket.admits("nogroup"));
                let owns_the_file = stat(socket.path()).unwrap().gid() == group;
                assert_eq!(acl::names(socket.path(), group), !owns_the_file);
            }
            // The temporary directory lies on a file system without this feature.
            Err(SocketError::Io { source, .. })
                if source.raw_os_error() == Some(p2p_sync_platform::Errno::OPNOTSUPP.raw_os_error()) => {}
            Err(e) => panic!("{e}"),
        }
    }

    #[test]
    fn a_passed_descriptor_becomes_a_listener() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("s");
        let passed = LocalListener::bind(&path).unwrap();
        let socket = ControlSocket::duplicate(&passed).unwrap();
        drop(passed);
        assert_eq!(socket.path(), path);
        assert!(UnixStream::connect(&path).is_ok());
        drop(socket);
        assert!(path.exists(), "the file is systemd's");
    }
}
