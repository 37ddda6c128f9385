//! Fuzzes the parsers of ignore files and lock file names.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| p2p_sync_folder::ignore_rules::fuzzing::check(bytes));
