//! The RPC that rewinds a path, or undoes a burst of changes.

use std::time::SystemTime;

use p2p_sync_core::engine::DELETE_GUARD;
use p2p_sync_core::engine::rewind::{ChangeKind, Plan, Reason, RewindRequest, RewindStep};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_folder::clock;
use p2p_sync_proto::action::{see, suggest};
use p2p_sync_proto::reason;
use p2p_sync_proto::v1::rewind_service_server::RewindService;
use p2p_sync_proto::v1::{self, RewindAction};
use tonic::{Code, Request, Response, Status};

use super::client::LoopClient;
use super::permission::Requirement;
use super::service::Rpcs;
use super::status::{bad_argument, with_reason};
use super::{convert, history, naming};
use crate::sync::api::other_members;
use crate::sync::api::rewind::{RewindCommand, Rewound, Selection};

/// Entries in one message; with the longest paths it stays below gRPC's limit of 4 MiB.
const ENTRIES_PER_MESSAGE: usize = 256;

#[tonic::async_trait]
impl RewindService for Rpcs {
    type RewindStream = history::Reply<v1::RewindResponse>;

    async fn rewind(
        &self,
        request: Request<v1::RewindRequest>,
    ) -> Result<Response<Self::RewindStream>, Status> {
        let request = request.into_inner();
        let selection = selection(&self.client, &request).await?;
        let device = match selection {
            Selection::Since(_, device) => device,
            _ => None,
        };
        let only = match request.only() {
            RewindAction::Restore => Some(ChangeKind::Delete),
            RewindAction::Move => Some(ChangeKind::Move),
            RewindAction::Revert => Some(ChangeKind::Write),
            RewindAction::Unspecified => None,
            _ => return Err(bad_argument("`only` must be RESTORE, MOVE or REVERT")),
        };
        let left_out: Result<Vec<_>, _> = request.leave_out.into_iter().map(convert::rel_path).collect();
        let expected = Some(request.expected_plan).filter(|plan| !plan.is_empty());
        let command = RewindCommand {
            request: RewindRequest {
                path: convert::rel_path(request.path)?,
                keep_new: request.keep_new,
                allows_earlier: request.allow_earlier,
                only,
                left_out: left_out?.into_iter().flatten().collect(),
                ..RewindRequest::default()
            },
            selection,
            dry_run: request.dry_run,
            expected: expected.clone(),
        };
        let result = self.client.history()?.rewinder.rewind(command).await;
        let result = self.client.explain(&Requirement::write(), result)?;
        if expected.is_some_and(|plan| plan != result.digest) {
            let message = "The folder has changed since the preview, so nothing was done; review it again";
            return Err(with_reason(Code::Aborted, reason::CHANGED_MEANWHILE, message));
        }
        let head = head(&self.client, &result, device);
        let mut entries = entries(result.plan).into_iter();
        let parts =
            (0..entries.len().div_ceil(ENTRIES_PER_MESSAGE).max(1)).map(move |_| v1::RewindResponse {
                entries: entries.by_ref().take(ENTRIES_PER_MESSAGE).collect(),
                ..head.clone()
            });
        Ok(Response::new(Box::pin(tokio_stream::iter(parts.map(Ok)))))
    }
}

/// Returns what all parts of a response have in common. `device` is the one that the request names.
fn head(client: &LoopClient, result: &Rewound, device: Option<DeviceId>) -> v1::RewindResponse {
    let names = client.status().clone();
    let replaced = result
        .plan
        .steps
        .iter()
        .filter(|step| step.replaces_file())
        .count();
    let author = result.burst.map(|(author, _)| author).or(device);
    let earlier_bursts = result
        .earlier_bursts
        .iter()
        .map(|(id, time_ms, summary)| v1::EarlierBurst {
            event: id.to_hex(),
            time: Some(p2p_sync_item_messages::time(*time_ms)),
            summary: summary.clone(),
        });
    v1::RewindResponse {
        earlier_bursts: earlier_bursts.collect(),
        earlier_available: result
            .plan
            .left
            .values()
            .filter(|it| **it == Reason::OnlyEarlier)
            .count() as u64,
        entries: Vec::new(),
        plan: result.digest.clone(),
        event: result.burst.map(|(_, id)| id.to_hex()).unwrap_or_default(),
        device: author.and_then(|author| history::author(author.short(), &names).0),
        time: Some(p2p_sync_item_messages::time(result.time_ms)),
        former_path: result
            .former_path
            .as_ref()
            .map(|path| path.as_bytes().to_vec())
            .unwrap_or_default(),
        may_be_held: replaced > DELETE_GUARD && other_members(&names.engine).next().is_some(),
    }
}

async fn selection(client: &LoopClient, request: &v1::RewindRequest) -> Result<Selection, Status> {
    let device = match request.device.as_str() {
        "" => None,
        name => Some(naming::device(name, &client.members().await?)?),
    };
    match (request.time, request.event.as_str()) {
        (Some(time), "") => {
            let time = SystemTime::try_from(time).map_err(|error| bad_argument(error.to_string()))?;
            Ok(Selection::Since(clock::wall_ms(time), device))
        }
        (Some(_), _) => Err(bad_argument("Specify a time or an event, not both")),
        (None, "") => {
            let own = client.status().engine.device;
            device
                .or(own)
                .map(Selection::LatestBurst)
                .ok_or_else(|| bad_argument("This device has no history yet"))
        }
        (None, name) => {
            let event = client.event(name).await?.0.event.stored;
            if device.is_some_and(|device| device != event.author) {
                let refusal = bad_argument(format!("Event {name} belongs to another device"));
                return Err(suggest(refusal, [see("log")]));
            }
            if request.first_event.is_empty() {
                return Ok(Selection::Burst(event.log, event.seq));
            }
            let first = client.event(&request.first_event).await?.0.event.stored;
            let events = first.seq.min(event.seq)..first.seq.max(event.seq) + 1;
            (first.author == event.author)
                .then_some(Selection::Events(event.log, events))
                .ok_or_else(|| bad_argument("The two events belong to different devices"))
        }
    }
}

fn entries(plan: Plan) -> Vec<v1::RewindEntry> {
    let steps = plan.steps.iter().map(|step| {
        let (action, is_directory) = match step {
            RewindStep::Move { is_dir, .. } => (RewindAction::Move, *is_dir),
            RewindStep::Remove { was, .. } => (RewindAction::Delete, was.node.is_dir()),
            RewindStep::Put { entry, was: None, .. } => (RewindAction::Restore, entry.node.is_dir()),
            RewindStep::Put { entry, .. } => (RewindAction::Revert, entry.node.is_dir()),
        };
        let is_earlier = matches!(step, RewindStep::Put { .. }) && plan.earlier.contains(step.path());
        v1::RewindEntry {
            path: step.path().as_bytes().to_vec(),
            action: action.into(),
            is_directory,
            moved_from: step
                .moved_from()
                .map(|from| from.as_bytes().to_vec())
                .unwrap_or_default(),
            note: if is_earlier {
                "that version is gone, so it gets the nearest earlier one"
            } else {
                ""
            }
            .to_owned(),
        }
    });
    let left = plan.left.iter().map(|(path, reason)| v1::RewindEntry {
        path: path.as_bytes().to_vec(),
        action: if reason.is_failure() {
            RewindAction::Fail
        } else {
            RewindAction::Skip
        }
        .into(),
        note: reason.to_string(),
        ..Default::default()
    });
    let mut entries: Vec<_> = steps.chain(left).collect();
    entries.sort_by(|a, b| a.path.cmp(&b.path));
    entries
}
