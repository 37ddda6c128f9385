//! `syncctl join`.

use std::ffi::{OsStr, OsString};

use p2p_sync_proto::v1;
use serde::Serialize;

use super::reach::host_port;
use super::{choose, pairing};
use crate::exit::{Exit, Failure};
use crate::output::{Stop, escape, number, or_null, short};
use crate::view::{JoinCountsJson, role};
use crate::{Client, JOIN_TIMEOUT, Session};

#[derive(Debug, Serialize)]
struct Json<'a> {
    schema: &'static str,
    #[serde(serialize_with = "or_null")]
    group: &'a str,
    role: Option<&'static str>,
    dry_run: bool,
    addresses: &'a [String],
    counts: Option<JoinCountsJson>,
}

/// Returns the choice that the flags make; clap lets at most one through.
pub(crate) fn choice(keep_both: bool, prefer_group: bool) -> v1::JoinChoice {
    match (keep_both, prefer_group) {
        (true, _) => v1::JoinChoice::KeepBoth,
        (false, true) => v1::JoinChoice::PreferGroup,
        (false, false) => v1::JoinChoice::Unspecified,
    }
}

/// Returns the ticket or name, if there is one. A ticket pasted with spaces arrives as several arguments, and one from
/// a UTF-16 file begins with bytes that are no text.
pub(crate) fn ticket_text(parts: &[OsString]) -> Result<Option<String>, Failure> {
    let text = parts
        .join(OsStr::new(" "))
        .to_string_lossy()
        .replace('\u{fffd}', "");
    match text.trim() {
        _ if parts.is_empty() => Ok(None),
        "" => Err(Failure::new(Exit::Data, "BAD_TICKET", "The ticket is empty")
            .hint("copy the whole ticket printed by: syncctl invite create")),
        text => Ok(Some(text.to_owned())),
    }
}

pub(crate) async fn run(
    session: &mut Session<'_>,
    ticket: Option<String>,
    choice: v1::JoinChoice,
    dry_run: bool,
) -> Result<(), Stop> {
    redeem(session, ticket, choice, dry_run, false).await
}

/// Like [`run`]. `is_added`: whether the folder was added for this join.
pub(super) async fn redeem(
    session: &mut Session<'_>,
    ticket: Option<String>,
    choice: v1::JoinChoice,
    dry_run: bool,
    is_added: bool,
) -> Result<(), Stop> {
    if let Some(name) = ticket.as_deref().and_then(pairing::lan_name) {
        return match name {
            _ if dry_run => pairing::list_lan(session).await,
            "" => pairing::list_lan(session).await,
            name => pairing::join(session, name, choice).await,
        };
    }
    if ticket.is_some() && !dry_run && !session.out.json && session.err_width().is_some() {
        session.note("Contacting the group; if no member is reachable, this fails after a minute");
    }
    let request = v1::JoinRequest {
        ticket: ticket.unwrap_or_default(),
        choice: choice.into(),
        dry_run,
    };
    let mut joined = session
        .call(JOIN_TIMEOUT, async |mut client: Client| {
            client.join(request).await
        })
        .await?;
    // A removed folder is still a member, but its user has just joined it again.
    joined.already_member &= !is_added;
    show(session, &joined, dry_run)
}

/// Joins in the opt-in mode of selective sync. The mode is set first, so that no download can begin.
pub(crate) async fn excluding_all(
    session: &mut Session<'_>,
    ticket: String,
    choice: v1::JoinChoice,
    is_added: bool,
) -> Result<(), Stop> {
    if pairing::lan_name(&ticket) == Some("") {
        return pairing::list_lan(session).await;
    }
    let is_changed = choose::set_opt_in(session, true).await?;
    let joined = redeem(session, Some(ticket), choice, false, is_added).await;
    match &joined {
        // After a time-out the daemon may still be joining.
        Err(Stop::Failed(failure)) if is_changed && failure.grpc.is_some() => {
            let reset = choose::set_opt_in(session, false).await;
            if reset.is_err() {
                session.warn(
                    "This folder still excludes everything; to undo that, run in it: syncctl include .",
                );
            }
        }
        Ok(()) if !session.out.json => {
            session.note("Only included directories are downloaded; add one: syncctl include DIRECTORY");
        }
        _ => {}
    }
    joined
}

/// Shows what came of a join.
pub(crate) fn show(session: &mut Session<'_>, joined: &v1::JoinResponse, dry_run: bool) -> Result<(), Stop> {
    let json = Json {
        schema: "p2psync.join/1",
        group: &joined.group_id,
        role: role(joined.role()),
        dry_run,
        addresses: &joined.addresses,
        counts: joined.counts.map(JoinCountsJson::from),
    };
    session.out.answer(&json, || render(joined, dry_run))
}

fn render(joined: &v1::JoinResponse, dry_run: bool) -> String {
    let group = escape(short(&joined.group_id).as_bytes());
    if let Some(counts) = joined.counts {
        return counts_text(counts);
    }
    if dry_run {
        let mut text = format!("Ticket for group {group}, with these addresses:\n");
        for address in &joined.addresses {
            text.push_str(&format!("  {}\n", host_port(address)));
        }
        text.push_str("Local files are compared with the group's after joining\n");
        return text;
    }
    match role(joined.role()) {
        Some(role) if joined.already_member => format!(
            "This device is already in group {group} as {role}; the ticket was not used.\n\
             To add another device, run syncctl join there."
        ),
        Some(role) => format!("Joined group {group} as {role}; see: syncctl status"),
        None => "Applying your choice; see: syncctl status".to_owned(),
    }
}

fn counts_text(counts: v1::JoinCounts) -> String {
    format!(
        "\
{:>10}  identical
{:>10}  outdated (replaced, and kept as old versions)
{:>10}  new (shared with the group)
{:>10}  different (not synced until you choose)

To keep both versions:     syncctl join --keep-both
To use the group's files:  syncctl join --prefer-group
",
        number(counts.same),
        number(counts.old),
        number(counts.new),
        number(counts.differing)
    )
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt as _;

    use super::*;

    #[test]
    fn a_ticket_may_come_in_pieces_but_not_empty() {
        let ticket_text = |parts: &[&[u8]]| {
            let parts: Vec<OsString> = parts
                .iter()
                .map(|part| OsString::from_vec(part.to_vec()))
                .collect();
            super::ticket_text(&parts).map_err(|failure| failure.exit)
        };
        assert_eq!(ticket_text(&[]), Ok(None));
        assert_eq!(
            ticket_text(&[b"p2ps1ab", b"cd"]),
            Ok(Some("p2ps1ab cd".to_owned()))
        );
        assert_eq!(ticket_text(&[b"\xff\xfep2ps1ab"]), Ok(Some("p2ps1ab".to_owned())));
        assert_eq!(ticket_text(&[b" "]), Err(Exit::Data));
    }
}
