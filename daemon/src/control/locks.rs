//! Lock RPCs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use p2p_sync_core::engine::{CommandError, LockCommand, LockReport, VoterReport, VotersError, VotersReport};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ledger::Policy;
use p2p_sync_core::lock::{LockError, Resource};
use p2p_sync_proto::v1::lock_service_server::LockService;
use p2p_sync_proto::{reason, v1};
use tokio::sync::oneshot;
use tonic::{Response, Status};

use super::convert::{self, named};
use super::devices::{blame_voters, name_former_members};
use super::naming;
use super::permission::Requirement;
use super::request::{self, LockRequest, Policies, Request};
use super::service::{REPLY_TIMEOUT, Rpcs};
use super::status::{from_error, invalid, refused, with_message};
use crate::sync::api::{ControlCommand, ControlError, StatusSnapshot, own_reply};

/// The longest wait for a lock.
const MAX_WAIT: Duration = Duration::from_hours(24);
/// What the engine may take beside the waiting: to have the newest version, or to publish the last change.
const WORK: Duration = Duration::from_secs(30);

#[tonic::async_trait]
impl LockService for Rpcs {
    async fn acquire_lock(
        &self,
        request: tonic::Request<v1::AcquireLockRequest>,
    ) -> Result<Response<v1::AcquireLockResponse>, Status> {
        let request = request.into_inner();
        let wait = match request.wait {
            None => Duration::ZERO,
            Some(wait) => Duration::try_from(wait)
                .ok()
                .filter(|wait| *wait <= MAX_WAIT)
                .ok_or_else(|| {
                    invalid(
                        reason::INVALID_ARGUMENT,
                        "Cannot wait longer than 24 hours for a lock",
                    )
                })?,
        };
        let command = LockCommand::Acquire {
            resource: resource(request.path)?,
            until_ms: request.until.map(millis).transpose()?,
            note: request.note,
            wait,
        };
        let lock = self.on_locks(request::acquire_lock(command), wait + WORK).await?;
        Ok(Response::new(v1::AcquireLockResponse {
            lock: Some(self.lock(lock)),
        }))
    }

    async fn release_lock(
        &self,
        request: tonic::Request<v1::ReleaseLockRequest>,
    ) -> Result<Response<v1::ReleaseLockResponse>, Status> {
        let resource = resource(request.into_inner().path)?;
        let ended = self.on_locks(request::release_lock(resource), WORK).await?;
        Ok(Response::new(v1::ReleaseLockResponse {
            lock: Some(self.lock(ended.lock)),
            by_majority: ended.by_majority,
        }))
    }

    async fn break_lock(
        &self,
        request: tonic::Request<v1::BreakLockRequest>,
    ) -> Result<Response<v1::BreakLockResponse>, Status> {
        let request = request.into_inner();
        let (resource, reason) = (resource(request.path)?, request.reason);
        let command = request::break_lock(resource, reason);
        let ended = self.on_locks(command, REPLY_TIMEOUT).await?;
        Ok(Response::new(v1::BreakLockResponse {
            lock: Some(self.lock(ended.lock)),
        }))
    }

    async fn list_locks(
        &self,
        _request: tonic::Request<v1::ListLocksRequest>,
    ) -> Result<Response<v1::ListLocksResponse>, Status> {
        let (locks, voters) = self.on_locks(request::list_locks(), REPLY_TIMEOUT).await?;
        let names = self.backend.status.borrow().clone();
        Ok(Response::new(v1::ListLocksResponse {
            locks: locks
                .into_iter()
                .map(|lock| convert::lock(lock, &names))
                .collect(),
            voters: voters.iter().map(|voter| voter_to_proto(voter, &names)).collect(),
        }))
    }

    async fn list_voters(
        &self,
        _request: tonic::Request<v1::ListVotersRequest>,
    ) -> Result<Response<v1::ListVotersResponse>, Status> {
        let report = self.on_voters(request::list_voters(), REPLY_TIMEOUT).await?;
        Ok(Response::new(report))
    }

    async fn set_voters(
        &self,
        request: tonic::Request<v1::SetVotersRequest>,
    ) -> Result<Response<v1::SetVotersResponse>, Status> {
        let v1::SetVotersRequest {
            devices,
            force,
            automatic,
        } = request.into_inner();
        if automatic {
            if !devices.is_empty() {
                return Err(invalid(
                    reason::INVALID_ARGUMENT,
                    "Specify devices or automatic voters, not both",
                ));
            }
            self.automate_voters(force).await?;
            let voters = Some(self.on_voters(request::list_voters(), REPLY_TIMEOUT).await?);
            return Ok(Response::new(v1::SetVotersResponse { voters }));
        }
        let known = self.members().await?;
        let voters = devices.iter().map(|text| naming::device(text, &known));
        let command = request::set_voters(voters.collect::<Result<_, _>>()?, force);
        let voters = Some(self.on_voters(command, WORK).await?);
        Ok(Response::new(v1::SetVotersResponse { voters }))
    }

    async fn list_policies(
        &self,
        _request: tonic::Request<v1::ListPoliciesRequest>,
    ) -> Result<Response<v1::ListPoliciesResponse>, Status> {
        let policies = self.on_policies(request::list_policies()).await?;
        Ok(Response::new(v1::ListPoliciesResponse { policies }))
    }

    async fn set_policy(
        &self,
        request: tonic::Request<v1::SetPolicyRequest>,
    ) -> Result<Response<v1::SetPolicyResponse>, Status> {
        let asked = request.into_inner().policy.unwrap_or_default();
        let known = Policy::ALL.into_iter();
        let mut known = known.filter(|policy| convert::policy_to_proto(*policy) == asked.policy());
        let policy = known.next().ok_or_else(|| {
            invalid(
                reason::INVALID_ARGUMENT,
                "The lock policy must be auto, required or off",
            )
        })?;
        let path = convert::rel_path(asked.path)?;
        let policies = self.on_policies(request::set_policy(path, policy)).await?;
        Ok(Response::new(v1::SetPolicyResponse { policies }))
    }
}

impl Rpcs {
    /// Hands a command over that is answered with what holds where.
    async fn on_policies(&self, request: LockRequest<Policies>) -> Result<Vec<v1::PathPolicy>, Status> {
        let policies = self.on_locks(request, REPLY_TIMEOUT).await?;
        let policies = policies.iter();
        Ok(policies
            .map(|(path, policy)| convert::path_policy(path.as_ref(), *policy))
            .collect())
    }

    /// Hands a command over that is answered with who grants locks.
    async fn on_voters(
        &self,
        request: LockRequest<VotersReport>,
        timeout: Duration,
    ) -> Result<v1::ListVotersResponse, Status> {
        let report = self.on_locks(request, timeout).await?;
        let locks = self.lock_state().await;
        let mut response = voters_to_proto(report, &self.backend.status.borrow());
        if let Some(locks) = locks {
            response.automatic = Some(locks.is_automatic);
            name_former_members(&mut response.voters, &locks);
        }
        Ok(response)
    }

    /// Hands a command about locks over, and waits so long for its answer.
    async fn on_locks<T>(&self, request: LockRequest<T>, timeout: Duration) -> Result<T, Status> {
        let Request { command, answer } = request;
        let (reply, received) = oneshot::channel();
        let command = ControlCommand::Lock { command, reply };
        let requirement = Requirement::of(&command, &self.backend.status.borrow());
        let exchange = async {
            let sent = self.backend.commands.send(command).await;
            sent.map_err(|_| self.no_answer())?;
            received.await.map_err(|_| self.no_answer())?
        };
        let error = match tokio::time::timeout(timeout, exchange).await {
            Ok(result) => match result.and_then(|reply| own_reply(reply, answer)) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            },
            Err(_) => return Err(from_error(&ControlError::TimedOut)),
        };
        Err(self.explain_lock_error(&error, &requirement).await)
    }

    /// Returns the status for a failed command about locks, naming the voters or the holder concerned.
    pub(super) async fn explain_lock_error(&self, error: &ControlError, requirement: &Requirement) -> Status {
        if let ControlError::Command(CommandError::Lock(cause)) = error
            && let Some(locks) = self.lock_state().await
            && let Some(why) = blame_voters(cause, &locks)
        {
            return with_message(error, format!("Cannot {}: {why}", requirement.action));
        }
        let denial = requirement.denial(error, self.own_role());
        denial.unwrap_or_else(|| self.lock_status(error))
    }

    fn lock(&self, lock: LockReport) -> v1::Lock {
        convert::lock(lock, &self.backend.status.borrow())
    }

    /// Returns the status for an error, with a message that names the device in the way.
    fn lock_status(&self, error: &ControlError) -> Status {
        let names = self.backend.status.borrow();
        let name = |device: DeviceId| device_text(&named(device, &names));
        match error {
            ControlError::Command(CommandError::Locked(lock)) if lock.is_own => {
                let what = listed(&lock.resources);
                refused(reason::LOCKED, format!("{what} is already locked by this device"))
            }
            ControlError::Command(CommandError::Locked(lock)) => {
                let since = prost_types::Timestamp::from(time(lock.since_ms / 1_000 * 1_000));
                let (what, holder) = (listed(&lock.resources), name(lock.holder));
                let note = if lock.note.is_empty() {
                    String::new()
                } else {
                    format!(": {}", lock.note)
                };
                refused(
                    reason::LOCKED,
                    format!("{what} is locked by {holder} since {since}{note}"),
                )
            }
            ControlError::Command(CommandError::Lock(LockError::Busy {
                holder, resources, ..
            })) => {
                let text = format!("{} is locked by {}", listed(resources), name(*holder));
                refused(reason::LOCKED, text)
            }
            ControlError::Command(CommandError::Lock(LockError::Behind { device: Some(device) })) => {
                let text = format!(
                    "A newer version has not been downloaded from {} yet",
                    name(*device)
                );
                refused(reason::BEHIND, text)
            }
            ControlError::Command(CommandError::Voters(VotersError::Unreachable(device))) => {
                let text = format!("Cannot make {} a lock voter: it is offline", name(*device));
                with_message(error, text)
            }
            ControlError::Command(CommandError::Voters(VotersError::Refused(device))) => {
                let text = format!(
                    "{} does not know yet that this device is an owner; try again later",
                    name(*device)
                );
                with_message(error, text)
            }
            error => from_error(error),
        }
    }
}

fn voters_to_proto(report: VotersReport, names: &StatusSnapshot) -> v1::ListVotersResponse {
    let voters = report.voters.iter();
    v1::ListVotersResponse {
        voters: voters.map(|voter| voter_to_proto(voter, names)).collect(),
        epoch: report.epoch,
        chosen_by: report.chosen_by.map(|device| named(device, names)),
        forced: report.is_forced,
        automatic: None,
    }
}

fn voter_to_proto(voter: &VoterReport, names: &StatusSnapshot) -> v1::Voter {
    v1::Voter {
        device: Some(named(voter.device, names)),
        reachable: voter.is_reached,
        removed: !voter.is_member,
    }
}

fn listed(resources: &[Resource]) -> String {
    let names: Vec<String> = resources.iter().map(Resource::to_string).collect();
    names.join(", ")
}

fn device_text(device: &v1::Device) -> String {
    let short: String = device.id.chars().take(8).collect();
    if device.name.is_empty() {
        short
    } else {
        format!("{} ({short})", device.name)
    }
}

fn time(ms: u64) -> SystemTime {
    let time = UNIX_EPOCH.checked_add(Duration::from_millis(ms));
    time.unwrap_or(UNIX_EPOCH)
}

fn resource(path: Option<v1::LockedPath>) -> Result<Resource, Status> {
    let v1::LockedPath { path, directory } = path.unwrap_or_default();
    let Some(path) = convert::rel_path(path)? else {
        return Err(invalid(
            reason::BAD_PATH,
            "Specify a path inside the synced folder",
        ));
    };
    let resource = if directory {
        Resource::subtree(path)
    } else {
        Resource::file(path)
    };
    resource.map_err(|error| invalid(reason::BAD_PATH, error.to_string()))
}

fn millis(time: prost_types::Timestamp) -> Result<u64, Status> {
    let since = SystemTime::try_from(time)
        .ok()
        .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let ms = since.and_then(|since| u64::try_from(since.as_millis()).ok());
    ms.ok_or_else(|| invalid(reason::INVALID_ARGUMENT, "Invalid time"))
}
