//! Sets up the allocator and returns idle memory to the operating system.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// The system's allocator keeps what many threads have freed; this one can be made to give it back. It serves Rust code only: in
/// place of `malloc` it would hang where a library is preloaded that replaces the clock.
pub use mimalloc::MiMalloc as Allocator;

/// How long after work its memory is given back: further work would soon need it again.
pub const REST_AFTER: Duration = Duration::from_secs(2);

/// More bytes than a process can address, and few enough for the allocator to try.
const TOO_MUCH: u64 = (1 << 48) - (1 << 30);

/// Gives the system back what is free in the heap of this thread, and in those of threads that have ended.
///
/// By itself the allocator does so only while a thread goes on allocating, and its function for it cannot be called by safe code.
/// But it calls that function before it refuses a request.
pub fn give_back() {
    if let Ok(too_much) = usize::try_from(TOO_MUCH) {
        let mut refused = Vec::<u8>::new();
        let _ = refused.try_reserve_exact(too_much);
        std::hint::black_box(refused);
    }
}

/// As [`give_back`], unless this thread did so lately: for threads that pause often and do not know for how long.
pub fn give_back_now_and_then() {
    thread_local!(static LAST: Cell<Instant> = Cell::new(Instant::now()));
    if LAST.get().elapsed() >= REST_AFTER {
        LAST.set(Instant::now());
        give_back();
    }
}
