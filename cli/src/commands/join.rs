//! `syncctl join`.

use std::ffi::{OsStr, OsString};

use p2p_sync_proto::v1;

use crate::args::JoinArgs;
use crate::client::Daemon;
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::workflows::{joining, lan, part};

/// Returns the choice that the flags make; clap lets at most one through.
fn choice(keep_both: bool, prefer_group: bool) -> v1::JoinChoice {
    match (keep_both, prefer_group) {
        (true, _) => v1::JoinChoice::KeepBoth,
        (false, true) => v1::JoinChoice::PreferGroup,
        (false, false) => v1::JoinChoice::Unspecified,
    }
}

/// Returns the ticket or name, if there is one. A ticket pasted with spaces arrives as several arguments, and one from
/// a UTF-16 file begins with bytes that are no text.
fn ticket_text(parts: &[OsString]) -> Result<Option<String>, Failure> {
    let text = parts
        .join(OsStr::new(" "))
        .to_string_lossy()
        .replace('\u{fffd}', "");
    match text.trim() {
        _ if parts.is_empty() => Ok(None),
        "" => Err(
            Failure::new(Exit::Data, "BAD_TICKET", "The ticket is empty").hint(format!(
                "copy the whole ticket printed by: {SYNCCTL} invite create"
            )),
        ),
        text => Ok(Some(text.to_owned())),
    }
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: JoinArgs) -> Result<(), Stop> {
    let (choice, ticket) = (
        choice(args.keep_both, args.prefer_group),
        ticket_text(&args.ticket)?,
    );
    if let Some(directory) = args.directory {
        let ticket = ticket.unwrap_or_default();
        return joining::join_at(daemon, ui, &directory, args.new, ticket, choice, args.exclude_all).await;
    }
    if let Some(ticket) = ticket.as_deref().filter(|_| !args.dry_run) {
        joining::confirm_sharing(daemon, ui, ticket).await?;
    }
    let is_joining = !args.dry_run && ticket.as_deref().is_some_and(|it| lan::lan_name(it) != Some(""));
    if args.exclude_all {
        joining::excluding_all(daemon, ui, ticket.unwrap_or_default(), choice, false).await?;
    } else {
        joining::redeem(daemon, ui, ticket, choice, args.dry_run, false).await?;
    }
    if is_joining {
        part::check_join(daemon, ui).await?;
    }
    Ok(())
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
