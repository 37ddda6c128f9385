//! Failed runs, as text that starts with the name of the broken invariant.

use std::panic::{self, AssertUnwindSafe};

/// Calls `run`, and reports a panic like any other failure.
///
/// # Errors
/// The error of `run`, or its panic message.
pub fn catch<T>(run: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    panic::catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|cause| {
        let text = cause.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| cause.downcast_ref::<&str>().copied());
        Err(format!("panic: {}", text.unwrap_or_default()))
    })
}

/// Returns the name of the invariant that a failure broke.
#[must_use]
pub fn invariant(reason: &str) -> &str {
    reason.split([':', '[']).next().unwrap_or_default()
}
