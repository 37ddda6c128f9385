//! Fuzzes the parsers of a vault's objects.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| p2p_sync_vault::fuzzing::check(bytes));
