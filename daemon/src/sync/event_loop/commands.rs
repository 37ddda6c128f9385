//! Commands about members and locks, and the engine's replies and notifications.

use p2p_sync_core::engine::{
    Command, CommandError, CommandId, JoinChoice, LockCommand, LockReply, MembersCommand, Notification, Reply,
};
use p2p_sync_core::ids::GroupId;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::clock;
use tracing::{debug, info, trace, warn};

use super::{Callers, EventLoop, LoopError, Services, Waiting};
use crate::sync::api::{ControlError, InviteTerms, Joined, ReplyTo, own_reply};
use crate::sync::handle::LoopHandle;
use p2p_sync_daemon_network::NetworkCommand;

impl LoopHandle {
    /// Takes, ends or lists locks. A granted lock is released at once if its caller has gone.
    pub(crate) async fn lock(&self, command: LockCommand) -> Result<LockReply, ControlError> {
        self.call(|this, reply| this.submit(Command::Lock(command), Waiting::Lock(reply)))
            .await?
    }

    pub(crate) async fn manage_members(&self, command: MembersCommand) -> Result<Reply, ControlError> {
        self.command(Command::Members(command)).await
    }

    /// Creates an invite, and returns its ticket with this device's addresses.
    pub(crate) async fn create_invite(&self, terms: InviteTerms) -> Result<Ticket, ControlError> {
        let secret = p2p_sync_daemon_support::identity::random32()
            .map_err(|_| ControlError::Internal("cannot get random bytes from the operating system"))?;
        let command = Command::CreateInvite {
            role: terms.role,
            expires_ms: terms.expires.map(clock::wall_ms),
            max_uses: terms.max_uses,
            scopes: terms.scopes,
            person: terms.person,
            secret,
        };
        self.call(|this, reply| this.submit(command, Waiting::Invite(reply)))
            .await?
    }

    /// Redeems a ticket. Without a `choice`, differing files are held if there are many.
    pub(crate) async fn join(
        &self,
        ticket: Ticket,
        choice: Option<JoinChoice>,
    ) -> Result<Joined, ControlError> {
        self.call(move |this, reply| {
            this.make_way_for_user()?;
            let imported = this.ignore.import_stignore(&this.engine, &this.services);
            if let Err(error) = imported.and_then(|()| this.direct_to(&ticket)) {
                let _ = reply.send(Err(error));
                return Ok(());
            }
            let ticket = ticket.to_string();
            this.submit(Command::Join { ticket }, Waiting::Join(reply, choice))
        })
        .await?
    }

    /// Decides about the files that a join left held.
    pub(crate) async fn resolve_join(&self, choice: JoinChoice) -> Result<(), ControlError> {
        self.command(Command::ResolveJoin { choice }).await.map(drop)
    }
}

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

    /// Cancels the joins that would keep a user's join or leave waiting.
    pub(super) fn make_way_for_user(&mut self) -> Result<(), LoopError> {
        self.let_users_join()?;
        self.give_up_joins(true)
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
            Some(Waiting::Reply(to)) => drop(to.send(reply.map_err(ControlError::from))),
            Some(Waiting::Lock(to)) => self.callers.answer_lock(to, reply),
            Some(Waiting::Why(to)) => self.answer_why(to, reply),
            Some(Waiting::Departure(to)) => self.answer_departure(to, reply),
            Some(Waiting::Pair(waiting)) => self.answer_pairing(id, waiting, reply),
            Some(Waiting::Scrub(to)) => super::scrubbing::answer_scrub(to, reply),
            Some(Waiting::Copies) => self.waits.end_check(id, reply),
            Some(Waiting::Saves(files)) => self.services.saves.collect(&files, reply),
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
