//! `syncctl leave`.

use std::time::Duration;

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::counted;
use serde::Serialize;

use crate::client::{Client, Daemon, queries};
use crate::exit::Stop;
use crate::text::program::{self, SYNCCTL};
use crate::text::{escape, or_null, prose, short};
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::workflows::last_copies::{self, LastCopies};

/// The daemon fails the command when the handover stalls, so this only bounds a transfer that keeps making progress.
const LEAVE_TIMEOUT: Duration = Duration::from_hours(7 * 24);

#[derive(Debug, Serialize)]
struct LeaveJson<'a> {
    schema: &'static str,
    group: &'a str,
    #[serde(serialize_with = "or_null")]
    confirmed_by: &'a str,
    still_listed: bool,
    #[serde(serialize_with = "or_null")]
    new_owner: &'a str,
    new_voters: &'a [String],
    released_locks: u64,
    /// Always null; keys are never removed.
    partial_copy_on: (),
    #[serde(serialize_with = "or_null")]
    unverified: &'a str,
    last_copies: Option<LastCopies>,
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    yes: bool,
    to: Option<String>,
    force: bool,
) -> Result<(), Stop> {
    let status = queries::status(daemon).await.unwrap_or_default();
    if status.has_warning(Code::RECOVERY_UNREAD) {
        ui.warn(&if yes {
            "the group's recovery phrase was never backed up, and leaving erases it".to_owned()
        } else {
            format!("the group's recovery phrase is not backed up, and leaving erases it; first run: {SYNCCTL} recovery show")
        });
    }
    if let Some(withheld) = status.warning(Code::FILES_WITHHELD) {
        ui.warn(&program::explain(&withheld.parts()));
    }
    let last_copies = last_copies::warn(daemon, ui).await;
    let question = "Leave the group? This device will stop syncing and keep its files.";
    confirm(ui, yes, question)?;
    if !force && !ui.json && ui.err_width().is_some() {
        ui.note(
            "Waiting until other members have verified their copies of this device's files; Ctrl-C cancels",
        );
    }
    let request = v1::LeaveRequest {
        force,
        successor: to.unwrap_or_default(),
    };
    let call = async |mut client: Client| client.leave(request).await;
    let left = daemon.call(LEAVE_TIMEOUT, call).await?;
    if left.still_listed {
        ui.warn("the other devices were not told; on one of them, run: syncctl member remove DEVICE");
    }
    if !left.unverified.is_empty() {
        let reason = prose(&left.unverified);
        ui.warn(&format!(
            "keep this folder until you have checked another copy: {reason}"
        ));
    }
    let json = LeaveJson {
        schema: "p2psync.leave/1",
        group: &left.group_id,
        confirmed_by: &left.confirmed_by,
        still_listed: left.still_listed,
        new_owner: &left.new_owner,
        new_voters: &left.new_voters,
        released_locks: left.released_locks,
        partial_copy_on: (),
        unverified: &left.unverified,
        last_copies,
    };
    ui.answer(&json, || render(&left))
}

fn render(left: &v1::LeaveResponse) -> String {
    let name = |name: &str| escape(name.as_bytes());
    let mut lines = Vec::new();
    if left.released_locks > 0 {
        lines.push(format!(
            "Released {}",
            counted(left.released_locks, "lock", "locks")
        ));
    }
    if !left.new_voters.is_empty() {
        lines.push(format!(
            "Locks are now granted by {}",
            name(&left.new_voters.join(", "))
        ));
    }
    if !left.new_owner.is_empty() {
        lines.push(format!("{} is now an owner", name(&left.new_owner)));
    }
    if !left.confirmed_by.is_empty() {
        lines.push(format!("{} confirmed the departure", name(&left.confirmed_by)));
    }
    let group = name(short(&left.group_id));
    lines.push(format!(
        "Stopped sharing the folder; files were kept (new group: {group})"
    ));
    lines.join("\n")
}
