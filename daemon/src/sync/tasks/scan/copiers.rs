//! The threads that copy large saves beside the scanner.
//!
//! There is no queue, since a file can be overwritten while its save waits in one. The saves of a scan get a thread at once, or the
//! scanner waits before it publishes them.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

/// The most threads of one folder; more would only compete for its disk.
const MAX_THREADS: usize = 4;

/// Dropping it waits until the threads have dropped their work, so that they hold no file of the folder.
#[derive(Debug)]
pub(super) struct Copiers(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    threads: Mutex<Threads>,
    ended: Condvar,
    waker: Waker,
}

#[derive(Debug, Default)]
struct Threads {
    started: u64,
    running: BTreeSet<u64>,
}

/// Counts as the running thread with this number until it is dropped.
struct Slot(Arc<Shared>, u64);

impl Copiers {
    /// `waker` is woken whenever a thread ends.
    pub(super) fn new(waker: Waker) -> Self {
        Self(Arc::new(Shared {
            threads: Mutex::default(),
            ended: Condvar::new(),
            waker,
        }))
    }

    /// Starts a thread, after waiting for another to end if there are too many.
    pub(super) fn start(&self, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let mut threads = self.wait_for_fewer_than(MAX_THREADS);
        let slot = Slot(Arc::clone(&self.0), threads.started);
        threads.started += 1;
        threads.running.insert(slot.1);
        drop(threads);
        let thread = std::thread::Builder::new().name("saves".to_owned());
        thread.spawn(move || {
            work();
            drop(slot);
        })?;
        Ok(())
    }

    /// Returns the number of threads that were ever started.
    pub(super) fn started(&self) -> u64 {
        self.0.threads().started
    }

    /// Returns how many of the first threads have all ended.
    pub(super) fn ended(&self) -> u64 {
        let threads = self.0.threads();
        threads.running.first().copied().unwrap_or(threads.started)
    }

    fn wait_for_fewer_than(&self, limit: usize) -> MutexGuard<'_, Threads> {
        let threads = (self.0.ended).wait_while(self.0.threads(), |it| it.running.len() >= limit);
        threads.unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    fn threads(&self) -> MutexGuard<'_, Threads> {
        self.threads.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Copiers {
    fn drop(&mut self) {
        drop(self.wait_for_fewer_than(1));
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.threads().running.remove(&self.1);
        self.0.ended.notify_all();
        self.0.waker.wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc::{Sender, channel};
    use std::task::Wake;

    use super::*;

    struct Signal(Sender<()>);

    impl Wake for Signal {
        fn wake(self: Arc<Self>) {
            let _ = self.0.send(());
        }
    }

    #[test]
    fn a_copy_overtakes_another_and_the_end_of_each_wakes_the_scanner() {
        let ((signal, woken), (release, released)) = (channel(), channel::<()>());
        let copiers = Copiers::new(Arc::new(Signal(signal)).into());
        copiers.start(move || released.iter().for_each(drop)).unwrap();
        copiers.start(|| ()).unwrap();
        woken.recv().unwrap();
        let ended_before = copiers.ended();
        drop(release);
        woken.recv().unwrap();
        assert_eq!((ended_before, copiers.ended(), copiers.started()), (0, 2, 2));
    }

    #[test]
    fn the_threads_are_limited_and_none_outlasts_the_scanner() {
        let copiers = Copiers::new(Waker::noop().clone());
        let shared = Arc::new((Barrier::new(MAX_THREADS), AtomicUsize::new(0)));
        for started in 1..=5 * MAX_THREADS {
            let its = Arc::clone(&shared);
            let work = move || {
                its.0.wait();
                its.1.fetch_add(1, Ordering::SeqCst);
            };
            copiers.start(work).unwrap();
            assert!(started - shared.1.load(Ordering::SeqCst) <= MAX_THREADS);
        }
        drop(copiers);
        assert_eq!(Arc::strong_count(&shared), 1);
    }
}
