//! RPC handlers: each converts its request, calls the folder, and converts the result.

use std::time::SystemTime;

use futures::{FutureExt as _, TryStreamExt as _};
use p2p_sync_core::engine::Notification;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_proto::v1::control_service_server::ControlService;
use p2p_sync_proto::{reason, v1};
use tokio::sync::{broadcast, mpsc, watch as latest};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::availability::read_failure;
use super::client::{LoopClient, REPLY_TIMEOUT, within};
use super::ignoring::RuleEditor;
use super::locks::LockClient;
use super::permission::Requirement;
use super::status::{bad_argument, invalid};
use super::undo::UndoRpcs;
use super::waiting::WaitRpcs;
use super::{convert, health, history, naming, pairing, ticket_addresses, watch};
use crate::sync::api::WhyAnswer;
use crate::sync::api::history::PathVersion;
use crate::sync::api::history::Pick;
use crate::sync::handle::Pause;

/// The services that need more than a [`LoopClient`].
#[derive(Debug, Clone)]
pub(super) struct Rpcs {
    pub(super) client: LoopClient,
    pub(super) locks: LockClient,
    pub(super) rules: RuleEditor,
    pub(super) undo: UndoRpcs,
    pub(super) waits: WaitRpcs,
    pub(super) notifications: broadcast::Sender<Notification>,
    pub(super) vaults: super::vault::VaultRpcs,
    pub(super) health: crate::sync::health::Health,
    /// Becomes true when the daemon stops; ends the watchers.
    pub(super) stopping: latest::Receiver<bool>,
}

#[tonic::async_trait]
impl ControlService for Rpcs {
    type WatchStream = history::Reply<v1::WatchResponse>;
    type ReadVersionStream = history::Reply<v1::ReadVersionResponse>;
    type RestoreStream = history::Reply<v1::RestoreResponse>;
    type JoinByNameStream = history::Reply<v1::JoinByNameResponse>;

    async fn get_status(
        &self,
        _request: Request<v1::GetStatusRequest>,
    ) -> Result<Response<v1::GetStatusResponse>, Status> {
        self.client.refresh().await;
        let mut status = convert::status(&self.client.status());
        status.merges = self.client.recent_merges();
        self.undo.add_mass_changes(&mut status);
        self.client.add_pause_end(&mut status).await;
        Ok(Response::new(v1::GetStatusResponse { status: Some(status) }))
    }

    async fn list_peers(
        &self,
        _request: Request<v1::ListPeersRequest>,
    ) -> Result<Response<v1::ListPeersResponse>, Status> {
        self.client.refresh().await;
        let snapshot = self.client.status().clone();
        Ok(Response::new(health::peer_list(&snapshot, &self.health_report())))
    }

    async fn get_snapshot(
        &self,
        request: Request<v1::GetSnapshotRequest>,
    ) -> Result<Response<v1::GetSnapshotResponse>, Status> {
        if request.into_inner().wait {
            self.wait_for_status().await;
        }
        Ok(Response::new(self.snapshot()))
    }

    async fn watch(&self, _: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        // The first message is the status, and `resume && wait` must not receive a paused folder.
        self.client.refresh().await;
        let stream = watch::stream(
            self.client.handle.status.clone(),
            self.notifications.subscribe(),
            self.stopping.clone(),
        );
        Ok(Response::new(Box::pin(stream)))
    }

    async fn rescan(
        &self,
        request: Request<v1::RescanRequest>,
    ) -> Result<Response<v1::RescanResponse>, Status> {
        let path = convert::rel_path(request.into_inner().path)?;
        self.client.ask(self.client.handle.rescan(path)).await?;
        // A folder that has failed applies no rules, and reads them when it starts again.
        if self.client.status().failure.is_none() {
            self.rules.apply(Vec::new()).await?;
        }
        Ok(Response::new(v1::RescanResponse {}))
    }

    async fn connect_peer(
        &self,
        request: Request<v1::ConnectPeerRequest>,
    ) -> Result<Response<v1::ConnectPeerResponse>, Status> {
        let address = convert::address(&request.into_inner().address)?;
        self.client.ask(self.client.handle.connect_peer(address)).await?;
        Ok(Response::new(v1::ConnectPeerResponse {}))
    }

    async fn create_invite(
        &self,
        request: Request<v1::CreateInviteRequest>,
    ) -> Result<Response<v1::CreateInviteResponse>, Status> {
        let mut request = request.into_inner();
        request.role = self.client.role_or_default(request.role).await;
        let terms = convert::invite_terms(&request, SystemTime::now())?;
        let device = self.client.status().engine.device;
        let extra = ticket_addresses::parse_extra(&request.extra_addresses, device)?;
        let (role, expires, max_uses) = (terms.role, terms.expires, terms.max_uses);
        let ticket = within(REPLY_TIMEOUT, self.client.handle.create_invite(terms)).await;
        let ticket = self.client.explain(&Requirement::to_admit(role), ticket)?;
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
            return self.client.join_counts();
        }
        if request.ticket.trim().is_empty() {
            let Some(choice) = choice else {
                return Err(invalid(
                    reason::BAD_TICKET,
                    "Specify a ticket, --keep-both or --prefer-group",
                ));
            };
            self.client.ask(self.client.handle.resolve_join(choice)).await?;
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
        let is_same_group = self.client.status().engine.group == Some(ticket.group);
        let already_member = is_same_group && self.client.own_role().is_some();
        let joined = self
            .client
            .ask(self.client.handle.join(ticket, choice))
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
        let _given_up = pairing::GivenUpWithCaller(&self.client.handle);
        let found = self.client.ask(self.client.handle.list_lan()).await?;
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
            return Err(bad_argument("Specify a name"));
        }
        Ok(Response::new(pairing::join(
            &self.client.handle,
            request.name,
            choice,
        )))
    }

    async fn list_join_requests(
        &self,
        _: Request<v1::ListJoinRequestsRequest>,
    ) -> Result<Response<v1::ListJoinRequestsResponse>, Status> {
        let status = self.client.status().clone();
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
        let role = pairing::newcomers_role(self.client.role_or_default(request.role).await)?;
        let person = convert::person(&request.person)?;
        let approved = within(
            REPLY_TIMEOUT,
            self.client.handle.approve_join(device, code, role, person),
        )
        .await;
        let approved = self.client.explain(&Requirement::to_admit(role), approved)?;
        Ok(Response::new(pairing::approved(&approved)))
    }

    async fn refuse_join(
        &self,
        request: Request<v1::RefuseJoinRequest>,
    ) -> Result<Response<v1::RefuseJoinResponse>, Status> {
        let device = request.into_inner().device;
        self.client.ask(self.client.handle.refuse_join(device)).await?;
        Ok(Response::new(v1::RefuseJoinResponse {}))
    }

    async fn get_journal(
        &self,
        _request: Request<v1::GetJournalRequest>,
    ) -> Result<Response<v1::GetJournalResponse>, Status> {
        let summary = self.client.ask(self.client.handle.journal()).await?;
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
        let merges = self.client.merges_of(path.clone()).await?;
        let page = self
            .client
            .ask(self.client.history()?.versions.list(path, skip, limit))
            .await?;
        let names = self.client.status().clone();
        let dots = page.versions.iter().map(PathVersion::dot).collect();
        let versions = page.versions.into_iter().map(|version| v1::PathVersion {
            merge: merges.iter().find(|merge| merge.version == version.id).cloned(),
            ..history::version(version, &names)
        });
        let mut versions: Vec<_> = versions.collect();
        self.client.name_users(dots, &mut versions).await;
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
        let (client, wanted) = (self.client.clone(), (path.clone(), pick.clone()));
        self.client.history()?.versions.read_version(path, pick, parts);
        let names = self.client.status().clone();
        let parts = ReceiverStream::new(inbox).map_ok(move |part| history::part(part, &names));
        let parts = parts.or_else(move |error| read_failure(client.clone(), wanted.clone(), error).map(Err));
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
            return Err(bad_argument(why));
        }
        let (steps, inbox) = mpsc::channel(history::STREAM_QUEUE);
        self.client.history()?.rewinder.restore(path, pick, steps);
        let names = self.client.status().clone();
        Ok(Response::new(history::restore_stream(inbox, names)))
    }

    async fn confirm_deletes(
        &self,
        request: Request<v1::ConfirmDeletesRequest>,
    ) -> Result<Response<v1::ConfirmDeletesResponse>, Status> {
        let v1::ConfirmDeletesRequest { restore, device } = request.into_inner();
        match self.undo.questioned_device(&device).await? {
            Some(device) => {
                if restore {
                    self.client
                        .history()?
                        .rewinder
                        .spare_downloads(device, None)
                        .await?;
                }
                self.client
                    .ask(self.client.handle.review_changes(device, restore))
                    .await?;
            }
            None => {
                self.client
                    .ask(self.client.handle.confirm_deletes(restore))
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
        let merge = self.client.merges_of(path.clone()).await?.pop();
        let holders = self.waits.copies_of(path.clone()).await;
        let answer = self.client.why(path).await?;
        let mut response = convert::why(answer, &self.client.status());
        (response.merge, response.holders) = (merge, holders);
        Ok(Response::new(response))
    }

    async fn get_path_state(
        &self,
        request: Request<v1::GetPathStateRequest>,
    ) -> Result<Response<v1::GetPathStateResponse>, Status> {
        let answer = self.client.why(history::path(request.into_inner().path)?).await?;
        let state = Some(convert::why(answer, &self.client.status()));
        Ok(Response::new(v1::GetPathStateResponse { state }))
    }

    async fn pause(
        &self,
        _request: Request<v1::PauseRequest>,
    ) -> Result<Response<v1::PauseResponse>, Status> {
        self.client.ask(self.client.handle.pause(Pause::Begin)).await?;
        Ok(Response::new(v1::PauseResponse {}))
    }

    async fn resume(
        &self,
        _request: Request<v1::ResumeRequest>,
    ) -> Result<Response<v1::ResumeResponse>, Status> {
        self.client.ask(self.client.handle.pause(Pause::End)).await?;
        Ok(Response::new(v1::ResumeResponse {}))
    }

    async fn leave(&self, request: Request<v1::LeaveRequest>) -> Result<Response<v1::LeaveResponse>, Status> {
        self.client
            .leave_group(request.into_inner())
            .await
            .map(Response::new)
    }
}

impl LoopClient {
    /// Returns the counts of files that a join found.
    fn join_counts(&self) -> Result<Response<v1::JoinResponse>, Status> {
        let counts = self.status().engine.join;
        let Some(counts) = counts.map(convert::join_counts) else {
            let text = "No files await a choice; differences can be listed only after joining the group";
            return Err(bad_argument(text));
        };
        Ok(Response::new(v1::JoinResponse {
            counts: Some(counts),
            ..Default::default()
        }))
    }

    pub(super) async fn why(&self, path: RelPath) -> Result<WhyAnswer, Status> {
        self.ask(self.handle.why(path)).await
    }
}
