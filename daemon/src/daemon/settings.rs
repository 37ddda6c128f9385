//! Converts the configuration to the options of one folder.

use p2p_sync_folder::ignore_rules::RuleSource;
use p2p_sync_folder::{error_chain, root_dir};

use super::{Changeable, Options};
use crate::config::{self, Settings};

/// Returns the options of the folder with these settings.
///
/// # Errors
/// A listen or relay address is invalid.
pub(crate) fn options(settings: &Settings, rebind: bool) -> Result<Options, libp2p::multiaddr::Error> {
    let parse = |addresses: &[String]| -> Result<Vec<libp2p::Multiaddr>, _> {
        addresses.iter().map(|address| address.parse()).collect()
    };
    let listen = parse(&settings.listen)?;
    let relays = parse(&settings.relays)?;
    Ok(Options {
        folder: settings.folder.clone(),
        state_dir: settings.state_dir.clone(),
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
        )
        .with_backup(settings.state_dir.join("ignore"))
        .with_configuration(settings.file.clone().unwrap_or_default())
        .with_withholding(!settings.folders.publishes_kept_back),
        retention: settings.retention(),
        ambiguous: settings.ambiguous.values().cloned().collect(),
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
        mode: settings.folders.mode,
        recovery_key: None,
        scrub_interval: settings.scrub_interval,
        own_saves: settings.own_saves(),
        conventions: settings.folders.conventions(),
        absent_after: settings.absent_after,
        modes: match settings.modes {
            config::Modes::Full => root_dir::Modes::Full,
            config::Modes::Exec => root_dir::Modes::Exec,
        },
    })
}

/// Returns the part of the settings that a running folder can take, after checking its ignore patterns.
pub(crate) fn changeable(settings: &Settings) -> Result<Changeable, String> {
    let options = options(settings, false).map_err(|error| error_chain(&error))?;
    options.ignore.read().map_err(|error| error_chain(&error))?;
    Ok(options.changeable())
}
