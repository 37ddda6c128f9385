//! RPCs for members and invites.

use std::time::{Duration, SystemTime};

use p2p_sync_core::access::GrantFlags;
use p2p_sync_core::engine::{Cut, InviteReport, MemberReport, MembersCommand, Membership, Removal};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::action::{here, see, suggest};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::invite_service_server::InviteService;
use p2p_sync_proto::v1::member_service_server::MemberService;
use p2p_sync_proto::words::{device_text, escape, short};
use tonic::{Response, Status};

use super::client::{LoopClient, REPLY_TIMEOUT, within};
use super::permission::Requirement;
use super::request::{self, MembersRequest, Request};
use super::service::Rpcs;
use super::status::bad_argument;
use super::{convert, naming};
use crate::sync::api::{StatusSnapshot, own_reply};

#[tonic::async_trait]
impl MemberService for Rpcs {
    async fn list_members(
        &self,
        _request: tonic::Request<v1::ListMembersRequest>,
    ) -> Result<Response<v1::ListMembersResponse>, Status> {
        let reports = self.client.members().await?;
        let snapshot = self.client.status().clone();
        let members = reports.iter().map(|report| member(report, &reports, &snapshot));
        let members = members.collect();
        Ok(Response::new(v1::ListMembersResponse { members }))
    }

    async fn change_role(
        &self,
        request: tonic::Request<v1::ChangeRoleRequest>,
    ) -> Result<Response<v1::ChangeRoleResponse>, Status> {
        let request = request.into_inner();
        let role = convert::role(request.role)?.ok_or_else(|| bad_argument("Specify a role"))?;
        let scopes = convert::scopes(request.scopes)?;
        let reports = self.client.members().await?;
        let id = naming::device(&request.device, &reports)?;
        let known = reports.iter().find(|report| report.device == id);
        // What else it may do it keeps.
        let flags = known.map_or_else(GrantFlags::default, |report| report.flags);
        let wanted = Membership { role, scopes, flags };
        let command = MembersCommand::ChangeRole {
            device: id,
            wanted,
            at_once: request.now,
        };
        self.client.manage(request::change_members(command)).await?;
        Ok(Response::new(v1::ChangeRoleResponse {
            device: Some(named(id, &reports)),
            role: convert::role_to_proto(role).into(),
        }))
    }

    async fn remove_member(
        &self,
        request: tonic::Request<v1::RemoveMemberRequest>,
    ) -> Result<Response<v1::RemoveMemberResponse>, Status> {
        let request = request.into_inner();
        let reports = self.client.members().await?;
        let devices = naming::devices(&request.devices, &reports)?;
        let own = self.client.status().engine.device;
        removable(&devices, own, &request)?;
        let cut = self.client.cut(&devices, &request).await?;
        let name = |ids: Vec<DeviceId>| ids.into_iter().map(|id| named(id, &reports)).collect();
        if request.only_list {
            let removed = name(devices);
            return Ok(Response::new(v1::RemoveMemberResponse {
                removed,
                ..Default::default()
            }));
        }
        let how = Removal {
            cut,
            with_admitted: request.with_admitted,
            reason: request.reason,
        };
        let invites = self.client.invites().await?;
        let removed = self.client.manage(request::remove_members(devices, how)).await?;
        // The removal is done, so a failed listing must not fail the call.
        let members_after = self.client.members().await.unwrap_or_default();
        let invites_after = self.client.invites().await.unwrap_or_default();
        let was_member = |id: &DeviceId| reports.iter().any(|it| it.device == *id && it.role.is_some());
        let dropped = members_after
            .iter()
            .filter(|it| it.role.is_none())
            .map(|it| it.device);
        let dropped = dropped.filter(|id| was_member(id) && !removed.devices.contains(id));
        let dropped = dropped.map(|id| {
            format!(
                "{} lost its role too, and must join again",
                device_text(&named(id, &reports))
            )
        });
        let revoked = invites
            .iter()
            .filter(|old| invites_after.iter().any(|it| it.key == old.key && !it.is_open));
        let revoked = revoked.map(|it| invite(it, &reports, SystemTime::now()));
        let revoked = revoked
            .filter(|it| it.state() == v1::InviteState::Open)
            .map(|it| {
                let whoever = Some(escape(it.person.as_bytes())).filter(|it| !it.is_empty());
                let whoever = whoever.map_or_else(
                    || "anyone who has yet to use it".to_owned(),
                    |name| format!("any further device of {name}"),
                );
                format!("Revoked the invite {}; {whoever} needs a new one", short(&it.key))
            });
        Ok(Response::new(v1::RemoveMemberResponse {
            consequences: revoked.chain(dropped).collect(),
            removed: name(removed.devices),
            again: name(removed.again),
        }))
    }

    async fn set_person(
        &self,
        request: tonic::Request<v1::SetPersonRequest>,
    ) -> Result<Response<v1::SetPersonResponse>, Status> {
        let request = request.into_inner();
        let person = convert::person(&request.person)?;
        let reports = self.client.members().await?;
        let device = naming::device(&request.device, &reports)?;
        let tagged = v1::Device {
            person: request.person,
            ..named(device, &reports)
        };
        let command = MembersCommand::SetPerson { device, person };
        self.client.manage(request::change_members(command)).await?;
        let device = Some(tagged);
        Ok(Response::new(v1::SetPersonResponse { device }))
    }

    async fn rename_device(
        &self,
        request: tonic::Request<v1::RenameDeviceRequest>,
    ) -> Result<Response<v1::RenameDeviceResponse>, Status> {
        let name = request.into_inner().name;
        let command = MembersCommand::Rename { name };
        self.client.manage(request::change_members(command)).await?;
        Ok(Response::new(v1::RenameDeviceResponse {}))
    }
}

#[tonic::async_trait]
impl InviteService for Rpcs {
    async fn list_invites(
        &self,
        _request: tonic::Request<v1::ListInvitesRequest>,
    ) -> Result<Response<v1::ListInvitesResponse>, Status> {
        let (reports, members) = (self.client.invites().await?, self.client.members().await?);
        let now = SystemTime::now();
        let invites = reports.iter().map(|report| invite(report, &members, now));
        let invites = invites.collect();
        Ok(Response::new(v1::ListInvitesResponse { invites }))
    }

    async fn revoke_invite(
        &self,
        request: tonic::Request<v1::RevokeInviteRequest>,
    ) -> Result<Response<v1::RevokeInviteResponse>, Status> {
        let key = naming::invite(&request.into_inner().invite, &self.client.invites().await?)?;
        let command = MembersCommand::CancelInvite { key };
        self.client.manage(request::change_members(command)).await?;
        let key = naming::hex(&key);
        Ok(Response::new(v1::RevokeInviteResponse { key }))
    }
}

impl LoopClient {
    /// Sends a command about members and waits for its reply.
    pub(super) async fn manage<T>(&self, request: MembersRequest<T>) -> Result<T, Status> {
        let Request { command, answer } = request;
        let requirement = Requirement::of_members(&command, &self.status());
        let reply = within(REPLY_TIMEOUT, self.handle.manage_members(command)).await;
        self.explain(&requirement, reply.and_then(|reply| own_reply(reply, answer)))
    }

    /// Parses the cut of a removal: the position after which the device's log no longer counts.
    async fn cut(
        &self,
        devices: &[DeviceId],
        request: &v1::RemoveMemberRequest,
    ) -> Result<Option<Cut>, Status> {
        let text = request.cut_event.as_str();
        match request.cut {
            Some(_) if !text.is_empty() => {
                let text = "Specify the cut as a sequence number or an event, not both";
                return Err(bad_argument(text));
            }
            Some(seq) => return Ok(Some(Cut::Number(seq))),
            None if text.is_empty() => return Ok(None),
            None => {}
        }
        let found = self.event(text).await?.0.event.stored;
        if !devices.contains(&found.author) {
            let text = format!(
                "Event {text} belongs to {}, not to the device being removed",
                naming::beginning(&found.author)
            );
            return Err(suggest(bad_argument(text), [see("log")]));
        }
        let (log, seq) = (found.log, found.seq);
        Ok(Some(Cut::Event { log, seq }))
    }

    pub(super) async fn members(&self) -> Result<Vec<MemberReport>, Status> {
        self.manage(request::list_members()).await
    }

    async fn invites(&self) -> Result<Vec<InviteReport>, Status> {
        self.manage(request::list_invites()).await
    }
}

/// Refuses removals that are most likely mistakes, with the command to use instead.
fn removable(
    devices: &[DeviceId],
    own: Option<DeviceId>,
    request: &v1::RemoveMemberRequest,
) -> Result<(), Status> {
    let [first, ..] = devices else {
        return Err(bad_argument("Specify a device"));
    };
    if devices.len() == 1 {
        return Ok(());
    }
    if request.cut.is_some() || !request.cut_event.is_empty() {
        let text = format!(
            "A cut applies to one device, but several match ({})",
            naming::list(devices)
        );
        let singly = here("remove them one at a time", "member remove DEVICE --cut SEQ");
        return Err(suggest(
            bad_argument(text),
            [singly.fill("DEVICE", naming::beginning(first))],
        ));
    }
    if let Some(own) = own.filter(|own| devices.contains(own)) {
        let mut remove = here("remove the others", "member remove DEVICE");
        let others = devices.iter().filter(|device| **device != own);
        remove.arguments.splice(2.., others.map(naming::beginning));
        return Err(suggest(
            bad_argument("This device cannot remove itself"),
            [remove, here("then run", "leave")],
        ));
    }
    Ok(())
}

fn member(report: &MemberReport, all: &[MemberReport], snapshot: &StatusSnapshot) -> v1::Member {
    let engine = &snapshot.engine;
    let this_device = engine.device == Some(report.device);
    let connected = |id| {
        engine
            .peers
            .iter()
            .any(|peer| peer.device == id && peer.connected)
    };
    v1::Member {
        device: Some(named(report.device, all)),
        role: report
            .role
            .map_or(v1::Role::Unspecified, convert::role_to_proto)
            .into(),
        scopes: convert::scopes_to_proto(&report.scopes),
        granted_by: report.granted_by.map(|id| named(id, all)),
        this_device,
        connected: this_device || connected(report.device),
        events: report.events,
        event_bytes: snapshot.event_bytes(report.device),
        removed_by: report.removed_by.map(|id| named(id, all)),
        removal_reason: report.reason.clone(),
    }
}

fn invite(report: &InviteReport, members: &[MemberReport], now: SystemTime) -> v1::Invite {
    let ends = report
        .expires_ms
        .and_then(|ms| SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(ms)));
    let state = if report.uses >= report.max_uses {
        v1::InviteState::UsedUp
    } else if ends.is_some_and(|end| end <= now) {
        v1::InviteState::Expired
    } else if report.is_open {
        v1::InviteState::Open
    } else {
        v1::InviteState::Closed
    };
    v1::Invite {
        key: naming::hex(&report.key),
        role: convert::role_to_proto(report.role).into(),
        scopes: convert::scopes_to_proto(&report.scopes),
        made_by: Some(named(report.by, members)),
        expires_at: ends.map(Into::into),
        max_uses: report.max_uses,
        uses: report.uses,
        state: state.into(),
        person: convert::person_to_proto(report.person.as_ref()),
    }
}

/// Returns a device as a message. Who is or was no member, and gave a role, is the recovery key.
fn named(id: DeviceId, all: &[MemberReport]) -> v1::Device {
    let known = all.iter().find(|report| report.device == id);
    let name = known.map_or("recovery key", |report| report.name.as_str());
    convert::persons_device(id, name, known.and_then(|report| report.person.as_ref()))
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::access::{Role, Scopes};

    use super::*;

    #[test]
    fn an_invite_is_used_up_or_expired_before_it_is_closed() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(1_000);
        let state = |uses, expires_ms, is_open| {
            let report = InviteReport {
                key: [1; 32],
                role: Role::Editor,
                scopes: Scopes::whole(),
                person: None,
                by: DeviceId::new([1; 32]),
                expires_ms,
                max_uses: 2,
                uses,
                is_open,
            };
            invite(&report, &[], now).state()
        };
        assert_eq!(state(1, Some(1_001), true), v1::InviteState::Open);
        assert_eq!(state(1, None, false), v1::InviteState::Closed);
        assert_eq!(state(1, Some(1_000), false), v1::InviteState::Expired);
        assert_eq!(state(2, Some(1_000), true), v1::InviteState::UsedUp);
    }
}
