//! Workers that have a thread only while they have work.
//!
//! An idle thread keeps its stack and its part of the heap, about 300 KiB. A worker's thread therefore exits after `LINGER`
//! without a command. The next command, [`Waker`] or deadline starts a new one, which continues with the same [`Job`].
//!
//! Workers never share a thread, so one that hangs on a disk delays no other (I42). One timer thread serves all of them; it
//! only starts threads. If the system refuses a thread, commands stay queued and the timer tries again.

mod timer;

use std::io;
use std::mem::take;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{self, Receiver, SendError, TryRecvError};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Wake, Waker};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use super::memory::give_back;

/// How long a thread waits for another command before it exits.
const LINGER: Duration = Duration::from_secs(1);
/// The delay before another attempt to start a thread.
const SPAWN_RETRY: Duration = Duration::from_millis(200);

/// The state and behaviour of a worker.
pub trait Job: Send + 'static {
    type Command: Send + 'static;

    /// Handles a command, if there is one, and does all work that is due. It may take further commands from `inbox`, and may be
    /// called when there is nothing to do. `Break` ends the worker.
    fn step(&mut self, command: Option<Self::Command>, inbox: &Receiver<Self::Command>) -> ControlFlow<()>;

    /// Returns when the next step is due without a command.
    fn due(&mut self) -> Option<Instant>;

    /// Frees caches before the thread exits.
    fn rest(&mut self) {}
}

/// Starts a worker, whose first step runs at once. The job gets a waker that causes a step.
///
/// The worker ends when all senders are dropped and their commands are handled, or when the job breaks or panics.
pub fn start<J: Job>(
    name: &'static str,
    job: impl FnOnce(Waker) -> J,
) -> io::Result<(Sender<J::Command>, Worker)> {
    timer::start()?;
    let control = Arc::new(Control {
        name,
        state: Mutex::default(),
        changed: Condvar::new(),
    });
    let (worker, (queue, inbox)) = (Worker(Arc::clone(&control)), mpsc::channel());
    let job = job(worker.waker());
    let mut state = control.lock();
    state.idle = Some(Box::new((job, inbox)));
    control.spawn(&mut state)?;
    drop(state);
    let control = WakeOnDrop(control);
    Ok((Sender { queue, control }, worker))
}

/// Queues commands for a worker, in order and without blocking.
#[derive(Debug)]
pub struct Sender<C> {
    /// Dropped before `control`, so that the woken worker sees the disconnection.
    queue: mpsc::Sender<C>,
    control: WakeOnDrop,
}

impl<C> Sender<C> {
    /// Fails if the worker has ended.
    pub fn send(&self, command: C) -> Result<(), SendError<C>> {
        self.queue.send(command)?;
        self.control.0.notify();
        Ok(())
    }
}

impl<C> Clone for Sender<C> {
    fn clone(&self) -> Self {
        Self {
            queue: self.queue.clone(),
            control: WakeOnDrop(Arc::clone(&self.control.0)),
        }
    }
}

#[derive(Debug)]
struct WakeOnDrop(Arc<Control>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        self.0.notify();
    }
}

/// A handle to wait for a worker's end.
#[derive(Debug)]
pub struct Worker(Arc<Control>);

impl Worker {
    /// Returns a waker that causes a step. It does not keep the worker alive.
    pub fn waker(&self) -> Waker {
        Arc::new(WeakControl(Arc::downgrade(&self.0))).into()
    }

    /// Waits until the worker has ended and its job is dropped. Returns at once on the worker's own thread.
    pub fn join(&self) {
        let own = Some(thread::current().id());
        let is_running = |state: &mut State| !state.has_ended && state.thread != own;
        drop(self.0.changed.wait_while(self.0.lock(), is_running));
    }
}

struct WeakControl(Weak<Control>);

impl Wake for WeakControl {
    fn wake(self: Arc<Self>) {
        if let Some(control) = self.0.upgrade() {
            control.notify();
        }
    }
}

struct Control {
    name: &'static str,
    state: Mutex<State>,
    /// Signals `is_woken` and `has_ended`.
    changed: Condvar,
}

impl std::fmt::Debug for Control {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

#[derive(Default)]
struct State {
    /// The job, while no thread has it.
    idle: Option<Box<dyn Run>>,
    thread: Option<ThreadId>,
    /// Whether something happened since the last step began.
    is_woken: bool,
    /// Whether the thread waits for `changed`; signalling costs a system call.
    is_waiting: bool,
    has_ended: bool,
}

impl Control {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn notify(self: &Arc<Self>) {
        let mut state = self.lock();
        state.is_woken = true;
        if take(&mut state.is_waiting) {
            drop(state);
            self.changed.notify_all();
        } else if state.thread.is_none()
            && state.idle.is_some()
            && let Err(error) = self.spawn(&mut state)
        {
            tracing::debug!(%error, worker = self.name, "Cannot start a thread; will retry");
            timer::set(self, Instant::now() + SPAWN_RETRY);
        }
    }

    fn spawn(self: &Arc<Self>, state: &mut State) -> io::Result<()> {
        let control = Arc::clone(self);
        let builder = thread::Builder::new().name(self.name.to_owned());
        state.thread = Some(builder.spawn(move || control.run())?.thread().id());
        Ok(())
    }

    fn run(self: &Arc<Self>) {
        let Some(mut job) = self.lock().idle.take() else {
            return;
        };
        // The panic hook has reported a panic.
        while let Ok(ControlFlow::Continue(due)) = catch_unwind(AssertUnwindSafe(|| job.run(self))) {
            give_back();
            let mut state = self.lock();
            if !state.is_woken {
                (state.idle, state.thread) = (Some(job), None);
                if let Some(due) = due {
                    timer::set(self, due);
                }
                return;
            }
        }
        drop(catch_unwind(AssertUnwindSafe(move || drop(job))));
        self.lock().has_ended = true;
        self.changed.notify_all();
    }

    /// Waits for a notification, but not beyond `deadline`.
    fn wait_until(&self, deadline: Instant) {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let is_waiting = |state: &mut State| {
            state.is_waiting = !state.is_woken;
            state.is_waiting
        };
        let waited = self.changed.wait_timeout_while(self.lock(), timeout, is_waiting);
        waited.unwrap_or_else(PoisonError::into_inner).0.is_waiting = false;
    }
}

/// A job with its inbox.
trait Run: Send {
    /// Runs steps until the job is idle, and returns its next deadline.
    fn run(&mut self, control: &Control) -> ControlFlow<(), Option<Instant>>;
}

impl<J: Job> Run for (J, Receiver<J::Command>) {
    fn run(&mut self, control: &Control) -> ControlFlow<(), Option<Instant>> {
        let (job, inbox) = self;
        let (mut is_due, mut exit_at) = (true, Instant::now());
        loop {
            is_due |= take(&mut control.lock().is_woken);
            let command = match inbox.try_recv() {
                Ok(command) => Some(command),
                Err(TryRecvError::Empty) => None,
                Err(TryRecvError::Disconnected) => return ControlFlow::Break(()),
            };
            let has_command = command.is_some();
            if take(&mut is_due) || has_command {
                job.step(command, inbox)?;
                if has_command {
                    exit_at = Instant::now() + LINGER;
                }
                continue;
            }
            let due = job.due();
            control.wait_until(due.map_or(exit_at, |due| due.min(exit_at)));
            let now = Instant::now();
            is_due = due.is_some_and(|due| due <= now);
            if !is_due && exit_at <= now {
                job.rest();
                return ControlFlow::Continue(due);
            }
        }
    }
}

#[cfg(test)]
mod tests;
