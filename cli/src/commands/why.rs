//! `syncctl why`.

use std::ffi::OsString;
use std::fmt::Write as _;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::action::{advice, here, see};
use p2p_sync_proto::v1;
use serde::Serialize;

use crate::client::{CALL_TIMEOUT, Client, Daemon, place, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::{self, SYNCCTL};
use crate::text::unescape;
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
    let (again, typed) = (place::again(&path), unescape(path.as_bytes()));
    let path = place::of(daemon, &path).await?;
    if path.is_empty() {
        let failure = Failure::new(
            Exit::Usage,
            "BAD_PATH",
            "Expected a path inside the folder, not the folder root",
        );
        return Err(failure.hint(format!("see: {SYNCCTL} status")).into());
    }
    let request = v1::WhyRequest { path };
    let call = async |mut client: Client| client.why(request).await;
    let answer = daemon.call(CALL_TIMEOUT, call).await?;
    let mut text = render(&answer, &typed);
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
            "{}\nYour edit was undone and kept as an old version; see: {SYNCCTL} history {again}",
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

fn is_unconfirmed(answer: &v1::WhyResponse) -> bool {
    !answer.behind.is_empty() || !answer.offline.is_empty()
}

fn is_only_here(answer: &v1::WhyResponse) -> bool {
    let lacks_it =
        |copy: &v1::DeviceCopy| matches!(copy.state(), v1::CopyState::LeftOut | v1::CopyState::Damaged);
    !answer.holders.is_empty() && answer.holders.iter().all(lacks_it)
}

/// Returns whether the path is a directory whose contents prevent its removal.
const fn is_not_empty(answer: &v1::WhyResponse) -> bool {
    answer.removal && !answer.blockers.is_empty() && answer.actions.is_empty()
}

/// Returns the path's state, or what keeps it from syncing.
fn cause_text(answer: &v1::WhyResponse) -> String {
    use v1::PathCause as Cause;
    let (bytes, reason) = (size(answer.bytes_needed), prose(&answer.reason));
    let text = match answer.cause() {
        _ if !answer.failure.is_empty() => return prose(&answer.failure),
        Cause::Unspecified | Cause::Unknown => "not found in the sync index",
        Cause::InSync if is_only_here(answer) => "in sync here, but no other connected device has it",
        Cause::InSync if is_unconfirmed(answer) => "in sync here, but other devices may not have it yet",
        Cause::InSync => "in sync",
        Cause::Deleted if is_unconfirmed(answer) => "deleted here, but other devices may still have it",
        Cause::Deleted => "deleted",
        Cause::Starting => "waiting for the group's file list",
        Cause::Publishing => {
            "a local change is about to be sent; it waits while a program is writing or saving the file"
        }
        Cause::Leased => "another device is editing this file; your change will sync afterwards",
        Cause::NeedsLock => "not synced: changed without the required lock",
        Cause::Waiting => "queued",
        Cause::Fetching => return format!("downloading ({bytes})"),
        Cause::NoSource => return format!("not available on any connected device ({bytes})"),
        Cause::Queued => "downloaded, waiting to be written",
        Cause::Installing => "being written",
        Cause::Parked if is_not_empty(answer) => "cannot delete the directory: it is not empty",
        Cause::Parked if reason.is_empty() => "changed while being updated; will retry",
        Cause::DeletionHeld => "part of a mass deletion that is paused until you confirm it",
        Cause::JoinHeld => "not synced: differed from the group's version when this device joined",
        Cause::Ignored if reason.is_empty() => "ignored",
        Cause::Parked | Cause::LocalOnly | Cause::Ignored => return reason,
        Cause::Unreadable => return format!("cannot be synced: {reason}"),
    };
    text.to_owned()
}

/// Returns what the user can do next.
fn actions(answer: &v1::WhyResponse) -> Vec<v1::Action> {
    use v1::PathCause as Cause;
    let action = match answer.cause() {
        _ if !answer.failure.is_empty() => return Vec::new(),
        Cause::Unspecified | Cause::Unknown => here("if the file exists", "rescan PATH"),
        Cause::InSync if is_only_here(answer) => return Vec::new(),
        Cause::InSync | Cause::Deleted if is_unconfirmed(answer) => see("peers"),
        Cause::InSync | Cause::Deleted | Cause::Leased => return Vec::new(),
        Cause::Starting => here("check which devices are online", "peers"),
        Cause::Publishing | Cause::Waiting | Cause::Fetching | Cause::Queued | Cause::Installing => {
            see("watch")
        }
        Cause::NeedsLock => here("to sync the change", "lock PATH"),
        Cause::NoSource => here("its author may be offline or ignore it; see", "peers"),
        Cause::Parked | Cause::LocalOnly if !answer.actions.is_empty() => return answer.actions.clone(),
        Cause::Parked if is_not_empty(answer) => advice("move or delete its contents"),
        Cause::Parked if answer.reason.is_empty() => see("watch"),
        Cause::Parked => advice("fix the cause; the daemon retries automatically"),
        Cause::DeletionHeld => {
            return vec![here("to undo", "undo held"), here("to apply", "confirm-deletes")];
        }
        Cause::JoinHeld => {
            return vec![
                here("choose", "join --keep-both"),
                here("or", "join --prefer-group"),
            ];
        }
        Cause::LocalOnly => advice("move it out of the folder, or ask an admin for write access"),
        Cause::Ignored if answer.reason.is_empty() => here("show the pattern", "ignore test PATH"),
        Cause::Ignored => here("to download it", "include DIRECTORY"),
        Cause::Unreadable => here("fix the cause, then run", "rescan PATH"),
    };
    vec![action]
}

/// Returns the answer for people; `typed` is the path as the user wrote it.
fn render(answer: &v1::WhyResponse, typed: &[u8]) -> String {
    let suggest = |actions: Vec<v1::Action>| {
        let filled = Vec::from_iter(actions.into_iter().map(|it| it.fill("PATH", typed)));
        prose(&program::with_actions("", &filled))
    };
    let (cause, next) = (cause_text(answer), actions(answer));
    let mut text = format!("{}: {cause}\n", escape(&answer.path));
    let mut line = |name: &str, value: String| {
        let _ = writeln!(text, "  {name:<10}{value}");
    };
    if answer.paused {
        line("paused", format!("to continue: {SYNCCTL} resume"));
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
        line(
            "policy",
            suggest(vec![here("lock it before editing", "lock PATH")]),
        );
    }
    if let Some(merge) = &answer.merge {
        let time = merge.time.map(when::local).unwrap_or_default();
        line(
            "merge",
            format!("{time}: {}", merge.sentence(program::selected().as_deref())),
        );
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
        line("hint", suggest(next));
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
        assert_eq!(cause_text(&answer), "Sync stopped");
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
            render(&answer, b"a b"),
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
        let text = render(&answer, b"d");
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
