//! Fuzzes the peer message decoder, the only daemon module that is built for this target.

#![no_main]

#[path = "../../crates/network/src"]
mod network {
    #[allow(dead_code, reason = "the daemon uses the rest")]
    mod convert;

    pub(crate) fn check(bytes: &[u8]) {
        convert::fuzzing::check(bytes);
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| network::check(bytes));
