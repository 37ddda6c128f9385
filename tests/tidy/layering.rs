//! Checks the dependency rules between crates and between modules.

mod imports;

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use self::imports::{Edge, edges, imported, modules, relative_exits};
use crate::source::{self, none};

/// The crates of the project and which of them each may depend on.
const CRATE_ARROWS: [(&str, &[&str]); 22] = [
    ("p2p_sync_core", &["p2p_sync_texts"]),
    (
        "p2p_sync_folder",
        &["p2p_sync_core", "p2p_sync_platform", "p2p_sync_units"],
    ),
    ("p2p_sync_vault", &["p2p_sync_core", "p2p_sync_platform"]),
    ("p2p_sync_platform", &[]),
    ("p2p_sync_manual", &[]),
    ("p2p_sync_texts", &[]),
    ("p2p_sync_units", &[]),
    ("p2p_sync_proto", &[]),
    ("p2p_sync_mount", &["p2p_sync_platform", "p2p_sync_proto"]),
    ("p2p_sync_samba", &["p2p_sync_platform", "p2p_sync_proto"]),
    ("p2p_sync_item_messages", &["p2p_sync_core", "p2p_sync_proto"]),
    (
        "p2p_sync_daemon_support",
        &["p2p_sync_folder", "p2p_sync_platform", "p2p_sync_proto"],
    ),
    (
        "p2p_sync_daemon_network",
        &[
            "p2p_sync_core",
            "p2p_sync_daemon_support",
            "p2p_sync_folder",
            "p2p_sync_platform",
            "p2p_sync_proto",
        ],
    ),
    (
        "p2p_sync_daemon_store",
        &[
            "p2p_sync_core",
            "p2p_sync_daemon_support",
            "p2p_sync_folder",
            "p2p_sync_platform",
        ],
    ),
    (
        "p2p_sync_daemon_transfer",
        &["p2p_sync_core", "p2p_sync_folder", "p2p_sync_platform"],
    ),
    (
        "p2p_sync_daemon_api",
        &[
            "p2p_sync_core",
            "p2p_sync_folder",
            "p2p_sync_platform",
            "p2p_sync_proto",
        ],
    ),
    (
        "p2p_sync_daemon_web",
        &[
            "p2p_sync_core",
            "p2p_sync_daemon_api",
            "p2p_sync_daemon_support",
            "p2p_sync_folder",
            "p2p_sync_platform",
            "p2p_sync_proto",
            "p2p_sync_texts",
        ],
    ),
    (
        "p2p_sync_daemon",
        &[
            "p2p_sync_core",
            "p2p_sync_daemon_api",
            "p2p_sync_daemon_network",
            "p2p_sync_daemon_store",
            "p2p_sync_daemon_support",
            "p2p_sync_daemon_transfer",
            "p2p_sync_daemon_web",
            "p2p_sync_folder",
            "p2p_sync_item_messages",
            "p2p_sync_manual",
            "p2p_sync_platform",
            "p2p_sync_proto",
            "p2p_sync_texts",
            "p2p_sync_units",
            "p2p_sync_vault",
        ],
    ),
    (
        "syncctl",
        &[
            "p2p_sync_core",
            "p2p_sync_item_messages",
            "p2p_sync_manual",
            "p2p_sync_mount",
            "p2p_sync_platform",
            "p2p_sync_proto",
            "p2p_sync_samba",
            "p2p_sync_texts",
            "p2p_sync_units",
        ],
    ),
    ("p2p_sync_sim", &["p2p_sync_core", "p2p_sync_folder"]),
    ("p2p_sync_tidy", &[]),
    (
        "p2p_sync_tests",
        &[
            "p2p_sync_core",
            "p2p_sync_daemon_network",
            "p2p_sync_daemon_store",
            "p2p_sync_daemon_support",
            "p2p_sync_daemon_transfer",
            "p2p_sync_folder",
            "p2p_sync_item_messages",
            "p2p_sync_manual",
            "p2p_sync_platform",
            "p2p_sync_proto",
            "p2p_sync_sim",
            "p2p_sync_texts",
            "syncctl",
        ],
    ),
];

/// What the core may depend on: hashing, signing, encoding, merging texts, errors. Nothing that does IO or knows a runtime.
const CORE_MAY_USE: [&str; 12] = [
    "blake3",
    "bs58",
    "data-encoding",
    "ed25519-dalek",
    "hmac",
    "jiff",
    "minicbor",
    "miniz_oxide",
    "p2p_sync_texts",
    "proptest",
    "sha2",
    "thiserror",
];

/// What the core must not name: files, sockets, clocks, threads, the environment, runtimes.
const CORE_MUST_NOT_NAME: [&str; 19] = [
    "std::fs",
    "std::net",
    "std::env",
    "std::process",
    "std::thread",
    "std::io",
    "std::os",
    "SystemTime",
    "Instant::now",
    "std::time::Instant",
    "Timestamp::now",
    "Zoned::now",
    "TimeZone::system",
    "HashMap",
    "HashSet",
    "tokio",
    "libp2p",
    "rusqlite",
    "rand::",
];

/// Modules of the core, each using only those before it.
const CORE_ORDER: [&str; 18] = [
    "ids",
    "rel_path",
    "time",
    "encoding",
    "merkle",
    "content",
    "delta",
    "tree",
    "file_set",
    "access",
    "signature",
    "lock",
    "ledger",
    "fold",
    "ticket",
    "ignore",
    "golden",
    "engine",
];

/// Modules in rows, from the bottom up. A module uses only those in earlier rows.
type Layers = &'static [&'static [&'static str]];

/// The crates with the daemon's services.
const DAEMON_CRATES: [&str; 4] = ["network", "store", "support", "transfer"];

/// The daemon's top-level modules.
const DAEMON_LAYERS: Layers = &[
    &["journal", "lock", "network", "watcher"],
    &["config"],
    &["sync"],
    &["control"],
    &["daemon"],
    &["device"],
    &["node"],
    &["program"],
    &["lib", "main"],
];

/// The modules of the daemon's `sync`.
const SYNC_LAYERS: Layers = &[
    &["progress", "health", "adapters", "samba", "missing"],
    &["api"],
    &["handle"],
    &["history", "ledger", "documents", "hooks", "vault"],
    &["tasks"],
    &["event_loop"],
];

/// The top-level modules of the web UI.
const WEB_LAYERS: Layers = &[
    &["paths", "time"],
    &["http"],
    &["ui"],
    &["state"],
    &["auth"],
    &["sections"],
    &["pages"],
    &["routes"],
    &["server"],
    &["lib"],
];

/// The top-level modules of `syncctl`.
const CLI_LAYERS: Layers = &[
    &["text"],
    &["args", "exit"],
    &["ui"],
    &["client", "view"],
    &["workflows"],
    &["commands"],
    &["main", "tests"],
];

/// The daemon's modules that may name gRPC types.
const GRPC_USERS: [&str; 2] = ["daemon/src/control", "daemon/src/device"];

/// The services of the `folder` crate: no other module of it may import them.
const FOLDER_SERVICES: [&str; 3] = ["installer", "journal", "scanner"];

/// The one exception: an install writes its intent and its completion to the journal.
const SERVICE_MAY_USE: (&str, &str) = ("installer", "journal");

#[test]
fn crates_depend_only_along_the_arrows() -> Result<()> {
    let metadata = metadata()?;
    let packages = metadata["packages"]
        .as_array()
        .context("cargo metadata lists packages")?;
    let names: BTreeSet<&str> = packages
        .iter()
        .filter_map(|package| package["name"].as_str())
        .collect();
    let expected: BTreeSet<&str> = CRATE_ARROWS.iter().map(|(name, _)| *name).collect();
    ensure!(names == expected, "The crates are {names:?} and not {expected:?}");
    let mut findings = Vec::new();
    for (name, allowed) in CRATE_ARROWS {
        for dependency in dependencies(packages, name) {
            if expected.contains(dependency) && !allowed.contains(&dependency) {
                findings.push(format!("{name} -> {dependency}"));
            }
        }
    }
    none("The arrows are those of ARCHITECTURE.md", &findings)
}

/// Where the CLI uses the core: a proof must be checked without any daemon.
const CLI_MAY_USE_CORE: &str = "cli/src/commands/ledger/check_proof.rs";

#[test]
fn the_cli_uses_the_core_to_check_proofs_only() -> Result<()> {
    let mut findings = Vec::new();
    for path in source::rust_files("cli/src")? {
        let text = source::read(&path)?;
        let uses = text.contains("p2p_sync_core") || text.contains("p2p_sync_item_messages");
        if uses != (path.as_os_str() == CLI_MAY_USE_CORE) {
            findings.push(path.display().to_string());
        }
    }
    none("Everything else goes through proto", &findings)
}

#[test]
fn core_depends_only_on_its_list() -> Result<()> {
    let metadata = metadata()?;
    let packages = metadata["packages"]
        .as_array()
        .context("cargo metadata lists packages")?;
    let used = dependencies(packages, "p2p_sync_core");
    let findings: Vec<String> = used
        .difference(&CORE_MAY_USE.into())
        .map(|name| (*name).to_owned())
        .collect();
    none("Not on the core's list of dependencies", &findings)
}

#[test]
fn core_names_no_file_socket_clock_or_runtime() -> Result<()> {
    let mut findings = Vec::new();
    // An example is a command-line tool that uses the core, and no part of it.
    let mut files = source::rust_files("crates/core")?;
    files.retain(|path| !path.starts_with("crates/core/examples"));
    for path in files {
        let text = source::read(&path)?;
        for (number, line) in source::without_tests(&text) {
            let code = source::code(line);
            let named = CORE_MUST_NOT_NAME.iter().filter(|banned| code.contains(**banned));
            findings.extend(named.map(|banned| format!("{}:{number}: {banned}", path.display())));
        }
    }
    none(
        "The core does no IO, reads no clock and iterates in a fixed order",
        &findings,
    )
}

#[test]
fn core_modules_use_only_those_before_them() -> Result<()> {
    let rank = |name: &str| CORE_ORDER.iter().position(|module| *module == name);
    let mut findings = Vec::new();
    for edge in edges("crates/core/src", "crate::")? {
        let (Some(from), Some(to)) = (rank(&edge.from), rank(&edge.to)) else {
            continue;
        };
        if to > from {
            findings.push(format!("{}: {} uses {}", edge.place, edge.from, edge.to));
        }
    }
    none(
        "A module of the core uses only those before it in CORE_ORDER",
        &findings,
    )
}

#[test]
fn core_order_names_all_modules() -> Result<()> {
    let known: BTreeSet<&str> = CORE_ORDER.into();
    let unknown: Vec<String> = modules("crates/core/src")?
        .into_iter()
        .filter(|name| name != "lib" && !known.contains(name.as_str()))
        .collect();
    none("Modules that CORE_ORDER does not name", &unknown)
}

#[test]
fn daemon_modules_use_only_lower_layers() -> Result<()> {
    let findings = layer_violations("daemon/src", "crate::", DAEMON_LAYERS)?;
    none("Violations of DAEMON_LAYERS", &findings)
}

#[test]
fn sync_modules_use_only_lower_layers() -> Result<()> {
    let mut findings = layer_violations("daemon/src/sync", "crate::sync::", SYNC_LAYERS)?;
    // The one exception: a request is a closure over the event loop, so its queue names that type.
    findings.retain(|it| !it.ends_with(" handle uses event_loop"));
    none("Violations of SYNC_LAYERS", &findings)
}

#[test]
fn web_modules_use_only_lower_layers() -> Result<()> {
    let mut findings = layer_violations("crates/web/src", "crate::", WEB_LAYERS)?;
    findings.retain(|it| !it.ends_with(" uses fuzz_replay"));
    findings.extend(relative_exits("crates/web/src")?);
    none("Violations of WEB_LAYERS", &findings)
}

#[test]
fn no_page_imports_another() -> Result<()> {
    let findings = sibling_imports("crates/web/src/pages", "crate::pages::")?;
    none("Move what pages share to `sections` or `state`", &findings)
}

#[test]
fn cli_modules_use_only_lower_layers() -> Result<()> {
    let mut findings = layer_violations("cli/src", "crate::", CLI_LAYERS)?;
    findings.extend(relative_exits("cli/src")?);
    // Unit tests share the fake daemon's samples, and `tests` runs the whole program.
    findings.retain(|it| !it.ends_with(" uses tests") && !it.starts_with("cli/src/tests"));
    none("Violations of CLI_LAYERS", &findings)
}

#[test]
fn no_command_imports_another() -> Result<()> {
    let findings = sibling_imports("cli/src/commands", "crate::commands::")?;
    none(
        "Move what commands share to `workflows`, `client` or `view`",
        &findings,
    )
}

/// Returns the imports between the modules in `src`.
fn sibling_imports(src: &str, prefix: &str) -> Result<Vec<String>> {
    let mut findings = relative_exits(src)?;
    let foreign = edges(src, prefix)?.into_iter().filter(|it| it.from != it.to);
    findings.extend(foreign.map(|Edge { from, to, place }| format!("{place}: {from} uses {to}")));
    Ok(findings)
}

#[test]
fn only_control_and_device_name_grpc_types() -> Result<()> {
    let mut findings = Vec::new();
    let mut files = source::rust_files("daemon/src")?;
    for name in DAEMON_CRATES {
        files.extend(source::rust_files(&format!("crates/{name}"))?);
    }
    for path in files {
        let module = path.with_extension("");
        if GRPC_USERS.iter().any(|user| module.starts_with(user)) {
            continue;
        }
        let text = source::read(&path)?;
        let uses_messages = imported(&text, "p2p_sync_proto::")
            .iter()
            .any(|(_, name)| name == "v1");
        if uses_messages || !imported(&text, "tonic::").is_empty() {
            findings.push(path.display().to_string());
        }
    }
    none(
        "Use the types of sync::api, and convert them in control",
        &findings,
    )
}

#[test]
fn folder_services_are_independent() -> Result<()> {
    let mut findings = Vec::new();
    for Edge { from, to, place } in edges("crates/folder/src", "crate::")? {
        let is_allowed = from == to || (from.as_str(), to.as_str()) == SERVICE_MAY_USE;
        if FOLDER_SERVICES.contains(&to.as_str()) && !is_allowed {
            findings.push(format!("{place}: {from} uses {to}"));
        }
    }
    none("Only the daemon connects the folder's services", &findings)
}

/// Returns the differences between `layers` and the modules in `src`, and the imports that do not point to a lower layer.
fn layer_violations(src: &str, prefix: &str, layers: Layers) -> Result<Vec<String>> {
    let listed: BTreeSet<String> = layers.concat().into_iter().map(str::to_owned).collect();
    let mut findings: Vec<String> = listed
        .symmetric_difference(&modules(src)?)
        .map(|name| format!("{name} must be both in {src} and in the table"))
        .collect();
    let layer = |name: &str| layers.iter().position(|row| row.contains(&name));
    for Edge { from, to, place } in edges(src, prefix)? {
        let points_down = layer(&to).is_some() && layer(&to) < layer(&from);
        if from != to && !points_down {
            findings.push(format!("{place}: {from} uses {to}"));
        }
    }
    Ok(findings)
}

fn dependencies<'a>(packages: &'a [Value], name: &str) -> BTreeSet<&'a str> {
    let package = packages.iter().find(|package| package["name"] == name);
    let listed = package.and_then(|package| package["dependencies"].as_array());
    listed
        .into_iter()
        .flatten()
        .filter_map(|dependency| dependency["name"].as_str())
        .collect()
}

fn metadata() -> Result<Value> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args([
            "metadata",
            "--format-version=1",
            "--no-deps",
            "--offline",
            "--locked",
        ])
        .current_dir(source::root())
        .output()
        .context("Running cargo metadata")?;
    ensure!(
        output.status.success(),
        "cargo metadata: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).context("Reading cargo metadata")
}
