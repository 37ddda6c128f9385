//! Generates the reference pages and checks them against the code. To update them, run
//! `UPDATE_EXPECT=1 cargo test -p p2p_sync_daemon --lib reference`.

use std::fmt::Write as _;

use expect_test::expect_file;

use super::Case;
use crate::config::CHANGEABLE;

const INTRODUCTION: &str = "\
# Configuration reference

<!-- Generated from packaging/config.toml by daemon/src/config/tests/reference.rs. Do not edit. -->

Every key is optional. The value shown is the default, unless the description names a different one.
See [Configuration](configuration.md) for file locations, environment variables and reloading.
";

/// Keys that a command-line option overrides, each with an example of the option.
const OPTIONS: [(&str, &str); 12] = [
    ("daemon.name", "--name other"),
    ("daemon.state_dir", "--state-dir other"),
    ("folder.path", "--sync-dir other"),
    ("control.socket", "--socket /other.sock"),
    ("network.listen", "--listen /ip4/127.0.0.1/tcp/1"),
    ("network.mdns", "--no-mdns"),
    ("network.peers", "--peer 192.0.2.7"),
    ("network.lan_pairing", "--no-lan-pairing"),
    ("network.trust_lan", "--trust-lan"),
    ("network.relay", "--no-relay"),
    ("network.map_port", "--map-port"),
    (
        "network.relays",
        "--relay /ip4/192.0.2.7/tcp/1/p2p/QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N",
    ),
];

/// A key in the sample configuration.
struct Key {
    section: &'static str,
    /// `section.key`.
    name: String,
    /// `key = value`.
    line: &'static str,
    description: String,
}

fn keys() -> Vec<Key> {
    let (mut keys, mut section, mut comment) = (Vec::new(), "", Vec::new());
    let sample = include_str!("../../../../packaging/config.toml");
    for line in sample.lines().skip_while(|line| !line.starts_with('[')) {
        let line = line.trim_start_matches('#');
        if let Some(text) = line.strip_prefix(' ') {
            comment.push(text);
        } else if let Some((key, _)) = line.split_once(" = ") {
            let name = format!("{section}.{key}");
            let description = std::mem::take(&mut comment).join(" ");
            keys.push(Key {
                section,
                name,
                line,
                description,
            });
        } else if line.starts_with('[') {
            section = line.trim_matches(['[', ']']);
        }
    }
    keys
}

#[test]
fn the_sample_describes_every_key_and_shows_its_default() {
    let mut case = Case::new();
    let defaults = case.resolve("").unwrap();
    for key in keys() {
        assert!(!key.description.is_empty(), "{} has no comment", key.name);
        if !key.description.contains("Default:") {
            case = case.file(format!("version = 1\n[{}]\n{}\n", key.section, key.line));
            let changed = case.resolve("").unwrap().differences(&defaults);
            assert!(
                changed.is_empty(),
                "{changed:?}: show the default, or add \"Default: ...\""
            );
        }
    }
}

#[test]
fn the_listed_options_override_their_keys() {
    let case = Case::new();
    let defaults = case.resolve("").unwrap();
    for (key, option) in OPTIONS {
        let changed = case.resolve(option).unwrap().differences(&defaults);
        assert!(changed.contains(&key), "{option} changes {changed:?}");
    }
}

#[test]
fn the_configuration_reference_is_current() {
    let mut page = INTRODUCTION.to_owned();
    for keys in keys().chunk_by(|a, b| a.section == b.section) {
        writeln!(page, "\n## `[{}]`\n", keys[0].section).unwrap();
        page.push_str("| Key | Description | Applies on |\n|---|---|---|\n");
        for key in keys {
            let mut text = key.description.replace('*', "\\*");
            if let Some((_, option)) = OPTIONS.iter().find(|(name, _)| *name == key.name) {
                write!(text, " Option: `{}`.", option.split(' ').next().unwrap()).unwrap();
            }
            let reloads = CHANGEABLE.contains(&key.name.as_str());
            let applies = if reloads { "reload" } else { "restart" };
            writeln!(page, "| `{}` | {text} | {applies} |", key.line).unwrap();
        }
    }
    expect_file!["../../../../docs/configuration-reference.md"].assert_eq(&page);
}
