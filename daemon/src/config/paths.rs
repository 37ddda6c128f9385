//! The single source of the paths of the folder, state directory, configuration and control socket.

pub(crate) mod states;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use p2p_sync_proto::home_path;
use p2p_sync_proto::socket_path::{self, RuntimeEnv};

/// The folder of a daemon without any such setting, in the current directory.
pub(crate) const DEFAULT_FOLDER: &str = "sync_folder";
/// Names the folder of a daemon without any such setting, for units: unlike an option, it gives way to the configuration file.
const ENV_DEFAULT_FOLDER: &str = "P2P_SYNC_DEFAULT_FOLDER";
/// The name of everything of ours in directories that others use too.
const APP: &str = "p2p-sync";

/// Why a path cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum PathsError {
    /// A path cannot be made absolute or followed.
    #[error("Cannot resolve {}", path.display())]
    Resolve {
        /// The path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A path names a home directory that is not known.
    #[error("{0}")]
    Home(String),
    /// Neither a home directory nor a variable that stands for it.
    #[error("Cannot find a home directory for the daemon's state; use --state-dir")]
    NoHome,
    /// A socket's path does not fit into `sun_path`.
    #[error(
        "The control socket path is too long ({} bytes, at most {}): {}; choose a shorter one with --socket",
        path.as_os_str().len(),
        socket_path::MAX_LEN,
        path.display()
    )]
    SocketTooLong {
        /// The path.
        path: PathBuf,
    },
}

/// The environment, read once.
#[derive(Debug, Clone)]
pub(crate) struct Environment {
    /// All variables whose names are UTF-8.
    pub vars: BTreeMap<String, OsString>,
    /// The current directory.
    pub current_dir: PathBuf,
    /// The user.
    pub uid: u32,
    /// The machine's name, for want of a better name of the device.
    pub host_name: String,
}

impl Environment {
    /// Reads the process's environment.
    ///
    /// # Errors
    /// [`PathsError::Resolve`] if the current directory is gone.
    pub(crate) fn current() -> Result<Self, PathsError> {
        let current_dir = std::env::current_dir().map_err(|source| PathsError::Resolve {
            path: PathBuf::from("."),
            source,
        })?;
        let vars = std::env::vars_os()
            .filter_map(|(k, v)| Some((k.into_string().ok()?, v)))
            .collect();
        let uid = p2p_sync_platform::users::user_id();
        let host_name = p2p_sync_platform::process::host_name();
        Ok(Self {
            vars,
            current_dir,
            uid,
            host_name,
        })
    }

    /// Returns a variable, unless it is empty.
    #[must_use]
    pub(crate) fn var(&self, name: &str) -> Option<&OsString> {
        self.vars.get(name).filter(|v| !v.is_empty())
    }

    /// Returns a variable that holds an absolute path; XDG's rule is to ignore others.
    fn dir(&self, name: &str) -> Option<PathBuf> {
        self.var(name).map(PathBuf::from).filter(|p| p.is_absolute())
    }

    /// Returns the first directory of a variable that systemd fills with several, `:` between them.
    fn first_dir(&self, name: &str) -> Option<PathBuf> {
        let value = self.var(name)?.to_str()?;
        value
            .split(':')
            .next()
            .map(PathBuf::from)
            .filter(|p| p.is_absolute())
    }

    fn below_home(&self, xdg: &str, below: &str) -> Option<PathBuf> {
        self.dir(xdg).or_else(|| Some(self.dir("HOME")?.join(below)))
    }

    /// Returns what decides about sockets.
    #[must_use]
    pub(crate) fn runtime(&self) -> RuntimeEnv {
        RuntimeEnv {
            runtime_directory: self.first_dir("RUNTIME_DIRECTORY"),
            xdg_runtime_dir: self.dir("XDG_RUNTIME_DIR"),
            temp_dir: self.dir("TMPDIR").unwrap_or_else(|| PathBuf::from("/tmp")),
            uid: self.uid,
        }
    }

    /// Returns the folder of a daemon without any such setting, as seen from the current directory.
    #[must_use]
    pub(crate) fn default_folder(&self) -> PathBuf {
        self.var(ENV_DEFAULT_FOLDER)
            .map_or_else(|| PathBuf::from(DEFAULT_FOLDER), PathBuf::from)
    }

    /// Returns where a user's configuration file is, if it exists or not.
    #[must_use]
    pub(crate) fn user_config(&self) -> Option<PathBuf> {
        Some(
            self.below_home("XDG_CONFIG_HOME", ".config")?
                .join(APP)
                .join("config.toml"),
        )
    }

    /// Returns the state directory of this folder, which is found by the folder's id if that was moved.
    ///
    /// # Errors
    /// [`PathsError::NoHome`].
    pub(crate) fn state_dir(&self, real_folder: &Path) -> Result<PathBuf, PathsError> {
        Ok(states::locate(&self.states_dir()?, real_folder))
    }

    /// Returns the directory that holds the state directories.
    pub(crate) fn states_dir(&self) -> Result<PathBuf, PathsError> {
        let below_home = || Some(self.below_home("XDG_STATE_HOME", ".local/state")?.join(APP));
        self.first_dir("STATE_DIRECTORY")
            .or_else(below_home)
            .ok_or(PathsError::NoHome)
    }

    /// Returns the directory of a relay's key.
    ///
    /// # Errors
    /// [`PathsError::NoHome`].
    pub(crate) fn relay_dir(&self) -> Result<PathBuf, PathsError> {
        if let Some(dir) = self.first_dir("STATE_DIRECTORY") {
            return Ok(dir);
        }
        let base = self.below_home("XDG_STATE_HOME", ".local/state");
        Ok(base.ok_or(PathsError::NoHome)?.join(APP).join("relay"))
    }

    /// Returns a path that was typed or configured as seen from the current directory; `~` is the home directory.
    ///
    /// # Errors
    /// [`PathsError::Home`].
    pub(crate) fn absolute(&self, path: &Path) -> Result<PathBuf, PathsError> {
        let home = self.dir("HOME");
        let path = home_path::expand(path, home.as_deref(), &self.current_dir).map_err(PathsError::Home)?;
        Ok(self.current_dir.join(path))
    }

    /// Returns a path as seen from the current directory, and without symbolic links as far as it exists.
    ///
    /// # Errors
    /// [`PathsError::Resolve`] or [`PathsError::Home`].
    pub(crate) fn real_path(&self, path: &Path) -> Result<PathBuf, PathsError> {
        let absolute = self.absolute(path)?;
        socket_path::real_path(&absolute).map_err(|source| PathsError::Resolve {
            path: absolute,
            source,
        })
    }
}

/// Where the control socket goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SocketPlace {
    /// Exactly there, as configured.
    Named(PathBuf),
    /// Into the user's own directory, by the folder's name, and by the common name if that is free.
    Own {
        /// The directory; made with mode 0700.
        dir: PathBuf,
        /// The folder's name in it.
        name: String,
    },
}

impl SocketPlace {
    /// Returns the place that was named.
    ///
    /// # Errors
    /// [`PathsError::SocketTooLong`].
    pub(crate) fn named(path: PathBuf) -> Result<Self, PathsError> {
        fitting(&path)?;
        Ok(Self::Named(path))
    }

    /// Returns the place for a daemon that keeps this folder and was told nothing.
    ///
    /// # Errors
    /// [`PathsError::SocketTooLong`].
    pub(crate) fn own(runtime: &RuntimeEnv, real_folder: &Path) -> Result<Self, PathsError> {
        let (dir, name) = (runtime.directory(), socket_path::folder_socket_name(real_folder));
        fitting(&dir.join(&name))?;
        Ok(Self::Own { dir, name })
    }
}

fn fitting(path: &Path) -> Result<(), PathsError> {
    if socket_path::fits(path) {
        Ok(())
    } else {
        Err(PathsError::SocketTooLong {
            path: path.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(vars: &[(&str, &str)]) -> Environment {
        Environment {
            vars: vars
                .iter()
                .map(|(k, v)| ((*k).to_owned(), OsString::from(v)))
                .collect(),
            current_dir: "/here".into(),
            uid: 1000,
            host_name: "atlas".into(),
        }
    }

    #[test]
    fn state_lies_in_the_xdg_state_directory_by_the_folders_hash() {
        let folder = Path::new("/srv/sync");
        let name = socket_path::folder_hash(folder);
        let check = |vars: &[(&str, &str)], base: &str| {
            assert_eq!(
                environment(vars).state_dir(folder).unwrap(),
                Path::new(base).join(&name)
            );
        };
        check(&[("HOME", "/home/a")], "/home/a/.local/state/p2p-sync");
        check(
            &[("HOME", "/home/a"), ("XDG_STATE_HOME", "/state")],
            "/state/p2p-sync",
        );
        check(
            &[("HOME", "/home/a"), ("XDG_STATE_HOME", "relative")],
            "/home/a/.local/state/p2p-sync",
        );
        check(
            &[("STATE_DIRECTORY", "/var/lib/p2p-sync-a:/var/lib/b")],
            "/var/lib/p2p-sync-a",
        );
        assert!(matches!(
            environment(&[]).state_dir(folder),
            Err(PathsError::NoHome)
        ));
    }

    #[test]
    fn only_a_leading_tilde_is_the_home_directory() {
        let environment = environment(&[("HOME", "/home/a")]);
        let absolute = |path: &str| environment.absolute(Path::new(path)).ok();
        for (path, expected) in [
            ("~", "/home/a"),
            ("~/", "/home/a"),
            ("~/Sync", "/home/a/Sync"),
            ("$HOME/Sync", "/home/a/Sync"),
            ("${HOME}/Sync", "/home/a/Sync"),
            ("./~/Sync", "/here/./~/Sync"),
            ("x/~", "/here/x/~"),
            ("/~", "/~"),
            ("Sync", "/here/Sync"),
        ] {
            assert_eq!(absolute(path), Some(expected.into()), "{path}");
        }
        let error = environment.absolute(Path::new("~anna/Sync")).unwrap_err();
        assert!(error.to_string().contains("./~anna"), "{error}");
        let homeless = Environment {
            vars: BTreeMap::new(),
            ..environment
        };
        assert!(homeless.absolute(Path::new("~/Sync")).is_err());
        assert!(homeless.absolute(Path::new("Sync")).is_ok());
    }

    #[test]
    fn a_unit_names_another_default_folder() {
        assert_eq!(environment(&[]).default_folder(), Path::new(DEFAULT_FOLDER));
        let unit = environment(&[(ENV_DEFAULT_FOLDER, "Sync")]);
        assert_eq!(unit.default_folder(), Path::new("Sync"));
    }

    #[test]
    fn a_socket_path_of_more_than_107_bytes_is_refused() {
        assert!(SocketPlace::named(PathBuf::from(format!("/{}", "a".repeat(106)))).is_ok());
        let error = SocketPlace::named(PathBuf::from(format!("/{}", "a".repeat(107)))).unwrap_err();
        assert!(error.to_string().contains("108 bytes") && error.to_string().contains("--socket"));
        let runtime = environment(&[("XDG_RUNTIME_DIR", &format!("/{}", "r".repeat(100)))]).runtime();
        assert!(SocketPlace::own(&runtime, Path::new("/srv/sync")).is_err());
    }

    #[test]
    fn a_folder_that_does_not_exist_yet_has_a_real_path() {
        let dir = tempfile::tempdir().unwrap();
        let real = dir.path().canonicalize().unwrap();
        std::os::unix::fs::symlink(&real, dir.path().join("link")).unwrap();
        let environment = Environment {
            current_dir: dir.path().to_owned(),
            ..environment(&[])
        };
        assert_eq!(
            environment.real_path(Path::new("link/x/y")).unwrap(),
            real.join("x/y")
        );
    }
}
