//! Fuzzes the decoders of peer messages and their frames.

#![no_main]

#[path = "../../crates/network/src"]
#[allow(dead_code, unused_imports, reason = "the daemon uses the rest")]
mod network {
    pub(crate) mod codec;
    pub(crate) mod convert;
    pub(crate) mod identity;
    pub(crate) mod offers;
}

// The modules import these from the crate root.
use network::{convert, identity, offers};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| network::codec::fuzzing::check(bytes));
