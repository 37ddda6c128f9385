//! Pairing by name: from a user's command to the engine, and back.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Command, CommandError, CommandId, JoinChoice, LanDevice, PairCommand, PairReply, Reply,
};
use p2p_sync_core::ledger::Person;
use p2p_sync_proto::findings::Code;
use tokio::sync::mpsc;

use super::commands::{GROUP_TAKEN, answer, joined};
use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{Approved, ControlError, JoinStep, ReplyTo, Warning, own_reply};
use crate::sync::handle::LoopHandle;

/// A command about pairing that the engine has not answered yet.
pub(super) enum WaitingPair {
    List(ReplyTo<Vec<LanDevice>>),
    Join(mpsc::Sender<Result<JoinStep, ControlError>>, Option<JoinChoice>),
}

impl LoopHandle {
    /// Lists the devices of the local network that can be asked for a join.
    pub(crate) async fn list_lan(&self) -> Result<Vec<LanDevice>, ControlError> {
        self.call(|this, reply| {
            this.make_way_for_user()?;
            this.submit(
                Command::Pair(PairCommand::List),
                Waiting::Pair(WaitingPair::List(reply)),
            )
        })
        .await?
    }

    /// Starts a join of the group or device with this name. `steps` is closed without an error if the folder does not run.
    pub(crate) async fn join_by_name(
        &self,
        name: String,
        choice: Option<JoinChoice>,
        steps: mpsc::Sender<Result<JoinStep, ControlError>>,
    ) {
        self.send(move |this| {
            this.make_way_for_user()?;
            if let Err(error) = this.ignore.import_stignore(&this.engine, &this.services) {
                let _ = steps.try_send(Err(error));
                return Ok(());
            }
            this.submit(
                Command::Pair(PairCommand::Join { name }),
                Waiting::Pair(WaitingPair::Join(steps, choice)),
            )
        })
        .await;
    }

    /// Cancels each [`Self::join_by_name`] and [`Self::list_lan`] whose caller has gone.
    pub(crate) async fn cancel_abandoned_joins(&self) {
        self.send(|this| this.give_up_joins(false)).await;
    }

    /// Admits the device with this name or id prefix, if it shows `code`.
    pub(crate) async fn approve_join(
        &self,
        device: String,
        code: String,
        role: Role,
        person: Option<Person>,
    ) -> Result<Approved, ControlError> {
        let reply = self.call(move |this, reply| {
            let device = this.requester(device);
            this.submit(
                Command::Pair(PairCommand::Approve {
                    device,
                    code,
                    role,
                    person,
                }),
                Waiting::Reply(reply),
            )
        });
        own_reply(reply.await??, |reply| match reply {
            Reply::Pair(PairReply::Approved { device, name, role }) => Some(Approved { device, name, role }),
            _ => None,
        })
    }

    pub(crate) async fn refuse_join(&self, device: String) -> Result<(), ControlError> {
        self.call(|this, reply| {
            let device = this.requester(device);
            this.submit(
                Command::Pair(PairCommand::Refuse { device }),
                Waiting::Done(reply),
            )
        })
        .await?
    }
}

impl EventLoop {
    /// Replaces the name of exactly one join request with its id. A stranger chooses its name, so an id goes first.
    fn requester(&self, typed: String) -> String {
        let requests = self.engine.status().join_requests;
        let prefix = typed.replace('-', "").to_ascii_lowercase();
        let mut matching = requests
            .iter()
            .filter(|it| it.name == typed || it.device.to_hex().starts_with(&prefix));
        match (matching.next(), matching.next()) {
            (Some(only), None) if only.name == typed => only.device.to_hex(),
            _ => typed,
        }
    }

    pub(super) fn approval_warning(&self) -> Option<Warning> {
        let mut waiting = self.callers.waiting.values();
        waiting
            .any(|it| matches!(it, Waiting::Pair(WaitingPair::Join(..))))
            .then(|| Warning::new(Code::JOIN_UNAPPROVED, "This device is waiting for approval"))
    }

    /// Gives up the joins, and the searches of the local network, whose callers are gone. A join by ticket needs no caller, so it
    /// continues until it `is_in_the_way` of another command.
    pub(super) fn give_up_joins(&mut self, is_in_the_way: bool) -> Result<(), LoopError> {
        let is_gone = |waiting: &Waiting| match waiting {
            Waiting::Pair(WaitingPair::Join(steps, _)) => steps.is_closed(),
            Waiting::Pair(WaitingPair::List(reply)) => reply.is_closed(),
            Waiting::Join(reply, _) => is_in_the_way && reply.is_closed(),
            _ => false,
        };
        for join in self.callers.find(is_gone) {
            self.submit_unawaited(Command::Pair(PairCommand::Cancel { join }))?;
        }
        Ok(())
    }

    /// Passes the engine's reply on; a join stays pending while it has only its six digits.
    pub(super) fn answer_pairing(
        &mut self,
        id: CommandId,
        waiting: WaitingPair,
        reply: Result<Reply, CommandError>,
    ) {
        match waiting {
            WaitingPair::List(to) => {
                let _ = to.send(answer(reply, |reply| match reply {
                    Reply::Pair(PairReply::Found(devices)) => Some(devices),
                    _ => None,
                }));
            }
            // There is room for both steps of a join.
            WaitingPair::Join(steps, choice) => {
                if let Ok(Reply::Pair(PairReply::Code { asked, code })) = reply {
                    // The approval reopens the connection, which must then name that group. After an error the caller gives up.
                    let directed = self.services.slot.begin_join(asked.here.group);
                    let step = directed.map(|()| JoinStep::Code { asked, code });
                    let _ = steps.try_send(step.map_err(|_| GROUP_TAKEN.into()));
                    let waiting = Waiting::Pair(WaitingPair::Join(steps, choice));
                    self.callers.waiting.insert(id, waiting);
                    return;
                }
                let joined = answer(reply, joined);
                if joined.is_ok() {
                    self.join_choice = choice;
                }
                let _ = steps.try_send(joined.map(JoinStep::Joined));
            }
        }
    }
}
