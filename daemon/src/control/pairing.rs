//! Pairing by name: its commands, and the conversions of their answers.

use futures::FutureExt as _;
use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{JoinChoice, LanDevice};
use p2p_sync_proto::action::{here, suggest};
use p2p_sync_proto::v1;
use tokio::sync::mpsc;
use tonic::Status;

use super::convert;
use super::history::{Reply, STREAM_QUEUE, stream};
use super::status::bad_argument;
use crate::sync::api::{Approved, ControlError, JoinStep, StatusSnapshot};
use crate::sync::handle::LoopHandle;

/// Starts a join whose steps go to the caller, and gives it up when the caller is gone.
pub(super) fn join(
    handle: &LoopHandle,
    name: String,
    choice: Option<JoinChoice>,
) -> Reply<v1::JoinByNameResponse> {
    let (queue, inbox) = mpsc::channel(STREAM_QUEUE);
    let names = handle.status.borrow().clone();
    tokio::spawn(pass_on(handle.clone(), name, choice, queue));
    stream(inbox, move |step| step_to_proto(step, &names))
}

/// Ends a search of the local network whose caller has gone, or it would keep the next one waiting.
pub(super) struct GivenUpWithCaller<'a>(pub(super) &'a LoopHandle);

impl Drop for GivenUpWithCaller<'_> {
    fn drop(&mut self) {
        // With a full queue the search ends by itself a little later.
        self.0.cancel_abandoned_joins().now_or_never();
    }
}

/// Passes the steps of a join on until the last of them, or until the caller is gone.
async fn pass_on(
    handle: LoopHandle,
    name: String,
    choice: Option<JoinChoice>,
    queue: mpsc::Sender<Result<JoinStep, ControlError>>,
) {
    let (steps, mut taken) = mpsc::channel(STREAM_QUEUE);
    handle.join_by_name(name, choice, steps).await;
    loop {
        let step = tokio::select! {
            () = queue.closed() => break,
            step = taken.recv() => step.unwrap_or_else(|| Err(handle.no_answer())),
        };
        let is_last = !matches!(step, Ok(JoinStep::Code { .. }));
        if queue.send(step).await.is_err() || is_last {
            break;
        }
    }
    drop(taken);
    handle.cancel_abandoned_joins().await;
}

fn step_to_proto(step: JoinStep, own: &StatusSnapshot) -> v1::JoinByNameResponse {
    use v1::join_by_name_response::Step;
    let step = match step {
        JoinStep::Code { asked, code } => Step::Code(v1::JoinCode {
            asked: Some(lan_device(asked)),
            device: own.engine.device.map(|id| convert::device(id, &own.name)),
            code: code.to_string(),
        }),
        JoinStep::Joined(joined) => Step::Joined(v1::JoinedByName {
            group_id: joined.group.to_hex(),
            role: convert::role_to_proto(joined.role).into(),
        }),
    };
    v1::JoinByNameResponse { step: Some(step) }
}

/// Returns a device of the local network as a message.
pub(super) fn lan_device(found: LanDevice) -> v1::LanDevice {
    v1::LanDevice {
        device: Some(convert::device(found.device, &found.here.device_name)),
        group_id: found.here.group.to_hex(),
        group_name: found.here.group_name,
    }
}

/// Converts an approved join to its response.
pub(super) fn approved(approved: &Approved) -> v1::ApproveJoinResponse {
    v1::ApproveJoinResponse {
        device: Some(convert::device(approved.device, &approved.name)),
        role: convert::role_to_proto(approved.role).into(),
    }
}

/// Reads a role that can be given to a newcomer.
pub(super) fn newcomers_role(code: i32) -> Result<Role, Status> {
    match v1::Role::try_from(code) {
        Ok(v1::Role::Unspecified | v1::Role::Editor) => Ok(Role::Editor),
        Ok(v1::Role::Viewer) => Ok(Role::Viewer),
        Ok(v1::Role::Admin) => Ok(Role::Admin),
        Ok(v1::Role::Owner) => Err(suggest(
            bad_argument("A device cannot join as an owner"),
            [here("promote it afterwards", "member role DEVICE owner")],
        )),
        Err(_) => Err(bad_argument("Unknown role")),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::SystemTime;

    use p2p_sync_core::engine::{Here, PairCode};
    use p2p_sync_core::ids::{DeviceId, GroupId};
    use tokio::sync::watch;
    use tokio_stream::StreamExt as _;
    use tonic::Code;

    use super::*;
    use crate::sync::handle::Requests;

    fn handle() -> (LoopHandle, Requests) {
        let snapshot = StatusSnapshot::starting("ben".into(), "/srv/sync".into(), SystemTime::UNIX_EPOCH);
        LoopHandle::new(watch::channel(Arc::new(snapshot)).1)
    }

    fn code() -> JoinStep {
        let here = Here {
            group: GroupId::new([7; 32]),
            group_name: "photos".into(),
            device_name: "anna".into(),
        };
        let device = DeviceId::new([1; 32]);
        let code = PairCode::parse("012345").unwrap();
        JoinStep::Code {
            asked: LanDevice { device, here },
            code,
        }
    }

    #[test]
    fn a_code_keeps_its_leading_zero() {
        let step = step_to_proto(code(), &handle().0.status.borrow()).step;
        assert!(matches!(step, Some(v1::join_by_name_response::Step::Code(shown)) if shown.code == "012345"));
    }

    #[tokio::test]
    async fn a_join_is_given_up_with_its_caller() {
        let (handle, mut requests) = handle();
        let stream = join(&handle, "anna".into(), None);
        let _pending_join = requests.recv().await.unwrap();
        assert!(requests.recv().now_or_never().is_none());
        drop(stream);
        assert!(requests.recv().await.is_some());
    }

    #[tokio::test]
    async fn a_join_that_the_daemon_drops_ends_with_an_error() {
        let (handle, mut requests) = handle();
        let mut stream = join(&handle, "anna".into(), None);
        drop(requests.recv().await);
        let error = stream.next().await.unwrap().unwrap_err();
        assert_eq!(error.code(), Code::Unavailable);
        assert!(stream.next().await.is_none());
    }

    #[test]
    fn a_newcomer_gets_any_role_but_the_owners() {
        assert_eq!(newcomers_role(0).unwrap(), Role::Editor);
        assert_eq!(newcomers_role(v1::Role::Viewer.into()).unwrap(), Role::Viewer);
        for bad in [v1::Role::Owner.into(), 77] {
            assert_eq!(newcomers_role(bad).unwrap_err().code(), Code::InvalidArgument);
        }
    }
}
