//! Fuzzes the reader of SQLite's write-ahead log.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let dir = tempfile::tempdir().expect("a temporary directory");
    p2p_sync_folder::file_set::fuzzing::check(dir.path(), bytes);
});
