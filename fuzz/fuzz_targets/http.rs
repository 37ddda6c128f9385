//! Fuzzes the web UI's parsers of queries and headers.

#![no_main]

#[path = "../../crates/web/src"]
#[allow(dead_code, unused_imports, reason = "the daemon uses the rest")]
mod web {
    pub(crate) mod http {
        pub(crate) mod config;
        pub(crate) mod headers;
        pub(crate) mod query;

        pub(crate) use self::query::{Query, encoded};
    }
    pub(crate) mod time;
}

// The modules import these from the crate root.
use web::{http, time};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| http::headers::fuzzing::check(bytes));
