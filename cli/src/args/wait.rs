//! The arguments of `syncctl wait`.

use clap::ValueEnum;

/// What `wait` waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Awaited {
    /// This device has synced all changes made so far
    InSync,
    /// At least one other member is connected
    Connected,
    /// Connected devices are up to date and have intact copies
    Others,
    /// The vault holds every current file
    Vault,
}

impl Awaited {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::InSync => "in-sync",
            Self::Connected => "connected",
            Self::Others => "others",
            Self::Vault => "vault",
        }
    }
}
