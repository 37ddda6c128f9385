//! `syncctl invite`.

mod qr;

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::{InviteCommand, InviteWanted};
use crate::client::{CALL_TIMEOUT, Channel, Client, Daemon, Invites, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, or_null, short, when};
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::view::member::{self, NamedJson};
use crate::view::{device_text, role};
use crate::workflows::recorded;
use crate::workflows::roles::{self, of_invite};

#[derive(Debug, Serialize)]
struct CreatedInviteJson<'a> {
    schema: &'static str,
    /// In the version that was asked for.
    ticket: &'a str,
    short_ticket: Option<&'a str>,
    role: Option<&'static str>,
    max_uses: u32,
    expires_at: Option<String>,
    addresses: &'a [String],
    private_only: bool,
    key: &'a str,
    scopes: Vec<JsonPath>,
    person: Option<&'a str>,
}

#[derive(Debug, Serialize)]
struct InvitesJson<'a> {
    schema: &'static str,
    invites: Vec<InviteJson<'a>>,
}

#[derive(Debug, Serialize)]
struct InviteJson<'a> {
    key: &'a str,
    role: Option<&'static str>,
    scopes: Vec<JsonPath>,
    made_by: Option<NamedJson<'a>>,
    expires_at: Option<String>,
    max_uses: u32,
    uses: u32,
    state: &'static str,
    #[serde(serialize_with = "or_null")]
    person: &'a str,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: InviteCommand) -> Result<(), Stop> {
    match command {
        InviteCommand::Create(wanted) => create(daemon, ui, wanted).await,
        InviteCommand::List => list(daemon, ui).await,
        InviteCommand::Revoke { invite, yes } => revoke(daemon, ui, invite, yes).await,
    }
}

async fn create(daemon: &Daemon, ui: &mut Ui<'_>, wanted: InviteWanted) -> Result<(), Stop> {
    let valid_for = prost_types::Duration::try_from(wanted.expires)
        .map_err(|_| Failure::new(Exit::Usage, "INVALID_ARGUMENT", "--expires is too long"))?;
    let scopes = roles::scopes(daemon, &wanted.scopes).await?;
    recorded::before_sharing(daemon, ui).await?;
    let request = v1::CreateInviteRequest {
        role: role_for(daemon, ui, &wanted).await?.into(),
        valid_for: Some(valid_for),
        max_uses: wanted.uses,
        scopes: scopes.clone(),
        person: wanted.person.clone().unwrap_or_default(),
        extra_addresses: wanted.addresses.clone(),
    };
    let call = async |mut client: Client| client.create_invite(request).await;
    let invite = daemon.call(CALL_TIMEOUT, call).await?;
    recorded::warn(daemon, ui).await;
    if invite.addresses.is_empty() {
        ui.warn("the ticket contains no address, so it works only on the local network");
    }
    if !wanted.addresses.is_empty() && invite.extra_address_count == 0 {
        ui.warn("this daemon is too old for --address; the ticket lacks it");
    }
    let is_short = wanted.short || wanted.qr;
    let ticket = match invite.short_ticket.as_str() {
        "" if is_short => {
            ui.warn("this daemon is too old to create short tickets; printing a long one");
            &invite.ticket
        }
        short if is_short => short,
        _ => &invite.ticket,
    };
    let picture = if wanted.qr {
        Some(qr::draw(ticket, ui.is_terminal)?)
    } else {
        None
    };
    let json = CreatedInviteJson {
        schema: "p2psync.invite/1",
        ticket,
        short_ticket: Some(&*invite.short_ticket).filter(|short| !short.is_empty()),
        role: role(invite.role()),
        max_uses: invite.max_uses,
        expires_at: invite.expires_at.map(|t| t.to_string()),
        addresses: &invite.addresses,
        private_only: invite.private_only,
        key: &invite.key,
        scopes: scopes.iter().map(|path| JsonPath::new(path)).collect(),
        person: wanted.person.as_deref(),
    };
    // Scripts read the ticket from the standard output, so nothing else stands there but what was asked for.
    ui.answer(&json, || match &picture {
        Some(picture) => format!("{ticket}\n\n{picture}"),
        None => ticket.to_owned(),
    })?;
    if !ui.json {
        let advice = advice(
            &invite,
            &scopes,
            wanted.person.as_deref(),
            *ticket != invite.ticket,
        );
        ui.note(&format!("\n{advice}"));
        if matches!(queries::vault(daemon).await, Ok(Some(_))) {
            ui.note(&format!("\n{}", p2p_sync_proto::vault::HISTORY_NOTICE));
        }
        if invite.role() != v1::Role::Viewer {
            name_sole_voter(daemon, ui).await;
        }
    }
    Ok(())
}

/// An invite with scopes, a person or several uses is meant for others.
async fn role_for(daemon: &Daemon, ui: &mut Ui<'_>, wanted: &InviteWanted) -> Result<v1::Role, Stop> {
    if wanted.scopes.is_empty() && wanted.person.is_none() && wanted.uses == 1 {
        return roles::of_newcomer(daemon, ui, wanted.role).await;
    }
    Ok(of_invite(wanted.role))
}

async fn name_sole_voter(daemon: &Daemon, ui: &mut Ui<'_>) {
    let locks = queries::locks(daemon).await.unwrap_or_default();
    if let Some(device) = locks.sole_voter().and_then(|voter| voter.device.as_ref()) {
        let name = device_text(device);
        ui.note(&format!(
            "\nLocking a file needs {name} to be online; to change that: syncctl help voters"
        ));
    }
}

async fn list(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |channel: Channel| {
        Invites::new(channel)
            .list_invites(v1::ListInvitesRequest {})
            .await
    };
    let invites = daemon.call_on(CALL_TIMEOUT, call).await?.invites;
    let json = InvitesJson {
        schema: "p2psync.invites/1",
        invites: invites.iter().map(InviteJson::of).collect(),
    };
    ui.answer(&json, || invites_text(&invites))
}

async fn revoke(daemon: &Daemon, ui: &mut Ui<'_>, invite: String, yes: bool) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct RevokedInviteJson<'a> {
        schema: &'static str,
        key: &'a str,
    }
    let question = "Revoke the invite? Its ticket will stop working.";
    confirm(ui, yes, question)?;
    let request = v1::RevokeInviteRequest { invite };
    let call = async |channel: Channel| Invites::new(channel).revoke_invite(request).await;
    let done = daemon.call_on(CALL_TIMEOUT, call).await?;
    let json = RevokedInviteJson {
        schema: "p2psync.invite-revoke/1",
        key: &done.key,
    };
    ui.answer(&json, || {
        format!("Revoked invite {}", escape(short(&done.key).as_bytes()))
    })
}

impl<'a> InviteJson<'a> {
    fn of(invite: &'a v1::Invite) -> Self {
        Self {
            key: &invite.key,
            role: role(invite.role()),
            scopes: invite.scopes.iter().map(|path| JsonPath::new(path)).collect(),
            made_by: invite.made_by.as_ref().map(NamedJson::of),
            expires_at: invite.expires_at.map(|t| t.to_string()),
            max_uses: invite.max_uses,
            uses: invite.uses,
            state: state(invite.state()),
            person: &invite.person,
        }
    }
}

fn state(state: v1::InviteState) -> &'static str {
    match state {
        v1::InviteState::Unspecified => "unknown",
        v1::InviteState::Open => "open",
        v1::InviteState::Expired => "expired",
        v1::InviteState::UsedUp => "used_up",
        v1::InviteState::Closed => "closed",
    }
}

fn invites_text(invites: &[v1::Invite]) -> String {
    if invites.is_empty() {
        return format!("No invites; to create one: {SYNCCTL} invite create");
    }
    let heading = [
        "KEY", "PERSON", "ROLE", "SCOPE", "USES", "STATE", "EXPIRES", "CREATOR",
    ]
    .map(str::to_owned)
    .to_vec();
    let rows = invites.iter().map(|invite| {
        let ends = invite.expires_at.map(when::local);
        vec![
            escape(short(&invite.key).as_bytes()),
            match invite.person.as_str() {
                "" => "-".to_owned(),
                person => escape(person.as_bytes()),
            },
            role(invite.role()).unwrap_or("-").to_owned(),
            match invite.role() {
                v1::Role::Viewer => "-".to_owned(),
                _ => member::scope_text(&invite.scopes),
            },
            format!("{} of {}", invite.uses, invite.max_uses),
            state(invite.state()).replace('_', " "),
            ends.unwrap_or_else(|| "never".to_owned()),
            invite.made_by.as_ref().map_or("-".to_owned(), device_text),
        ]
    });
    table(&std::iter::once(heading).chain(rows).collect::<Vec<_>>())
}

/// Returns what the ticket grants, and the command for the other machine.
fn advice(
    invite: &v1::CreateInviteResponse,
    scopes: &[Vec<u8>],
    person: Option<&str>,
    is_short: bool,
) -> String {
    let ends = match invite.expires_at {
        Some(t) => format!("expires {}", when::local(t)),
        None => "never expires".to_owned(),
    };
    let uses = if invite.max_uses == 1 {
        "single use".to_owned()
    } else {
        format!("{} uses", invite.max_uses)
    };
    let versions = if is_short {
        format!("\nOlder releases need a long ticket:  {SYNCCTL} invite create")
    } else {
        String::new()
    };
    let reach = if invite.private_only {
        "\n\nThe ticket has only private addresses. For a device on another network, forward\n\
         this device's port and add --address HOST:PORT, or set map_port or relays under\n\
         [network] in the configuration."
    } else {
        ""
    };
    format!(
        "Invite{whose}: {role}{writes}, {uses}, {ends}\n\
         Anyone with this ticket can join, so share it privately.\n\n\
         On the other device, run:           syncctl join TICKET\n\
         If p2p-sync is not running there:   systemctl --user enable --now p2p-sync{versions}{reach}",
        writes = match (invite.role(), scopes) {
            (v1::Role::Viewer, _) => " (read-only)".to_owned(),
            (_, []) => " (read-write)".to_owned(),
            _ => format!(
                " (can read everything, and write to {})",
                member::scope_text(scopes)
            ),
        },
        role = role(invite.role()).unwrap_or("member"),
        whose = person.map_or_else(String::new, |person| format!(
            " for {}",
            escape(person.as_bytes())
        )),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_effect_of_a_ticket_is_described() {
        let invite = v1::CreateInviteResponse {
            role: v1::Role::Editor.into(),
            expires_at: Some(prost_types::Timestamp {
                seconds: 86_400,
                nanos: 5,
            }),
            max_uses: 1,
            ..Default::default()
        };
        let text = advice(&invite, &[], Some("Anna"), false);
        assert!(
            text.starts_with("Invite for Anna: editor (read-write), single use, expires 1970-01-02 00:00"),
            "{text}"
        );
    }

    #[test]
    fn the_invites_as_text() {
        let invite = v1::Invite {
            key: "0505050505".into(),
            role: v1::Role::Editor.into(),
            scopes: vec![b"docs".to_vec()],
            max_uses: 3,
            uses: 1,
            state: v1::InviteState::Open.into(),
            person: "Anna".into(),
            ..Default::default()
        };
        assert_eq!(
            invites_text(&[invite]),
            "\
KEY       PERSON  ROLE    SCOPE  USES    STATE  EXPIRES  CREATOR
05050505  Anna    editor  docs   1 of 3  open   never    -
"
        );
    }
}
