//! Starts suggested commands so that they act on the folder that the user has named.
//!
//! The selection belongs to the thread, on which a whole command runs, so that no function that formats text needs it passed in.

use std::cell::RefCell;
use std::fmt;

use p2p_sync_proto::{action, v1};

use super::prose;

thread_local! {
    static FOLDER: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Displays `syncctl`, with `--folder` if one is selected. A command for another device, or for no one folder, spells the name out.
pub(crate) const SYNCCTL: Program = Program;

pub(crate) struct Program;

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&action::program(selected().as_deref()))
    }
}

/// Sets the folder that suggested commands name, and returns the previous one.
pub(crate) fn select(folder: Option<String>) -> Option<String> {
    FOLDER.replace(folder)
}

pub(crate) fn selected() -> Option<String> {
    FOLDER.with_borrow(Clone::clone)
}

/// Returns a sentence followed by its actions.
pub(crate) fn with_actions(sentence: &str, actions: &[v1::Action]) -> String {
    action::text(sentence, actions, selected().as_deref())
}

/// Returns a message of the daemon as one line for the terminal.
pub(crate) fn explain(parts: &v1::Explanation) -> String {
    prose(&with_actions(&parts.sentence, &parts.actions))
}
