//! The arguments of `samba`.

use clap::Subcommand;

pub(super) const HELP: &str = "\
A file that an SMB client opens for editing is locked on all other devices.
Needs Samba 4.17 or later. SMB_CONF_PATH names another smb.conf.

Examples:
  sudo syncctl samba config | sudo tee -a /etc/samba/smb.conf
  sudo systemctl enable --now p2p-sync-samba";

#[derive(Debug, Subcommand)]
pub(crate) enum SambaCommand {
    /// Print the folder's share definition for smb.conf
    #[command(after_help = "Examples:\n  syncctl samba config --name projects")]
    Config {
        /// Name of the share; by default that of the folder's directory
        #[arg(long)]
        name: Option<String>,
    },
    /// Report the clients' open files to the daemon; needs root
    #[command(
        after_help = "Serves all folders until it is stopped. The unit p2p-sync-samba runs it.\n\nExamples:\n  sudo syncctl samba run"
    )]
    Run,
}
