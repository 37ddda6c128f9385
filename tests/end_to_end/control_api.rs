//! The gRPC API as other clients than `syncctl` use it: defaults, pages, limits and error codes.

use anyhow::{Context, Result, ensure};
use p2p_sync_proto::v1::conflict_service_client::ConflictServiceClient;
use p2p_sync_proto::v1::control_service_client::ControlServiceClient;
use p2p_sync_proto::v1::ledger_service_client::LedgerServiceClient;
use p2p_sync_proto::v1::member_service_client::MemberServiceClient;
use p2p_sync_proto::v1::quarantine_service_client::QuarantineServiceClient;
use p2p_sync_proto::v1::recovery_service_client::RecoveryServiceClient;
use p2p_sync_proto::v1::{self, follow_events_response::Change};
use p2p_sync_tests::harness::{Device, Group, PATIENCE};
use tokio::runtime::Runtime;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Response, Status};

use crate::conflicts::{ask_users, change_apart};

/// A connection to the socket of a device.
pub(crate) struct Api {
    runtime: Runtime,
    pub(crate) channel: Channel,
}

impl Api {
    pub(crate) fn of(device: &Device) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let endpoint = Endpoint::from_shared(format!("unix://{}", device.socket().display()))?;
        let channel = runtime.block_on(endpoint.connect())?;
        Ok(Self { runtime, channel })
    }

    pub(crate) fn ok<T>(&self, call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T> {
        Ok(self.runtime.block_on(call)?.into_inner())
    }

    fn refuses<T>(&self, code: Code, call: impl Future<Output = Result<T, Status>>) -> Result<()> {
        let status = self.runtime.block_on(call).err().context("The call succeeded")?;
        ensure!(status.code() == code, "{status}");
        Ok(())
    }

    pub(crate) fn next<T>(&self, stream: &mut tonic::Streaming<T>) -> Result<T> {
        self.runtime
            .block_on(stream.message())?
            .context("The stream has ended")
    }
}

fn names(devices: &[v1::Device]) -> Vec<&str> {
    devices.iter().map(|device| device.name.as_str()).collect()
}

fn removal(devices: &[&str], cut: Option<u64>) -> v1::RemoveMemberRequest {
    let devices = devices.iter().map(|name| (*name).to_owned()).collect();
    v1::RemoveMemberRequest {
        devices,
        cut,
        ..Default::default()
    }
}

#[test]
fn a_default_invite_admits_one_editor_who_may_not_invite() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let (annas, bens) = (Api::of(&anna)?, Api::of(&ben)?);
    let mut control = ControlServiceClient::new(annas.channel.clone());
    let invite = annas.ok(control.create_invite(v1::CreateInviteRequest::default()))?;
    ensure!(
        (invite.role(), invite.max_uses) == (v1::Role::Editor, 1),
        "{invite:?}"
    );

    let mut control = ControlServiceClient::new(bens.channel.clone());
    let join = |dry_run| v1::JoinRequest {
        ticket: invite.ticket.clone(),
        choice: 1,
        dry_run,
    };
    let (read, joined) = (
        bens.ok(control.join(join(true)))?,
        bens.ok(control.join(join(false)))?,
    );
    ensure!(
        (joined.role(), &joined.group_id) == (v1::Role::Editor, &read.group_id),
        "{joined:?}"
    );
    let admin = v1::CreateInviteRequest {
        role: v1::Role::Admin.into(),
        ..Default::default()
    };
    bens.refuses(Code::PermissionDenied, control.create_invite(admin))
}

#[test]
fn members_are_found_by_name_or_id_and_invalid_requests_change_nothing() -> Result<()> {
    let group = Group::of(2)?;
    let api = Api::of(&group[0])?;
    let mut members = MemberServiceClient::new(api.channel.clone());
    for (code, request) in [
        (Code::NotFound, removal(&["nobody"], None)),
        (Code::NotFound, removal(&["person:ben"], None)),
        (Code::InvalidArgument, removal(&[], None)),
        (Code::InvalidArgument, removal(&["ben", "anna"], Some(7))),
    ] {
        api.refuses(code, members.remove_member(request))?;
    }
    let role = |role: i32, scopes: Vec<Vec<u8>>| v1::ChangeRoleRequest {
        device: "ben".into(),
        role,
        scopes,
        now: true,
    };
    let too_many = (0..33).map(|n| format!("d{n}").into_bytes()).collect();
    for request in [
        role(0, vec![]),
        role(77, vec![]),
        role(2, too_many),
        role(2, vec![b"../x".into()]),
    ] {
        api.refuses(Code::InvalidArgument, members.change_role(request))?;
    }
    let mut recovery = RecoveryServiceClient::new(api.channel.clone());
    for length in [0, 31, 33] {
        let secret = vec![7; length];
        api.refuses(
            Code::InvalidArgument,
            recovery.use_recovery(v1::UseRecoveryRequest { secret }),
        )?;
    }

    let changed = api.ok(members.change_role(role(v1::Role::Editor.into(), vec![b"docs".into()])))?;
    let ben = changed.device.context("A device")?;
    let (device, person) = ("ben".into(), "Ben".into());
    let tagged = api.ok(members.set_person(v1::SetPersonRequest { device, person }))?;
    ensure!(
        tagged
            .device
            .is_some_and(|it| it.id == ben.id && it.person == "Ben")
    );
    let only_list = v1::RemoveMemberRequest {
        only_list: true,
        ..removal(&["ben"], None)
    };
    ensure!(names(&api.ok(members.remove_member(only_list))?.removed) == ["ben"]);
    let mut listed = api.ok(members.list_members(v1::ListMembersRequest {}))?.members;
    listed.retain(|member| !member.this_device);
    ensure!(
        listed[0].role() == v1::Role::Editor && listed[0].scopes == [b"docs"],
        "{listed:?}"
    );
    let by_id = v1::RemoveMemberRequest {
        reason: "sold".into(),
        ..removal(&[&ben.id[..8]], None)
    };
    ensure!(names(&api.ok(members.remove_member(by_id))?.removed) == ["ben"]);
    let listed = api.ok(members.list_members(v1::ListMembersRequest {}))?.members;
    ensure!(listed.iter().any(|it| it.removal_reason == "sold"), "{listed:?}");
    Ok(())
}

#[test]
fn conflicts_are_listed_page_by_page_and_a_large_text_can_end_one() -> Result<()> {
    let mut group = Group::of(2)?;
    ask_users(&mut group)?;
    change_apart(&mut group, &["a", "b"], "anna's", "ben's")?;
    let api = Api::of(&group[0])?;
    let mut conflicts = ConflictServiceClient::new(api.channel.clone());
    let (mut page_token, mut seen) = (String::new(), Vec::new());
    for name in ["a", "b"] {
        let request = v1::ListConflictsRequest {
            page_size: 1,
            page_token,
            ..Default::default()
        };
        let page = api.ok(conflicts.list_conflicts(request))?;
        ensure!(
            page.conflicts.len() == 1 && page.conflicts[0].path == name.as_bytes(),
            "{page:?}"
        );
        let versions = page.conflicts[0].versions.iter().flat_map(|it| &it.version);
        seen = versions.map(|version| version.id.clone()).collect();
        page_token = page.next_page_token;
    }
    ensure!(page_token.is_empty());
    let merged = api.ok(conflicts.merge_conflict(v1::MergeConflictRequest { path: b"b".into() }))?;
    ensure!(merged.program.is_empty(), "{merged:?}");
    let text = vec![b'x'; 5 << 20];
    api.ok(conflicts.settle_conflict(v1::SettleConflictRequest {
        path: b"b".into(),
        give_up: seen[1..].to_vec(),
        seen,
        file: Some(v1::settle_conflict_request::File::Content(text.clone())),
        ..Default::default()
    }))?;
    ensure!(std::fs::read(group[0].path("b"))? == text);
    Ok(())
}

#[test]
fn the_quarantine_is_listed_page_by_page() -> Result<()> {
    let mut group = Group::of(2)?;
    let api = Api::of(&group[0])?;
    let mut members = MemberServiceClient::new(api.channel.clone());
    group.settle()?;
    let listed = api.ok(members.list_members(v1::ListMembersRequest {}))?.members;
    let cut = listed.iter().find(|it| !it.this_device).map(|ben| ben.events);
    group[1].write("a", "first")?;
    group[1].write("b", "second")?;
    group.settle()?;
    api.ok(members.remove_member(removal(&["ben"], cut)))?;
    let mut quarantine = QuarantineServiceClient::new(api.channel.clone());
    group[0].wait("both pages", PATIENCE, |_| {
        let (mut page_token, mut pages) = (String::new(), Vec::new());
        while pages.is_empty() || !page_token.is_empty() {
            let request = v1::ListQuarantineRequest {
                page_size: 1,
                page_token,
            };
            let page = api.ok(quarantine.list_quarantine(request))?;
            pages.push(Vec::from_iter(page.items.into_iter().map(|item| item.path)));
            page_token = page.next_page_token;
        }
        pages.retain(|page| !page.is_empty());
        Ok((pages == [[b"a"], [b"b"]])
            .then_some(())
            .ok_or_else(|| format!("{pages:?}")))
    })?;
    let outside = v1::AcceptQuarantinedRequest {
        path: b"../a".into(),
        version: None,
    };
    api.refuses(Code::InvalidArgument, quarantine.accept_quarantined(outside))
}

#[test]
fn versions_and_events_are_read_and_a_follower_is_told_of_a_stop() -> Result<()> {
    let mut anna = Device::started("anna")?;
    anna.write("a", "bytes")?;
    anna.wait_in_sync()?;
    let api = Api::of(&anna)?;
    let mut control = ControlServiceClient::new(api.channel.clone());
    let history = v1::GetHistoryRequest {
        path: b"a".into(),
        ..Default::default()
    };
    let id = anna.wait("the version", PATIENCE, |_| {
        let versions = api.ok(control.get_history(history.clone()))?.versions;
        let current = versions.iter().find(|it| it.current && it.size == 5);
        Ok(current
            .map(|it| it.id.clone())
            .ok_or_else(|| format!("{versions:?}")))
    })?;
    let mut read = |id: &str| {
        let pick = Some(v1::read_version_request::Pick::Version(id.into()));
        api.ok(control.read_version(v1::ReadVersionRequest {
            path: b"a".into(),
            pick,
        }))
    };
    api.refuses(Code::NotFound, read("no")?.message())?;
    let mut parts = read(&id)?;
    let (_, data) = (api.next(&mut parts)?, api.next(&mut parts)?.part);
    ensure!(
        data == Some(v1::read_version_response::Part::Data(b"bytes".into())),
        "{data:?}"
    );

    let mut ledger = LedgerServiceClient::new(api.channel.clone());
    let page = api.ok(ledger.list_events(v1::ListEventsRequest::default()))?;
    ensure!(page.group_id.len() == 64 && !page.events.is_empty(), "{page:?}");
    let event = "0123456789".into();
    api.refuses(Code::NotFound, ledger.get_event(v1::GetEventRequest { event }))?;
    let mut events = api.ok(ledger.follow_events(v1::FollowEventsRequest::default()))?;
    let first = api.next(&mut events)?;
    ensure!(
        first.seq == 1 && matches!(first.change, Some(Change::Started(_))),
        "{first:?}"
    );
    anna.stop()?;
    api.refuses(Code::Unavailable, async {
        while events.message().await?.is_some() {}
        Ok(())
    })
}
