//! The queue into a folder's event loop.
//!
//! A request is a closure that the loop runs between two events. Callers never write one: they call the typed methods of
//! [`LoopHandle`], each of which is defined in [`event_loop`](super::event_loop) beside the state that it uses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use crate::sync::api::{ControlError, ReplyTo, StatusSnapshot};
use crate::sync::event_loop::{EventLoop, LoopError};

/// The requests that may be queued; further callers wait for a slot. More would only wait longer.
const MAX_QUEUED: usize = 64;

type Action = Box<dyn FnOnce(&mut EventLoop) -> Result<(), LoopError> + Send>;
type Queued = (Request, Option<OwnedSemaphorePermit>);

/// A request, by the folders that answer it. The others drop it, and its caller finds the reason in the status.
pub(crate) enum Request {
    /// Needs a running folder.
    Run(Action),
    /// Needs nothing but stored state, so a folder that has failed answers too.
    Inspect(Box<dyn FnOnce(&EventLoop) + Send>),
    /// An ejected folder, which has no event loop, answers too.
    Pause(Pause, ReplyTo<()>),
}

/// A change of a folder's pause.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Pause {
    Begin,
    /// Until this time, in milliseconds since 1970.
    Until(u64),
    End,
}

/// Sends requests to a folder's event loop, and reads the status that it publishes.
///
/// No method has a time limit. A request that is already queued runs even if its caller has gone.
#[derive(Debug, Clone)]
pub(crate) struct LoopHandle {
    queue: mpsc::UnboundedSender<Queued>,
    slots: Arc<Semaphore>,
    has_failed: Arc<AtomicBool>,
    pub(crate) status: watch::Receiver<Arc<StatusSnapshot>>,
}

/// The receiving end of a [`LoopHandle`]. Without it, all requests fail.
#[derive(Debug)]
pub(crate) struct Requests {
    queue: mpsc::UnboundedReceiver<Queued>,
    has_failed: Arc<AtomicBool>,
}

impl Requests {
    /// Returns the next request, and frees its slot. Cancelling the call loses none.
    pub(crate) async fn recv(&mut self) -> Option<Request> {
        self.queue.recv().await.map(|(request, _slot)| request)
    }

    /// Makes [`LoopHandle::check_running`] fail from now on.
    pub(super) fn mark_failed(&self) {
        self.has_failed.store(true, Ordering::Release);
    }
}

impl LoopHandle {
    pub(crate) fn new(status: watch::Receiver<Arc<StatusSnapshot>>) -> (Self, Requests) {
        let (sender, queue) = mpsc::unbounded_channel();
        let has_failed = Arc::<AtomicBool>::default();
        let handle = Self {
            queue: sender,
            slots: Arc::new(Semaphore::new(MAX_QUEUED)),
            has_failed: Arc::clone(&has_failed),
            status,
        };
        (handle, Requests { queue, has_failed })
    }

    /// Returns why the event loop does not answer.
    pub(crate) fn no_answer(&self) -> ControlError {
        let why = self.status.borrow().why_stopped();
        why.map_or(ControlError::Stopping, ControlError::Failed)
    }

    /// Fails if the event loop has ended or failed for good. It does not wait for the loop.
    pub(crate) fn check_running(&self) -> Result<(), ControlError> {
        match self.queue.is_closed() || self.has_failed.load(Ordering::Acquire) {
            true => Err(self.no_answer()),
            false => Ok(()),
        }
    }

    /// Completes when the event loop has ended.
    pub(super) async fn closed(&self) {
        self.queue.closed().await;
    }

    pub(crate) async fn pause(&self, pause: Pause) -> Result<(), ControlError> {
        self.round_trip(|reply| Request::Pause(pause, reply)).await?
    }

    /// Runs an action that sends its reply at once or later.
    pub(super) async fn call<T: Send + 'static>(
        &self,
        action: impl FnOnce(&mut EventLoop, oneshot::Sender<T>) -> Result<(), LoopError> + Send + 'static,
    ) -> Result<T, ControlError> {
        self.round_trip(|reply| Request::Run(Box::new(move |this| action(this, reply))))
            .await
    }

    /// Runs an action, and returns its result.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        action: impl FnOnce(&mut EventLoop) -> Result<T, LoopError> + Send + 'static,
    ) -> Result<T, ControlError> {
        self.call(|this, reply| action(this).map(|result| drop(reply.send(result))))
            .await
    }

    /// Reads the state of a running folder.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&EventLoop) -> T + Send + 'static,
    ) -> Result<T, ControlError> {
        self.run(|this| Ok(read(this))).await
    }

    /// Like [`Self::read`], also after a failure.
    pub(super) async fn inspect<T: Send + 'static>(
        &self,
        read: impl FnOnce(&EventLoop) -> T + Send + 'static,
    ) -> Result<T, ControlError> {
        self.round_trip(|reply| Request::Inspect(Box::new(move |this| drop(reply.send(read(this))))))
            .await
    }

    /// Queues an action that has no reply, or a channel of its own for it.
    pub(super) async fn send(
        &self,
        action: impl FnOnce(&mut EventLoop) -> Result<(), LoopError> + Send + 'static,
    ) {
        self.enqueue(Request::Run(Box::new(action))).await;
    }

    /// Like [`Self::send`], without waiting for a slot. This is only for the daemon's own jobs, whose steps must not be lost to a
    /// cancellation.
    pub(super) fn post(&self, action: impl FnOnce(&mut EventLoop) -> Result<(), LoopError> + Send + 'static) {
        let _ended = self.queue.send((Request::Run(Box::new(action)), None));
    }

    /// Waits for a reply that was requested earlier.
    pub(super) async fn reply<T>(&self, reply: oneshot::Receiver<T>) -> Result<T, ControlError> {
        reply.await.map_err(|_| self.no_answer())
    }

    async fn round_trip<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> Request,
    ) -> Result<T, ControlError> {
        let (reply, answer) = oneshot::channel();
        self.enqueue(request(reply)).await;
        self.reply(answer).await
    }

    async fn enqueue(&self, request: Request) {
        let slot = Arc::clone(&self.slots).acquire_owned().await.ok();
        // A request that cannot be sent drops its reply channel.
        let _ended = self.queue.send((request, slot));
    }
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use futures::FutureExt as _;

    use super::*;

    fn queue() -> (watch::Sender<Arc<StatusSnapshot>>, LoopHandle, Requests) {
        let snapshot = StatusSnapshot::starting("anna".into(), "/work".into(), UNIX_EPOCH);
        let (status, reader) = watch::channel(Arc::new(snapshot));
        let (handle, requests) = LoopHandle::new(reader);
        (status, handle, requests)
    }

    #[test]
    fn a_full_queue_holds_back_callers_but_not_posts() {
        let (_status, handle, mut requests) = queue();
        for _ in 0..2 * MAX_QUEUED {
            assert!(handle.pause(Pause::Begin).now_or_never().is_none());
        }
        handle.post(|_| Ok(()));
        assert_eq!(requests.queue.len(), MAX_QUEUED + 1);
        assert!(handle.send(|_| Ok(())).now_or_never().is_none());
        assert!(matches!(
            requests.recv().now_or_never(),
            Some(Some(Request::Pause(..)))
        ));
        assert!(handle.send(|_| Ok(())).now_or_never().is_some());
    }

    #[test]
    fn callers_of_an_ended_loop_get_the_reason() {
        let (status, handle, requests) = queue();
        let mut calls: Vec<_> = (0..=MAX_QUEUED)
            .map(|_| handle.pause(Pause::End).boxed())
            .collect();
        assert!(calls.iter_mut().all(|call| call.now_or_never().is_none()));
        status.send_modify(|it| Arc::make_mut(it).failure = Some("The store failed".into()));
        assert!(handle.check_running().is_ok());
        requests.mark_failed();
        assert!(matches!(handle.check_running(), Err(ControlError::Failed(_))));
        drop(requests);
        for call in calls {
            assert!(matches!(call.now_or_never(), Some(Err(ControlError::Failed(_)))));
        }
    }
}
