//! Converts the requests and responses of the version history RPCs.

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::PeerStatus;
use p2p_sync_core::ids::ShortId;
use p2p_sync_core::tree::Node;
pub(super) use p2p_sync_daemon_api::argument::path;
use p2p_sync_proto::v1;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::Status;

use super::convert;
use super::permission::Requirement;
use super::status::{bad_argument, from_error};
use crate::sync::api::history::{AtHand, PathVersion, Pick, RestoreStep, VersionPart};
use crate::sync::api::{ControlError, StatusSnapshot};

/// Versions in one answer by default.
const DEFAULT_LIMIT: usize = 100;
/// Versions in one answer; at 4 KiB of link or path each they stay within twice tonic's limit of 4 MiB, and links of
/// that length do not exist in numbers.
pub(super) const MAX_LIMIT: usize = 1_000;
/// Parts of an answer that wait for the caller.
pub(super) const STREAM_QUEUE: usize = 4;

/// The stream of an rpc's answers.
pub(super) type Reply<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Passes the steps of a restore on to the caller.
pub(super) fn restore_stream(
    steps: mpsc::Receiver<Result<RestoreStep, ControlError>>,
    names: Arc<StatusSnapshot>,
) -> Reply<v1::RestoreResponse> {
    Box::pin(ReceiverStream::new(steps).map(move |next| match next {
        Ok(next) => Ok(step(next, &names)),
        Err(error) => Err(Requirement::write().status(&error, names.engine.role)),
    }))
}

/// Passes the daemon's answers on to the caller.
pub(super) fn stream<T: Send + 'static, M: 'static>(
    parts: mpsc::Receiver<Result<T, ControlError>>,
    convert: impl Fn(T) -> M + Send + 'static,
) -> Reply<M> {
    Box::pin(ReceiverStream::new(parts).map(move |part| part.map(&convert).map_err(|e| from_error(&e))))
}

/// Reads how many versions are wanted.
pub(super) fn limit(wanted: u32) -> usize {
    match usize::try_from(wanted).unwrap_or(MAX_LIMIT) {
        0 => DEFAULT_LIMIT,
        wanted => wanted.min(MAX_LIMIT),
    }
}

/// Reads which version is meant.
pub(super) fn pick(version: Option<String>, before: Option<prost_types::Timestamp>) -> Result<Pick, Status> {
    match (version, before) {
        (Some(id), _) => Ok(Pick::Id(id)),
        (None, Some(time)) => SystemTime::try_from(time)
            .map(Pick::Before)
            .map_err(|e| bad_argument(e.to_string())),
        (None, None) => Ok(Pick::Newest),
    }
}

/// Returns a version as a message; `names` are the devices' names.
pub(super) fn version(version: PathVersion, names: &StatusSnapshot) -> v1::PathVersion {
    let entry = version.entry.as_ref();
    let (kind, content, target) = match entry.map(|entry| &entry.node) {
        None => (v1::VersionKind::Deleted, Vec::new(), Vec::new()),
        Some(Node::Dir) => (v1::VersionKind::Directory, Vec::new(), Vec::new()),
        Some(Node::Link { target }) => (v1::VersionKind::Link, Vec::new(), target.clone()),
        Some(Node::File { content, .. }) => (v1::VersionKind::File, content.as_bytes().to_vec(), Vec::new()),
    };
    let (author, role) = version.author.map_or((None, None), |short| author(short, names));
    v1::PathVersion {
        author,
        author_role: role.unwrap_or(v1::Role::Unspecified).into(),
        time: Some((SystemTime::UNIX_EPOCH + Duration::from_millis(version.time_ms)).into()),
        kind: kind.into(),
        size: entry.map_or(0, |entry| entry.node.size()),
        content,
        target,
        mode: entry.map_or(0, |entry| entry.mode),
        mtime_ns: entry.map_or(0, |entry| entry.mtime_ns),
        current: version.current,
        conflict: version.conflict,
        moved: version
            .moved
            .map(|path| path.as_bytes().to_vec())
            .unwrap_or_default(),
        at_hand: match version.at_hand {
            AtHand::NotNeeded => v1::AtHand::Unspecified,
            AtHand::Folder => v1::AtHand::Folder,
            AtHand::Versions => v1::AtHand::Versions,
            AtHand::No => v1::AtHand::No,
        }
        .into(),
        role_then: version
            .role_then
            .map_or(v1::Role::Unspecified, convert::role_to_proto)
            .into(),
        void: version.void,
        id: version.id,
        merge: None,
    }
}

/// Returns a device with its name and role as they are now; by the name of its log, which for a branch begins as its own.
pub(super) fn author(short: ShortId, names: &StatusSnapshot) -> (Option<v1::Device>, Option<v1::Role>) {
    let engine = &names.engine;
    if let Some(own) = engine.device.filter(|own| own.short() == short) {
        let role = engine.role.map(convert::role_to_proto);
        return (Some(convert::own_device(own, names)), role);
    }
    let is_it = |peer: &&PeerStatus| peer.device.short() == short;
    let is_branch_of = |peer: &&PeerStatus| peer.device.short().label() == short.label();
    match (engine.known_devices().find(is_it)).or_else(|| engine.known_devices().find(is_branch_of)) {
        Some(peer) => (
            Some(convert::peer_device(peer)),
            peer.role.map(convert::role_to_proto),
        ),
        None => {
            let id = short.to_hex();
            (
                Some(v1::Device {
                    id,
                    ..v1::Device::default()
                }),
                None,
            )
        }
    }
}

/// Returns a part of a version as a message.
pub(super) fn part(part: VersionPart, names: &StatusSnapshot) -> v1::ReadVersionResponse {
    use v1::read_version_response::Part;
    let part = match part {
        VersionPart::Version(of) => Part::Version(version(*of, names)),
        VersionPart::Data(bytes) => Part::Data(bytes),
    };
    v1::ReadVersionResponse { part: Some(part) }
}

/// Returns a step of a restore as a message.
pub(super) fn step(step: RestoreStep, names: &StatusSnapshot) -> v1::RestoreResponse {
    let problems = step.problems.into_iter().map(|problem| v1::RestoreProblem {
        path: problem.path.as_bytes().to_vec(),
        not_at_hand: problem.not_at_hand,
        reason: problem.reason,
    });
    v1::RestoreResponse {
        restored: step.restored,
        unchanged: step.unchanged,
        failed: step.failed,
        problems: problems.collect(),
        version: step.version.map(|of| version(of, names)),
        done: step.done,
    }
}
