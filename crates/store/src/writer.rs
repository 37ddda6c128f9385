//! The writer: one thread that makes batches durable, several in one transaction.
//!
//! A transaction costs one fsync regardless of size, so queued batches share one, up to [`MAX_BATCHES`] or
//! [`MAX_WRITES`]. Transfer state (manifests, partials) joins the next transaction, or is committed after [`LAZY_DELAY`];
//! quarantine decisions are committed at once. A crash loses only whole batches, from the end, not yet reported durable.
//!
//! After a failed transaction the content of the disk is unknown: the error is reported once, the thread ends, and
//! everything after is refused until the store is opened again.

use std::collections::BTreeMap;
use std::mem;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use p2p_sync_core::content::Manifest;
use p2p_sync_core::engine::{Batch, BatchNo};
use p2p_sync_core::ids::{ContentHash, Dot};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_support::worker::{self, Job, Sender, Worker};
use rusqlite::{Connection, TransactionBehavior};

use super::apply::{apply, put_manifest, put_partial, settle};
use super::lock::LockFile;
use super::pool::Pool;
use super::schema::release_memory;
use super::upkeep::{IsKept, Upkeep};
use super::{StoreError, rows};

/// Batches in one transaction; the more, the later the first of them is reported.
const MAX_BATCHES: usize = 64;
/// Writes in one transaction, one batch excepted: about 30 ms of work.
const MAX_WRITES: usize = 8192;
/// Batches that may wait before [`StoreWriter::is_behind`] asks for a pause: 16 full transactions.
const MANY_QUEUED: usize = 1024;
/// How long a manifest or partial waits for a batch to ride along with. Losing one costs repeating a transfer.
const LAZY_DELAY: Duration = Duration::from_secs(1);

/// Hands writes to the writer thread. Shared by reference; dropping it waits for what was submitted.
#[derive(Debug)]
pub struct StoreWriter {
    queue: Sender<Message>,
    shared: Arc<Shared>,
    worker: Worker,
    reads: Arc<Pool>,
    is_kept: Arc<OnceLock<IsKept>>,
}

#[derive(Debug)]
enum Message {
    Batch(Batch),
    Settle(Settled),
    /// There is something in [`Lazy`].
    Lazy,
    Close,
}

/// Items of paths that the user decided about.
#[derive(Debug)]
struct Settled {
    items: Vec<(RelPath, Vec<Dot>)>,
    /// Notified when it is durable.
    done: SyncSender<()>,
}

#[derive(Debug, Default)]
struct Shared {
    queued: AtomicUsize,
    refusing: AtomicBool,
    lazy: Mutex<Lazy>,
}

/// Records that wait for the next transaction. Of a partial only the newest state is kept, so this is bounded by the
/// transfers under way.
#[derive(Debug, Default)]
struct Lazy {
    waiting: LazyWrites,
    /// Taken by the transaction under way; not yet seen by readers of the file.
    writing: LazyWrites,
}

#[derive(Debug, Default)]
struct LazyWrites {
    manifests: Vec<Arc<Manifest>>,
    partials: BTreeMap<ContentHash, Option<Vec<u8>>>,
}

impl LazyWrites {
    fn is_empty(&self) -> bool {
        self.manifests.is_empty() && self.partials.is_empty()
    }
}

impl StoreWriter {
    /// Starts the thread. `on_persisted` is called on it, so it must not wait for a caller of [`submit`](Self::submit).
    pub(super) fn start(
        writes: Connection,
        reads: Arc<Pool>,
        upkeep: Upkeep,
        lock: Arc<LockFile>,
        on_persisted: impl FnMut(Result<BatchNo, StoreError>) + Send + 'static,
    ) -> Result<Self, StoreError> {
        let shared = Arc::new(Shared::default());
        let is_kept = upkeep.is_kept.clone();
        let job = Writer {
            upkeep,
            shared: Arc::clone(&shared),
            connection: writes,
            on_persisted,
            lazy_due: None,
            has_started: false,
            lock,
        };
        let (queue, worker) =
            worker::start("store-writer", |_| job).map_err(|source| StoreError::Thread { source })?;
        Ok(Self {
            queue,
            shared,
            worker,
            reads,
            is_kept,
        })
    }

    /// Enables the deletion of manifests whose content is neither installed nor kept as an old version.
    pub fn prune_manifests(&self, is_kept: impl Fn(&ContentHash) -> bool + Send + Sync + 'static) {
        let _already = self.is_kept.set(IsKept(Box::new(is_kept)));
    }

    /// Queues a batch behind all before it; never waits. `on_persisted` is called when it is durable.
    ///
    /// # Errors
    /// [`StoreError::Refused`] after a failed transaction or [`close`](Self::close).
    pub fn submit(&self, batch: Batch) -> Result<(), StoreError> {
        if self.shared.refusing.load(Ordering::Acquire) {
            return Err(StoreError::Refused);
        }
        self.shared.queued.fetch_add(1, Ordering::Relaxed);
        self.queue
            .send(Message::Batch(batch))
            .map_err(|_| StoreError::Refused)
    }

    /// Notes that the user decided about these items of paths, none of which counts ([`StateView::mentions`]). Blocks
    /// until that is durable.
    ///
    /// [`StateView::mentions`]: p2p_sync_core::engine::StateView::mentions
    ///
    /// # Errors
    /// [`StoreError::Refused`] after a failed transaction, this one included, or [`close`](Self::close).
    pub fn settle(&self, items: Vec<(RelPath, Vec<Dot>)>) -> Result<(), StoreError> {
        if self.shared.refusing.load(Ordering::Acquire) {
            return Err(StoreError::Refused);
        }
        let (done, is_done) = sync_channel(1);
        let settled = Settled { items, done };
        self.queue
            .send(Message::Settle(settled))
            .map_err(|_| StoreError::Refused)?;
        is_done.recv().map_err(|_| StoreError::Refused)
    }

    /// Returns whether so many batches wait that the event loop should accept no new input for a while.
    ///
    /// The queue itself does not block: the thread that submits is the one that `on_persisted` reports to.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.shared.queued.load(Ordering::Relaxed) >= MANY_QUEUED
    }

    /// Keeps a manifest, durable within about a second.
    pub fn put_manifest(&self, manifest: Arc<Manifest>) {
        self.lazily(|lazy| lazy.manifests.push(manifest));
    }

    /// Keeps which chunks of a content are in the temporary directory, durable within about a second.
    pub fn set_partial(&self, content: ContentHash, bitmap: Vec<u8>) {
        self.lazily(|lazy| drop(lazy.partials.insert(content, Some(bitmap))));
    }

    /// Forgets [`set_partial`](Self::set_partial), durable within about a second.
    pub fn clear_partial(&self, content: ContentHash) {
        self.lazily(|lazy| drop(lazy.partials.insert(content, None)));
    }

    /// Returns what [`set_partial`](Self::set_partial) set last, durable or not; `None` also if it cannot be read.
    #[must_use]
    pub fn partial(&self, content: &ContentHash) -> Option<Vec<u8>> {
        {
            let lazy = locked(&self.shared.lazy);
            let known = lazy.waiting.partials.get(content);
            if let Some(bitmap) = known.or_else(|| lazy.writing.partials.get(content)) {
                return bitmap.clone();
            }
        }
        let read = self.reads.take().map_err(Into::into).and_then(|connection| {
            let partial = rows::partial(&connection, content);
            self.reads.put(connection);
            partial
        });
        read.unwrap_or_else(|source| {
            let error: &dyn std::error::Error = &source;
            tracing::warn!(error, "Cannot read a partial download; restarting it");
            None
        })
    }

    /// Refuses later submits and ends the thread, without waiting for it.
    pub fn refuse(&self) {
        self.shared.refusing.store(true, Ordering::Release);
        // The thread may be gone already.
        let _ = self.queue.send(Message::Close);
    }

    /// Makes everything submitted durable and ends the thread; later submits are refused.
    pub fn close(&self) {
        self.refuse();
        self.worker.join();
    }

    fn lazily(&self, change: impl FnOnce(&mut LazyWrites)) {
        let first = {
            let mut lazy = locked(&self.shared.lazy);
            let first = lazy.waiting.is_empty();
            change(&mut lazy.waiting);
            first
        };
        if first {
            // A thread that is gone has reported why.
            let _ = self.queue.send(Message::Lazy);
        }
    }
}

impl Drop for StoreWriter {
    fn drop(&mut self) {
        self.close();
    }
}

struct Writer<F> {
    upkeep: Upkeep,
    shared: Arc<Shared>,
    connection: Connection,
    on_persisted: F,
    lazy_due: Option<Instant>,
    has_started: bool,
    lock: Arc<LockFile>,
}

/// The batches of one transaction.
#[derive(Debug, Default)]
struct Group {
    batches: Vec<Batch>,
    settled: Vec<Settled>,
    writes: usize,
    closing: bool,
}

impl Group {
    fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.settled.is_empty()
    }

    fn is_full(&self) -> bool {
        self.closing || self.batches.len() >= MAX_BATCHES || self.writes >= MAX_WRITES
    }
}

impl<F: FnMut(Result<BatchNo, StoreError>) + Send + 'static> Job for Writer<F> {
    type Command = Message;

    fn step(&mut self, first: Option<Message>, inbox: &Receiver<Message>) -> ControlFlow<()> {
        if !mem::replace(&mut self.has_started, true) {
            self.upkeep.back_up(&self.connection);
        }
        let mut group = Group::default();
        for message in first.into_iter().chain(inbox.try_iter()) {
            self.take(&mut group, message);
            if group.is_full() {
                break;
            }
        }
        let is_due = |due: Option<Instant>| due.is_some_and(|due| due <= Instant::now());
        if !group.is_empty() || group.closing || is_due(self.lazy_due) {
            return self.write(&group);
        }
        if is_due(self.upkeep.due) {
            self.upkeep.idle(&self.connection);
        }
        ControlFlow::Continue(())
    }

    fn due(&mut self) -> Option<Instant> {
        self.lazy_due.into_iter().chain(self.upkeep.due).min()
    }

    fn rest(&mut self) {
        if let Err(error) = release_memory(&self.connection) {
            tracing::debug!(%error, "Cannot release the database cache");
        }
    }
}

impl<F: FnMut(Result<BatchNo, StoreError>)> Writer<F> {
    /// Commits a group and reports the result.
    fn write(&mut self, group: &Group) -> ControlFlow<()> {
        if let Err(error) = self.commit(group) {
            self.shared.refusing.store(true, Ordering::Release);
            (self.on_persisted)(Err(error));
            return ControlFlow::Break(());
        }
        self.shared
            .queued
            .fetch_sub(group.batches.len(), Ordering::Relaxed);
        if let Some(last) = group.batches.last() {
            (self.on_persisted)(Ok(last.no));
        }
        for settled in &group.settled {
            // The caller may have gone.
            let _ = settled.done.send(());
        }
        if group.closing {
            self.upkeep.back_up(&self.connection);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    fn take(&mut self, group: &mut Group, message: Message) {
        match message {
            Message::Batch(batch) => {
                group.writes += batch.writes.len();
                group.batches.push(batch);
            }
            Message::Settle(settled) => {
                group.writes += settled.items.len();
                group.settled.push(settled);
            }
            Message::Lazy => {
                self.lazy_due.get_or_insert_with(|| Instant::now() + LAZY_DELAY);
            }
            Message::Close => group.closing = true,
        }
    }

    fn commit(&mut self, group: &Group) -> Result<(), StoreError> {
        self.lazy_due = None;
        {
            let mut lazy = locked(&self.shared.lazy);
            lazy.writing = mem::take(&mut lazy.waiting);
            if group.is_empty() && lazy.writing.is_empty() {
                return Ok(());
            }
        }
        let write = |source| StoreError::Write { source };
        let transaction = self
            .connection
            .transaction_with_behavior(TransactionBehavior::Immediate)
            .map_err(write)?;
        for one in group.batches.iter().flat_map(|batch| &batch.writes) {
            self.lock.statements.fetch_add(1, Ordering::Relaxed);
            apply(&transaction, one)?;
        }
        for (path, dots) in group.settled.iter().flat_map(|settled| &settled.items) {
            settle(&transaction, path, dots).map_err(write)?;
        }
        commit_lazy(&transaction, &locked(&self.shared.lazy).writing).map_err(write)?;
        transaction.commit().map_err(write)?;
        self.upkeep.committed(&self.connection, &group.batches);
        locked(&self.shared.lazy).writing = LazyWrites::default();
        Ok(())
    }
}

fn commit_lazy(connection: &Connection, lazy: &LazyWrites) -> rusqlite::Result<()> {
    for manifest in &lazy.manifests {
        put_manifest(connection, manifest)?;
    }
    for (content, bitmap) in &lazy.partials {
        put_partial(connection, content, bitmap.as_deref())?;
    }
    Ok(())
}

/// A panic elsewhere leaves nothing half-done behind these locks.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
