//! Configuration: the command line, the environment, the file, and the defaults, in that order of precedence.
//!
//! [`table`] declares every setting. Each source is parsed into a [`Layer`], and the layers are merged into [`Settings`]. Unknown
//! keys and invalid values are reported with their locations, all at once. Members and policies are not configured here: they are
//! stored in the ledger.

mod ambiguous;
mod cli;
mod editable;
mod file;
pub(crate) mod folders;
mod hooks;
mod layer;
pub(crate) mod paths;
mod row;
mod show;
mod syntax;
pub(crate) mod table;

use std::io;
use std::path::{Path, PathBuf};

use p2p_sync_core::ticket::{Ticket, TicketError};
use p2p_sync_daemon_support::logging;
use p2p_sync_daemon_support::user_program::ENV_JOIN;
use p2p_sync_folder::error_chain;
use p2p_sync_folder::ignore_rules::RuleSource;
use p2p_sync_folder::lock_files::Conventions;
use p2p_sync_proto::words::shell_word;

pub(crate) use self::cli::{Cli, Subcommand};
pub(crate) use self::editable::form_fields;
pub(crate) use self::hooks::PATHS;
use self::layer::Layer;
use self::paths::{Environment, PathsError, SocketPlace, states};
pub(crate) use self::row::Scope;
pub(crate) use self::syntax::addresses::listen_on;
pub(crate) use self::syntax::programs::NOTICE;
pub(crate) use self::syntax::{MAX_LABEL, Raw};
pub(crate) use self::table::{DEFAULT_ABSENT_AFTER, Settings};
use self::table::{FOLDER, LOG, NAME, ROWS, SOCKET, STATE_DIR};

/// The exit code for a configuration error (EX_CONFIG); systemd does not start the daemon again after it.
pub(crate) const EXIT_CONFIG: u8 = 78;

/// The variable that overrides `daemon.log`.
const ENV_LOG: &str = "P2P_SYNC_LOG";

/// Why the daemon cannot be configured.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("Cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The file, or variables of the environment, break the rules; or several values make no sense.
    #[error("{}", .0.join("\n"))]
    Mistakes(Vec<String>),
    /// A value makes no sense, wherever it came from.
    #[error("{key}: {why}")]
    Value {
        /// `section.key`.
        key: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// The ticket of `--join` or `P2P_SYNC_JOIN` is invalid.
    #[error(
        "P2P_SYNC_JOIN or --join: not a ticket; copy the whole line that `syncctl invite create` printed"
    )]
    Ticket(#[source] TicketError),
    /// A path cannot be determined.
    #[error(transparent)]
    Paths(#[from] PathsError),
}

/// Returns whether a reload applies a key; all others need a restart.
pub(crate) fn reloads(key: &str) -> bool {
    ROWS.iter().any(|row| row.key == key && row.reloads)
}

impl Settings {
    /// Returns these settings with the keys of `next` that need no restart, and its declared folders.
    pub(crate) fn reloaded(&self, next: &Self) -> Self {
        let mut now = self.clone();
        for row in ROWS.iter().filter(|row| row.reloads) {
            row.slot.copy(next, &mut now);
            now.ambiguous.remove(row.key);
            now.ambiguous
                .extend(next.ambiguous.get(row.key).map(|why| (row.key, why.clone())));
        }
        now.file.clone_from(&next.file);
        now.web.host_name.clone_from(&next.web.host_name);
        now.folders.declared.clone_from(&next.folders.declared);
        now
    }

    /// Returns the sources of the folder's ignore rules.
    pub(crate) fn rule_source(&self) -> RuleSource {
        RuleSource::new(self.default_ignores, self.ignore.clone(), &self.folder)
            .with_backup(self.state_dir.join("ignore"))
            .with_configuration(self.file.clone().unwrap_or_default())
            .with_withholding(self.withhold)
    }

    /// Returns whether open documents are locked, which needs automatic locks.
    pub(crate) const fn locks_documents(&self) -> bool {
        self.automatic_locks && self.document_locks
    }

    /// Returns the built-in and the configured lock files of programs.
    pub(crate) fn conventions(&self) -> Conventions {
        // They were validated when they were read.
        Conventions::with(&self.lock_files).unwrap_or_default()
    }

    /// Reads the environment and the file and lays the command line over them.
    ///
    /// # Errors
    /// Any [`ConfigError`]; the exit code for it is [`EXIT_CONFIG`].
    pub(crate) fn resolve(cli: &Cli) -> Result<Self, ConfigError> {
        Self::resolve_in(cli, &Environment::current()?)
    }

    /// As [`Settings::resolve`], in a given environment.
    ///
    /// # Errors
    /// Any [`ConfigError`].
    pub(crate) fn resolve_in(cli: &Cli, environment: &Environment) -> Result<Self, ConfigError> {
        let path = config_file(cli, environment)?;
        let mut layer = cli.layer.clone();
        layer.fill_from(Layer::from_environment(environment)?.0);
        // The list of added folders must not depend on the file's `[folder] path`, which a user may change.
        let anchor = layer.path(FOLDER).or(cli.config.as_deref());
        let anchor = anchor.map_or_else(|| environment.default_folder(), Path::to_owned);
        let file = path.as_ref().map(|path| file::read(path, &layer, environment));
        let file = file.transpose()?.unwrap_or_default();
        layer.fill_from(file.layer.0);
        layer.fill_from([(NAME, Raw::Text(environment.host_name.clone()))]);
        let variable = environment.var(ENV_JOIN).map(|text| text.to_string_lossy());
        let join = cli.join.as_deref().or(variable.as_deref());
        let settings = Self {
            join: join.map(Ticket::parse).transpose().map_err(ConfigError::Ticket)?,
            file: path,
            ..Self::from_layer(&layer, environment, None)?.with_checked_hooks(environment)
        };
        settings.with_folders(
            &layer,
            file.folders,
            &environment.real_path(&anchor)?,
            environment,
        )
    }

    /// `states` is where the state directory goes if none is configured; by default the user's directory of states.
    fn from_layer(
        layer: &Layer,
        environment: &Environment,
        states: Option<&Path>,
    ) -> Result<Self, ConfigError> {
        let mut settings = Self {
            folder: environment.default_folder(),
            ambiguous: ambiguous::find(layer),
            ..Self::default()
        };
        let set = |row: &row::Row| {
            let why = row
                .slot
                .set(&mut settings, layer.0.get(row.key)?, environment)
                .err()?;
            Some(ConfigError::Value { key: row.key, why })
        };
        let mut mistakes: Vec<ConfigError> = ROWS.iter().filter_map(set).collect();
        settings.notes.extend(left_behind(&settings.folder, environment));
        mistakes.splice(..0, settings.find_places(layer, environment, states).err());
        if mistakes.len() > 1 {
            return Err(ConfigError::Mistakes(
                mistakes.iter().map(|it| error_chain(it)).collect(),
            ));
        }
        mistakes.pop().map_or(Ok(()), Err)?;
        settings.check_merge_programs(environment)?;
        settings.check_certificate()?;
        settings.choose_log(environment);
        let host_name = environment.host_name.trim().split('.').next();
        settings.web.host_name = host_name.unwrap_or_default().to_ascii_lowercase();
        Ok(settings)
    }

    /// Resolves the folder, the state directory and the socket. The defaults of the last two depend on the folder.
    fn find_places(
        &mut self,
        layer: &Layer,
        environment: &Environment,
        states: Option<&Path>,
    ) -> Result<(), ConfigError> {
        self.folder = environment.real_path(&self.folder)?;
        self.state_dir = match (layer.path(STATE_DIR), states) {
            (Some(dir), _) => environment.real_path(dir)?,
            (None, Some(base)) => states::locate(base, &self.folder),
            (None, None) => environment.state_dir(&self.folder)?,
        };
        if self.state_dir.starts_with(&self.folder) {
            let dir = self.state_dir.display();
            let why = format!("{dir} is inside the synced folder; choose a directory outside it");
            return Err(ConfigError::Value { key: STATE_DIR, why });
        }
        self.socket = match layer.path(SOCKET) {
            Some(path) => SocketPlace::named(environment.absolute(path)?)?,
            None => SocketPlace::own(&environment.runtime(), &self.folder)?,
        };
        Ok(())
    }

    fn check_certificate(&self) -> Result<(), ConfigError> {
        let (key, why) = match (&self.web.cert, &self.web.key, self.web.tls) {
            (Some(_), None, _) => ("web.cert", "also set web.key, the file with the private key"),
            (None, Some(_), _) => ("web.key", "also set web.cert, the file with the certificate"),
            (Some(_), Some(_), Some(false)) => {
                ("web.tls", "is false, but web.cert is set; remove one of them")
            }
            _ => return Ok(()),
        };
        let why = why.to_owned();
        Err(ConfigError::Value { key, why })
    }

    /// Takes the first valid log filter: the variable, the setting, or the default.
    fn choose_log(&mut self, environment: &Environment) {
        let variable = environment
            .var(ENV_LOG)
            .map(|it| (ENV_LOG, it.to_string_lossy().into_owned()));
        let configured = std::mem::replace(&mut self.log, Self::default().log);
        for (place, filter) in variable.into_iter().chain([(LOG, configured)]) {
            let Err(why) = logging::check(&filter) else {
                self.log = filter;
                return;
            };
            self.passed_over.push(format!("{place}: {why}"));
        }
    }
}

/// Returns the text of a first start: what was created, and how to add a second device.
#[must_use]
pub(crate) fn print_first_start(settings: &Settings, device: &str, socket: &Path) -> String {
    let syncctl = match &settings.socket {
        SocketPlace::Named(path) => format!("syncctl --socket {}", shell_word(path)),
        SocketPlace::Own { .. } if socket.file_name().is_some_and(|n| n == "control.sock") => {
            "syncctl".to_owned()
        }
        SocketPlace::Own { .. } => format!("syncctl --sync-dir {}", shell_word(&settings.folder)),
    };
    format!(
        "This device is \"{name}\", {device}.\nSynced folder:   {folder}\nControl socket:  {socket}\n\nTo \
         share the folder with another machine:\n  1. here:   {syncctl} invite create\n  2. there:  \
         syncctl join TICKET\n             (to start it first: p2p_sync_daemon --sync-dir ~/Sync)\n",
        name = settings.name,
        folder = settings.folder.display(),
        socket = socket.display(),
    )
}

fn config_file(cli: &Cli, environment: &Environment) -> Result<Option<PathBuf>, PathsError> {
    if let Some(path) = &cli.config {
        return environment.absolute(path).map(Some);
    }
    // A dangling link is an error: its file may hold ignore patterns.
    Ok(environment
        .user_config()
        .filter(|path| path.symlink_metadata().is_ok()))
}

/// Earlier versions took `~` for the name of a directory. What they keep there is not found by itself any more.
fn left_behind(folder: &Path, environment: &Environment) -> Option<String> {
    let literal = environment.current_dir.join(folder);
    (folder.starts_with("~") && literal.is_dir()).then(|| {
        let (literal, folder) = (literal.display(), folder.display());
        format!(
            "{folder} now refers to the home directory; to keep syncing {literal}, use --sync-dir ./{folder}"
        )
    })
}

#[cfg(test)]
mod tests;
