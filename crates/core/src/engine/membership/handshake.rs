//! The joining device's side of redeeming a ticket: retries, and which refusals count.
//!
//! Every connected device is asked, because any member that knows the invite may admit. Most of them can be in other groups, so
//! only the devices that the ticket names can refuse.

use std::time::Duration;

use super::Joining;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, CommandId, Output, RefuseReason};
use crate::engine::peers::Peers;
use crate::ids::DeviceId;
use crate::ticket::Ticket;
use crate::time::BootInstant;

/// How long a join may take before its command fails.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a join continues after a device did not know the invite, if the ticket contains only one address.
const UNKNOWN_INVITE: Duration = Duration::from_secs(10);
/// The time between two requests to the devices of a ticket.
const HELLO_AGAIN: Duration = Duration::from_secs(2);
/// The time between two dials of the ticket's devices. A device that is busy with other joins closes the connection, after
/// which the network's own backoff would outlast the join.
const DIAL_AGAIN: Duration = Duration::from_secs(8);

/// A ticket being redeemed.
#[derive(Debug)]
pub(in crate::engine) struct ActiveJoin {
    pub(in crate::engine) ticket: Ticket,
    pub(in crate::engine) reply: CommandId,
    pub(in crate::engine) deadline: BootInstant,
    pub(in crate::engine) again: BootInstant,
    pub(in crate::engine) refusal: Option<RefuseReason>,
    dial_again: BootInstant,
}

impl ActiveJoin {
    pub(in crate::engine) fn new(ticket: Ticket, reply: CommandId, now: BootInstant) -> Self {
        Self {
            ticket,
            reply,
            deadline: now.after(JOIN_TIMEOUT),
            again: now.after(HELLO_AGAIN),
            refusal: None,
            dial_again: now.after(DIAL_AGAIN),
        }
    }

    /// Any device may refuse a ticket that names none.
    pub(in crate::engine) fn may_refuse(&self, device: &DeviceId) -> bool {
        let mut named = self.ticket.devices().peekable();
        named.peek().is_none() || named.any(|(named, _)| named == *device)
    }

    pub(in crate::engine) fn retry(&mut self, peers: &mut Peers, cx: &mut Context<'_>) {
        self.again = cx.now.boot.after(HELLO_AGAIN);
        peers.request_nonces(cx);
        if self.dial_again <= cx.now.boot {
            self.dial_again = cx.now.boot.after(DIAL_AGAIN);
            for (device, address) in self.ticket.devices() {
                if peers.get(&device).is_none() {
                    let address = address.clone();
                    cx.emit(Output::Dial { address });
                }
            }
        }
    }
}

impl Joining {
    /// Handles a refusal. An expired or used-up invite ends the join; any other refusal only becomes the reason reported if
    /// the join times out. A device that does not know the invite may be a member that has not received it yet, so all
    /// devices are asked again.
    pub(in crate::engine) fn join_refused(
        &mut self,
        from: &DeviceId,
        reason: RefuseReason,
        cx: &mut Context<'_>,
    ) {
        let Some(join) = self.active.as_mut().filter(|join| join.may_refuse(from)) else {
            return;
        };
        if reason == RefuseReason::OtherGroup && join.ticket.devices().next().is_none() {
            return;
        }
        join.refusal = Some(reason);
        match reason {
            RefuseReason::BadInvite if join.ticket.addresses.len() <= 1 => {
                join.deadline = join.deadline.min(cx.now.boot.after(UNKNOWN_INVITE));
            }
            RefuseReason::Expired | RefuseReason::UsedUp => {
                let (id, reply) = (join.reply, Err(CommandError::Refused(reason)));
                self.active = None;
                cx.emit(Output::Reply { id, reply });
            }
            _ => {}
        }
    }
}
