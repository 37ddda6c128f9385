//! Fuzzes the requests and zstd blocks of the content stream.

#![no_main]

#[path = "../../crates/transfer/src"]
#[allow(dead_code, unused_imports, reason = "the daemon uses the rest")]
mod transfer {
    pub(crate) mod compression;
    pub(crate) mod wire;
}

// The modules import these from the crate root.
use transfer::wire;

/// Replaces the transfer crate's counters.
#[derive(Default)]
struct TransferStats;

impl TransferStats {
    fn add_in(&self, _count: usize) {}
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| transfer::compression::fuzzing::check(bytes));
