//! Prints the effective configuration, as a summary (`--check-config`) or as a file (`--print-config`).

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use p2p_sync_folder::free_space::Reserve;
use toml::Value;

use super::retention::{self, MaxSize};
use super::{Settings, Web, monitoring};
use crate::config::paths::SocketPlace;
use p2p_sync_daemon_transfer::bandwidth::Rule;

/// Bytes of a line of [`Settings::summary`] before the value.
const KEY_WIDTH: usize = 24;

/// A key with its value.
struct Entry {
    /// `section.key`.
    key: &'static str,
    value: Value,
    /// A default that would have another meaning if it were set: a fixed path, or a port that must be free.
    is_open: bool,
}

impl Settings {
    /// Returns the settings as text, for `--check-config`.
    #[must_use]
    pub(crate) fn summary(&self) -> String {
        let file = self.file.as_ref().map(|file| file.display().to_string());
        let file = file.unwrap_or_else(|| "none".to_owned());
        let entries = self.entries();
        let lines = entries.iter().map(|entry| (entry.key, plain_text(&entry.value)));
        let mut text = String::new();
        for (key, value) in std::iter::once(("file", file)).chain(lines) {
            text += format!("{key:<KEY_WIDTH$}{value}").trim_end();
            text.push('\n');
        }
        for (name, folder) in &self.folders.declared {
            let key = format!("folders.{name} ");
            let _ = writeln!(
                text,
                "{key:<KEY_WIDTH$}{} ({})",
                folder.folder.display(),
                folder.folders.mode
            );
        }
        text + "OK\n"
    }

    /// Returns a configuration file with every key. It means what is in force now, wherever that came from. A value behind
    /// a `#` is the default's, which is not the same as to demand it.
    #[must_use]
    pub(crate) fn to_file(&self) -> String {
        let mut text = String::from("version = 1\n");
        let mut last = "";
        for Entry { key, value, is_open } in self.entries() {
            let (section, key) = key.split_once('.').unwrap_or(("", key));
            if section != last {
                let _ = write!(text, "\n[{section}]\n");
                last = section;
            }
            let mark = if is_open { "#" } else { "" };
            let _ = writeln!(text, "{mark}{key} = {value}");
        }
        for (name, folder) in &self.folders.declared {
            let _ = write!(text, "\n[folders.{name:?}]\n");
            for Entry { key, value, is_open } in folder.entries() {
                let own = key
                    .strip_prefix("folder.")
                    .or((key == "daemon.state_dir").then_some("state_dir"));
                if let Some(key) = own.filter(|_| !is_open) {
                    let _ = writeln!(text, "{key} = {value}");
                }
            }
        }
        text
    }

    /// Returns every key with its value, in the web UI's units.
    pub(crate) fn listing(&self) -> Vec<(&'static str, String)> {
        let mut editable = self.editable();
        let mut text = |entry: &Entry| editable.remove(entry.key).filter(|text| !text.is_empty());
        let entries = self.entries().into_iter();
        entries
            .map(|it| (it.key, text(&it).unwrap_or_else(|| plain_text(&it.value))))
            .collect()
    }

    /// Returns the keys whose values are not those of `before`.
    pub(crate) fn differences(&self, before: &Self) -> Vec<&'static str> {
        let (now, before) = (self.entries(), before.entries());
        let pairs = now.iter().zip(&before);
        let changed = pairs.filter(|(now, before)| now.value != before.value);
        changed.map(|(now, _)| now.key).collect()
    }

    fn entries(&self) -> Vec<Entry> {
        let socket = match &self.socket {
            SocketPlace::Named(path) => path.clone(),
            SocketPlace::Own { dir, name } => dir.join(name),
        };
        let own_socket = matches!(self.socket, SocketPlace::Own { .. });
        let group = |group: &Option<String>| text(group.as_deref().unwrap_or_default());
        let max_versions = match self.max_versions {
            MaxSize::Bytes(bytes) => format!("{bytes}B"),
            MaxSize::Percent(percent) => format!("{percent}%"),
        };
        let set = |key, value| entry(key, value, false);
        let primary_path = |key, place| {
            let entry = path(key, place);
            let is_unused = !self.folders.has_primary && !self.folders.declared.is_empty();
            Entry {
                is_open: entry.is_open || is_unused,
                ..entry
            }
        };
        let limits = &self.speed_limits;
        let rule = |rule: &Option<Rule>| text(&rule.clone().unwrap_or_default().to_string());
        let mut entries = vec![
            set("daemon.name", text(&self.name)),
            primary_path("daemon.state_dir", &self.state_dir),
            set("daemon.log", text(&self.log)),
            primary_path("folder.path", &self.folder),
            set("folder.mode", text(self.folders.mode.as_str())),
            set("folder.modes", text(self.modes.as_str())),
            set("folder.default_ignores", self.default_ignores.into()),
            set("folder.ignore", list(&self.ignore)),
            set("folder.withhold", (!self.folders.publishes_kept_back).into()),
            entry(
                "folder.min_free",
                text(&self.min_free.to_string()),
                self.min_free == Reserve::Default,
            ),
            set("folder.delete_guard", self.delete_guard.into()),
            set("folder.merge_texts", self.merge_texts.into()),
            set("folder.merge_with", lists(&self.merge_with)),
            set(
                "folder.scan_interval",
                text(&format!("{}s", self.scan_interval.as_secs())),
            ),
            set(
                "folder.scrub_interval",
                text(&super::scrub::show(self.scrub_interval)),
            ),
            set("lock.automatic", self.automatic_locks.into()),
            set("lock.documents", self.document_locks.into()),
            set("lock.files", list(&self.folders.lock_files)),
            Entry {
                is_open: own_socket,
                ..path("control.socket", &socket)
            },
            set("control.group", group(&self.group)),
            set("control.read_only_group", group(&self.read_only_group)),
            entry("network.listen", list(&self.listen), self.listen_is_default),
            set("network.mdns", self.mdns.into()),
            set("network.peers", list(&self.peers)),
            set("network.lan_pairing", self.lan_pairing.into()),
            set("network.trust_lan", self.trust_lan.into()),
            set("network.relay", self.relay.into()),
            set("network.map_port", self.map_port.into()),
            set("network.relays", list(&self.relays)),
            set("limit.upload", rule(&limits.all.upload)),
            set("limit.download", rule(&limits.all.download)),
            set("limit.upload_each", rule(&limits.each.upload)),
            set("limit.download_each", rule(&limits.each.download)),
            set("limit.devices", list(&limits.device_lines())),
            set("limit.exempt_lan", limits.exempt_lan.unwrap_or(false).into()),
            set("versions.keep", text(&retention::time(self.keep_versions))),
            set("versions.keep_deleted", self.keep_deleted.into()),
            set("versions.max_size", text(&max_versions)),
            set(
                "versions.own_saves",
                text(&format!("{}B", self.folders.own_saves)),
            ),
            set("ledger.author_quota", text(&format!("{}B", self.author_quota))),
            set("notify.command", list(&self.notify_command)),
            set("notify.arrived", list(&self.arrived_command)),
            set("notify.desktop", self.folders.notifies_desktop.into()),
            set(
                "notify.absent_after",
                text(&monitoring::duration_text(self.absent_after)),
            ),
            set(
                "metrics.listen",
                text(
                    &self
                        .metrics_listen
                        .map(|address| address.to_string())
                        .unwrap_or_default(),
                ),
            ),
        ];
        entries.extend(web_entries(&self.web));
        entries
    }
}

fn web_entries(web: &Web) -> [Entry; 7] {
    fn texts<T: ToString>(values: &[T]) -> Value {
        list(&values.iter().map(T::to_string).collect::<Vec<_>>())
    }
    let listen = web.listen.map(|address| address.to_string()).unwrap_or_default();
    [
        entry("web.listen", text(&listen), false),
        entry("web.tls", web.uses_tls().into(), web.tls.is_none()),
        path("web.cert", &web.cert.clone().unwrap_or_default()),
        path("web.key", &web.key.clone().unwrap_or_default()),
        entry("web.public_urls", texts(&web.public_urls), false),
        entry("web.trusted_proxies", texts(&web.trusted_proxies), false),
        entry("web.add_folders", web.add_folders.into(), false),
    ]
}

fn entry(key: &'static str, value: Value, is_open: bool) -> Entry {
    Entry { key, value, is_open }
}

/// A path that is no text has no place in a file.
fn path(key: &'static str, path: &Path) -> Entry {
    entry(key, text(&path.display().to_string()), path.to_str().is_none())
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

fn list(list: &[String]) -> Value {
    Value::Array(list.iter().map(|element| text(element)).collect())
}

fn lists(lists: &BTreeMap<String, Vec<String>>) -> Value {
    let entries = lists.iter().map(|(key, values)| (key.clone(), list(values)));
    Value::Table(entries.collect())
}

fn plain_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(list) => list.iter().map(plain_text).collect::<Vec<_>>().join(" "),
        other => other.to_string(),
    }
}
