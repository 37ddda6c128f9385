//! The arguments of `syncctl wait`.

use clap::{Args, ValueEnum};

use super::AllFolders;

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

#[derive(Debug, Args)]
pub(crate) struct WaitArgs {
    /// Condition to wait for
    #[arg(long = "for", value_name = "STATE")]
    pub(crate) condition: Awaited,
    /// With --for others: do not make the other devices read their copies
    #[arg(long)]
    pub(crate) quick: bool,
    #[command(flatten)]
    pub(crate) scope: AllFolders,
}
