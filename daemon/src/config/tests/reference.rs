//! Generates the sample configuration and the reference from the table. To update them, run
//! `UPDATE_EXPECT=1 cargo test --workspace --lib is_current`.

use std::fmt::Write as _;

use expect_test::expect_file;

use super::Case;
use crate::config::row::{Row, Sample};

const SAMPLE_HEAD: &str = "\
# Configuration of the p2p-sync system service. Commented-out keys show the
# default, unless the description names a different one.

# To apply a change:
#   p2p_sync_daemon --config /etc/p2p-sync/config.toml --check-config
#   systemctl reload p2p-sync
# systemctl status p2p-sync then lists any keys that need a restart.

# Environment variables override this file: P2P_SYNC_NETWORK__MDNS=false.

version = 1
";

const INTRODUCTION: &str = "\
# Configuration reference

<!-- Generated from daemon/src/config/table.rs by daemon/src/config/tests/reference.rs. Do not edit. -->

Every key is optional. The value shown is the default, unless the description names a different one.
See [Configuration](configuration.md) for file locations, environment variables and reloading.
";

fn sections() -> Vec<Vec<&'static Row>> {
    let rows: Vec<&Row> = Row::in_file().collect();
    rows.chunk_by(|a, b| a.section() == b.section())
        .map(<[_]>::to_vec)
        .collect()
}

#[test]
fn the_sample_describes_every_key_and_shows_its_default() {
    let mut case = Case::new();
    let defaults = case.resolve("").unwrap();
    for row in Row::in_file() {
        assert!(!row.comment.is_empty(), "{} has no comment", row.key);
        if !row.description().contains("Default:") {
            case = case.file(format!(
                "version = 1\n[{}]\n{}\n",
                row.section(),
                row.sample_line()
            ));
            let changed = case.resolve("").unwrap().differences(&defaults);
            assert!(
                changed.is_empty(),
                "{changed:?}: show the default, or add \"Default: ...\""
            );
        }
    }
}

#[test]
fn each_option_overrides_its_key() {
    let case = Case::new();
    let defaults = case.resolve("").unwrap();
    for (key, flag) in Row::in_file().filter_map(|row| Some((row.key, row.flag?))) {
        let value = match flag.usage.split_once(' ') {
            None => "",
            Some((_, "ADDR")) => "192.0.2.7",
            Some((_, "MULTIADDR")) => {
                "/ip4/192.0.2.7/tcp/1/p2p/QmYyQSo1c1Ym7orWxLYvCrM2EmxFTANf8wXmmE7DWjhx5N"
            }
            Some(_) => "other",
        };
        let changed = case
            .resolve(&format!("{} {value}", flag.name()))
            .unwrap()
            .differences(&defaults);
        assert!(changed.contains(&key), "{} changes {changed:?}", flag.usage);
    }
}

#[test]
fn the_sample_configuration_is_current() {
    let mut text = SAMPLE_HEAD.to_owned();
    for rows in sections() {
        writeln!(text, "\n[{}]", rows[0].section()).unwrap();
        for row in rows {
            text.extend(row.comment.iter().map(|line| format!("#{line}\n")));
            let mark = if matches!(row.sample, Sample::Packaged(_)) {
                ""
            } else {
                "#"
            };
            writeln!(text, "{mark}{}", row.sample_line()).unwrap();
        }
    }
    expect_file!["../../../../packaging/config.toml"].assert_eq(&text);
}

#[test]
fn the_configuration_reference_is_current() {
    let mut page = INTRODUCTION.to_owned();
    for rows in sections() {
        writeln!(page, "\n## `[{}]`\n", rows[0].section()).unwrap();
        page.push_str("| Key | Description | Applies on |\n|---|---|---|\n");
        for row in rows {
            let mut text = row.description().replace('*', "\\*");
            text.extend(row.flag.map(|flag| format!(" Option: `{}`.", flag.name())));
            let applies = if row.reloads { "reload" } else { "restart" };
            writeln!(page, "| `{}` | {text} | {applies} |", row.sample_line()).unwrap();
        }
    }
    expect_file!["../../../../docs/configuration-reference.md"].assert_eq(&page);
}
