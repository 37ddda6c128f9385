//! Everything that works on the synced folder: the [`scanner`] finds changes, the [`installer`] writes versions to the folder,
//! and the [`journal`] records unfinished operations for crash recovery. All disk access goes through the few calls of [`vfs`],
//! so that the same code runs on the simulator's disks, which lose power and have unusual properties. This crate does not depend
//! on the network, the store or an async runtime.

pub mod checksums;
pub mod clock;
pub mod file_lock;
pub mod file_set;
pub mod free_space;
#[cfg(test)]
#[path = "../../../fuzz/replay.rs"]
mod fuzz_replay;
pub mod ignore_rules;
pub mod in_use;
pub mod installer;
pub mod journal;
pub mod lock_files;
pub mod own_dir;
pub mod root_dir;
pub mod saved_text;
pub mod scanner;
pub mod scrub;
pub mod stignore;
pub mod vfs;
pub mod volume;
pub mod word_file;
pub mod work_dir;

pub use p2p_sync_platform::acl;

/// Formats an error and its causes on one line, the outermost first.
#[must_use]
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let message = cause.to_string();
        if !text.ends_with(&message) {
            text.push_str(": ");
            text.push_str(&message);
        }
        source = cause.source();
    }
    text
}
