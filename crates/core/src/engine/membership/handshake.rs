//! The joining device's side of redeeming a ticket: retries, and which refusals count.
//!
//! Every connected device is asked, because any member that knows the invite may admit. Most of them can be in other groups, so
//! only the devices that the ticket names can refuse.

use super::Joining;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, CommandId, Output, RefuseReason};
use crate::engine::peers::Peers;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::ticket::Ticket;
use crate::time::BootInstant;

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
            deadline: now.after(timers::JOIN_TIMEOUT),
            again: now.after(timers::HELLO_RETRY),
            refusal: None,
            dial_again: now.after(timers::DIAL_RETRY),
        }
    }

    /// Any device may refuse a ticket that names none.
    pub(in crate::engine) fn may_refuse(&self, device: &DeviceId) -> bool {
        let mut named = self.ticket.devices().peekable();
        named.peek().is_none() || named.any(|(named, _)| named == *device)
    }

    pub(in crate::engine) fn retry(&mut self, peers: &mut Peers, cx: &mut Context<'_>) {
        self.again = cx.now.boot.after(timers::HELLO_RETRY);
        peers.request_nonces(cx);
        if self.dial_again <= cx.now.boot {
            self.dial_again = cx.now.boot.after(timers::DIAL_RETRY);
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
                join.deadline = join.deadline.min(cx.now.boot.after(timers::UNKNOWN_INVITE));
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
