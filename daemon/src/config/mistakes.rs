//! Collects configuration errors.

use p2p_sync_folder::error_chain;

use super::ConfigError;

/// What is wrong, so that all of it is shown at once.
#[derive(Debug, Default)]
pub(super) struct Mistakes(pub(super) Vec<ConfigError>);

impl Mistakes {
    /// Returns what was read, or notes why it cannot be.
    pub(super) fn take<T>(&mut self, read: Result<T, ConfigError>) -> Option<T> {
        read.map_err(|error| self.0.push(error)).ok()
    }

    /// Returns the one mistake, or all of them.
    pub(super) fn into_error(mut self) -> ConfigError {
        match self.0.pop() {
            Some(only) if self.0.is_empty() => only,
            last => {
                let all = self.0.iter().chain(&last);
                ConfigError::Mistakes(all.map(|error| error_chain(error)).collect())
            }
        }
    }
}
