//! `syncctl ledger check-proof`. It runs without a daemon and is the only command that uses the core crate.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_core::ledger::proof::{self, MAX_PROOF, Member, ProofError, Statement};
use p2p_sync_core::ledger::{Item, Person, Put};
use p2p_sync_item_messages as item;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;
use serde::Serialize;

use super::event::{ItemJson, render};
use crate::client::Daemon;
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{escape, when};
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct CheckedProofJson {
    schema: &'static str,
    group: String,
    event: String,
    seq: u64,
    author: SignerJson,
    time: String,
    hlc: String,
    item: ItemJson,
    log_size: u64,
    seen_by: Vec<SightingJson>,
    chain: Vec<StepJson>,
}

#[derive(Debug, Serialize)]
struct SignerJson {
    id: String,
    name: String,
    role: &'static str,
}

#[derive(Debug, Serialize)]
struct SightingJson {
    member: SignerJson,
    event: String,
    time: String,
}

#[derive(Debug, Serialize)]
struct StepJson {
    by: SignerJson,
    event: String,
    time: String,
    item: ItemJson,
}

pub(super) fn run(daemon: &Daemon, ui: &mut Ui<'_>, file: &Path, genesis: &str) -> Result<(), Stop> {
    let group = GroupId::from_hex(genesis).map_err(|e| {
        let text = format!("Invalid group ID in --genesis: {e}");
        Failure::new(Exit::Usage, "BAD_GENESIS", text)
            .hint("get the 64-digit ID on a member: syncctl ledger show --genesis")
    })?;
    let bytes = read(&daemon.environment.current_dir.join(file))?;
    let statement = proof::check(&bytes, group).map_err(|error| broken(&error))?;
    ui.answer(&json(&statement), || text(&statement))
}

/// Reads a proof, and no more than one may have.
fn read(path: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let most = MAX_PROOF as u64 + 1;
    let done = File::open(path).and_then(|file| file.take(most).read_to_end(&mut bytes));
    done.map_err(|e| {
        let exit = match e.kind() {
            io::ErrorKind::PermissionDenied => Exit::NoPerm,
            _ => Exit::NoInput,
        };
        let text = format!("Cannot read {}: {e}", escape(path.as_os_str().as_bytes()));
        Failure::new(exit, "IO", text).hint(format!("to create a proof: {SYNCCTL} ledger prove PATH -o FILE"))
    })?;
    Ok(bytes)
}

fn broken(error: &ProofError) -> Failure {
    let mut text = format!("NOT PROVEN: {error}");
    let mut source = std::error::Error::source(error);
    while let Some(cause) = source {
        text.push_str(&format!(": {cause}"));
        source = cause.source();
    }
    Failure::new(Exit::Data, "BAD_PROOF", text)
        .hint("the proof was modified or is for another group; ask for a new one")
}

fn json(statement: &Statement) -> CheckedProofJson {
    CheckedProofJson {
        schema: "p2psync.ledger_check_proof/1",
        group: statement.group.to_hex(),
        event: statement.event.to_hex(),
        seq: statement.dot.seq,
        author: member(&statement.author),
        time: item::time(statement.wall_ms).to_string(),
        hlc: statement.hlc.bits().to_string(),
        item: ItemJson::of(&message(statement.dot.item, &statement.item)),
        log_size: statement.log_size,
        seen_by: (statement.seen_by.iter())
            .map(|sighting| SightingJson {
                member: member(&sighting.member),
                event: sighting.event.to_hex(),
                time: item::time(sighting.wall_ms).to_string(),
            })
            .collect(),
        chain: (statement.chain.iter())
            .map(|step| StepJson {
                by: member(&step.by),
                event: step.event.to_hex(),
                time: item::time(step.wall_ms).to_string(),
                item: ItemJson::of(&message(0, &step.item)),
            })
            .collect(),
    }
}

fn member(member: &Member) -> SignerJson {
    SignerJson {
        id: member.device.to_hex(),
        name: member.name.clone(),
        role: member.role.as_str(),
    }
}

fn text(statement: &Statement) -> String {
    let mut text = String::from("PROVEN\n");
    let mut line = |name: &str, value: String| {
        let _ = writeln!(text, "{name:<10}{value}");
    };
    line("Change", item_text(&statement.item));
    if let Item::Put(Put { entry, .. }) = &statement.item
        && let Some(content) = entry.node.content()
    {
        line("Content", format!("BLAKE3 {content}"));
    }
    line("Author", who(&statement.author));
    let at = when::local(item::time(statement.wall_ms));
    line("Time", format!("{at} (author's clock)"));
    line("Event", statement.event.to_hex());
    let (seq, size) = (statement.dot.seq, statement.log_size);
    line("Sequence", format!("{seq} (log size: at least {size})"));
    for (i, step) in statement.chain.iter().enumerate() {
        let name = if i == 0 { "Authority" } else { "" };
        line(name, format!("{}: {}", who(&step.by), item_text(&step.item)));
    }
    for (i, sighting) in statement.seen_by.iter().enumerate() {
        let name = if i == 0 { "Seen by" } else { "" };
        let at = when::local(item::time(sighting.wall_ms));
        line(name, format!("{}, {at} (its own clock)", who(&sighting.member)));
    }
    text.push_str("The proof does not cover later changes or revoked roles.\n");
    text
}

fn who(member: &Member) -> String {
    if member.name.is_empty() {
        return format!("{}, {}", member.device, member.role);
    }
    let name = escape(member.name.as_bytes());
    format!("{name} ({}), {}", member.device, member.role)
}

fn item_text(item: &Item) -> String {
    let filled = render(&message(0, item))
        .into_iter()
        .filter(|part| !part.is_empty());
    filled.collect::<Vec<_>>().join("  ")
}

/// Returns an item as the daemon would send it.
fn message(index: u32, item: &Item) -> v1::EventItem {
    // A proof of an item that has no message is refused.
    let what = item::what(item, device).unwrap_or_else(|| What::Other(v1::OtherItem::default()));
    v1::EventItem {
        index,
        what: Some(what),
        void: false,
    }
}

fn device(id: DeviceId, name: &str, person: Option<&Person>) -> v1::Device {
    v1::Device {
        id: id.to_hex(),
        name: name.to_owned(),
        person: item::person_to_proto(person),
        ..Default::default()
    }
}
