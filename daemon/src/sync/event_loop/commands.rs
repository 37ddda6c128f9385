//! Users' commands, from the control API to the engine and back.

use p2p_sync_core::engine::{Command, CommandError, CommandId, LockCommand, LockReply, Notification, Reply};
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::clock;
use tracing::{debug, info, trace, warn};

use super::{Callers, EventLoop, LoopError, Services, Waiting};
use crate::sync::api::{
    ControlCommand, ControlError, Joined, LedgerCommand, PairingCommand, ReplyTo, own_reply,
};
use crate::sync::ledger::Judge;
use p2p_sync_daemon_network::NetworkCommand;

/// Takes the answer to a command out of what the engine made of it.
pub(super) fn answer<T>(
    reply: Result<Reply, CommandError>,
    own: impl FnOnce(Reply) -> Option<T>,
) -> Result<T, ControlError> {
    own_reply(reply?, own)
}

/// Takes the answer to a join out of the engine's reply.
pub(super) fn joined(reply: Reply) -> Option<Joined> {
    match reply {
        Reply::Joined { group, role } => Some(Joined { group, role }),
        _ => None,
    }
}

impl Services {
    /// Logs a notification and passes it to the subscribers. Disconnects a peer that has misbehaved.
    pub(super) fn notify(&self, notification: Notification) {
        match &notification {
            Notification::MemberAdded { device, name, role } => {
                info!(device = %device.short(), name, %role, "A device joined the group");
            }
            Notification::JoinRequested(request) => {
                let (device, name) = (request.device.short(), &request.name);
                info!(%device, name, "A device wants to join; see: syncctl approve");
            }
            Notification::MemberRemoved { device, name } => {
                info!(device = %device.short(), name, "A device is no longer a member");
            }
            Notification::PeerConnected { device } => info!(device = %device.short(), "Connected"),
            Notification::PeerDisconnected { device } => info!(device = %device.short(), "Disconnected"),
            Notification::PeerMisbehaved { device, reason } => {
                warn!(device = %device.short(), reason, "A device violated the protocol");
                self.send(NetworkCommand::Disconnect(*device));
            }
            Notification::PeerLimited { device } => {
                warn!(device = %device.short(), "A device exceeded the event rate limit; the events will be fetched later");
            }
            Notification::UpgradeNeeded { device } => {
                warn!(device = %device.short(), "An event needs a newer version of this daemon");
            }
            Notification::Denied { device, path } => {
                warn!(device = %device.short(), "Rejected a change that its author's role does not allow");
                debug!(?path, "Path of the rejected change");
            }
            Notification::ChangeRejected { path } => {
                debug!(%path, "No write access to a changed path");
            }
            Notification::PathStuck { path, reason } => debug!(%path, reason, "Cannot sync a path"),
            Notification::PathSynced { path, .. } => trace!(%path, "Synced"),
            Notification::PathPublished { path, .. } => trace!(%path, "Published"),
            Notification::ConflictCopy { path, .. } => debug!(%path, "A conflict copy appeared"),
        }
        // Without subscribers there is no receiver.
        let _ = self.notifications.send(notification);
    }
}

impl Callers {
    /// Answers a command about locks. A lock whose requester has gone is released.
    fn answer_lock(&mut self, to: ReplyTo<LockReply>, reply: Result<Reply, CommandError>) {
        let reply = answer(reply, |reply| match reply {
            Reply::Lock(reply) => Some(*reply),
            _ => None,
        });
        if let Err(Ok(LockReply::Held(lock))) = to.send(reply) {
            let resource = lock.resources.into_iter().next();
            self.abandoned_locks.extend(resource);
        }
    }
}

pub(super) const GROUP_TAKEN: CommandError = CommandError::Invalid(
    "This device has or had another folder in that group; join with: syncctl join TICKET --path NEW_DIR",
);

impl EventLoop {
    /// Gives the answer that came with the join to the files that it found differing.
    pub(super) fn choose_held(&mut self) -> Result<(), LoopError> {
        let Some(choice) = self.join_choice else {
            return Ok(());
        };
        if self.engine.status().join_held == 0 {
            return Ok(());
        }
        self.join_choice = None;
        self.submit_unawaited(Command::ResolveJoin { choice })
    }

    /// Directs the folder's connections to the group of a ticket, if the engine is about to redeem it.
    pub(super) fn direct_to(&self, ticket: &Ticket) -> Result<(), ControlError> {
        let status = self.engine.status();
        let is_shared = crate::sync::api::other_members(&status).next().is_some();
        if self.engine.is_joining() || (is_shared && status.group != Some(ticket.group)) {
            return Ok(());
        }
        self.services
            .slot
            .begin_join(ticket.group)
            .map_err(|_| GROUP_TAKEN.into())
    }

    pub(super) fn control(&mut self, command: ControlCommand) -> Result<(), LoopError> {
        if let ControlCommand::Join { .. }
        | ControlCommand::Leave { .. }
        | ControlCommand::Pairing(PairingCommand::Join { .. } | PairingCommand::List { .. }) = &command
        {
            self.let_users_join()?;
            self.give_up_joins(true)?;
        }
        let Some(command) = self
            .ignore
            .prepare_stignore(&self.engine, &self.services, command)
        else {
            return Ok(());
        };
        match command {
            ControlCommand::Refresh { reply } => self.refresh(reply)?,
            ControlCommand::GetJournal { reply } => drop(reply.send(Ok(self.services.journal_summary()))),
            ControlCommand::IgnoreRules { reply } => {
                let _ = reply.send(self.ignore.rules.clone().ok_or(ControlError::NotReady));
            }
            ControlCommand::Limits { choices, reply } => {
                self.transfers.change_limits(&self.engine, choices, reply);
            }
            ControlCommand::GetHistory {
                path,
                skip,
                limit,
                reply,
            } => self.services.history.versions.list(path, skip, limit, reply),
            ControlCommand::Ledger(command) => self.read_ledger(command),
            ControlCommand::Quarantine(command) => self.quarantine(command),
            ControlCommand::Conflict(command) => self.conflict(command),
            ControlCommand::Choice(command) => self.choose(command),
            ControlCommand::ReadVersion { path, pick, parts } => {
                self.services.history.versions.read_version(path, pick, parts);
            }
            ControlCommand::Restore { path, pick, steps } => match self.may_not_restore() {
                // The queue is empty, so it accepts this.
                Some(error) => drop(steps.try_send(Err(error))),
                None => self.services.history.rewinder.restore(path, pick, steps),
            },
            ControlCommand::ConnectPeer { address, reply } => {
                self.services.send(NetworkCommand::Dial { address });
                let _ = reply.send(Ok(()));
            }
            ControlCommand::CreateInvite {
                role,
                expires,
                max_uses,
                scopes,
                person,
                reply,
            } => {
                let Ok(secret) = p2p_sync_daemon_support::identity::random32() else {
                    let error = ControlError::Internal("cannot get random bytes from the operating system");
                    let _ = reply.send(Err(error));
                    return Ok(());
                };
                let command = Command::CreateInvite {
                    role,
                    expires_ms: expires.map(clock::wall_ms),
                    max_uses,
                    scopes,
                    person,
                    secret,
                };
                self.submit(command, Waiting::Invite(reply))?;
            }
            ControlCommand::Lock { command, reply } => {
                self.submit(Command::Lock(command), Waiting::Lock(reply))?;
            }
            ControlCommand::Members { command, reply } => {
                self.submit(Command::Members(command), Waiting::Members(reply))?;
            }
            ControlCommand::Join {
                ticket,
                choice,
                reply,
            } => {
                if let Err(error) = self.direct_to(&ticket) {
                    let _ = reply.send(Err(error));
                    return Ok(());
                }
                let ticket = ticket.to_string();
                self.submit(Command::Join { ticket }, Waiting::Join(reply, choice))?;
            }
            ControlCommand::Pairing(command) => self.pairing(command)?,
            ControlCommand::ResolveJoin { choice, reply } => {
                self.submit(Command::ResolveJoin { choice }, Waiting::Done(reply))?;
            }
            ControlCommand::Rescan { path, reply } => {
                // The engine may defer the scan, but new patterns must apply before the next hint is scanned.
                self.ignore.reload(&self.services);
                self.submit(Command::Rescan { path }, Waiting::Done(reply))?;
            }
            ControlCommand::Why { path, reply } => self.submit(Command::Why { path }, Waiting::Why(reply))?,
            ControlCommand::SetPaused { paused, reply } => {
                self.submit(Command::SetPaused { paused }, Waiting::Done(reply))?;
            }
            ControlCommand::Leave { reply } => {
                self.join_choice = None;
                // The ticket must not be tried again before the reply is sent.
                self.ticket = None;
                self.submit(Command::Leave, Waiting::Leave(reply))?;
            }
            ControlCommand::ConfirmDeletes { restore, reply } => {
                self.submit(Command::ConfirmDeletes { restore }, Waiting::Done(reply))?;
            }
            ControlCommand::ReviewChanges {
                device,
                restore,
                reply,
            } => self.submit(Command::ReviewChanges { device, restore }, Waiting::Done(reply))?,
        }
        Ok(())
    }

    /// Hands a question about the ledger over; reading it needs nothing of the loop but verdicts.
    pub(super) fn read_ledger(&self, command: LedgerCommand) {
        self.services.ledger.answer(command, self.engine.status().group);
    }

    /// Judges which items of events are authorised.
    pub(super) fn judge(&self, question: Judge) {
        let events = question.events.iter();
        let verdicts = events.map(|(log, event)| self.engine.verdict(*log, event));
        // A reader that went away wants no answer.
        let _ = question.reply.send(verdicts.collect());
    }

    /// Sends the engine's reply to the caller; a closed receiver means that the caller has gone.
    pub(super) fn reply(&mut self, id: CommandId, reply: Result<Reply, CommandError>) {
        if let Ok(reply) = &reply {
            self.settle_ticket(reply);
        }
        if matches!(
            reply,
            Ok(Reply::Joined { .. } | Reply::Left { .. } | Reply::Departed(_))
        ) {
            // Who reads this answer must not find the state of the group that was left.
            self.publish_status();
        }
        if !self.engine.is_joining() {
            self.services.slot.end_join();
        }
        match self.callers.waiting.remove(&id) {
            Some(Waiting::Invite(to)) => {
                let ticket = answer(reply, |reply| match reply {
                    Reply::Invited { group, secret } => Some(self.ticket(group, secret)),
                    _ => None,
                });
                let _ = to.send(ticket);
            }
            Some(Waiting::Join(to, choice)) => {
                let joined = answer(reply, joined);
                if joined.is_ok() {
                    self.join_choice = choice;
                }
                let _ = to.send(joined);
            }
            Some(Waiting::Done(to)) => drop(to.send(reply.map(|_| ()).map_err(ControlError::from))),
            Some(Waiting::Members(to)) => drop(to.send(reply.map_err(ControlError::from))),
            Some(Waiting::Lock(to)) => self.callers.answer_lock(to, reply),
            Some(Waiting::Why(to)) => self.answer_why(to, reply),
            Some(Waiting::Cause(to)) => {
                if let Ok(Reply::Why(report)) = reply {
                    let _ = to.send(report.cause);
                }
            }
            Some(Waiting::Leave(to)) => {
                let group = answer(reply, |reply| match reply {
                    Reply::Left { group } => Some(group),
                    _ => None,
                });
                let _ = to.send(group);
            }
            Some(Waiting::Departure(to)) => self.answer_departure(to, reply),
            Some(Waiting::Pair(waiting)) => self.answer_pairing(id, waiting, reply),
            Some(Waiting::Undo(to)) => super::undo::answer_undo(to, reply),
            Some(Waiting::Scrub(to)) => super::scrubbing::answer_scrub(to, reply),
            Some(Waiting::Copies) => self.waits.end_check(id, reply),
            Some(Waiting::Saves(files)) => self.services.saves.collect(&files, reply),
            Some(Waiting::Then(send)) => send(reply),
            Some(Waiting::AtStart) => self.answered_at_start(reply),
            None => {}
        }
    }

    /// Releases the locks whose requesters have gone.
    pub(super) fn release_abandoned_locks(&mut self) -> Result<(), LoopError> {
        while let Some(resource) = self.callers.abandoned_locks.pop() {
            self.submit_unawaited(Command::Lock(LockCommand::Release { resource }))?;
        }
        Ok(())
    }

    pub(super) fn ticket(&self, group: GroupId, secret: [u8; 32]) -> Ticket {
        let mut addresses = self.listening.for_others();
        if !self.listening.is_public() {
            let doors = self.services.doors.borrow();
            addresses.extend(doors.iter().map(ToString::to_string));
        }
        Ticket::new(group, secret, addresses)
    }
}
