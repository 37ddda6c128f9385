//! Locks and their voters, as text and JSON.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::text::{JsonPath, escape, when};
use crate::view::{DeviceJson, device_text};

#[derive(Debug, Serialize)]
pub(crate) struct OneJson {
    paths: Vec<LockedPathJson>,
    holder: Option<DeviceJson>,
    token: String,
    since: String,
    until: Option<String>,
    note: String,
    mine: bool,
    confirmed: bool,
    automatic: bool,
}

#[derive(Debug, Serialize)]
struct LockedPathJson {
    #[serde(flatten)]
    path: JsonPath,
    directory: bool,
}

/// Returns what is locked, by whom, since when and what for, in one line.
pub(crate) fn sentence(lock: &v1::Lock) -> String {
    let holder = match &lock.holder {
        Some(_) if lock.mine => "this device".to_owned(),
        Some(device) => device_text(device),
        None => "-".to_owned(),
    };
    let mut text = format!("{}, by {holder} since {}", what(lock), since(lock));
    if !lock.note.is_empty() {
        text.push_str(": ");
        text.push_str(&escape(lock.note.as_bytes()));
    }
    text
}

pub(crate) fn since(lock: &v1::Lock) -> String {
    lock.since.map(when::local).unwrap_or_default()
}

/// Returns the paths of a lock as text.
pub(crate) fn what(lock: &v1::Lock) -> String {
    let name = |path: &v1::LockedPath| {
        let slash = if path.directory { "/" } else { "" };
        format!("{}{slash}", escape(&path.path))
    };
    lock.paths.iter().map(name).collect::<Vec<_>>().join(", ")
}

fn seconds(time: Option<prost_types::Timestamp>) -> String {
    time.map(|time| prost_types::Timestamp { nanos: 0, ..time }.to_string())
        .unwrap_or_default()
}

pub(crate) fn one(lock: v1::Lock) -> OneJson {
    let path = |path: &v1::LockedPath| LockedPathJson {
        path: JsonPath::new(&path.path),
        directory: path.directory,
    };
    OneJson {
        automatic: lock.is_automatic(),
        paths: lock.paths.iter().map(path).collect(),
        holder: lock.holder.map(DeviceJson::from),
        token: format!("{}.{}", lock.epoch, lock.number),
        since: seconds(lock.since),
        until: lock.until.map(|until| seconds(Some(until))),
        note: lock.note,
        mine: lock.mine,
        confirmed: lock.confirmed,
    }
}

/// Names the voters in one line, marking those that cannot vote now.
pub(crate) fn voters_text(voters: &[v1::Voter]) -> String {
    if voters.is_empty() {
        return "The lock voters are not known yet".to_owned();
    }
    let names = voters.iter().map(|voter| {
        let name = voter.device.as_ref().map(device_text).unwrap_or_default();
        if voter.reachable && !voter.removed {
            name
        } else {
            format!("{name} ({})", voter_state(voter))
        }
    });
    format!("Locks are granted by {}", names.collect::<Vec<_>>().join(", "))
}

pub(crate) const fn voter_state(voter: &v1::Voter) -> &'static str {
    match (voter.removed, voter.reachable) {
        (true, _) => "removed from the group",
        (false, true) => "online",
        (false, false) => "offline",
    }
}
