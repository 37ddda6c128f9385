//! Cooperative scheduling of a daemon's threads. The simulator runs one at a time until it yields, so a seed
//! always gives the same run.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

thread_local! {
    /// The turns of the thread that is asked, if it is one of these.
    static TURNS: RefCell<Option<Arc<Turns>>> = const { RefCell::new(None) };
}

/// Says whether this is a thread that is let go on step by step.
#[must_use]
pub fn can_pause() -> bool {
    TURNS.with_borrow(Option::is_some)
}

/// Lets others act, if this is a thread that is let go on step by step.
pub fn pause() {
    let turns = TURNS.with_borrow(Clone::clone);
    if let Some(turns) = turns {
        turns.pause();
    }
}

/// Whose turn it is.
#[derive(Debug, Default)]
struct Turns {
    state: Mutex<Turn>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Turn {
    is_threads: bool,
    /// So many times it does not pause where it could.
    passes: u64,
    /// It is not to pause any more.
    ends: bool,
    ended: bool,
}

impl Turns {
    fn state(&self) -> MutexGuard<'_, Turn> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait_until(&self, mut turn: MutexGuard<'_, Turn>, is_threads: bool) {
        while turn.is_threads != is_threads {
            turn = self.changed.wait(turn).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// The thread could pause.
    fn pause(&self) {
        let mut turn = self.state();
        if turn.passes > 0 {
            turn.passes -= 1;
        } else {
            drop(turn);
            self.give_back();
        }
    }

    /// The thread waits for its next turn.
    fn give_back(&self) {
        let mut turn = self.state();
        if turn.ends {
            return;
        }
        turn.is_threads = false;
        self.changed.notify_one();
        self.wait_until(turn, true);
    }

    /// Gives the thread a turn, and waits until that is over.
    fn give(&self, passes: u64, ends: bool) {
        let mut turn = self.state();
        if turn.ended {
            return;
        }
        turn.ends |= ends;
        turn.passes = passes;
        turn.is_threads = true;
        self.changed.notify_one();
        self.wait_until(turn, false);
    }

    fn end(&self) {
        let mut turn = self.state();
        (turn.is_threads, turn.ended) = (false, true);
        self.changed.notify_one();
    }
}

/// What is to be done, and what came of it.
struct Queue<T, R> {
    work: Box<dyn FnMut(T) -> R + Send>,
    tasks: VecDeque<T>,
    results: Vec<R>,
}

impl<T, R> Queue<T, R> {
    /// Does the next task; `false` if there is none.
    fn work(&mut self) -> bool {
        let Some(task) = self.tasks.pop_front() else {
            return false;
        };
        self.results.push((self.work)(task));
        true
    }
}

/// A thread that does one task after the other. There is one only while it pauses: what is done without a pause is done by
/// whoever lets it go on.
pub struct Thread<T, R> {
    /// Nobody else has it locked while the thread pauses in a task.
    queue: Arc<Mutex<Queue<T, R>>>,
    /// What is to be done after that.
    next: VecDeque<T>,
    pausing: Option<Pausing>,
}

/// A thread in the middle of a task.
#[derive(Debug)]
struct Pausing {
    turns: Arc<Turns>,
    thread: Option<JoinHandle<()>>,
}

impl<T, R> std::fmt::Debug for Thread<T, R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Thread")
            .field("pausing", &self.pausing)
            .finish_non_exhaustive()
    }
}

impl<T: Send + 'static, R: Send + 'static> Thread<T, R> {
    /// Makes one that does `work` for each task.
    #[must_use]
    pub fn new(work: impl FnMut(T) -> R + Send + 'static) -> Self {
        let queue = Queue {
            work: Box::new(work),
            tasks: VecDeque::new(),
            results: Vec::new(),
        };
        Self {
            queue: Arc::new(Mutex::new(queue)),
            next: VecDeque::new(),
            pausing: None,
        }
    }

    /// Adds a task; returns whether there was nothing to do before.
    pub fn push(&mut self, task: T) -> bool {
        let was_idle = self.is_idle();
        self.next.push_back(task);
        was_idle
    }

    /// Says whether there is nothing to do.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.pausing.is_none() && self.next.is_empty()
    }

    /// Lets it go on until it has nothing more to do, or pauses after so many times at which it could, and returns what came of
    /// the tasks that are done. A panic of its is this one's.
    pub fn go_on(&mut self, passes: u64) -> Vec<R> {
        let mut pausing = match self.pausing.take() {
            Some(pausing) => pausing,
            None => {
                let mut queue = lock(&self.queue);
                queue.tasks.append(&mut self.next);
                if passes == u64::MAX {
                    while queue.work() {}
                    return std::mem::take(&mut queue.results);
                }
                Pausing::start(self.queue.clone())
            }
        };
        pausing.turns.give(passes, false);
        if !pausing.turns.state().ended {
            self.pausing = Some(pausing);
            return Vec::new();
        }
        if let Some(Err(cause)) = pausing.thread.take().map(JoinHandle::join) {
            resume_unwind(cause);
        }
        std::mem::take(&mut lock(&self.queue).results)
    }
}

impl Pausing {
    /// Starts a thread that does what is on the queue.
    fn start<T: Send + 'static, R: Send + 'static>(queue: Arc<Mutex<Queue<T, R>>>) -> Self {
        let turns = Arc::new(Turns::default());
        let its = turns.clone();
        let thread = std::thread::spawn(move || {
            TURNS.set(Some(its.clone()));
            let done = catch_unwind(AssertUnwindSafe(|| {
                its.wait_until(its.state(), true);
                let mut queue = lock(&queue);
                while !its.state().ends && queue.work() {}
            }));
            its.end();
            if let Err(cause) = done {
                resume_unwind(cause);
            }
        });
        Self {
            turns,
            thread: Some(thread),
        }
    }
}

impl Drop for Pausing {
    fn drop(&mut self) {
        self.turns.give(0, true);
        if let Some(thread) = self.thread.take() {
            // What it did last counts for nothing.
            let _ = thread.join();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_goes_on_only_when_it_is_let() {
        let seen = Arc::new(Mutex::new(Vec::new()));
        let its = seen.clone();
        let mut thread = Thread::new(move |task: u32| {
            its.lock().unwrap().push(task);
            pause();
            its.lock().unwrap().push(task + 1);
            task * 2
        });
        assert!(thread.push(10) && !thread.push(20));
        assert!(seen.lock().unwrap().is_empty());
        assert!(thread.go_on(0).is_empty());
        assert_eq!(*seen.lock().unwrap(), [10]);
        assert!(thread.go_on(0).is_empty());
        assert_eq!(*seen.lock().unwrap(), [10, 11, 20]);
        assert!(!thread.is_idle());
        assert_eq!(thread.go_on(u64::MAX), [20, 40]);
        assert!(thread.push(30));
        assert_eq!(thread.go_on(u64::MAX), [60]);
        thread.push(40);
        assert!(thread.go_on(0).is_empty());
        drop(thread);
        assert_eq!(
            *seen.lock().unwrap(),
            [10, 11, 20, 21, 30, 31, 40, 41],
            "it ends what it has begun"
        );
    }

    #[test]
    fn its_panic_is_heard() {
        let mut thread = Thread::new(|()| panic!("oh"));
        thread.push(());
        let heard = catch_unwind(AssertUnwindSafe(|| thread.go_on(0)));
        assert!(heard.is_err());
    }
}
