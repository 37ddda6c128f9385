//! `syncctl member`.

mod everywhere;

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::{MemberCommand, PersonWanted, RemovalWanted, RoleWanted};
use crate::client::{CALL_TIMEOUT, Channel, Daemon, Invites, Members, queries};
use crate::exit::{Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, number, or_null, prose, short};
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::view::member::{NamedJson, scope_text};
use crate::view::role as role_label;
use crate::workflows::roles::{scopes, to_proto};

const REMOVAL_SCHEMA: &str = "p2psync.member-remove/1";

#[derive(Debug, Serialize)]
struct MembersJson<'a> {
    schema: &'static str,
    members: Vec<MemberJson<'a>>,
}

#[derive(Debug, Serialize)]
struct MemberJson<'a> {
    id: &'a str,
    #[serde(serialize_with = "or_null")]
    name: &'a str,
    #[serde(serialize_with = "or_null")]
    person: &'a str,
    role: Option<&'static str>,
    scopes: Vec<JsonPath>,
    granted_by: Option<NamedJson<'a>>,
    this_device: bool,
    connected: bool,
    events: u64,
    event_bytes: u64,
    removed_by: Option<NamedJson<'a>>,
    #[serde(serialize_with = "or_null")]
    removal_reason: &'a str,
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    command: Option<MemberCommand>,
) -> Result<(), Stop> {
    match command.unwrap_or(MemberCommand::List) {
        MemberCommand::List => list(daemon, ui).await,
        MemberCommand::Role(wanted) => role(daemon, ui, wanted).await,
        MemberCommand::Person(wanted) => person(daemon, ui, wanted).await,
        MemberCommand::Remove(wanted) => remove(daemon, ui, wanted).await,
    }
}

async fn members(daemon: &Daemon) -> Result<Vec<v1::Member>, Failure> {
    let call = async |channel: Channel| {
        Members::new(channel)
            .list_members(v1::ListMembersRequest {})
            .await
    };
    Ok(daemon.call_on(CALL_TIMEOUT, call).await?.members)
}

async fn list(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let members = members(daemon).await?;
    // A removed device no longer receives the ledger, so it may still list itself.
    if !ui.json
        && let Ok(status) = queries::status(daemon).await
        && status
            .folder
            .as_ref()
            .is_some_and(|folder| folder.state() == v1::FolderState::Removed)
    {
        ui.warn("this device is no longer a member, so this list is out of date");
    }
    ui.answer(&json(&members), || render(&members))
}

async fn role(daemon: &Daemon, ui: &mut Ui<'_>, wanted: RoleWanted) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct RoleJson<'a> {
        schema: &'static str,
        device: Option<NamedJson<'a>>,
        role: Option<&'static str>,
        scopes: Vec<JsonPath>,
        now: bool,
    }
    let scopes = scopes(daemon, &wanted.scopes).await?;
    let request = v1::ChangeRoleRequest {
        device: wanted.device,
        role: to_proto(wanted.role).into(),
        scopes: scopes.clone(),
        now: wanted.now,
    };
    let call = async |channel: Channel| Members::new(channel).change_role(request).await;
    let done = daemon.call_on(CALL_TIMEOUT, call).await?;
    let json = RoleJson {
        schema: "p2psync.member-role/1",
        device: done.device.as_ref().map(NamedJson::of),
        role: role_label(done.role()),
        scopes: scopes.iter().map(|path| JsonPath::new(path)).collect(),
        now: wanted.now,
    };
    ui.answer(&json, || {
        let device = done.device.clone().unwrap_or_default();
        let writes = match (done.role(), scopes.is_empty()) {
            (v1::Role::Viewer, _) | (_, true) => String::new(),
            (_, false) => format!(", with write access to {}", scope_text(&scopes)),
        };
        let role = role_label(done.role()).unwrap_or("member");
        format!("{} is now {role}{writes}", called(&device))
    })
}

async fn remove(daemon: &Daemon, ui: &mut Ui<'_>, wanted: RemovalWanted) -> Result<(), Stop> {
    let mut request = v1::RemoveMemberRequest {
        devices: wanted.devices,
        cut: wanted.cut,
        cut_event: wanted.cut_event.unwrap_or_default(),
        with_admitted: wanted.with_admitted,
        reason: wanted.reason,
        only_list: true,
    };
    if wanted.all {
        return everywhere::remove(daemon, ui, request, wanted.yes).await;
    }
    let listed = remove_call(daemon, request.clone()).await?.removed;
    confirm(ui, wanted.yes, &question(&listed, &request, "the group"))?;
    // Those who were shown are removed, whatever else the names mean by now.
    request.devices = listed.iter().map(|device| device.id.clone()).collect();
    carry_out(daemon, ui, request).await?;
    everywhere::warn_if_members(daemon, ui, &listed).await;
    Ok(())
}

#[derive(Default, Serialize)]
struct RemovalJson<'a> {
    schema: &'static str,
    removed: Vec<NamedJson<'a>>,
    again: Vec<NamedJson<'a>>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    consequences: &'a [String],
}

async fn carry_out(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    mut request: v1::RemoveMemberRequest,
) -> Result<(), Stop> {
    let has_cut = request.cut.is_some() || !request.cut_event.is_empty();
    request.only_list = false;
    let done = remove_call(daemon, request).await?;
    let voters = queries::voters_among(daemon, &done.removed).await;
    let peers = queries::peers_and_relays(daemon).await.unwrap_or_default().peers;
    if let Some(warning) = p2p_sync_proto::words::unaware_of_removal(&peers, &done.removed) {
        ui.warn(&warning);
    }
    warn_about_invites(daemon, ui).await;
    let json = RemovalJson {
        schema: REMOVAL_SCHEMA,
        removed: done.removed.iter().map(NamedJson::of).collect(),
        again: done.again.iter().map(NamedJson::of).collect(),
        consequences: &done.consequences,
    };
    ui.answer(&json, || {
        let mut text = removal_text(&done);
        if has_cut {
            text.push_str(&format!("To review the reverted changes: {SYNCCTL} quarantine list\n"));
        }
        for voter in &voters {
            text.push_str(&format!(
                "{} is still a lock voter; to replace it: {SYNCCTL} voters set DEVICE... (with --force if most voters are lost)\n",
                called(voter)
            ));
        }
        text
    })
}

/// Invites that the device neither used nor created may be meant for others, so they are not revoked.
async fn warn_about_invites(daemon: &Daemon, ui: &mut Ui<'_>) {
    let call = async |channel: Channel| {
        Invites::new(channel)
            .list_invites(v1::ListInvitesRequest {})
            .await
    };
    let invites = daemon
        .call_on(CALL_TIMEOUT, call)
        .await
        .unwrap_or_default()
        .invites;
    for invite in invites.iter().filter(|it| it.state() == v1::InviteState::Open) {
        ui.warn(&format!("a removed device can rejoin if it has this open invite; to prevent that: {SYNCCTL} invite revoke {}", short(&invite.key)));
    }
}

async fn remove_call(
    daemon: &Daemon,
    request: v1::RemoveMemberRequest,
) -> Result<v1::RemoveMemberResponse, Failure> {
    let call = async |channel: Channel| Members::new(channel).remove_member(request).await;
    daemon.call_on(CALL_TIMEOUT, call).await
}

/// Sets the person of a member.
async fn person(daemon: &Daemon, ui: &mut Ui<'_>, wanted: PersonWanted) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct PersonJson<'a> {
        schema: &'static str,
        device: NamedJson<'a>,
        #[serde(serialize_with = "or_null")]
        person: &'a str,
    }
    let request = v1::SetPersonRequest {
        device: wanted.device,
        person: wanted.person.filter(|_| !wanted.none).unwrap_or_default(),
    };
    let call = async |channel: Channel| Members::new(channel).set_person(request).await;
    let device = daemon.call_on(CALL_TIMEOUT, call).await?.device;
    let device = device.unwrap_or_default();
    let json = PersonJson {
        schema: "p2psync.member-person/1",
        device: NamedJson::of(&device),
        person: &device.person,
    };
    ui.answer(&json, || match device.person.as_str() {
        "" => format!("{} is no longer assigned to a person", called(&device)),
        person => format!("{} now belongs to {}", called(&device), escape(person.as_bytes())),
    })
}

/// Returns a device's name, and the beginning of its id.
pub(crate) fn called(device: &v1::Device) -> String {
    let id = escape(short(&device.id).as_bytes());
    match device.name.as_str() {
        "" => id,
        name => format!("{} ({id})", escape(name.as_bytes())),
    }
}

fn question(devices: &[v1::Device], wanted: &v1::RemoveMemberRequest, place: &str) -> String {
    let names: Vec<String> = devices.iter().map(whole_name).collect();
    let mut names = names.join(", ");
    if wanted.with_admitted {
        names.push_str(", and members admitted only by them,");
    }
    let undone = match (wanted.cut, wanted.cut_event.as_str()) {
        (None, "") => {
            return format!(
                "Remove {names} from {place}? Changes that have reached this device are kept. A member that has later \
                 ones keeps those files, and asks whether to accept them; unsynced changes will be rejected."
            );
        }
        (Some(cut), _) => format!("Changes starting at number {cut} will be reverted on all devices"),
        (None, event) => {
            let event = escape(event.as_bytes());
            format!("Changes starting at event {event} will be reverted on all devices")
        }
    };
    format!("Remove {names} from {place}? {undone}; unsynced changes will be rejected.")
}

/// Returns a device's name, the beginning of its id, and whose it is.
fn whole_name(device: &v1::Device) -> String {
    match device.person.as_str() {
        "" => called(device),
        person => format!("{}'s {}", escape(person.as_bytes()), called(device)),
    }
}

fn removal_text(done: &v1::RemoveMemberResponse) -> String {
    let mut text = String::new();
    for device in &done.removed {
        text.push_str(&format!("Removed {}\n", called(device)));
    }
    for device in &done.again {
        text.push_str(&format!(
            "Removed {} again, because its earlier removal was reverted\n",
            called(device)
        ));
    }
    text.extend(done.consequences.iter().map(|it| prose(it) + "\n"));
    text
}

fn json(members: &[v1::Member]) -> MembersJson<'_> {
    let members = members.iter().map(|member| {
        let device = member.device.as_ref();
        MemberJson {
            id: device.map_or("", |d| &d.id),
            name: device.map_or("", |d| &d.name),
            person: device.map_or("", |d| &d.person),
            role: role_label(member.role()),
            scopes: member.scopes.iter().map(|path| JsonPath::new(path)).collect(),
            granted_by: member.granted_by.as_ref().map(NamedJson::of),
            this_device: member.this_device,
            connected: member.connected,
            events: member.events,
            event_bytes: member.event_bytes,
            removed_by: member.removed_by.as_ref().map(NamedJson::of),
            removal_reason: &member.removal_reason,
        }
    });
    MembersJson {
        schema: "p2psync.members/1",
        members: members.collect(),
    }
}

fn render(members: &[v1::Member]) -> String {
    let heading = [
        "DEVICE",
        "NAME",
        "PERSON",
        "ROLE",
        "SCOPE",
        "GRANTED BY",
        "EVENTS",
        "STATE",
    ]
    .map(str::to_owned)
    .to_vec();
    // Those who were members come last.
    let (current, former): (Vec<_>, Vec<_>) = members
        .iter()
        .partition(|member| member.role() != v1::Role::Unspecified);
    let rows = current.into_iter().chain(former).map(row);
    table(&std::iter::once(heading).chain(rows).collect::<Vec<_>>())
}

fn row(member: &v1::Member) -> Vec<String> {
    let dash = |text: &str| {
        if text.is_empty() {
            "-".to_owned()
        } else {
            escape(text.as_bytes())
        }
    };
    let device = member.device.clone().unwrap_or_default();
    let writes = match member.role() {
        v1::Role::Unspecified | v1::Role::Viewer => "-".to_owned(),
        v1::Role::Editor | v1::Role::Admin | v1::Role::Owner => scope_text(&member.scopes),
    };
    let by = member.granted_by.as_ref();
    let by = by.map_or("-".to_owned(), |by| match by.name.as_str() {
        "" => dash(short(&by.id)),
        name => dash(name),
    });
    vec![
        dash(short(&device.id)),
        dash(&device.name),
        dash(&device.person),
        role_label(member.role()).unwrap_or("none").to_owned(),
        writes,
        by,
        number(member.events),
        state(member),
    ]
}

fn state(member: &v1::Member) -> String {
    if let Some(by) = &member.removed_by {
        if member.device.as_ref().is_some_and(|device| device.id == by.id) {
            return "left the group".to_owned();
        }
        let mut text = format!("removed by {}", called(by));
        if !member.removal_reason.is_empty() {
            text.push_str(&format!(": {}", escape(member.removal_reason.as_bytes())));
        }
        return text;
    }
    let text = match (member.role(), member.this_device, member.connected) {
        (v1::Role::Unspecified, ..) => "removed",
        (_, true, _) => "this device",
        (_, false, true) => "connected",
        (_, false, false) => "offline",
    };
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(id: &str, name: &str) -> Option<v1::Device> {
        Some(v1::Device {
            id: id.repeat(6),
            name: name.into(),
            ..Default::default()
        })
    }

    pub(crate) fn sample() -> Vec<v1::Member> {
        vec![
            v1::Member {
                device: device("0a", "old"),
                removed_by: device("0b", "atlas"),
                removal_reason: "sold".into(),
                events: 7,
                event_bytes: 700,
                ..Default::default()
            },
            v1::Member {
                device: device("0b", "atlas"),
                role: v1::Role::Owner.into(),
                this_device: true,
                connected: true,
                events: 1_200,
                ..Default::default()
            },
            v1::Member {
                device: device("0c", "lap\x1btop").map(|device| v1::Device {
                    person: "An\x1bna".into(),
                    ..device
                }),
                role: v1::Role::Editor.into(),
                scopes: vec![b"docs".to_vec(), b"a\xff".to_vec()],
                granted_by: device("0b", "atlas"),
                ..Default::default()
            },
        ]
    }

    #[test]
    fn the_members_as_text_with_former_ones_last() {
        assert_eq!(
            render(&sample()),
            "\
DEVICE    NAME        PERSON    ROLE    SCOPE        GRANTED BY  EVENTS  STATE
0b0b0b0b  atlas       -         owner   all files    -           1,200   this device
0c0c0c0c  lap\\x1btop  An\\x1bna  editor  docs, a\\xff  atlas       0       offline
0a0a0a0a  old         -         none    -            -           7       removed by atlas (0b0b0b0b): sold
"
        );
    }

    #[test]
    fn the_members_as_json() {
        let members = sample();
        assert_eq!(
            serde_json::to_string(&json(&members[..1])).unwrap(),
            r#"{"schema":"p2psync.members/1","members":[{"id":"0a0a0a0a0a0a","name":"old","person":null,"role":null,"scopes":[],"granted_by":null,"this_device":false,"connected":false,"events":7,"event_bytes":700,"removed_by":{"id":"0b0b0b0b0b0b","name":"atlas"},"removal_reason":"sold"}]}"#
        );
    }

    #[test]
    fn whom_a_removal_is_about_is_listed_with_whose_devices_they_are() {
        let devices: Vec<v1::Device> = sample().into_iter().filter_map(|member| member.device).collect();
        let mut request = v1::RemoveMemberRequest {
            with_admitted: true,
            ..Default::default()
        };
        let text = question(&devices[1..], &request, "the group");
        let names = "Remove atlas (0b0b0b0b), An\\x1bna's lap\\x1btop (0c0c0c0c), and members admitted only by them, from";
        assert!(text.starts_with(names), "{text}");
        request.cut = Some(7);
        let text = question(&devices[..1], &request, "the group");
        assert!(text.contains("starting at number 7 will be reverted"), "{text}");
        (request.cut, request.cut_event) = (None, "8f3a".to_owned());
        let text = question(&devices[..1], &request, "the group");
        assert!(text.contains("starting at event 8f3a will be reverted"), "{text}");
    }

    #[test]
    fn a_repeated_removal_is_reported() {
        let done = v1::RemoveMemberResponse {
            consequences: Vec::new(),
            removed: device("0a", "old").into_iter().collect(),
            again: device("0c", "").into_iter().collect(),
        };
        let text = removal_text(&done);
        assert!(
            text.starts_with("Removed old (0a0a0a0a)\nRemoved 0c0c0c0c again,"),
            "{text}"
        );
    }
}
