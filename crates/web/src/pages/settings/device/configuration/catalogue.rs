//! The settings by topic: each configuration key, and what is set only on a page.

use p2p_sync_daemon_support::address::host_port;

use crate::pages::settings::device::service::{self, RESTART};
use crate::pages::settings::sync_settings;
use crate::paths::{DEVICE, IGNORE_RULES, LOCKING, MEMBERS, SETTINGS};
use crate::state::base_of;
use crate::ui::setting::Setting;

pub(super) struct Topic {
    pub(super) title: &'static str,
    pub(super) about: &'static str,
    pub(super) is_of_folder: bool,
    /// Its keys, or the sections of the configuration file. The first topic that has a key gets it.
    keys: &'static [&'static str],
}

const fn topic(
    title: &'static str,
    about: &'static str,
    is_of_folder: bool,
    keys: &'static [&'static str],
) -> Topic {
    Topic {
        title,
        about,
        is_of_folder,
        keys,
    }
}

pub(super) static TOPICS: [Topic; 10] = [
    topic(
        "This device",
        "Name, theme and diagnostics",
        false,
        &["daemon.name", "daemon.log"],
    ),
    topic(
        "Network",
        "Port and discovery",
        false,
        &["network.listen", "network.mdns", "network.map_port"],
    ),
    topic(
        "Bandwidth",
        "Speed limits and their schedules",
        false,
        &["limit."],
    ),
    topic("Remote access", "Signing in from other devices", false, &["web."]),
    topic(
        "Syncing",
        "Direction, ignore rules, merges and scans",
        true,
        &["folder."],
    ),
    topic(
        "Old versions",
        "How long they are kept, and in how much space",
        true,
        &["versions."],
    ),
    topic("Locks", "Automatic and required locks", true, &["lock."]),
    topic(
        "Connections",
        "Members, their addresses, and relays",
        true,
        &["network."],
    ),
    topic(
        "Notifications",
        "Warnings and hooks",
        true,
        &["notify.", "ledger."],
    ),
    topic(
        "Administration",
        "State, control socket and metrics",
        false,
        &[""],
    ),
];

/// The keys on the page of the device's settings, each with its label and the id of its field or section.
const OF_DEVICE: [(&str, &str, &str); 14] = [
    ("daemon.name", "Device name", "daemon.name"),
    ("daemon.log", "Diagnostic messages", "daemon.log"),
    ("network.listen", "Port", "network.port"),
    (
        "network.mdns",
        "Find devices on the local network",
        "section-network",
    ),
    (
        "network.map_port",
        "Ask the router to forward the port",
        "section-network",
    ),
    ("limit.download", "Download limit", "download"),
    ("limit.upload", "Upload limit", "upload"),
    (
        "limit.download_each",
        "Download limit for each device",
        "download_each",
    ),
    ("limit.upload_each", "Upload limit for each device", "upload_each"),
    (
        "limit.devices",
        "Limits for certain devices",
        "section-bandwidth-limits",
    ),
    (
        "limit.exempt_lan",
        "Do not limit devices on the local network",
        "section-bandwidth-limits",
    ),
    (
        "web.listen",
        "Address for remote access",
        "section-password-and-remote-access",
    ),
    ("web.public_urls", "Public addresses", "web.public_urls"),
    ("web.trusted_proxies", "Trusted proxies", "web.trusted_proxies"),
];

/// What other programs call the settings whose keys start like this.
const SYNONYMS: [(&str, &str); 9] = [
    ("limit.", "speed rate throttle slow fast wifi metered"),
    ("network.mdns", "discovery LAN wifi"),
    ("folder.mode", "one-way backup"),
    ("folder.scan_interval", "rescan watch poll"),
    ("folder.path", "move directory"),
    ("versions.own_saves", "versioning history offline undo"),
    (
        "versions.",
        "versioning history retention trash can recycle bin backup",
    ),
    ("network.map_port", "NAT traversal firewall"),
    ("daemon.log", "debug logging"),
];

/// What has no configuration key: its topic, label, further words to find it by, and page.
const PAGES: [(&str, &str, &str, &str); 13] = [
    (
        "This device",
        "Theme",
        "dark or light mode, colours, appearance",
        "/this-device#web.theme",
    ),
    (
        "This device",
        "Defaults for new folders",
        "",
        sync_settings::DEFAULTS,
    ),
    (
        "This device",
        "Start at login",
        "autostart, boot, startup",
        "/help/web-tasks.md#start-it-at-login-or-at-boot",
    ),
    ("This device", "Restart", "reboot, upgrade", RESTART),
    ("This device", "Stop", "quit, shut down", service::STOP),
    (
        "Remote access",
        "Password",
        "login, authentication",
        "/this-device#password",
    ),
    ("Syncing", "Label", "rename the folder", "/settings#folder.label"),
    (
        "Syncing",
        "Ignore rules",
        "exclude or skip files by pattern",
        IGNORE_RULES,
    ),
    (
        "Syncing",
        "Selective sync",
        "exclude or choose directories to save space",
        "/directories",
    ),
    (
        "Syncing",
        "Download order",
        "priority, pull first",
        "/help/network.md#download-order-and-pausing",
    ),
    (
        "Old versions",
        "Vault",
        "backup, bucket, S3, disk",
        "/settings#tab-vault",
    ),
    (
        "Locks",
        "Required locks, and the devices that grant locks",
        "policy",
        LOCKING,
    ),
    (
        "Connections",
        "Members and their roles",
        "share, invite, remove, read-only, owner, editor, viewer",
        MEMBERS,
    ),
];

/// Where a setting is changed.
pub(super) enum Place {
    Page(String),
    /// In the configuration file, with lines like these.
    File(String),
}

pub(super) struct Entry {
    pub(super) topic: &'static Topic,
    pub(super) label: String,
    pub(super) about: String,
    /// The configuration key and its value.
    pub(super) setting: Option<(&'static str, String)>,
    pub(super) place: Place,
}

impl Entry {
    pub(super) fn search_text(&self) -> String {
        let key = self.setting.as_ref().map_or("", |(key, _)| key);
        let words = key.replace('_', " ");
        let synonyms = SYNONYMS.iter().find(|(start, _)| key.starts_with(start));
        let synonyms = synonyms.map_or("", |(_, words)| words);
        [self.topic.title, &self.label, &self.about, key, &words, synonyms].join(" ")
    }
}

/// Returns the settings of the device and of a folder, those that a page can change first. `folder` is empty if there is none.
pub(super) fn entries(folder: &str, settings: &[Setting]) -> Vec<Entry> {
    let keys = settings.iter().filter_map(|setting| of_key(folder, setting));
    let pages = PAGES.iter().filter_map(|&(title, label, about, path)| {
        let topic = TOPICS.iter().find(|topic| topic.title == title)?;
        let base = if topic.is_of_folder {
            base_of(folder)
        } else {
            String::new()
        };
        (!topic.is_of_folder || !folder.is_empty()).then(|| Entry {
            topic,
            label: label.to_owned(),
            about: about.to_owned(),
            setting: None,
            place: Place::Page(base + path),
        })
    });
    let mut all: Vec<_> = keys.chain(pages).collect();
    all.sort_by_key(|entry| matches!(entry.place, Place::File(_)));
    all
}

fn of_key(folder: &str, setting: &Setting) -> Option<Entry> {
    let (key, field, description) = (setting.key, setting.field, &setting.description);
    let topic = TOPICS
        .iter()
        .find(|topic| topic.keys.iter().any(|start| key.starts_with(start)))?;
    let settings = (!folder.is_empty()).then(|| base_of(folder) + SETTINGS);
    let (label, url) = match (OF_DEVICE.iter().find(|(known, ..)| *known == key), &field) {
        (Some((_, label, id)), _) => (*label, Some(format!("{DEVICE}#{id}"))),
        (_, Some(field)) => (field.label, settings.map(|page| format!("{page}#{key}"))),
        _ if key == "folder.path" => ("Location", settings.map(|page| page + "#section-folder")),
        _ => (first_clause(description), None),
    };
    let label = label.to_owned();
    let (value, about) = match field {
        Some(field) => (
            field.words(&setting.value),
            format!("{description} {}", field.hint),
        ),
        None => (setting.value.clone(), description.clone()),
    };
    let value = match &*value {
        "true" => "On".to_owned(),
        "false" => "Off".to_owned(),
        "" | "{}" => "Not set".to_owned(),
        "none" if key.starts_with("limit.") => "Unlimited".to_owned(),
        _ if key == "network.listen" => {
            let short = |text: &str| text.parse().map_or_else(|_| text.to_owned(), |it| host_port(&it));
            value.split(' ').map(short).collect::<Vec<_>>().join(", ")
        }
        _ => value,
    };
    Some(Entry {
        topic,
        label,
        about,
        setting: Some((key, value)),
        place: url.map_or_else(|| Place::File(setting.example.clone()), Place::Page),
    })
}

fn first_clause(description: &str) -> &str {
    let ends = [". ", ": ", "; ", " ("].map(|end| description.find(end));
    let end = ends.into_iter().flatten().min().unwrap_or(description.len());
    description[..end].trim_end_matches('.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_without_a_field_is_named_by_the_first_clause_of_its_description() {
        let setting = Setting {
            key: "web.tls",
            value: "true".to_owned(),
            description: "Serve HTTPS. Turn it off only behind a proxy.".to_owned(),
            example: "[web]\ntls = true".to_owned(),
            field: None,
        };
        let entry = of_key("photos", &setting).unwrap();
        assert_eq!(entry.label, "Serve HTTPS");
        assert!(matches!(entry.place, Place::File(example) if example == setting.example));
    }

    #[test]
    fn every_page_has_a_topic_and_none_of_a_folder_is_listed_without_one() {
        assert_eq!(entries("photos", &[]).len(), PAGES.len());
        assert!(entries("", &[]).iter().all(|entry| !entry.topic.is_of_folder));
    }
}
