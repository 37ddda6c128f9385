//! Configuration: the command line, the environment, the file, and the defaults, in that order of precedence.
//!
//! Each source is parsed into a [`Layer`], and the layers are merged into [`Settings`]. Unknown keys and
//! values of the wrong type are reported with their locations, all at once. Members and policies are not
//! configured here: they are stored in the ledger.

mod ambiguous;
mod cli;
pub(crate) mod editable;
mod file;
pub(crate) mod folders;
mod hooks;
mod layer;
mod ledger;
mod limit;
mod listen;
mod merge_with;
mod mistakes;
mod monitoring;
mod notify;
pub(crate) mod paths;
mod retention;
mod scrub;
mod show;
mod values;
pub(crate) mod web;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use p2p_sync_core::ticket::{Ticket, TicketError};
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_proto::words::shell_word;

use crate::config::paths::{Environment, PathsError, SocketPlace};
pub(crate) use cli::{Cli, Subcommand};
pub(crate) use folders::Folders;
pub(crate) use hooks::PATHS;
pub(crate) use layer::{Layer, Modes};
use mistakes::Mistakes;
pub(crate) use monitoring::DEFAULT_ABSENT_AFTER;
pub(crate) use notify::NOTICE;
use p2p_sync_daemon_support::logging;
use p2p_sync_daemon_support::user_program::ENV_JOIN;
use p2p_sync_daemon_transfer::bandwidth::Limits;
pub(crate) use p2p_sync_daemon_web::Web;
pub(crate) use retention::MaxSize;
use values::Values;

/// The exit code for a configuration error (EX_CONFIG); systemd does not start the daemon again after it.
pub(crate) const EXIT_CONFIG: u8 = 78;

/// The port that devices listen on by default.
pub(crate) use p2p_sync_daemon_support::address::DEFAULT_PORT;

/// Whether files are locked while they are being changed, by default.
const AUTOMATIC_LOCKS: bool = true;
/// What the log shows, before the configuration.
const ENV_LOG: &str = "P2P_SYNC_LOG";
/// What the log shows by default.
const DEFAULT_LOG: &str = "info";

/// The keys that a reload applies; all others need a restart.
pub(crate) const CHANGEABLE: [&str; 25] = [
    "daemon.log",
    "folder.default_ignores",
    "folder.ignore",
    "folder.min_free",
    "folder.withhold",
    "ledger.author_quota",
    "limit.devices",
    "limit.download",
    "limit.download_each",
    "limit.exempt_lan",
    "limit.upload",
    "limit.upload_each",
    "lock.automatic",
    "lock.documents",
    "network.lan_pairing",
    "network.peers",
    "versions.keep",
    "versions.max_size",
    "web.add_folders",
    "web.cert",
    "web.key",
    "web.listen",
    "web.public_urls",
    "web.tls",
    "web.trusted_proxies",
];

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

/// What the daemon runs with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    /// The device's name, for people.
    pub name: String,
    /// The folder: absolute, without symbolic links as far as it exists. It need not exist.
    pub folder: PathBuf,
    /// The folder's mode, and the daemon's further folders.
    pub folders: Folders,
    /// The permission bits that are synchronised.
    pub modes: Modes,
    /// Whether the built-in set of temporary names is ignored.
    pub default_ignores: bool,
    /// Further paths that are ignored, patterns as in a `.gitignore`.
    pub ignore: Vec<String>,
    /// What is left free on the file system, whatever is fetched.
    pub min_free: Reserve,
    /// Whether many unobserved deletions are held until the user confirms them.
    pub delete_guard: bool,
    /// The shortest time between two scans where the watcher is incomplete.
    pub scan_interval: Duration,
    /// The time between two scheduled scrubs; `None`: there are none.
    pub scrub_interval: Option<Duration>,
    /// Whether a file is locked for as long as it is being changed.
    pub automatic_locks: bool,
    /// Whether a document is locked for as long as an office program has it open; only if `automatic_locks` is set, too.
    pub document_locks: bool,
    /// Where key and store are; not made yet.
    pub state_dir: PathBuf,
    /// Where the control socket goes; a socket that systemd passes comes before it.
    pub socket: SocketPlace,
    /// The group whose members may use the socket.
    pub group: Option<String>,
    /// The group whose members may use the socket to read.
    pub read_only_group: Option<String>,
    /// Multiaddresses to listen on.
    pub listen: Vec<String>,
    /// Whether the user named no address to listen on.
    pub listen_is_default: bool,
    /// Whether to find devices on the local network.
    pub mdns: bool,
    /// Addresses to keep dialling, as multiaddresses.
    pub peers: Vec<String>,
    /// Whether devices of the local network receive this one's name and may request to join.
    pub lan_pairing: bool,
    /// Whether to admit devices of the local network without asking.
    pub trust_lan: bool,
    /// Whether members are reached through this device, and this device through members.
    pub relay: bool,
    /// Whether to have the router forward the port.
    pub map_port: bool,
    /// The addresses of relays that are no members.
    pub relays: Vec<String>,
    /// How fast contents may travel.
    pub speed_limits: Limits,
    /// For how long old versions are kept.
    pub keep_versions: Duration,
    /// Whether changes of different lines of a text are put together without a question.
    pub merge_texts: bool,
    /// The programs that put versions of files together, with their arguments, by the pattern of the files.
    pub merge_with: BTreeMap<String, Vec<String>>,
    /// Whether the last versions of deleted files stay for good.
    pub keep_deleted: bool,
    /// How much room old versions may take.
    pub max_versions: MaxSize,
    /// The program that tells the user what waits for him, and its arguments; empty: none.
    pub notify_command: Vec<String>,
    /// The program that gets the paths of files that arrived, and its arguments; empty: none.
    pub arrived_command: Vec<String>,
    /// How long a member may be offline before there is a warning; zero: never.
    pub absent_after: Duration,
    /// Where Prometheus metrics are served; `None`: nowhere.
    pub metrics_listen: Option<SocketAddr>,
    /// The web UI's fixed address.
    pub web: Web,
    /// Bytes of one author's events in the ledger above which there is a warning; 0: never.
    pub author_quota: u64,
    /// What the log shows: a level, or `target=level,…`.
    pub log: String,
    /// The ticket to redeem.
    pub join: Option<Ticket>,
    /// The file that was read.
    pub file: Option<PathBuf>,
    /// Warnings for the user, before anything is done.
    pub notes: Vec<String>,
    /// Wrong values in whose place the default holds. Earlier versions started with them, so that this one must.
    pub passed_over: Vec<String>,
    /// The limits that have two likely readings, each with its message.
    pub ambiguous: BTreeMap<&'static str, String>,
}

impl Settings {
    /// Returns these settings with the keys of `next` that need no restart, and its declared folders.
    pub(crate) fn reloaded(&self, next: &Self) -> Self {
        let next = next.clone();
        let mut now = Self {
            ambiguous: self.ambiguous_after(&next),
            file: next.file,
            log: next.log,
            default_ignores: next.default_ignores,
            ignore: next.ignore,
            min_free: next.min_free,
            author_quota: next.author_quota,
            speed_limits: next.speed_limits,
            automatic_locks: next.automatic_locks,
            document_locks: next.document_locks,
            lan_pairing: next.lan_pairing,
            peers: next.peers,
            keep_versions: next.keep_versions,
            max_versions: next.max_versions,
            web: next.web,
            ..self.clone()
        };
        now.folders.publishes_kept_back = next.folders.publishes_kept_back;
        now.folders.declared = next.folders.declared;
        now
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
        let file = config_file(cli, environment)?;
        let mut layer = cli.layer();
        layer.fill_from(layer::from_environment(environment)?);
        // The list of added folders must not depend on the file's `[folder] path`, which a user may change.
        let anchor = layer.folder.path.clone().or_else(|| cli.config.clone());
        let anchor = anchor.unwrap_or_else(|| environment.default_folder());
        if let Some(path) = &file {
            layer.fill_from(file::read(path, &layer, environment)?);
        }
        let variable = environment.var(ENV_JOIN).map(|text| text.to_string_lossy());
        let join = cli.join.as_deref().or(variable.as_deref());
        let join = join.map(Ticket::parse).transpose().map_err(ConfigError::Ticket)?;
        let settings =
            Self::from_layer(layer.clone(), join, file, environment, None)?.with_checked_hooks(environment);
        settings.with_folders(&layer, &environment.real_path(&anchor)?, environment)
    }

    /// `states` is where the state directory goes if none is configured; by default the user's directory of states.
    fn from_layer(
        layer: Layer,
        join: Option<Ticket>,
        file: Option<PathBuf>,
        environment: &Environment,
        states: Option<&Path>,
    ) -> Result<Self, ConfigError> {
        let named = (layer.folder.path.clone()).unwrap_or_else(|| environment.default_folder());
        let mut mistakes = Mistakes::default();
        let places = mistakes.take(Places::find(&layer, &named, environment, states));
        let values = Values::read(&layer, environment, &mut mistakes);
        let (Some(places), Some(values)) = (places, values) else {
            return Err(mistakes.into_error());
        };
        merge_with::check_outside(&places.folder, &values.merge_with, environment)?;
        web::check(&values.web)?;
        let ambiguous = ambiguous::find(&layer);
        let listen = Some(values.listen).filter(|listen| !listen.is_empty());
        let (log, passed_over) = log(layer.daemon.log, environment);
        Ok(Self {
            name: values.name,
            folder: places.folder,
            folders: Folders {
                mode: layer.folder.mode.unwrap_or_default().0,
                publishes_kept_back: layer.folder.withhold == Some(false),
                lock_files: layer.lock.files.unwrap_or_default(),
                own_saves: values.own_saves,
                notifies_desktop: layer.notify.desktop.unwrap_or(true),
                ..Folders::default()
            },
            modes: layer.folder.modes.unwrap_or_default(),
            default_ignores: layer.folder.default_ignores.unwrap_or(true),
            ignore: layer.folder.ignore.unwrap_or_default(),
            min_free: values.min_free,
            delete_guard: layer.folder.delete_guard.unwrap_or(true),
            scan_interval: values.scan_interval,
            scrub_interval: values.scrub_interval,
            automatic_locks: layer.lock.automatic.unwrap_or(AUTOMATIC_LOCKS),
            document_locks: layer.lock.documents.unwrap_or(true),
            state_dir: places.state_dir,
            socket: places.socket,
            group: layer.control.group.filter(|g| !g.is_empty()),
            read_only_group: layer.control.read_only_group.filter(|g| !g.is_empty()),
            listen_is_default: listen.is_none(),
            listen: listen.unwrap_or_else(|| listen_on(DEFAULT_PORT)),
            mdns: layer.network.mdns.unwrap_or(true),
            peers: values.peers,
            lan_pairing: layer.network.lan_pairing.unwrap_or(true),
            trust_lan: layer.network.trust_lan.unwrap_or(false),
            relay: layer.network.relay.unwrap_or(true),
            map_port: layer.network.map_port.unwrap_or(false),
            relays: values.relays,
            notify_command: values.notify_command,
            arrived_command: layer.notify.arrived.unwrap_or_default(),
            absent_after: values.absent_after,
            metrics_listen: values.metrics_listen,
            web: values.web,
            speed_limits: values.speed_limits,
            keep_versions: values.keep_versions,
            merge_texts: layer.folder.merge_texts.unwrap_or(true),
            merge_with: values.merge_with,
            keep_deleted: layer.versions.keep_deleted.unwrap_or(false),
            max_versions: values.max_versions,
            author_quota: values.author_quota,
            log,
            join,
            file,
            notes: left_behind(&named, environment).into_iter().collect(),
            passed_over,
            ambiguous,
        })
    }
}

/// Where the daemon works.
struct Places {
    folder: PathBuf,
    state_dir: PathBuf,
    socket: SocketPlace,
}

impl Places {
    fn find(
        layer: &Layer,
        folder: &Path,
        environment: &Environment,
        states: Option<&Path>,
    ) -> Result<Self, ConfigError> {
        let folder = environment.real_path(folder)?;
        let state_dir = match (&layer.daemon.state_dir, states) {
            (Some(dir), _) => environment.real_path(dir)?,
            (None, Some(states)) => crate::config::paths::states::locate(states, &folder),
            (None, None) => environment.state_dir(&folder)?,
        };
        if state_dir.starts_with(&folder) {
            let why = format!(
                "{} is inside the synced folder; choose a directory outside it",
                state_dir.display()
            );
            return Err(ConfigError::Value {
                key: "daemon.state_dir",
                why,
            });
        }
        let socket = match &layer.control.socket {
            Some(path) => SocketPlace::named(environment.absolute(path)?)?,
            None => SocketPlace::own(&environment.runtime(), &folder)?,
        };
        Ok(Self {
            folder,
            state_dir,
            socket,
        })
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

/// Returns the addresses that mean a port on all interfaces.
pub(crate) fn listen_on(port: u16) -> Vec<String> {
    vec![format!("/ip4/0.0.0.0/tcp/{port}"), format!("/ip6/::/tcp/{port}")]
}

/// Returns the log filter, and the errors of values that are none.
fn log(configured: Option<String>, environment: &Environment) -> (String, Vec<String>) {
    let variable = environment.var(ENV_LOG).map(|v| v.to_string_lossy().into_owned());
    let mut wrong = Vec::new();
    for (place, value) in [(ENV_LOG, variable), ("daemon.log", configured)] {
        match value.map(|value| logging::check(&value).map(|()| value)) {
            Some(Ok(value)) => return (value, wrong),
            Some(Err(why)) => wrong.push(format!("{place}: {why}")),
            None => {}
        }
    }
    (DEFAULT_LOG.to_owned(), wrong)
}

#[cfg(test)]
mod tests;
