//! Fuzzes the creation of thumbnails.

#![no_main]

#[path = "../../crates/web/src/pages/files/thumbnails"]
mod thumbnails {
    pub(crate) mod scale;
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| thumbnails::scale::fuzzing::check(bytes));
