//! Applies the configuration at startup and on reload.
//!
//! A reload is all or nothing. After an error nothing changes, and the log and `systemctl status` show the reason.
//! Otherwise all settings that can change in a running daemon take effect, and the keys that need a restart are listed.

use std::sync::Arc;

use tracing::{error, info, warn};

use crate::config::{self, CHANGEABLE, Cli, MaxSize, Settings};
use crate::daemon::{Changeable, Changer, Options};
use crate::device::Device;
use crate::ignore_rules::RuleSource;
use crate::installer::{Retention, SizeLimit};
use crate::logging::Log;
use crate::{error_chain, root_dir, service_manager};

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
    target: Target,
}

#[derive(Debug)]
enum Target {
    Daemon(Changer),
    Device(Arc<Device>),
}

/// Returns the part of the settings that a running folder can take, after checking its ignore patterns.
pub(crate) fn changeable(settings: &Settings) -> Result<Changeable, String> {
    let options = options(settings, false).map_err(|error| error_chain(&error))?;
    options.ignore.read().map_err(|error| error_chain(&error))?;
    Ok(options.changeable())
}

impl Settings {
    /// Returns these settings with the keys of `next` that need no restart, and its declared folders.
    pub(crate) fn reloaded(&self, next: &Self) -> Self {
        let next = next.clone();
        let mut now = Self {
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
            ..self.clone()
        };
        now.folders.declared = next.folders.declared;
        now
    }
}

impl Reloader {
    /// Takes what the daemon was started with.
    #[must_use]
    pub fn new(cli: Cli, settings: Settings, log: Log, changer: Changer) -> Self {
        Self::of(cli, settings, log, Target::Daemon(changer))
    }

    pub(crate) fn of_device(cli: Cli, settings: Settings, log: Log, device: Arc<Device>) -> Self {
        Self::of(cli, settings, log, Target::Device(device))
    }

    fn of(cli: Cli, settings: Settings, log: Log, target: Target) -> Self {
        Self {
            cli,
            started: settings.clone(),
            now: settings,
            log,
            target,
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
        match &self.target {
            Target::Device(device) => device.reload(&next).await?,
            Target::Daemon(changer) => {
                if !changer.change(changeable(&self.started.reloaded(&next))?).await {
                    return Err("sync has stopped; see the daemon's log".to_owned());
                }
            }
        }
        self.log.show(&next.log);
        let mut changed = next.differences(&self.now);
        changed.retain(|key| CHANGEABLE.contains(key));
        info!(changed = changed.join(" "), "The configuration was reloaded");
        self.now = next;
        Ok(())
    }

    fn needing_restart(&self) -> String {
        let mut keys = self.now.differences(&self.started);
        keys.retain(|key| !CHANGEABLE.contains(key));
        keys.join(", ")
    }
}
