//! Pins what the web UI may change, and the texts that its stored overrides are compared with.

use super::Case;
use crate::config::table::ROWS;
use crate::config::{Scope, form_fields};

/// Each editable key with its default as 0.4.0 stores it, and another value.
const OF_FOLDER: [(&str, &str, &str); 23] = [
    ("folder.cache", "", "10GiB"),
    ("folder.delete_guard", "true", "false"),
    ("folder.label", "", "My photos"),
    ("folder.merge_texts", "true", "false"),
    ("folder.min_free", "", "2%"),
    ("folder.mode", "send-receive", "send-only"),
    ("folder.modes", "full", "exec"),
    ("folder.scan_interval", "10s", "2m"),
    ("folder.scrub_interval", "30d", "off"),
    ("ledger.author_quota", "4GiB", "1500B"),
    ("lock.automatic", "true", "false"),
    ("lock.documents", "true", "false"),
    ("lock.files", "", "{name}.lock for psd psb\n~{stem}-*.tmp for xyz"),
    ("network.lan_pairing", "true", "false"),
    ("network.peers", "", "192.0.2.7:22011\nnas.example.org:22012"),
    ("network.relay", "true", "false"),
    (
        "network.relays",
        "",
        "/ip4/192.0.2.7/tcp/1/p2p/QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N",
    ),
    ("notify.absent_after", "7d", "36h"),
    ("notify.desktop", "true", "false"),
    ("versions.keep", "30d", "90m"),
    ("versions.keep_deleted", "false", "true"),
    ("versions.max_size", "25%", "10GiB"),
    ("versions.own_saves", "2GiB", "512MiB"),
];

const OF_DEVICE: [(&str, &str, &str); 9] = [
    ("daemon.log", "info", "debug"),
    ("daemon.name", "atlas", "other"),
    ("network.map_port", "false", "true"),
    ("network.mdns", "true", "false"),
    ("network.port", "", "22012"),
    ("web.listen", "", "0.0.0.0:22080"),
    (
        "web.public_urls",
        "",
        "https://a.example.org, https://b.example.org",
    ),
    ("web.theme", "", "dark"),
    ("web.trusted_proxies", "", "10.0.0.0/8, 172.17.0.0/16"),
];

#[test]
fn the_editable_settings_keep_their_stored_spelling() {
    let mut settings = Case::new().resolve("").unwrap();
    for (scope, keys) in [(Scope::Folder, &OF_FOLDER[..]), (Scope::Device, &OF_DEVICE)] {
        let defaults = keys
            .iter()
            .map(|(key, default, _)| ((*key).to_owned(), (*default).to_owned()));
        assert_eq!(settings.editable(scope), defaults.collect());
        for (key, _, other) in keys {
            settings.edit(key, other).unwrap();
            assert_eq!(settings.editable(scope)[*key], *other);
        }
    }
}

#[test]
fn hooks_merge_programs_and_all_other_settings_are_out_of_reach() {
    let mut settings = Case::new().resolve("").unwrap();
    let is_pinned = |key: &&str| OF_FOLDER.iter().chain(&OF_DEVICE).any(|it| it.0 == *key);
    let others: Vec<&str> = ROWS
        .iter()
        .map(|row| row.key)
        .filter(|key| !is_pinned(key))
        .collect();
    for key in [
        "notify.command",
        "notify.arrived",
        "folder.merge_with",
        "network.trust_lan",
    ] {
        assert!(others.contains(&key), "{key}");
    }
    for key in others {
        assert!(
            settings
                .edit(key, "true")
                .unwrap_err()
                .contains("is not a setting"),
            "{key}"
        );
    }
}

#[test]
fn the_form_has_a_field_for_each_editable_setting_of_a_folder() {
    let mut keys: Vec<&str> = form_fields().iter().map(|field| field.key).collect();
    keys.sort_unstable();
    assert_eq!(keys, OF_FOLDER.map(|it| it.0));
    let defaults = Case::new().resolve("").unwrap().editable_defaults();
    keys.retain(|key| !defaults.contains_key(*key));
    assert_eq!(keys, ["folder.label", "folder.mode"]);
}
