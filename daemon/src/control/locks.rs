//! Lock RPCs.

use std::ffi::OsStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    CommandError, LockCommand, LockReport, LockStatus, VoterReport, VotersError, VotersReport,
};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ledger::Policy;
use p2p_sync_core::lock::{LockError, Resource};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::files::WriteError;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::action::{here, suggest};
use p2p_sync_proto::v1::lock_service_server::LockService;
use p2p_sync_proto::words::escape;
use p2p_sync_proto::words::zoned_time;
use p2p_sync_proto::{reason, v1};
use tonic::{Response, Status};

use super::client::{LoopClient, REPLY_TIMEOUT, within};
use super::convert::{self, named};
use super::devices::{blame_voters, name_former_members};
use super::naming;
use super::permission::Requirement;
use super::request::{self, LockRequest, Policies, Request};
use super::service::Rpcs;
use super::status::{bad_argument, from_error, invalid, refused, with_message};
use crate::sync::api::{ControlError, StatusSnapshot, own_reply};

/// The longest wait for a lock.
const MAX_WAIT: Duration = Duration::from_hours(24);
/// The time beyond the wait for the engine to download the newest version, or to publish the last change.
const SYNC_TIME: Duration = Duration::from_secs(30);

#[tonic::async_trait]
impl LockService for Rpcs {
    async fn acquire_lock(
        &self,
        request: tonic::Request<v1::AcquireLockRequest>,
    ) -> Result<Response<v1::AcquireLockResponse>, Status> {
        let lock = Some(self.locks.acquire(request.into_inner()).await?);
        Ok(Response::new(v1::AcquireLockResponse { lock }))
    }

    async fn release_lock(
        &self,
        request: tonic::Request<v1::ReleaseLockRequest>,
    ) -> Result<Response<v1::ReleaseLockResponse>, Status> {
        let released = self.locks.release(request.into_inner().path).await?;
        Ok(Response::new(released))
    }

    async fn break_lock(
        &self,
        request: tonic::Request<v1::BreakLockRequest>,
    ) -> Result<Response<v1::BreakLockResponse>, Status> {
        let request = request.into_inner();
        let (resource, reason) = (resource(request.path)?, request.reason);
        let command = request::break_lock(resource, reason);
        let ended = self.locks.run(command, REPLY_TIMEOUT).await?;
        Ok(Response::new(v1::BreakLockResponse {
            lock: Some(self.locks.lock(ended.lock)),
        }))
    }

    async fn list_locks(
        &self,
        _request: tonic::Request<v1::ListLocksRequest>,
    ) -> Result<Response<v1::ListLocksResponse>, Status> {
        let (locks, voters) = self.locks.run(request::list_locks(), REPLY_TIMEOUT).await?;
        let names = self.client.status().clone();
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
        let report = self.locks.voters(request::list_voters(), REPLY_TIMEOUT).await?;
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
                return Err(bad_argument("Specify devices or automatic voters, not both"));
            }
            self.locks.automate_voters(force).await?;
            let voters = Some(self.locks.voters(request::list_voters(), REPLY_TIMEOUT).await?);
            return Ok(Response::new(v1::SetVotersResponse { voters }));
        }
        let known = self.client.members().await?;
        let voters = devices.iter().map(|text| naming::device(text, &known));
        let command = request::set_voters(voters.collect::<Result<_, _>>()?, force);
        let voters = Some(self.locks.voters(command, SYNC_TIME).await?);
        Ok(Response::new(v1::SetVotersResponse { voters }))
    }

    async fn list_policies(
        &self,
        _request: tonic::Request<v1::ListPoliciesRequest>,
    ) -> Result<Response<v1::ListPoliciesResponse>, Status> {
        let policies = self.locks.policies(request::list_policies()).await?;
        Ok(Response::new(v1::ListPoliciesResponse { policies }))
    }

    async fn set_policy(
        &self,
        request: tonic::Request<v1::SetPolicyRequest>,
    ) -> Result<Response<v1::SetPolicyResponse>, Status> {
        let asked = request.into_inner().policy.unwrap_or_default();
        let known = Policy::ALL.into_iter();
        let mut known = known.filter(|policy| convert::policy_to_proto(*policy) == asked.policy());
        let policy = known
            .next()
            .ok_or_else(|| bad_argument("The lock policy must be auto, required or off"))?;
        let path = convert::rel_path(asked.path)?;
        let folder = self.locks.0.status().folder.clone();
        let is_pattern = |path: &[u8]| {
            let exists = || folder.join(OsStr::from_bytes(path)).symlink_metadata().is_ok();
            path.iter().any(|byte| b"*?[{".contains(byte)) && !exists()
        };
        // `auto` stays possible, since it ends a rule that was set for such a name.
        if policy != Policy::Auto && path.as_ref().is_some_and(|path| is_pattern(path.as_bytes())) {
            let refusal = bad_argument("A lock policy applies to a path, not a pattern");
            return Err(suggest(
                refusal,
                [here(
                    "Put the files into a directory, and run",
                    "policy set DIR required",
                )],
            ));
        }
        let policies = self.locks.policies(request::set_policy(path, policy)).await?;
        Ok(Response::new(v1::SetPolicyResponse { policies }))
    }
}

/// Runs lock commands, and names the voters or the holder in their errors.
#[derive(Debug, Clone)]
pub(super) struct LockClient(pub(super) LoopClient);

impl LockClient {
    pub(super) async fn acquire(&self, request: v1::AcquireLockRequest) -> Result<v1::Lock, Status> {
        let wait = match request.wait {
            None => Duration::ZERO,
            Some(wait) => Duration::try_from(wait)
                .ok()
                .filter(|wait| *wait <= MAX_WAIT)
                .ok_or_else(|| bad_argument("Cannot wait longer than 24 hours for a lock"))?,
        };
        let resource = resource(request.path)?;
        if let Some(history) = self.0.history().ok().filter(|_| !resource.is_subtree()) {
            // The engine downloads an excluded file before it grants the lock.
            history.selection.make_room_for(resource.path().clone()).await?;
        }
        let command = LockCommand::Acquire {
            resource,
            until_ms: request.until.map(millis).transpose()?,
            note: request.note,
            wait,
        };
        let lock = self.run(request::acquire_lock(command), wait + SYNC_TIME).await?;
        Ok(self.lock(lock))
    }

    pub(super) async fn release(
        &self,
        path: Option<v1::LockedPath>,
    ) -> Result<v1::ReleaseLockResponse, Status> {
        let resource = resource(path)?;
        let ended = self.run(request::release_lock(resource), SYNC_TIME).await?;
        Ok(v1::ReleaseLockResponse {
            lock: Some(self.lock(ended.lock)),
            by_majority: ended.by_majority,
        })
    }

    /// Runs a command whose reply lists the policies by path.
    async fn policies(&self, request: LockRequest<Policies>) -> Result<Vec<v1::PathPolicy>, Status> {
        let policies = self.run(request, REPLY_TIMEOUT).await?;
        let policies = policies.iter();
        Ok(policies
            .map(|(path, policy)| convert::path_policy(path.as_ref(), *policy))
            .collect())
    }

    /// Runs a command whose reply lists the voters.
    async fn voters(
        &self,
        request: LockRequest<VotersReport>,
        timeout: Duration,
    ) -> Result<v1::ListVotersResponse, Status> {
        let report = self.run(request, timeout).await?;
        let locks = self.lock_state().await;
        let mut response = voters_to_proto(report, &self.0.status());
        if let Some(locks) = locks {
            response.automatic = Some(locks.is_automatic);
            name_former_members(&mut response.voters, &locks);
        }
        Ok(response)
    }

    /// Runs a lock command, and waits for its reply at most for `timeout`.
    async fn run<T>(&self, request: LockRequest<T>, timeout: Duration) -> Result<T, Status> {
        let Request { command, answer } = request;
        let requirement = Requirement::of_lock(&command);
        let result = within(timeout, self.0.handle.lock(command)).await;
        match result.and_then(|reply| own_reply(reply, answer)) {
            Ok(answer) => Ok(answer),
            Err(error) => Err(self.explain(&error, &requirement).await),
        }
    }

    /// Returns the status for a failed command about locks, naming the voters or the holder concerned.
    async fn explain(&self, error: &ControlError, requirement: &Requirement) -> Status {
        if let ControlError::Command(CommandError::Lock(cause)) = error
            && let Some(locks) = self.lock_state().await
            && let Some(why) = blame_voters(cause, &locks)
        {
            return with_message(error, format!("Cannot {}: {why}", requirement.action));
        }
        let denial = requirement.denial(error, self.0.own_role());
        denial.unwrap_or_else(|| self.error_status(error))
    }

    fn lock(&self, lock: LockReport) -> v1::Lock {
        convert::lock(lock, &self.0.status())
    }

    /// Returns the status for an error, with a message that names the device that caused it.
    fn error_status(&self, error: &ControlError) -> Status {
        let names = self.0.status();
        let name = |device: DeviceId| device_text(&named(device, &names));
        match error {
            ControlError::Command(CommandError::Locked(lock)) if lock.is_own => {
                let what = listed(&lock.resources);
                refused(reason::LOCKED, format!("{what} is already locked by this device"))
            }
            ControlError::Command(CommandError::Locked(lock)) => {
                let since = zoned_time(time(lock.since_ms).into());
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

    async fn lock_state(&self) -> Option<LockStatus> {
        self.0.handle.lock_status().await.ok()
    }

    async fn automate_voters(&self, is_forced: bool) -> Result<(), Status> {
        let Err(error) = self.0.handle.automate_voters(is_forced).await else {
            return Ok(());
        };
        let requirement = Requirement::new("change the lock voters", Role::Owner);
        Err(self.explain(&error, &requirement).await)
    }

    /// Fails if another device has a lock inside a directory. A walk would miss a lock that only reserves a name.
    pub(super) async fn check_locks_below(&self, dir: &RelPath) -> Result<(), WriteError> {
        let listed = self.run(request::list_locks(), REPLY_TIMEOUT).await;
        let locks = listed.map_err(WriteError::Refused)?.0.into_iter();
        let prefix = [dir.as_bytes(), b"/"].concat();
        for lock in locks.map(|lock| self.lock(lock)).filter(|lock| !lock.mine) {
            if let Some(locked) = lock.paths.iter().find(|it| it.path.starts_with(&prefix)) {
                let (path, holder) = (
                    escape(&locked.path),
                    device_text(&lock.holder.unwrap_or_default()),
                );
                return Err(WriteError::Lock(format!(
                    "Cannot change {dir}: {path} is locked by {holder}"
                )));
            }
        }
        Ok(())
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
    ms.ok_or_else(|| bad_argument("Invalid time"))
}
