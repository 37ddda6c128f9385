//! The fold: the function from a set of events to the entries at each path (docs/internals/merge.md).
//!
//! [`PathState::apply`] adds the versions of a path one at a time, in any order that respects `seen`. [`fold_set`](set::fold_set)
//! computes the same result from the whole set at once, and serves as its test oracle. A second step, in [`names`], resolves
//! conflicts between names (a directory and a file, the names of conflict copies). Before either, [`Standing`] determines the
//! relation of each version to the locks on its path.

mod fence;
pub mod names;
mod path;
mod rebuilt;
pub mod set;

pub use fence::{Fence, Fences, Past, Standing};
pub use path::{Applied, Origin, PathState, Version, WriteOrder, behind};
pub use rebuilt::{Operation, Rebuilt};
