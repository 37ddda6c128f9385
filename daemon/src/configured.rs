//! Applies the configuration at startup and on reload.
//!
//! A reload is all or nothing. After an error nothing changes, and the log and `systemctl status` show the reason.
//! Otherwise all settings that can change in a running daemon take effect, and the keys that need a restart are listed.

use tracing::{error, info, warn};

use crate::config::{self, Cli, MaxSize, Settings};
use crate::daemon::{Changeable, Changer, Options};
use crate::ignore_rules::RuleSource;
use crate::installer::{Retention, SizeLimit};
use crate::logging::Log;
use crate::{error_chain, root_dir, service_manager};

/// The keys that hold at once; all others need a restart.
pub(crate) const CHANGEABLE: [&str; 17] = [
    "daemon.log",
    "folder.default_ignores",
    "folder.ignore",
    "folder.min_free",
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
];

/// Returns how to set up the daemon for these settings.
///
/// # Errors
/// An address to listen on is none.
pub fn options(settings: &Settings, rebind: bool) -> Result<Options, libp2p::multiaddr::Error> {
    let parse = |addresses: &[String]| -> Result<Vec<libp2p::Multiaddr>, _> {
        addresses.iter().map(|address| address.parse()).collect()
    };
    let listen = parse(&settings.listen)?;
    let relays = parse(&settings.relays)?;
    Ok(Options {
        folder: settings.folder.clone(),
        state_dir: settings.state_dir.clone(),
        socket: Some(settings.socket.clone()),
        control_group: settings.group.clone(),
        control_read_only_group: settings.read_only_group.clone(),
        listen,
        fallback_port: settings.listen_is_default,
        peers: settings.peers.clone(),
        name: settings.name.clone(),
        join: settings.join.clone(),
        mdns: settings.mdns,
        lan_pairing: settings.lan_pairing,
        trust_lan: settings.trust_lan,
        relay: settings.relay,
        map_port: settings.map_port,
        relays,
        ignore: RuleSource::new(
            settings.default_ignores,
            settings.ignore.clone(),
            &settings.folder,
        ),
        retention: Retention {
            keep: settings.keep_versions,
            max_size: match settings.max_versions {
                MaxSize::Bytes(bytes) => SizeLimit::Bytes(bytes),
                MaxSize::Percent(percent) => SizeLimit::Percent(percent),
            },
        },
        min_free: settings.min_free,
        author_quota: settings.author_quota,
        rebind,
        delete_guard: settings.delete_guard,
        merge_texts: settings.merge_texts,
        merge_with: settings.merge_with.clone(),
        keep_deleted: settings.keep_deleted,
        scan_interval: settings.scan_interval,
        scrub_interval: settings.scrub_interval,
        automatic_locks: settings.automatic_locks,
        document_locks: settings.automatic_locks && settings.document_locks,
        speed_limits: settings.speed_limits.clone(),
        modes: match settings.modes {
            config::Modes::Full => root_dir::Modes::Full,
            config::Modes::Exec => root_dir::Modes::Exec,
        },
    })
}

/// Reads the configuration anew for a running daemon.
#[derive(Debug)]
pub struct Reloader {
    cli: Cli,
    /// What the daemon was started with: what needs a restart still holds.
    started: Settings,
    now: Settings,
    log: Log,
    changer: Changer,
    /// The result of the last reload.
    reloaded: Option<Changeable>,
}

impl Reloader {
    /// Takes what the daemon was started with.
    #[must_use]
    pub fn new(cli: Cli, settings: Settings, log: Log, changer: Changer) -> Self {
        Self {
            cli,
            started: settings.clone(),
            now: settings,
            log,
            changer,
            reloaded: None,
        }
    }

    /// Like [`Self::new`], before the daemon runs. Reloads fail until one is attached.
    #[must_use]
    pub fn detached(cli: Cli, settings: Settings, log: Log) -> Self {
        Self::new(cli, settings, log, Changer::new().0)
    }

    /// Directs reloads to a daemon that has just started.
    pub fn attach(&mut self, changer: Changer) {
        self.changer = changer;
    }

    /// Applies the reloads so far to the options of the next start.
    pub fn apply_to(&self, options: &mut Options) {
        if let Some(reloaded) = &self.reloaded {
            options.set_changeable(reloaded.clone());
        }
    }

    /// Reads and applies the configuration, and reports the outcome to the log and the service manager.
    pub async fn reload(&mut self) {
        service_manager::reloading();
        let remark = match self.read().await {
            Ok(()) => {
                let waiting = self.needing_restart();
                if !waiting.is_empty() {
                    warn!("Restart the daemon to apply these settings: {waiting}");
                }
                Some(format!("needs a restart for {waiting}")).filter(|_| !waiting.is_empty())
            }
            Err(why) => {
                error!("Cannot reload the configuration; keeping the previous settings: {why}");
                Some(format!("configuration not reloaded: {why}"))
            }
        };
        service_manager::remark(remark);
        service_manager::ready();
    }

    async fn read(&mut self) -> Result<(), String> {
        let next = Settings::resolve(&self.cli).map_err(|error| error_chain(&error))?;
        // A wrong value may come from the daemon's environment, which cannot change while it runs.
        let known = &self.started.passed_over;
        let wrong = next.passed_over.iter().filter(|wrong| !known.contains(wrong));
        let wrong: Vec<&str> = wrong.map(String::as_str).collect();
        if !wrong.is_empty() {
            return Err(wrong.join("\n"));
        }
        // The patterns are those of the folder that is kept now.
        let here = Settings {
            folder: self.started.folder.clone(),
            ..next.clone()
        };
        let options = options(&here, false).map_err(|error| error_chain(&error))?;
        options.ignore.read().map_err(|error| error_chain(&error))?;
        if !self.changer.change(options.changeable()).await {
            return Err("sync has stopped; see the daemon's log".to_owned());
        }
        self.log.show(&next.log);
        let mut changed = next.differences(&self.now);
        changed.retain(|key| CHANGEABLE.contains(key));
        info!(changed = changed.join(" "), "The configuration was reloaded");
        self.now = next;
        self.reloaded = Some(options.changeable());
        Ok(())
    }

    fn needing_restart(&self) -> String {
        let mut keys = self.now.differences(&self.started);
        keys.retain(|key| !CHANGEABLE.contains(key));
        keys.join(", ")
    }
}
