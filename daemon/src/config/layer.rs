//! One source of configuration; settings that it lacks come from the next.

use std::collections::BTreeMap;
use std::path::PathBuf;

use p2p_sync_core::engine::{FolderMode, ParseModeError};
use serde::Deserialize;

use super::ConfigError;
use crate::config::paths::Environment;

/// The sections and their keys, as the file and the environment spell them.
pub(super) const KEYS: [(&str, &[&str]); 11] = [
    ("daemon", &["name", "state_dir", "log"]),
    (
        "folder",
        &[
            "path",
            "mode",
            "modes",
            "default_ignores",
            "ignore",
            "withhold",
            "min_free",
            "merge_texts",
            "merge_with",
            "delete_guard",
            "scan_interval",
            "scrub_interval",
        ],
    ),
    ("control", &["socket", "group", "read_only_group"]),
    (
        "network",
        &[
            "listen",
            "mdns",
            "peers",
            "lan_pairing",
            "trust_lan",
            "relay",
            "map_port",
            "relays",
        ],
    ),
    (
        "limit",
        &[
            "upload",
            "download",
            "upload_each",
            "download_each",
            "devices",
            "exempt_lan",
        ],
    ),
    ("versions", &["keep", "keep_deleted", "max_size", "own_saves"]),
    ("ledger", &["author_quota"]),
    ("notify", &["command", "arrived", "absent_after", "desktop"]),
    ("metrics", &["listen"]),
    ("lock", &["automatic", "documents", "files"]),
    (
        "web",
        &[
            "listen",
            "tls",
            "cert",
            "key",
            "public_urls",
            "trusted_proxies",
            "add_folders",
        ],
    ),
];

/// Variables that begin like configuration but are not.
const ENV_PREFIX: &str = "P2P_SYNC_";
/// The control socket under the name that `syncctl` reads, too.
const ENV_SOCKET: &str = "P2P_SYNC_SOCKET";

/// The settings of one source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Layer {
    /// The file's version; 1.
    pub version: Option<u64>,
    /// `[daemon]`.
    pub daemon: Daemon,
    /// `[folder]`.
    pub folder: Folder,
    /// `[folders.NAME]`, each as the keys of `[folder]` and `daemon.state_dir`.
    #[serde(skip)]
    pub folders: BTreeMap<String, Self>,
    /// `[control]`.
    pub control: Control,
    /// `[network]`.
    pub network: Network,
    /// `[limit]`.
    pub limit: Limit,
    /// `[versions]`.
    pub versions: Versions,
    /// `[ledger]`.
    pub ledger: Ledger,
    /// `[notify]`.
    pub notify: Notify,
    /// `[metrics]`.
    pub metrics: Metrics,
    /// `[lock]`.
    pub lock: Lock,
    /// `[web]`.
    pub web: Web,
}

/// `[daemon]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Daemon {
    /// The device's name.
    pub name: Option<String>,
    /// Where key and store are.
    pub state_dir: Option<PathBuf>,
    /// What the log shows.
    pub log: Option<String>,
}

/// `[folder]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Folder {
    /// The path of the folder.
    pub path: Option<PathBuf>,
    /// The sync direction.
    pub mode: Option<Mode>,
    /// The permission bits that are synchronised.
    pub modes: Option<Modes>,
    /// Whether the built-in set of temporary names is ignored.
    pub default_ignores: Option<bool>,
    /// Further paths that are ignored.
    pub ignore: Option<Vec<String>>,
    /// Whether entries that were ignored stay unpublished until they are released.
    pub(crate) withhold: Option<bool>,
    /// What is left free on the file system.
    pub min_free: Option<String>,
    /// Whether many unobserved deletions are held.
    pub delete_guard: Option<bool>,
    /// Whether changes of different lines of a text are put together without a question.
    pub merge_texts: Option<bool>,
    /// The programs that put versions of files together, with their arguments, by the pattern of the files.
    pub merge_with: Option<BTreeMap<String, Vec<String>>>,
    /// Between two scans where changes may go unheard.
    pub scan_interval: Option<String>,
    /// The time between two scheduled scrubs, or `off`.
    pub scrub_interval: Option<String>,
}

/// `[lock]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Lock {
    /// Whether a file is locked while it is being changed.
    pub automatic: Option<bool>,
    /// Whether a document is locked while an office program has it open.
    pub documents: Option<bool>,
    /// Further conventions for lock files.
    pub files: Option<Vec<String>>,
}

/// `[control]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Control {
    /// Where the control socket is.
    pub socket: Option<PathBuf>,
    /// The group whose members may use it.
    pub group: Option<String>,
    /// The group whose members may use it to read.
    pub read_only_group: Option<String>,
}

/// `[network]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Network {
    /// Addresses to listen on.
    pub listen: Option<Vec<String>>,
    /// Whether to find devices on the local network.
    pub mdns: Option<bool>,
    /// Addresses to keep dialling.
    pub peers: Option<Vec<String>>,
    /// Whether devices of the local network receive this one's name and may request to join.
    pub lan_pairing: Option<bool>,
    /// Whether to admit devices of the local network without asking.
    pub trust_lan: Option<bool>,
    /// Whether members are reached through this device, and this device through members.
    pub relay: Option<bool>,
    /// Whether to have the router forward the port.
    pub map_port: Option<bool>,
    /// The addresses of relays that are no members.
    pub relays: Option<Vec<String>>,
}

/// `[limit]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Limit {
    /// How fast contents go to all devices together.
    pub upload: Option<String>,
    /// How fast they come from all devices together.
    pub download: Option<String>,
    /// How fast they go to each device.
    pub upload_each: Option<String>,
    /// How fast they come from each device.
    pub download_each: Option<String>,
    /// Limits of single devices.
    pub devices: Option<Vec<String>>,
    /// Whether devices on the local network have no limit.
    pub exempt_lan: Option<bool>,
}

/// `[versions]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Versions {
    /// For how long old versions are kept.
    pub keep: Option<String>,
    /// Whether the last versions of deleted files stay for good.
    pub keep_deleted: Option<bool>,
    /// How much room they may take.
    pub max_size: Option<String>,
    /// The disk space for copies of own saves.
    pub own_saves: Option<String>,
}

/// `[ledger]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Ledger {
    /// How much one author's events may take before there is a warning.
    pub author_quota: Option<String>,
}

/// `[notify]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Notify {
    /// The program that tells the user what waits for him, and its arguments.
    pub command: Option<Vec<String>>,
    /// The program that gets the paths of files that arrived, and its arguments.
    pub arrived: Option<Vec<String>>,
    /// How long a member may be offline before there is a warning.
    pub absent_after: Option<String>,
    /// Whether to show desktop notifications when there is no hook.
    pub desktop: Option<bool>,
}

/// `[metrics]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Metrics {
    /// The address of the Prometheus endpoint.
    pub listen: Option<String>,
}

/// `[web]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct Web {
    /// The fixed address of the web UI.
    pub listen: Option<String>,
    /// Whether it uses HTTPS.
    pub tls: Option<bool>,
    /// The file with the certificate chain.
    pub cert: Option<PathBuf>,
    /// The file with the certificate's private key.
    pub key: Option<PathBuf>,
    /// Further URLs under which browsers reach it.
    pub public_urls: Option<Vec<String>>,
    /// The proxies whose `X-Forwarded-For` header is believed.
    pub trusted_proxies: Option<Vec<String>>,
    /// Whether a password session may add folders.
    pub add_folders: Option<bool>,
}

/// The value of `folder.mode`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Mode(pub(super) FolderMode);

impl TryFrom<String> for Mode {
    type Error = ParseModeError;

    fn try_from(text: String) -> Result<Self, ParseModeError> {
        text.parse().map(Self)
    }
}

/// The permission bits that are synchronised.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Modes {
    /// All of 0o777: a user's own files.
    #[default]
    Full,
    /// Only whether the owner may execute; the rest comes from the directory: files that others share.
    Exec,
}

impl Modes {
    /// Returns its name in the configuration.
    #[must_use]
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Exec => "exec",
        }
    }
}

impl Layer {
    /// Takes the settings that this layer lacks from `lower`.
    pub(super) fn fill_from(&mut self, lower: Self) {
        fn fill<T>(upper: &mut Option<T>, lower: Option<T>) {
            if upper.is_none() {
                *upper = lower;
            }
        }
        fill(&mut self.daemon.name, lower.daemon.name);
        fill(&mut self.daemon.state_dir, lower.daemon.state_dir);
        fill(&mut self.daemon.log, lower.daemon.log);
        fill(&mut self.folder.path, lower.folder.path);
        fill(&mut self.folder.mode, lower.folder.mode);
        self.folders.extend(lower.folders);
        fill(&mut self.folder.modes, lower.folder.modes);
        fill(&mut self.folder.withhold, lower.folder.withhold);
        fill(&mut self.folder.default_ignores, lower.folder.default_ignores);
        fill(&mut self.folder.ignore, lower.folder.ignore);
        fill(&mut self.folder.min_free, lower.folder.min_free);
        fill(&mut self.folder.delete_guard, lower.folder.delete_guard);
        fill(&mut self.folder.merge_texts, lower.folder.merge_texts);
        fill(&mut self.folder.merge_with, lower.folder.merge_with);
        fill(&mut self.folder.scan_interval, lower.folder.scan_interval);
        fill(&mut self.folder.scrub_interval, lower.folder.scrub_interval);
        fill(&mut self.lock.automatic, lower.lock.automatic);
        fill(&mut self.lock.documents, lower.lock.documents);
        fill(&mut self.lock.files, lower.lock.files);
        fill(&mut self.control.socket, lower.control.socket);
        fill(&mut self.control.group, lower.control.group);
        fill(&mut self.control.read_only_group, lower.control.read_only_group);
        fill(&mut self.network.listen, lower.network.listen);
        fill(&mut self.network.mdns, lower.network.mdns);
        fill(&mut self.network.peers, lower.network.peers);
        fill(&mut self.network.lan_pairing, lower.network.lan_pairing);
        fill(&mut self.network.trust_lan, lower.network.trust_lan);
        fill(&mut self.network.relay, lower.network.relay);
        fill(&mut self.network.map_port, lower.network.map_port);
        fill(&mut self.network.relays, lower.network.relays);
        fill(&mut self.limit.upload, lower.limit.upload);
        fill(&mut self.limit.download, lower.limit.download);
        fill(&mut self.limit.upload_each, lower.limit.upload_each);
        fill(&mut self.limit.download_each, lower.limit.download_each);
        fill(&mut self.limit.devices, lower.limit.devices);
        fill(&mut self.limit.exempt_lan, lower.limit.exempt_lan);
        fill(&mut self.versions.keep, lower.versions.keep);
        fill(&mut self.versions.keep_deleted, lower.versions.keep_deleted);
        fill(&mut self.versions.max_size, lower.versions.max_size);
        fill(&mut self.versions.own_saves, lower.versions.own_saves);
        fill(&mut self.ledger.author_quota, lower.ledger.author_quota);
        fill(&mut self.notify.command, lower.notify.command);
        fill(&mut self.notify.arrived, lower.notify.arrived);
        fill(&mut self.notify.absent_after, lower.notify.absent_after);
        fill(&mut self.notify.desktop, lower.notify.desktop);
        fill(&mut self.metrics.listen, lower.metrics.listen);
        fill(&mut self.web.listen, lower.web.listen);
        fill(&mut self.web.tls, lower.web.tls);
        fill(&mut self.web.cert, lower.web.cert);
        fill(&mut self.web.key, lower.web.key);
        fill(&mut self.web.public_urls, lower.web.public_urls);
        fill(&mut self.web.trusted_proxies, lower.web.trusted_proxies);
        fill(&mut self.web.add_folders, lower.web.add_folders);
    }
}

/// Reads `P2P_SYNC_SECTION__KEY`; lists have commas between their elements.
pub(super) fn from_environment(environment: &Environment) -> Result<Layer, ConfigError> {
    let mut layer = Layer::default();
    let mut mistakes = Vec::new();
    for (variable, value) in &environment.vars {
        let Some((section, key)) = variable.strip_prefix(ENV_PREFIX).and_then(|v| v.split_once("__")) else {
            continue;
        };
        let (section, key) = (section.to_ascii_lowercase(), key.to_ascii_lowercase());
        let result = match value.to_str() {
            Some(text) => layer.set(&section, &key, text),
            None => layer.set_path(&section, &key, PathBuf::from(value)),
        };
        if let Err(why) = result {
            mistakes.push(format!("{variable}: {why}"));
        }
    }
    if layer.control.socket.is_none() {
        layer.control.socket = environment.var(ENV_SOCKET).map(PathBuf::from);
    }
    if mistakes.is_empty() {
        Ok(layer)
    } else {
        Err(ConfigError::Mistakes(mistakes))
    }
}

impl Layer {
    fn set(&mut self, section: &str, key: &str, text: &str) -> Result<(), String> {
        let list = || list(text);
        let boolean = || match text {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(format!("expected true or false, found {text:?}")),
        };
        match (section, key) {
            ("daemon", "name") => self.daemon.name = Some(text.to_owned()),
            ("daemon", "log") => self.daemon.log = Some(text.to_owned()),
            ("folder", "mode") => {
                self.folder.mode = Some(Mode::try_from(text.to_owned()).map_err(|error| error.to_string())?);
            }
            ("folder", "min_free") => self.folder.min_free = Some(text.to_owned()),
            ("folder", "modes") => {
                self.folder.modes = Some(match text {
                    "full" => Modes::Full,
                    "exec" => Modes::Exec,
                    _ => return Err(format!("expected full or exec, found {text:?}")),
                });
            }
            ("folder", "withhold") => self.folder.withhold = Some(boolean()?),
            ("folder", "default_ignores") => self.folder.default_ignores = Some(boolean()?),
            ("folder", "ignore") => self.folder.ignore = Some(list()),
            ("folder", "merge_texts") => self.folder.merge_texts = Some(boolean()?),
            ("folder", "merge_with") => self.folder.merge_with = Some(table(text)?),
            ("folder", "delete_guard") => self.folder.delete_guard = Some(boolean()?),
            ("folder", "scan_interval") => self.folder.scan_interval = Some(text.to_owned()),
            ("folder", "scrub_interval") => self.folder.scrub_interval = Some(text.to_owned()),
            ("lock", "automatic") => self.lock.automatic = Some(boolean()?),
            ("lock", "documents") => self.lock.documents = Some(boolean()?),
            ("lock", "files") => self.lock.files = Some(list()),
            ("control", "read_only_group") => self.control.read_only_group = Some(text.to_owned()),
            ("control", "group") => self.control.group = Some(text.to_owned()),
            ("network", "listen") => self.network.listen = Some(list()),
            ("network", "mdns") => self.network.mdns = Some(boolean()?),
            ("network", "peers") => self.network.peers = Some(list()),
            ("network", "lan_pairing") => self.network.lan_pairing = Some(boolean()?),
            ("network", "trust_lan") => self.network.trust_lan = Some(boolean()?),
            ("network", "relay") => self.network.relay = Some(boolean()?),
            ("network", "map_port") => self.network.map_port = Some(boolean()?),
            ("network", "relays") => self.network.relays = Some(list()),
            ("limit", "upload") => self.limit.upload = Some(text.to_owned()),
            ("limit", "download") => self.limit.download = Some(text.to_owned()),
            ("limit", "upload_each") => self.limit.upload_each = Some(text.to_owned()),
            ("limit", "download_each") => self.limit.download_each = Some(text.to_owned()),
            ("limit", "devices") => self.limit.devices = Some(list()),
            ("limit", "exempt_lan") => self.limit.exempt_lan = Some(boolean()?),
            ("versions", "keep") => self.versions.keep = Some(text.to_owned()),
            ("ledger", "author_quota") => self.ledger.author_quota = Some(text.to_owned()),
            ("notify", "command") => self.notify.command = Some(list()),
            ("notify", "arrived") => self.notify.arrived = Some(list()),
            ("notify", "absent_after") => self.notify.absent_after = Some(text.to_owned()),
            ("notify", "desktop") => self.notify.desktop = Some(boolean()?),
            ("metrics", "listen") => self.metrics.listen = Some(text.to_owned()),
            ("versions", "keep_deleted") => self.versions.keep_deleted = Some(boolean()?),
            ("versions", "max_size") => self.versions.max_size = Some(text.to_owned()),
            ("versions", "own_saves") => self.versions.own_saves = Some(text.to_owned()),
            ("web", "listen") => self.web.listen = Some(text.to_owned()),
            ("web", "tls") => self.web.tls = Some(boolean()?),
            ("web", "public_urls") => self.web.public_urls = Some(list()),
            ("web", "trusted_proxies") => self.web.trusted_proxies = Some(list()),
            ("web", "add_folders") => self.web.add_folders = Some(boolean()?),
            _ => return self.set_path(section, key, PathBuf::from(text)),
        }
        Ok(())
    }

    fn set_path(&mut self, section: &str, key: &str, path: PathBuf) -> Result<(), String> {
        match (section, key) {
            ("daemon", "state_dir") => self.daemon.state_dir = Some(path),
            ("folder", "path") => self.folder.path = Some(path),
            ("control", "socket") => self.control.socket = Some(path),
            ("web", "cert") => self.web.cert = Some(path),
            ("web", "key") => self.web.key = Some(path),
            _ => {
                let keys = KEYS
                    .iter()
                    .find(|(name, _)| *name == section)
                    .map(|(_, keys)| *keys);
                return Err(match keys {
                    None => unknown("section", section, KEYS.map(|(name, _)| name)),
                    Some(keys) if keys.contains(&key) => "expected UTF-8".to_owned(),
                    Some(keys) => unknown("key", key, keys.iter().copied()),
                });
            }
        }
        Ok(())
    }
}

/// Reads a table as the file has it behind a key.
fn table(text: &str) -> Result<BTreeMap<String, Vec<String>>, String> {
    let value = text.parse::<toml::Value>().and_then(toml::Value::try_into);
    value.map_err(|_| format!("expected {{ \"*.odt\" = [\"program\"] }}, found {text:?}"))
}

/// Reads a list as the file has it, or one with commas between its values.
fn list(text: &str) -> Vec<String> {
    let as_in_file = text.parse::<toml::Value>().and_then(toml::Value::try_into);
    as_in_file.unwrap_or_else(|_| {
        let values = text.split(',').map(str::trim);
        values
            .filter(|value| !value.is_empty())
            .map(str::to_owned)
            .collect()
    })
}

/// Returns the message for an unknown name, with a suggestion.
pub(super) fn unknown<'a>(what: &str, found: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let nearest = known.into_iter().map(|name| (distance(found, name), name)).min();
    match nearest {
        Some((distance, name)) if distance <= found.len().max(name.len()) / 2 => {
            format!("unknown {what} '{found}'; did you mean '{name}'?")
        }
        _ => format!("unknown {what} '{found}'"),
    }
}

/// Returns how many characters must be added, removed or changed to turn one name into the other (Levenshtein).
fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, ca) in a.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, cb) in b.iter().enumerate() {
            let changed = diagonal + usize::from(ca != *cb);
            diagonal = row[j + 1];
            row[j + 1] = changed.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distance_counts_edits() {
        assert_eq!(distance("", "abc"), 3);
        assert_eq!(distance("ignor", "ignore"), 1);
        assert_eq!(distance("kitten", "sitting"), 3);
    }

    #[test]
    fn only_similar_names_are_suggested() {
        assert_eq!(
            unknown("key", "lissten", ["listen", "mdns"]),
            "unknown key 'lissten'; did you mean 'listen'?"
        );
        assert_eq!(
            unknown("key", "bandwidth", ["listen", "mdns"]),
            "unknown key 'bandwidth'"
        );
    }
}
