//! Ledger queries: paging, single events, following new events, verification and proofs.
//!
//! Each query has its own store connection. The event loop only names the group, wakes followers when events become
//! durable, and decides which items are authorized. Followers read from the store, so a slow one needs no queue.
//! A crash loses only the responses in progress.

use std::sync::Arc;
use std::time::Duration;

use futures::executor::block_on;
use p2p_sync_core::ids::{GroupId, ShortId};
use p2p_sync_core::ledger::VerifiedEvent;
use p2p_sync_core::ledger::audit::Depth;
use p2p_sync_core::ledger::proof::{self, MakeError};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::sync::api::ledger::{
    EventRef, FollowPart, JudgedEvent, LedgerEvent, LedgerPage, LedgerQuery, ProveTarget, Proven, VerifyStep,
};
use crate::sync::api::{ControlError, blocking};
use crate::sync::handle::LoopHandle;
use p2p_sync_daemon_store::{AuditEnd, LedgerFile, LedgerReader, StoreError};

/// Pages, events and proofs that are read at once; more wait.
const MAX_READING: usize = 4;
/// Callers that follow at once; each holds a connection to the store.
const MAX_FOLLOWING: usize = 16;
/// When nothing arrives for so long, a follower is sent a heartbeat.
const HEARTBEAT: Duration = Duration::from_secs(15);
/// Faults that a check names; a ledger with more is lost anyway.
const MAX_FAULTS: u64 = 1_000;

/// Reads the ledger of a folder, also after its failure.
#[derive(Debug)]
pub(crate) struct Ledger {
    file: LedgerFile,
    handle: LoopHandle,
    /// Changes when something became durable.
    durable: watch::Sender<()>,
    reading: Arc<Semaphore>,
    following: Semaphore,
    auditing: Semaphore,
}

impl Ledger {
    pub(crate) fn new(file: LedgerFile, handle: LoopHandle) -> Self {
        Self {
            file,
            handle,
            durable: watch::channel(()).0,
            reading: Arc::new(Semaphore::new(MAX_READING)),
            following: Semaphore::new(MAX_FOLLOWING),
            auditing: Semaphore::new(1),
        }
    }

    /// Signals durable events to followers.
    pub(crate) fn grown(&self) {
        self.durable.send_replace(());
    }

    /// Returns a page of events, and the group of the ledger.
    pub(crate) async fn list(
        self: Arc<Self>,
        query: LedgerQuery,
    ) -> Result<(LedgerPage<JudgedEvent>, GroupId), ControlError> {
        self.read(move |this, reader, group| {
            let LedgerPage { events, next } = reader.page(&query).map_err(unreadable)?;
            let events = this.judge(events)?;
            Ok((LedgerPage { events, next }, group))
        })
        .await
    }

    /// Returns an event, and the group of the ledger.
    pub(crate) async fn event(
        self: Arc<Self>,
        event: EventRef,
    ) -> Result<(JudgedEvent, GroupId), ControlError> {
        self.read(move |this, reader, group| {
            let found = this.judge(vec![find(reader, &event)?])?.pop();
            Ok((found.ok_or(ControlError::Stopping)?, group))
        })
        .await
    }

    pub(crate) async fn prove(self: Arc<Self>, target: ProveTarget) -> Result<Proven, ControlError> {
        self.read(move |_, reader, group| prove(reader, group, &target))
            .await
    }

    /// Sends events as they arrive, until the receiver is closed.
    pub(crate) fn follow(self: Arc<Self>, parts: mpsc::Sender<Result<FollowPart, ControlError>>) {
        tokio::spawn(async move {
            if let Err(error) = self.send_arrivals(&parts).await {
                let _ = parts.send(Err(error)).await;
            }
        });
    }

    /// Checks all events again, or with `fast` only their chains, and reports the progress. A closed receiver cancels it.
    pub(crate) fn verify(self: Arc<Self>, fast: bool, steps: mpsc::Sender<Result<VerifyStep, ControlError>>) {
        tokio::task::spawn_blocking(move || {
            if let Err(error) = self.audit(fast, &steps) {
                let _ = steps.blocking_send(Err(error));
            }
        });
    }

    /// Reads on a connection and a thread of its own.
    async fn read<T: Send + 'static>(
        self: Arc<Self>,
        read: impl FnOnce(&Self, &LedgerReader, GroupId) -> Result<T, ControlError> + Send + 'static,
    ) -> Result<T, ControlError> {
        let group = self.handle.group().await?;
        let permit = Arc::clone(&self.reading).acquire_owned().await;
        blocking(move || {
            let _permit = permit;
            read(&self, &self.file.open().map_err(unreadable)?, group)
        })
        .await
    }

    /// Decodes events, and asks the event loop which of their items are authorized. Blocks.
    fn judge(&self, events: Vec<LedgerEvent>) -> Result<Vec<JudgedEvent>, ControlError> {
        let read = events.iter().map(|event| {
            let stored = &event.stored;
            let read = stored.event.read_stored().map_err(|error| {
                let author = stored.author.short().label();
                ControlError::LedgerDamaged(format!("event {} of {author}: {error}", stored.seq))
            })?;
            Ok((stored.log, Arc::new(read)))
        });
        let read: Vec<(ShortId, Arc<VerifiedEvent>)> = read.collect::<Result<_, ControlError>>()?;
        if read.is_empty() {
            return Ok(Vec::new());
        }
        let verdicts = block_on(self.handle.verdicts(read.clone()))?;
        let judged = events.into_iter().zip(read).zip(verdicts);
        let judged = judged.map(|((event, (_, read)), verdict)| JudgedEvent { event, read, verdict });
        Ok(judged.collect())
    }

    async fn send_arrivals(
        self: &Arc<Self>,
        parts: &mpsc::Sender<Result<FollowPart, ControlError>>,
    ) -> Result<(), ControlError> {
        self.handle.group().await?;
        let permit = self.following.try_acquire();
        let _permit = permit.map_err(|_| ControlError::LedgerBusy("too many clients are following it"))?;
        let mut durable = self.durable.subscribe();
        let file = self.file.clone();
        let opened = blocking(move || {
            let reader = file.open().map_err(unreadable)?;
            let (_, arrival) = reader.extent().map_err(unreadable)?;
            Ok((reader, arrival))
        });
        let (mut reader, mut arrival) = opened.await?;
        let mut part = Some(FollowPart::Started(arrival));
        loop {
            if let Some(part) = part.take()
                && parts.send(Ok(part)).await.is_err()
            {
                return Ok(());
            }
            let this = Arc::clone(self);
            let read = blocking(move || {
                let next = reader.next_arrived(arrival).map_err(unreadable)?;
                let next = this.judge(next.into_iter().collect())?.pop();
                Ok((reader, next))
            });
            let next;
            (reader, next) = read.await?;
            if let Some(event) = next {
                arrival = event.event.arrival;
                part = Some(FollowPart::Event(Box::new(event)));
                continue;
            }
            part = tokio::select! {
                () = parts.closed() => return Ok(()),
                changed = durable.changed() => {
                    changed.map_err(|_| ControlError::Stopping)?;
                    None
                }
                () = tokio::time::sleep(HEARTBEAT) => Some(FollowPart::Heartbeat),
            };
        }
    }

    fn audit(
        &self,
        fast: bool,
        steps: &mpsc::Sender<Result<VerifyStep, ControlError>>,
    ) -> Result<(), ControlError> {
        let group = block_on(self.handle.group())?;
        let permit = self.auditing.try_acquire();
        let _permit = permit.map_err(|_| ControlError::LedgerBusy("another verification is in progress"))?;
        let reader = self.file.open().map_err(unreadable)?;
        let depth = if fast { Depth::Fast } else { Depth::Full };
        let mut found = 0;
        let end = reader.audit(group, depth, |mut step| {
            let room = MAX_FAULTS.saturating_sub(found);
            found += step.faults.len() as u64;
            step.faults.truncate(usize::try_from(room).unwrap_or(usize::MAX));
            let step = VerifyStep {
                checked: step.checked,
                total: step.total,
                faults: step.faults,
                faults_total: found,
                done: None,
            };
            steps.blocking_send(Ok(step)).is_ok()
        });
        match end.map_err(unreadable)? {
            AuditEnd::Stopped => {}
            AuditEnd::Replaced => {
                return Err(ControlError::LedgerBusy(
                    "this device changed groups during the request",
                ));
            }
            AuditEnd::Done { events, logs } => {
                let last = VerifyStep {
                    checked: events,
                    total: events,
                    faults: Vec::new(),
                    faults_total: found,
                    done: Some((logs, group)),
                };
                // A caller that has gone wants no answer.
                let _ = steps.blocking_send(Ok(last));
            }
        }
        Ok(())
    }
}

fn find(reader: &LedgerReader, event: &EventRef) -> Result<LedgerEvent, ControlError> {
    match event {
        EventRef::At(author, seq) => {
            let found = reader.event(*author, *seq).map_err(unreadable)?;
            let none = || ControlError::NoSuchEvent(format!("{} has no event {seq}", author.label()));
            found.ok_or_else(none)
        }
        EventRef::Id(id) => {
            let mut found = reader.events_with_id(id).map_err(unreadable)?;
            match (found.pop(), found.pop()) {
                (Some(event), None) => Ok(event),
                (None, _) => Err(ControlError::NoSuchEvent(format!("No event id starts with {id}"))),
                (Some(_), Some(_)) => Err(ControlError::NoSuchEvent(format!(
                    "Several event ids start with {id}; type more digits"
                ))),
            }
        }
    }
}

fn prove(reader: &LedgerReader, group: GroupId, target: &ProveTarget) -> Result<Proven, ControlError> {
    let (author, seq, item) = match target {
        ProveTarget::Path(path) => {
            let winner = reader.winner(path).map_err(unreadable)?;
            let none = || ControlError::NoSuchEvent(format!("The ledger has no events for {path}"));
            let dot = winner.ok_or_else(none)?;
            (dot.device, dot.seq, dot.item)
        }
        ProveTarget::Item(event, item) => {
            let event = find(reader, event)?.stored;
            (event.log, event.seq, *item)
        }
    };
    let made = proof::make(reader, group, author, seq, item);
    let proof = made.map_err(|error| match error {
        MakeError::Source(error) => unreadable(error),
        MakeError::NoSuchItem => ControlError::NoSuchEvent(error.to_string()),
        MakeError::NotAllowed | MakeError::Forked(_) => ControlError::NotProvable(error.to_string()),
        other => ControlError::LedgerDamaged(p2p_sync_folder::error_chain(&other)),
    })?;
    let event = reader.event(author, seq).map_err(unreadable)?;
    let event = event.ok_or_else(|| ControlError::NoSuchEvent("The event no longer exists".to_owned()))?;
    Ok(Proven {
        proof,
        group,
        event: event.stored.id,
        item,
    })
}

fn unreadable(error: StoreError) -> ControlError {
    ControlError::Ledger(p2p_sync_folder::error_chain(&error))
}
