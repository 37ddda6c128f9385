//! Fuzzes the PCP and NAT-PMP parsers.

#![no_main]

#[path = "../../crates/network/src"]
mod network {
    mod router {
        #[allow(dead_code, reason = "the daemon uses the rest")]
        pub(super) mod messages;
    }

    pub(crate) fn check(bytes: &[u8]) {
        router::messages::fuzzing::check(bytes);
    }
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| network::check(bytes));
