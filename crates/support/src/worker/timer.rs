//! The thread that wakes idle workers at their deadlines. It runs no job, so it cannot hang.

use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

use super::Control;

static TIMER: Mutex<Timer> = Mutex::new(Timer {
    is_started: false,
    deadlines: Vec::new(),
});
/// Signals a new earliest deadline.
static CHANGED: Condvar = Condvar::new();

struct Timer {
    is_started: bool,
    /// At most one for each worker.
    deadlines: Vec<(Instant, Weak<Control>)>,
}

impl Timer {
    fn next(&self) -> Option<Instant> {
        self.deadlines.iter().map(|(at, _)| *at).min()
    }
}

fn lock() -> MutexGuard<'static, Timer> {
    TIMER.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts the thread unless it is running.
pub(super) fn start() -> io::Result<()> {
    let mut timer = lock();
    if !timer.is_started {
        std::thread::Builder::new().name("timer".to_owned()).spawn(run)?;
        timer.is_started = true;
    }
    Ok(())
}

/// Replaces a worker's deadline.
pub(super) fn set(control: &Arc<Control>, at: Instant) {
    let (mut timer, control) = (lock(), Arc::downgrade(control));
    if timer.next().is_none_or(|next| at < next) {
        CHANGED.notify_one();
    }
    timer.deadlines.retain(|(_, other)| !other.ptr_eq(&control));
    timer.deadlines.push((at, control));
}

fn run() {
    loop {
        let (mut timer, now) = (lock(), Instant::now());
        match timer.next() {
            None => drop(CHANGED.wait(timer)),
            Some(next) if next > now => drop(CHANGED.wait_timeout(timer, next - now)),
            Some(_) => {
                let due: Vec<_> = timer.deadlines.extract_if(.., |(at, _)| *at <= now).collect();
                // Workers call `set` with their own lock held.
                drop(timer);
                for control in due.iter().filter_map(|(_, control)| control.upgrade()) {
                    control.notify();
                }
            }
        }
    }
}
