//! `syncctl why`.

use std::ffi::OsString;
use std::fmt::Write as _;

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::client::{CALL_TIMEOUT, Client, Daemon, place, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::{JsonPath, escape, or_null, prose, short, size, when};
use crate::ui::Ui;
use crate::view::DeviceJson;
use crate::view::lock::{OneJson, one, sentence};
use crate::view::version::MergeJson;

#[derive(Debug, Serialize)]
struct WhyJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    cause: &'static str,
    settled: bool,
    #[serde(serialize_with = "or_null")]
    reason: String,
    removal: bool,
    present: bool,
    paused: bool,
    author: Option<DeviceJson>,
    from: Vec<DeviceJson>,
    bytes_needed: u64,
    retry_in_ms: Option<i64>,
    copies: Vec<JsonPath>,
    copy_of: Option<JsonPath>,
    blockers: Vec<JsonPath>,
    behind: Vec<DeviceJson>,
    offline: Vec<DeviceJson>,
    holders: Vec<HolderJson>,
    locks: Vec<OneJson>,
    needs_lock: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    merge: Option<MergeJson>,
    #[serde(skip_serializing_if = "String::is_empty")]
    failure: String,
}

#[derive(Debug, Serialize)]
struct HolderJson {
    device: Option<DeviceJson>,
    state: &'static str,
}

/// Each state of a member's copy, with its name in JSON and the label and remark of its line of text.
const COPY_STATES: [(v1::CopyState, &str, &str, &str); 6] = [
    (v1::CopyState::Verified, "verified", "also on", "verified"),
    (v1::CopyState::Unverified, "unverified", "also on", "not verified"),
    (v1::CopyState::Damaged, "damaged", "not on", "its copy is damaged"),
    (
        v1::CopyState::LeftOut,
        "left_out",
        "not on",
        "ignored or excluded there",
    ),
    (
        v1::CopyState::Missing,
        "missing",
        "not on",
        "not synced there yet",
    ),
    (v1::CopyState::Unspecified, "no_answer", "unknown", "no answer"),
];

impl From<v1::DeviceCopy> for HolderJson {
    fn from(copy: v1::DeviceCopy) -> Self {
        let known = COPY_STATES.iter().find(|(state, ..)| *state == copy.state());
        Self {
            state: known.map_or("no_answer", |(_, name, ..)| name),
            device: copy.device.map(DeviceJson::from),
        }
    }
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, path: OsString) -> Result<(), Stop> {
    let again = place::again(&path);
    let path = place::of(daemon, &path).await?;
    if path.is_empty() {
        let failure = Failure::new(
            Exit::Usage,
            "BAD_PATH",
            "Expected a path inside the folder, not the folder root",
        );
        return Err(failure.hint("see: syncctl status").into());
    }
    let request = v1::WhyRequest { path };
    let call = async |mut client: Client| client.why(request).await;
    let answer = daemon.call(CALL_TIMEOUT, call).await?;
    let mut text = render(&answer, &again);
    if !ui.json
        && answer.cause() == v1::PathCause::Deleted
        && let Some(to) = moved_to(daemon, answer.path.clone()).await
    {
        text = format!("{}: moved to {}", escape(&answer.path), escape(&to));
    }
    if !ui.json
        && queries::overview(daemon, None)
            .await
            .is_ok_and(|it| it.reverted_edits.contains(&answer.path))
    {
        text = format!(
            "{}\nYour edit was undone and kept as an old version; see: syncctl history {again}",
            text.trim_end()
        );
    }
    ui.answer(&WhyJson::from(answer), || text)
}

async fn moved_to(daemon: &Daemon, path: Vec<u8>) -> Option<Vec<u8>> {
    let request = v1::GetHistoryRequest {
        path,
        ..Default::default()
    };
    let history = daemon.call(CALL_TIMEOUT, async |mut client: Client| {
        client.get_history(request).await
    });
    let current = history
        .await
        .ok()?
        .versions
        .into_iter()
        .find(|version| version.current)?;
    Some(current.moved).filter(|to| !to.is_empty())
}

impl From<v1::WhyResponse> for WhyJson {
    fn from(answer: v1::WhyResponse) -> Self {
        let paths = |list: &[Vec<u8>]| list.iter().map(|path| JsonPath::new(path)).collect();
        let devices = |list: Vec<v1::Device>| list.into_iter().map(DeviceJson::from).collect();
        Self {
            schema: "p2psync.why/1",
            path: JsonPath::new(&answer.path),
            cause: cause_label(answer.cause()),
            settled: is_settled(answer.cause()),
            removal: answer.removal,
            present: answer.present,
            paused: answer.paused,
            bytes_needed: answer.bytes_needed,
            retry_in_ms: answer
                .retry_in
                .map(|wait| wait.seconds.saturating_mul(1_000) + i64::from(wait.nanos / 1_000_000)),
            copies: paths(&answer.copies),
            copy_of: Some(answer.copy_of)
                .filter(|path| !path.is_empty())
                .map(|path| JsonPath::new(&path)),
            blockers: paths(&answer.blockers),
            needs_lock: answer.needs_lock,
            merge: answer.merge.as_ref().map(MergeJson::of),
            locks: answer.locks.into_iter().map(one).collect(),
            reason: answer.reason,
            failure: answer.failure,
            author: answer.author.map(DeviceJson::from),
            from: devices(answer.from),
            behind: devices(answer.behind),
            offline: devices(answer.offline),
            holders: answer.holders.into_iter().map(HolderJson::from).collect(),
        }
    }
}

/// Returns whether nothing is to be done at the path.
fn is_settled(cause: v1::PathCause) -> bool {
    use v1::PathCause::{Deleted, Ignored, InSync, Unknown};
    matches!(cause, Unknown | Deleted | InSync | Ignored)
}

fn cause_label(cause: v1::PathCause) -> &'static str {
    match cause {
        v1::PathCause::Unspecified | v1::PathCause::Unknown => "unknown",
        v1::PathCause::Deleted => "deleted",
        v1::PathCause::InSync => "in_sync",
        v1::PathCause::Starting => "starting",
        v1::PathCause::Publishing => "publishing",
        v1::PathCause::Waiting => "waiting",
        v1::PathCause::Fetching => "fetching",
        v1::PathCause::NoSource => "no_source",
        v1::PathCause::Queued => "queued",
        v1::PathCause::Installing => "installing",
        v1::PathCause::Parked => "parked",
        v1::PathCause::DeletionHeld => "deletion_held",
        v1::PathCause::JoinHeld => "join_held",
        v1::PathCause::Ignored => "ignored",
        v1::PathCause::Unreadable => "unreadable",
        v1::PathCause::Leased => "leased",
        v1::PathCause::NeedsLock => "needs_lock",
        v1::PathCause::LocalOnly => "local_only",
    }
}

/// Returns what stands in the way, and what to do next.
fn cause_text(answer: &v1::WhyResponse) -> (String, &str) {
    if !answer.failure.is_empty() {
        return (prose(&answer.failure), "");
    }
    let bytes = size(answer.bytes_needed);
    let reason = prose(&answer.reason);
    let look = "see: syncctl watch";
    let peers = "see: syncctl peers";
    let is_unconfirmed = !answer.behind.is_empty() || !answer.offline.is_empty();
    let lacks_it =
        |copy: &v1::DeviceCopy| matches!(copy.state(), v1::CopyState::LeftOut | v1::CopyState::Damaged);
    match answer.cause() {
        v1::PathCause::InSync if !answer.holders.is_empty() && answer.holders.iter().all(lacks_it) => (
            "in sync here, but no other connected device has it".to_owned(),
            "",
        ),
        v1::PathCause::Unspecified | v1::PathCause::Unknown => (
            "not found in the sync index".to_owned(),
            "if the file exists: syncctl rescan PATH",
        ),
        v1::PathCause::InSync if is_unconfirmed => (
            "in sync here, but other devices may not have it yet".to_owned(),
            peers,
        ),
        v1::PathCause::Deleted if is_unconfirmed => (
            "deleted here, but other devices may still have it".to_owned(),
            peers,
        ),
        v1::PathCause::Deleted => ("deleted".to_owned(), ""),
        v1::PathCause::InSync => ("in sync".to_owned(), ""),
        v1::PathCause::Starting => (
            "waiting for the group's file list".to_owned(),
            "check which devices are online: syncctl peers",
        ),
        v1::PathCause::Publishing => (
            "a local change is about to be sent; it waits while a program is writing or saving the file"
                .to_owned(),
            look,
        ),
        v1::PathCause::Leased => (
            "another device is editing this file; your change will sync afterwards".to_owned(),
            "",
        ),
        v1::PathCause::NeedsLock => (
            "not synced: changed without the required lock".to_owned(),
            "to sync the change: syncctl lock PATH",
        ),
        v1::PathCause::Waiting => ("queued".to_owned(), look),
        v1::PathCause::Fetching => (format!("downloading ({bytes})"), look),
        v1::PathCause::NoSource => (
            format!("not available on any connected device ({bytes})"),
            "its author may be offline or ignore it; see: syncctl peers",
        ),
        v1::PathCause::Queued => ("downloaded, waiting to be written".to_owned(), look),
        v1::PathCause::Installing => ("being written".to_owned(), look),
        v1::PathCause::Parked | v1::PathCause::LocalOnly if !answer.hint.is_empty() => {
            (reason, answer.hint.as_str())
        }
        v1::PathCause::Parked if answer.removal && !answer.blockers.is_empty() => (
            "cannot delete the directory: it is not empty".to_owned(),
            "move or delete its contents",
        ),
        v1::PathCause::Parked if answer.reason.is_empty() => {
            ("changed while being updated; will retry".to_owned(), look)
        }
        v1::PathCause::Parked => (reason, "fix the cause; the daemon retries automatically"),
        v1::PathCause::DeletionHeld => (
            "part of a mass deletion that is paused until you confirm it".to_owned(),
            "to undo: syncctl undo held; to apply: syncctl confirm-deletes",
        ),
        v1::PathCause::JoinHeld => (
            "not synced: differed from the group's version when this device joined".to_owned(),
            "choose: syncctl join --keep-both, or syncctl join --prefer-group",
        ),
        v1::PathCause::LocalOnly => (
            reason,
            "move it out of the folder, or ask an admin for write access",
        ),
        v1::PathCause::Ignored if !reason.is_empty() => (reason, "to download it: syncctl include DIRECTORY"),
        v1::PathCause::Ignored => ("ignored".to_owned(), "show the pattern: syncctl ignore test PATH"),
        v1::PathCause::Unreadable => (
            format!("cannot be synced: {reason}"),
            "fix the cause, then run: syncctl rescan PATH",
        ),
    }
}

/// Returns the answer for people; `again` is the path as it was typed.
fn render(answer: &v1::WhyResponse, again: &str) -> String {
    let (cause, next) = cause_text(answer);
    let mut text = format!("{}: {cause}\n", escape(&answer.path));
    let mut line = |name: &str, value: String| {
        let _ = writeln!(text, "  {name:<10}{value}");
    };
    if answer.paused {
        line("paused", "to continue: syncctl resume".to_owned());
    }
    let names = |list: &[v1::Device]| list.iter().map(device_text).collect::<Vec<_>>().join(", ");
    if !answer.from.is_empty() {
        line("from", names(&answer.from));
    }
    if let Some(author) = answer.author.as_ref().filter(|_| !is_settled(answer.cause())) {
        line("author", device_text(author));
    }
    if let Some(wait) = &answer.retry_in {
        line(
            "retry",
            format!("in {}s", wait.seconds.saturating_add(i64::from(wait.nanos > 0))),
        );
    }
    for lock in &answer.locks {
        line("locked", sentence(lock));
    }
    if answer.needs_lock {
        let text = "lock it before editing: syncctl lock PATH";
        line("policy", text.replace("PATH", again));
    }
    if let Some(merge) = &answer.merge {
        let time = merge.time.map(when::local).unwrap_or_default();
        line("merge", format!("{time}: {}", merge.sentence()));
    }
    for blocker in &answer.blockers {
        line("contains", escape(blocker));
    }
    if !answer.copy_of.is_empty() {
        line("copy of", escape(&answer.copy_of));
    }
    for copy in &answer.copies {
        line("copy", escape(copy));
    }
    for (state, _, label, remark) in COPY_STATES {
        let copies = answer.holders.iter().filter(|copy| copy.state() == state);
        let devices: Vec<v1::Device> = copies.filter_map(|copy| copy.device.clone()).collect();
        if !devices.is_empty() {
            line(label, format!("{}: {remark}", names(&devices)));
        }
    }
    if !answer.behind.is_empty() {
        line("behind", names(&answer.behind));
    }
    if !answer.offline.is_empty() {
        line("offline", names(&answer.offline));
    }
    if !next.is_empty() {
        line("hint", next.replace("PATH", again));
    }
    text
}

fn device_text(device: &v1::Device) -> String {
    let id = escape(short(&device.id).as_bytes());
    if device.name.is_empty() {
        id
    } else {
        format!("{} ({id})", escape(device.name.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(id: &str, name: &str) -> v1::Device {
        v1::Device {
            id: id.into(),
            name: name.into(),
            ..Default::default()
        }
    }

    #[test]
    fn a_stopped_folder_is_the_cause_for_every_path() {
        let answer = v1::WhyResponse {
            cause: v1::PathCause::InSync.into(),
            failure: "Sync stopped".into(),
            ..Default::default()
        };
        assert_eq!(cause_text(&answer).0, "Sync stopped");
    }

    #[test]
    fn the_cause_comes_first_and_the_next_step_last() {
        let answer = v1::WhyResponse {
            path: b"a b".to_vec(),
            cause: v1::PathCause::NoSource.into(),
            author: Some(device("0a0b0c0d0e", "atlas")),
            bytes_needed: 1536,
            retry_in: Some(prost_types::Duration { seconds: 9, nanos: 1 }),
            copies: vec![b"a b (conflict 1)".to_vec()],
            needs_lock: true,
            behind: vec![device("0f0f0f0f0f", "")],
            locks: vec![v1::Lock {
                paths: vec![v1::LockedPath {
                    path: b"a b".to_vec(),
                    directory: false,
                }],
                holder: Some(device("0a0b0c0d0e", "atlas")),
                since: Some(prost_types::Timestamp { seconds: 0, nanos: 1 }),
                note: "Figures".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        assert_eq!(
            render(&answer, "'a b'"),
            "\
a b: not available on any connected device (1.5 KiB)
  author    atlas (0a0b0c0d)
  retry     in 10s
  locked    a b, by atlas since 1970-01-01 00:00: Figures
  policy    lock it before editing: syncctl lock 'a b'
  copy      a b (conflict 1)
  behind    0f0f0f0f
  hint      its author may be offline or ignore it; see: syncctl peers
"
        );
    }

    #[test]
    fn a_directory_that_cannot_go_names_what_it_holds() {
        let answer = v1::WhyResponse {
            path: b"d".to_vec(),
            cause: v1::PathCause::Parked.into(),
            removal: true,
            blockers: vec![b"d/core".to_vec()],
            ..Default::default()
        };
        let text = render(&answer, "d");
        assert!(text.contains("contains  d/core\n"), "{text}");
    }

    #[test]
    fn keys_are_never_left_out() {
        let json = serde_json::to_string(&WhyJson::from(v1::WhyResponse::default())).unwrap();
        assert_eq!(
            json,
            r#"{"schema":"p2psync.why/1","path":"","path_hex":null,"cause":"unknown","settled":false,"reason":null,"removal":false,"present":false,"paused":false,"author":null,"from":[],"bytes_needed":0,"retry_in_ms":null,"copies":[],"copy_of":null,"blockers":[],"behind":[],"offline":[],"holders":[],"locks":[],"needs_lock":false}"#
        );
    }
}
