//! RPC handlers: each converts its request, sends it to the event loop, and converts the reply.

use std::pin::Pin;
use std::time::{Duration, SystemTime};

use futures::{FutureExt as _, TryStreamExt as _};
use p2p_sync_core::ticket::Ticket;
use p2p_sync_proto::v1::control_service_server::ControlService;
use p2p_sync_proto::{reason, v1};
use tokio::sync::{mpsc, oneshot, watch as latest};
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::availability::read_failure;
use super::permission::Requirement;
use super::status::{from_error, invalid};
use super::{convert, history, naming, pairing, ticket_addresses, watch};
use crate::sync::api::history::PathVersion;
use crate::sync::api::history::Pick;
use crate::sync::api::{
    Backend, ControlCommand, ControlError, LoopRequest, MergeBackend, PairingCommand, ReplyTo,
    VersionsBackend,
};

/// How long a command may take. A join dials every address of the ticket; nothing else takes more than moments.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long `status` waits for a snapshot of now before it shows the last one.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// Answers calls.
#[derive(Debug, Clone)]
pub(super) struct Rpcs {
    pub(super) backend: Backend,
    pub(super) merges: Option<std::sync::Weak<dyn MergeBackend>>,
    pub(super) versions: Option<std::sync::Weak<dyn VersionsBackend>>,
    pub(super) health: Option<crate::sync::health::Health>,
    pub(super) samba: Option<std::sync::Arc<crate::sync::samba::Samba>>,
    /// Takes requests to the event loop; `None` if the service runs without a daemon.
    pub(super) requests: Option<mpsc::Sender<LoopRequest>>,
    /// Becomes true when the daemon stops; ends the watchers.
    pub(super) stopping: latest::Receiver<bool>,
}

type WatchStream = Pin<Box<dyn Stream<Item = Result<v1::WatchResponse, Status>> + Send>>;

#[tonic::async_trait]
impl ControlService for Rpcs {
    type WatchStream = WatchStream;
    type ReadVersionStream = history::Reply<v1::ReadVersionResponse>;
    type RestoreStream = history::Reply<v1::RestoreResponse>;
    type JoinByNameStream = history::Reply<v1::JoinByNameResponse>;

    async fn get_status(
        &self,
        _request: Request<v1::GetStatusRequest>,
    ) -> Result<Response<v1::GetStatusResponse>, Status> {
        self.refresh().await;
        let mut status = convert::status(&self.backend.status.borrow());
        status.merges = self.recent_merges();
        self.add_mass_changes(&mut status);
        self.add_pause_end(&mut status).await;
        Ok(Response::new(v1::GetStatusResponse { status: Some(status) }))
    }

    async fn list_peers(
        &self,
        _request: Request<v1::ListPeersRequest>,
    ) -> Result<Response<v1::ListPeersResponse>, Status> {
        self.refresh().await;
        Ok(Response::new(self.peer_list()))
    }

    async fn watch(&self, _request: Request<v1::WatchRequest>) -> Result<Response<WatchStream>, Status> {
        // The first message is the status, and `resume && wait` must not receive a paused folder.
        self.refresh().await;
        let stream = watch::stream(&self.backend, self.stopping.clone());
        Ok(Response::new(Box::pin(stream)))
    }

    async fn rescan(
        &self,
        request: Request<v1::RescanRequest>,
    ) -> Result<Response<v1::RescanResponse>, Status> {
        let path = convert::rel_path(request.into_inner().path)?;
        self.ask(|reply| ControlCommand::Rescan { path, reply }).await?;
        // A folder that has failed applies no rules, and reads them when it starts again.
        if self.requests.is_some() && self.backend.status.borrow().failure.is_none() {
            self.apply_rules(Vec::new()).await?;
        }
        Ok(Response::new(v1::RescanResponse {}))
    }

    async fn connect_peer(
        &self,
        request: Request<v1::ConnectPeerRequest>,
    ) -> Result<Response<v1::ConnectPeerResponse>, Status> {
        let address = convert::address(&request.into_inner().address)?;
        self.ask(|reply| ControlCommand::ConnectPeer { address, reply })
            .await?;
        Ok(Response::new(v1::ConnectPeerResponse {}))
    }

    async fn create_invite(
        &self,
        request: Request<v1::CreateInviteRequest>,
    ) -> Result<Response<v1::CreateInviteResponse>, Status> {
        let mut request = request.into_inner();
        request.role = self.role_or_default(request.role).await;
        let terms = convert::invite_terms(&request, SystemTime::now())?;
        let device = self.backend.status.borrow().engine.device;
        let extra = ticket_addresses::parse_extra(&request.extra_addresses, device)?;
        let (role, expires, max_uses) = (terms.role, terms.expires, terms.max_uses);
        let (scopes, person) = (terms.scopes, terms.person);
        let ticket = self
            .ask(|reply| ControlCommand::CreateInvite {
                role,
                expires,
                max_uses,
                scopes,
                person,
                reply,
            })
            .await?;
        let extra_address_count = u32::try_from(extra.len()).unwrap_or(u32::MAX);
        let ticket = Ticket::new(
            ticket.group,
            ticket.secret,
            extra.into_iter().chain(ticket.addresses),
        );
        Ok(Response::new(v1::CreateInviteResponse {
            extra_address_count,
            private_only: ticket_addresses::are_private(&ticket.addresses),
            ticket: ticket.to_string(),
            short_ticket: ticket.to_short(),
            role: convert::role_to_proto(role).into(),
            expires_at: expires.map(Into::into),
            max_uses,
            key: naming::invite_id(&ticket),
            addresses: ticket.addresses,
        }))
    }

    async fn join(&self, request: Request<v1::JoinRequest>) -> Result<Response<v1::JoinResponse>, Status> {
        let request = request.into_inner();
        let choice = convert::join_choice(request.choice)?;
        if request.ticket.trim().is_empty() && request.dry_run {
            return self.counted();
        }
        if request.ticket.trim().is_empty() {
            let Some(choice) = choice else {
                return Err(invalid(
                    reason::BAD_TICKET,
                    "Specify a ticket, --keep-both or --prefer-group",
                ));
            };
            self.ask(|reply| ControlCommand::ResolveJoin { choice, reply })
                .await?;
            return Ok(Response::new(v1::JoinResponse::default()));
        }
        let ticket = convert::ticket(&request.ticket)?;
        let addresses = ticket.addresses.clone();
        if request.dry_run {
            let group_id = ticket.group.to_hex();
            return Ok(Response::new(v1::JoinResponse {
                group_id,
                addresses,
                ..Default::default()
            }));
        }
        let is_same_group = self.backend.status.borrow().engine.group == Some(ticket.group);
        let already_member = is_same_group && self.own_role().is_some();
        let joined = self
            .ask(|reply| ControlCommand::Join {
                ticket,
                choice,
                reply,
            })
            .await
            .map_err(|status| ticket_addresses::explain_unreachable(status, &addresses))?;
        let role = convert::role_to_proto(joined.role).into();
        Ok(Response::new(v1::JoinResponse {
            group_id: joined.group.to_hex(),
            role,
            addresses,
            already_member,
            ..Default::default()
        }))
    }

    async fn list_lan(
        &self,
        _: Request<v1::ListLanRequest>,
    ) -> Result<Response<v1::ListLanResponse>, Status> {
        let _given_up = pairing::GivenUpWithCaller(&self.backend);
        let found = self
            .ask(|reply| ControlCommand::Pairing(PairingCommand::List { reply }))
            .await?;
        let devices = found.into_iter().map(pairing::lan_device).collect();
        Ok(Response::new(v1::ListLanResponse { devices }))
    }

    async fn join_by_name(
        &self,
        request: Request<v1::JoinByNameRequest>,
    ) -> Result<Response<Self::JoinByNameStream>, Status> {
        let request = request.into_inner();
        let choice = convert::join_choice(request.choice)?;
        if request.name.trim().is_empty() {
            return Err(invalid(reason::INVALID_ARGUMENT, "Specify a name"));
        }
        Ok(Response::new(pairing::join(&self.backend, request.name, choice)))
    }

    async fn list_join_requests(
        &self,
        _: Request<v1::ListJoinRequestsRequest>,
    ) -> Result<Response<v1::ListJoinRequestsResponse>, Status> {
        let status = self.backend.status.borrow().clone();
        let requests = status
            .engine
            .join_requests
            .iter()
            .map(convert::join_request)
            .collect();
        Ok(Response::new(v1::ListJoinRequestsResponse { requests }))
    }

    async fn approve_join(
        &self,
        request: Request<v1::ApproveJoinRequest>,
    ) -> Result<Response<v1::ApproveJoinResponse>, Status> {
        let request = request.into_inner();
        let v1::ApproveJoinRequest { device, code, .. } = request;
        let role = pairing::newcomers_role(self.role_or_default(request.role).await)?;
        let person = convert::person(&request.person)?;
        let approved = self
            .ask(|reply| {
                ControlCommand::Pairing(PairingCommand::Approve {
                    device,
                    code,
                    role,
                    person,
                    reply,
                })
            })
            .await?;
        Ok(Response::new(pairing::approved(&approved)))
    }

    async fn refuse_join(
        &self,
        request: Request<v1::RefuseJoinRequest>,
    ) -> Result<Response<v1::RefuseJoinResponse>, Status> {
        let device = request.into_inner().device;
        self.ask(|reply| ControlCommand::Pairing(PairingCommand::Refuse { device, reply }))
            .await?;
        Ok(Response::new(v1::RefuseJoinResponse {}))
    }

    async fn get_journal(
        &self,
        _request: Request<v1::GetJournalRequest>,
    ) -> Result<Response<v1::GetJournalResponse>, Status> {
        let summary = self.ask(|reply| ControlCommand::GetJournal { reply }).await?;
        Ok(Response::new(convert::journal(&summary)))
    }

    async fn get_history(
        &self,
        request: Request<v1::GetHistoryRequest>,
    ) -> Result<Response<v1::GetHistoryResponse>, Status> {
        let request = request.into_inner();
        let path = history::path(request.path)?;
        let skip = usize::try_from(request.skip).unwrap_or(usize::MAX);
        let limit = history::limit(request.limit);
        let merges = self.merges_of(path.clone()).await?;
        let page = self
            .ask(|reply| ControlCommand::GetHistory {
                path,
                skip,
                limit,
                reply,
            })
            .await?;
        let names = self.backend.status.borrow().clone();
        let dots = page.versions.iter().map(PathVersion::dot).collect();
        let versions = page.versions.into_iter().map(|version| v1::PathVersion {
            merge: merges.iter().find(|merge| merge.version == version.id).cloned(),
            ..history::version(version, &names)
        });
        let mut versions: Vec<_> = versions.collect();
        self.name_users(dots, &mut versions).await;
        Ok(Response::new(v1::GetHistoryResponse {
            versions,
            more: page.more,
        }))
    }

    async fn read_version(
        &self,
        request: Request<v1::ReadVersionRequest>,
    ) -> Result<Response<Self::ReadVersionStream>, Status> {
        use v1::read_version_request::Pick as Wanted;
        let request = request.into_inner();
        let path = history::path(request.path)?;
        let pick = match request.pick {
            Some(Wanted::Version(id)) => history::pick(Some(id), None)?,
            Some(Wanted::Before(time)) => history::pick(None, Some(time))?,
            None => history::pick(None, None)?,
        };
        let (parts, inbox) = mpsc::channel(history::STREAM_QUEUE);
        let (rpcs, wanted) = (self.clone(), (path.clone(), pick.clone()));
        self.hand_over(ControlCommand::ReadVersion { path, pick, parts })
            .await?;
        let names = self.backend.status.borrow().clone();
        let parts = ReceiverStream::new(inbox).map_ok(move |part| history::part(part, &names));
        let parts = parts.or_else(move |error| read_failure(rpcs.clone(), wanted.clone(), error).map(Err));
        Ok(Response::new(Box::pin(parts)))
    }

    async fn restore(
        &self,
        request: Request<v1::RestoreRequest>,
    ) -> Result<Response<Self::RestoreStream>, Status> {
        use v1::restore_request::Pick as Wanted;
        let request = request.into_inner();
        let path = convert::rel_path(request.path)?;
        let pick = match request.pick {
            Some(Wanted::Version(id)) => history::pick(Some(id), None)?,
            Some(Wanted::Before(time)) => history::pick(None, Some(time))?,
            None => history::pick(None, None)?,
        };
        if path.is_none() && !matches!(pick, Pick::Before(_)) {
            let why = "To restore the whole folder, specify a time";
            return Err(invalid(reason::INVALID_ARGUMENT, why));
        }
        let (steps, inbox) = mpsc::channel(history::STREAM_QUEUE);
        self.hand_over(ControlCommand::Restore { path, pick, steps })
            .await?;
        let names = self.backend.status.borrow().clone();
        Ok(Response::new(history::restore_stream(inbox, names)))
    }

    async fn confirm_deletes(
        &self,
        request: Request<v1::ConfirmDeletesRequest>,
    ) -> Result<Response<v1::ConfirmDeletesResponse>, Status> {
        let v1::ConfirmDeletesRequest { restore, device } = request.into_inner();
        match self.questioned_device(&device).await? {
            Some(device) => {
                self.ask(|reply| ControlCommand::ReviewChanges {
                    device,
                    restore,
                    reply,
                })
                .await?;
            }
            None => {
                self.ask(|reply| ControlCommand::ConfirmDeletes { restore, reply })
                    .await?;
            }
        }
        Ok(Response::new(v1::ConfirmDeletesResponse {}))
    }

    async fn why(&self, request: Request<v1::WhyRequest>) -> Result<Response<v1::WhyResponse>, Status> {
        let path = convert::rel_path(request.into_inner().path)?;
        let Some(path) = path else {
            return Err(invalid(reason::BAD_PATH, "Specify a path"));
        };
        let merge = self.merges_of(path.clone()).await?.pop();
        let holders = self.copies_of(path.clone()).await;
        let answer = self.ask(|reply| ControlCommand::Why { path, reply }).await?;
        let mut response = convert::why(answer, &self.backend.status.borrow());
        (response.merge, response.holders) = (merge, holders);
        Ok(Response::new(response))
    }

    async fn pause(
        &self,
        _request: Request<v1::PauseRequest>,
    ) -> Result<Response<v1::PauseResponse>, Status> {
        let paused = true;
        self.ask(|reply| ControlCommand::SetPaused { paused, reply })
            .await?;
        Ok(Response::new(v1::PauseResponse {}))
    }

    async fn resume(
        &self,
        _request: Request<v1::ResumeRequest>,
    ) -> Result<Response<v1::ResumeResponse>, Status> {
        let paused = false;
        self.ask(|reply| ControlCommand::SetPaused { paused, reply })
            .await?;
        Ok(Response::new(v1::ResumeResponse {}))
    }

    async fn leave(&self, request: Request<v1::LeaveRequest>) -> Result<Response<v1::LeaveResponse>, Status> {
        self.leave_group(request.into_inner()).await.map(Response::new)
    }
}

impl Rpcs {
    /// Hands over a command whose answers have a channel of their own.
    pub(super) async fn hand_over(&self, command: ControlCommand) -> Result<(), Status> {
        let sent = self.backend.commands.send(command).await;
        sent.map_err(|_| from_error(&ControlError::Stopping))
    }

    /// Returns the counts of files that a join found.
    fn counted(&self) -> Result<Response<v1::JoinResponse>, Status> {
        let counts = self.backend.status.borrow().engine.join;
        let Some(counts) = counts.map(convert::join_counts) else {
            let text = "No files await a choice; differences can be listed only after joining the group";
            return Err(invalid(reason::INVALID_ARGUMENT, text));
        };
        Ok(Response::new(v1::JoinResponse {
            counts: Some(counts),
            ..Default::default()
        }))
    }

    /// Hands over a command and waits for its answer.
    pub(super) async fn ask<T>(
        &self,
        command: impl FnOnce(ReplyTo<T>) -> ControlCommand + Send,
    ) -> Result<T, Status>
    where
        T: Send,
    {
        self.ask_explaining(command, |_| None).await
    }

    /// Like [`ask`](Self::ask); `explain` can replace the message of an error.
    pub(super) async fn ask_explaining<T: Send>(
        &self,
        command: impl FnOnce(ReplyTo<T>) -> ControlCommand + Send,
        explain: fn(&ControlError) -> Option<String>,
    ) -> Result<T, Status> {
        let (reply, answer) = oneshot::channel();
        let command = command(reply);
        let requirement = Requirement::of(&command, &self.backend.status.borrow());
        let exchange = async {
            self.backend
                .commands
                .send(command)
                .await
                .map_err(|_| self.no_answer())?;
            answer.await.map_err(|_| self.no_answer())?
        };
        match tokio::time::timeout(REPLY_TIMEOUT, exchange).await {
            Ok(result) => result.map_err(|error| match explain(&error) {
                Some(message) => super::status::with_message(&error, message),
                None => requirement.status(&error, self.own_role()),
            }),
            Err(_) => Err(from_error(&ControlError::TimedOut)),
        }
    }

    pub(super) fn own_role(&self) -> Option<p2p_sync_core::access::Role> {
        self.backend.status.borrow().engine.role
    }

    /// Renews the snapshot, so that `status` is not older than other answers that the caller has. A busy daemon shows
    /// the last one.
    pub(super) async fn refresh(&self) {
        let (reply, made) = oneshot::channel();
        if self
            .backend
            .commands
            .try_send(ControlCommand::Refresh { reply })
            .is_ok()
        {
            let _ = tokio::time::timeout(REFRESH_TIMEOUT, made).await;
        }
    }

    /// Returns why the event loop does not answer.
    pub(super) fn no_answer(&self) -> ControlError {
        let failure = self.backend.status.borrow().why_stopped();
        failure.map_or(ControlError::Stopping, ControlError::Failed)
    }

    /// Returns the error for a call whose backend is missing: the reason if the start failed, and `message` otherwise.
    pub(super) fn unavailable(&self, message: &'static str) -> Status {
        match self.no_answer() {
            failed @ ControlError::Failed(_) => from_error(&failed),
            _ => Status::unimplemented(message),
        }
    }
}
