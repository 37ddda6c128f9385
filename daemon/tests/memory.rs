//! Tests that memory is returned to the system. A separate binary: it sets the allocator and measures the whole process.
#![cfg(target_pointer_width = "64")]

use p2p_sync_daemon_support::memory::{Allocator, give_back};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

#[test]
fn what_another_thread_has_freed_goes_back_to_the_system() {
    let resident = || -> usize {
        let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
        pages.split(' ').nth(1).unwrap().parse().unwrap()
    };
    let blocks = std::hint::black_box(vec![vec![1_u8; 1000]; 100_000]);
    let most = resident();
    std::thread::spawn(move || drop(blocks)).join().unwrap();
    give_back();
    let left = resident();
    assert!(left < most / 4, "{left} of {most} pages");
}
