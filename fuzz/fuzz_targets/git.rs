//! Fuzzes the parsers of git's refs, reflogs, reftables and configuration.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| p2p_sync_core::file_set::git::fuzzing::check(bytes));
