//! Converts the configuration to the options of one folder.

use p2p_sync_folder::error_chain;
use p2p_sync_folder::ignore_rules::RuleSource;

use super::{Changeable, Options};
use crate::config::Settings;

/// Returns the options of the folder with these settings.
pub(crate) fn options(settings: &Settings, rebind: bool) -> Options {
    Options {
        folder: settings.folder.clone(),
        state_dir: settings.state_dir.clone(),
        listen: settings.listen.addresses.clone(),
        fallback_port: settings.listen.is_default,
        peers: settings.peers.clone(),
        name: settings.name.clone(),
        join: settings.join.clone(),
        mdns: settings.mdns,
        lan_pairing: settings.lan_pairing,
        trust_lan: settings.trust_lan,
        relay: settings.relay,
        map_port: settings.map_port,
        relays: settings.relays.clone(),
        ignore: RuleSource::new(
            settings.default_ignores,
            settings.ignore.clone(),
            &settings.folder,
        )
        .with_backup(settings.state_dir.join("ignore"))
        .with_configuration(settings.file.clone().unwrap_or_default())
        .with_withholding(settings.withhold),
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
        mode: settings.mode,
        recovery_key: None,
        scrub_interval: settings.scrub_interval,
        own_saves: settings.own_saves(),
        conventions: settings.conventions(),
        absent_after: settings.absent_after,
        modes: settings.modes,
    }
}

/// Returns the part of the settings that a running folder can take, after checking its ignore patterns.
pub(crate) fn changeable(settings: &Settings) -> Result<Changeable, String> {
    let options = options(settings, false);
    options.ignore.read().map_err(|error| error_chain(&error))?;
    Ok(options.changeable())
}
