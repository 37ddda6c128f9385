//! The context that every layer can use while an input is handled: the time, the state including the latest
//! writes, randomness, and the outbox.

mod event_cache;
pub(super) mod event_queries;
pub(super) mod lock_queries;
pub(super) mod path_map;
pub(super) mod pending;
mod row_cache;
pub(super) mod times;
mod tree_queries;

use std::collections::VecDeque;

use sha2::{Digest, Sha256};

use self::pending::Pending;
pub(super) use self::pending::Store;
use crate::engine::io::{
    BatchNo, CommandError, CommandId, InboundId, LockReply, Notification, Observed, Output, PairError, Reply,
    Response, StateView,
};
use crate::time::Now;

/// Outputs for which an empty outbox keeps room. Those of one large event take megabytes, and every idle folder has an outbox.
const ROOM_KEPT: usize = 32;
/// Stands for the command of a request that no user waits for.
pub(super) const NO_COMMAND: CommandId = CommandId(u64::MAX);

/// The context of one input.
pub(super) struct Context<'a> {
    pub(super) now: Now,
    /// The durable state; [`store`](Self::store) lays unsaved writes over it.
    pub(super) view: &'a dyn StateView,
    pub(super) pending: &'a mut Pending,
    pub(super) outbox: &'a mut Outbox,
    pub(super) random: &'a mut Random,
}

/// Outputs that wait for the caller, in order. An output that depends on a write is held back until that write is durable.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// Outputs of the input that is being handled.
    staged: Vec<Output>,
    gated: VecDeque<(BatchNo, Output)>,
    ready: VecDeque<Output>,
    /// The last batch that was passed to the caller.
    issued: BatchNo,
    persisted: BatchNo,
}

impl Outbox {
    /// Records that all batches up to this one are durable; returns the newest durable one.
    pub(super) fn persisted(&mut self, no: BatchNo) -> BatchNo {
        self.persisted = self.persisted.max(no);
        self.persisted
    }

    /// Passes on the batch of everything written since the last call, and the outputs whose batches are durable.
    pub(super) fn release(&mut self, pending: &mut Pending) {
        if let Some(batch) = pending.close() {
            self.issued = batch.no;
            self.ready.push_back(Output::Persist(batch));
        }
        let gate = self.issued;
        self.gated
            .extend(self.staged.drain(..).map(|output| (gate, output)));
        while let Some((_, output)) = self.gated.pop_front_if(|(gate, _)| *gate <= self.persisted) {
            self.ready.push_back(output);
        }
    }

    pub(super) fn pop(&mut self) -> Option<Output> {
        let output = self.ready.pop_front();
        if output.is_none() && self.gated.is_empty() {
            self.staged.shrink_to(ROOM_KEPT);
            self.gated.shrink_to(ROOM_KEPT);
            self.ready.shrink_to(ROOM_KEPT);
        }
        output
    }
}

/// Random bytes from a seed: SHA-256(seed ‖ counter).
#[derive(Debug)]
pub(super) struct Random {
    seed: [u8; 32],
    counter: u64,
}

impl Random {
    pub(super) const fn new(seed: [u8; 32]) -> Self {
        Self { seed, counter: 0 }
    }

    pub(super) fn bytes32(&mut self) -> [u8; 32] {
        self.counter += 1;
        let mut hasher = Sha256::new();
        hasher.update(self.seed);
        hasher.update(self.counter.to_be_bytes());
        hasher.finalize().into()
    }

    pub(super) fn bytes16(&mut self) -> [u8; 16] {
        let mut half = [0; 16];
        half.copy_from_slice(&self.bytes32()[..16]);
        half
    }

    /// Returns a number below `bound` (not zero). The slight modulo bias is acceptable for jitter and choice.
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        let bytes = self.bytes32();
        let mut eight = [0; 8];
        eight.copy_from_slice(&bytes[..8]);
        u64::from_be_bytes(eight) % bound.max(1)
    }
}

impl Context<'_> {
    /// Returns the state as it will be once all writes are durable.
    pub(super) fn store(&self) -> Store<'_> {
        Store {
            pending: self.pending,
            view: self.view,
        }
    }

    /// Emits an output that is held back until everything written so far is durable.
    pub(super) fn emit(&mut self, output: Output) {
        self.outbox.staged.push(output);
    }

    /// Emits an output at once. It must neither reveal nor change anything that has to be durable first.
    pub(super) fn emit_now(&mut self, output: Output) {
        self.outbox.ready.push_back(output);
    }

    pub(super) fn notify(&mut self, notification: Notification) {
        self.emit(Output::Notify(notification));
    }

    pub(super) fn reply_lock(&mut self, id: CommandId, reply: Result<LockReply, CommandError>) {
        if id == NO_COMMAND {
            return;
        }
        let reply = reply.map(|reply| Reply::Lock(Box::new(reply)));
        self.emit(Output::Reply { id, reply });
    }

    pub(super) fn keep_manifest(&mut self, after: &Observed) {
        if let Some(manifest) = &after.manifest {
            self.pending.add_manifest(manifest.clone());
        }
    }

    pub(super) fn respond(&mut self, id: InboundId, response: Response) {
        self.emit(Output::Respond { id, response });
    }

    pub(super) fn reply(&mut self, id: CommandId, reply: Result<Reply, CommandError>) {
        self.emit(Output::Reply { id, reply });
    }

    pub(super) fn pair_failed(&mut self, id: CommandId, error: PairError) {
        self.reply(id, Err(CommandError::Pair(error)));
    }
}
