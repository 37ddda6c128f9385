//! The ticket that the daemon was started with.
//!
//! It is redeemed as a ticket given to `syncctl join` is. While no device of the ticket can be reached, the attempt is
//! repeated, and commands of users take precedence; a refusal is shown by `status` until the user has decided.

use p2p_sync_core::engine::{Command, CommandError, Fact, PairCommand, PairReply, Reply};
use p2p_sync_core::ticket::Ticket;
use tracing::{error, info};

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{ControlError, error_text};

impl EventLoop {
    /// Has a ticket redeemed as soon as nothing else is joined.
    pub(crate) fn join_at_start(&mut self, ticket: Ticket) -> Result<(), LoopError> {
        self.ticket = Some(ticket);
        self.redeem_ticket()
    }

    /// Tries the ticket, if it is not settled and no join is under way.
    pub(super) fn redeem_ticket(&mut self) -> Result<(), LoopError> {
        let Some(ticket) = self.ticket.as_ref().filter(|_| !self.engine.is_joining()) else {
            return Ok(());
        };
        if let Err(error) = self.direct_to(ticket) {
            error!(error = %error_text(&error), "Cannot join");
            self.ticket = None;
            return Ok(());
        }
        let ticket = ticket.to_string();
        self.submit(Command::Join { ticket }, Waiting::AtStart)
    }

    /// Makes way for what a user wants to join or leave. Until he has, the ticket was not taken.
    pub(super) fn let_users_join(&mut self) -> Result<(), LoopError> {
        let [join, ..] = self.callers.find(|it| matches!(it, Waiting::AtStart))[..] else {
            return Ok(());
        };
        if self.engine.status().refused.is_none() {
            self.record(Fact::TicketRefused(Some(CommandError::Unreachable)));
        }
        self.submit_unawaited(Command::Pair(PairCommand::Cancel { join }))
    }

    /// Takes the engine's answer to the ticket. If its user has decided otherwise since, it is of no interest any more.
    pub(super) fn answered_at_start(&mut self, reply: Result<Reply, CommandError>) {
        let error = match reply {
            Ok(Reply::Joined { group, role }) => {
                info!(%group, %role, "Joined");
                return;
            }
            Ok(_) | Err(CommandError::Pair(_)) => return,
            Err(_) if self.ticket.is_none() => return,
            Err(error) => error,
        };
        if self.engine.status().refused.as_ref() != Some(&error) {
            let error = ControlError::from(error.clone());
            error!(error = %error_text(&error), "Cannot join");
        }
        if !error.is_passing() {
            self.ticket = None;
        }
        self.record(Fact::TicketRefused(Some(error)));
    }

    /// A user's decision about the group replaces the ticket that the daemon was started with.
    pub(super) fn settle_ticket(&mut self, reply: &Reply) {
        let is_settled = matches!(
            reply,
            Reply::Joined { .. }
                | Reply::Left { .. }
                | Reply::Departed(_)
                | Reply::Invited { .. }
                | Reply::Pair(PairReply::Approved { .. })
        );
        if is_settled {
            self.ticket = None;
            self.record(Fact::TicketRefused(None));
        }
    }
}
