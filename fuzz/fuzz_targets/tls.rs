//! Fuzzes the TLS handshake and channel.

#![no_main]

#[path = "../../crates/network/src"]
mod network {
    #[allow(dead_code, reason = "the daemon uses the rest")]
    mod secure {
        mod channel;
        pub(super) mod fuzzing;
        mod tls;
    }

    pub(crate) fn check(bytes: &[u8]) {
        secure::fuzzing::check(bytes);
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| network::check(bytes));
