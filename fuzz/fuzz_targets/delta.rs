//! Fuzzes the parsers of the delta stream.

#![no_main]

#[path = "../../crates/transfer/src"]
mod transfer {
    #[allow(dead_code, reason = "the daemon uses the rest")]
    mod wire;

    pub(crate) fn check(bytes: &[u8]) {
        wire::delta::fuzzing::check(bytes);
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| transfer::check(bytes));
