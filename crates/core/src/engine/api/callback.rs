//! Functions as parts of an input.

use std::fmt;

/// A function that the engine may call while it handles an input, for facts that are costly to collect in advance.
pub struct Callback<'a, F: ?Sized>(pub &'a F);

impl<F: ?Sized> fmt::Debug for Callback<'_, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Callback")
    }
}
