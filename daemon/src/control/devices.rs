//! Leaving the group, and the messages that name voters.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{LeaveError, LockStatus};
use p2p_sync_core::lock::LockError;
use p2p_sync_proto::action::suggest;
use p2p_sync_proto::{reason, v1};
use tonic::Status;

use super::client::LoopClient;
use super::naming;
use super::permission::Requirement;
use super::status::{bad_argument, refused};
use crate::sync::api::missing_voters;

impl LoopClient {
    pub(super) async fn leave_group(&self, request: v1::LeaveRequest) -> Result<v1::LeaveResponse, Status> {
        let successor = match request.successor.as_str() {
            "" => None,
            _ if request.force => {
                return Err(bad_argument("A forced leave cannot appoint an owner"));
            }
            name => Some(naming::device(name, &self.members().await?)?),
        };
        if request.force {
            let still_listed = {
                let engine = &self.status().engine;
                engine.role.is_some() && engine.peers.iter().filter(|peer| peer.role.is_some()).count() > 1
            };
            let group = self.ask(self.handle.force_leave()).await?;
            return Ok(v1::LeaveResponse {
                group_id: group.to_hex(),
                still_listed,
                unverified: if still_listed {
                    "a forced leave checks nothing".to_owned()
                } else {
                    String::new()
                },
                ..Default::default()
            });
        }
        // The engine has its own time limit.
        match self.handle.leave(successor).await? {
            Ok(report) => Ok(v1::LeaveResponse {
                group_id: report.group.to_hex(),
                confirmed_by: report.confirmed_by.unwrap_or_default(),
                still_listed: report.is_still_listed,
                new_owner: report.new_owner.unwrap_or_default(),
                new_voters: report.new_voters,
                released_locks: report.released_locks,
                unverified: report.unverified.unwrap_or_default(),
                partial_copy_on: String::new(),
            }),
            Err(LeaveError::Command(error)) => {
                let requirement = Requirement::new("appoint an owner", Role::Owner);
                Err(requirement.status(&error.into(), self.own_role()))
            }
            Err(error) => Err(suggest(
                refused(reason::CANNOT_LEAVE, error.to_string()),
                super::actions::of_departure(&error),
            )),
        }
    }
}

/// Fills in the names of voters that are no longer members, which the status does not list.
pub(super) fn name_former_members(voters: &mut [v1::Voter], locks: &LockStatus) {
    let devices = voters.iter_mut().filter_map(|voter| voter.device.as_mut());
    for device in devices.filter(|device| device.name.is_empty()) {
        if let Some(known) = locks
            .voters
            .iter()
            .find(|known| known.device.to_hex() == device.id)
        {
            device.name.clone_from(&known.name);
        }
    }
}

/// Explains an error that the voters caused; `None` for other errors.
pub(super) fn blame_voters(error: &LockError, locks: &LockStatus) -> Option<String> {
    let online: Vec<&str> = (locks.voters.iter().filter(|voter| voter.is_online))
        .map(|voter| voter.name.as_str())
        .collect();
    let who = match online.as_slice() {
        [only] => format!("the lock voter {only}"),
        several => format!("one of the lock voters {}", several.join(", ")),
    };
    match error {
        LockError::NoQuorum { .. } if online.len() < locks.needed => Some(missing_voters(locks)),
        LockError::NoQuorum { .. } => Some(format!("{who} did not vote in time")),
        LockError::Unfit if !online.is_empty() => {
            Some(format!("{who} has lost its state or reached its limit of locks"))
        }
        _ => None,
    }
}
