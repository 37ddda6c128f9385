//! The arguments of `syncctl wait`.

use clap::ValueEnum;

/// What `wait` waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Awaited {
    /// This device has applied all changes it knows of
    InSync,
    /// At least one other member is connected
    Connected,
    /// All connected devices are up to date, so this one can be shut down
    Others,
}

impl Awaited {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::InSync => "in-sync",
            Self::Connected => "connected",
            Self::Others => "others",
        }
    }
}
