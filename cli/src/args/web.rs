//! The arguments of `web`.

use clap::Subcommand;

pub(super) const HELP: &str = "\
To reach the web UI from a phone or another computer, set a password, set
[web] listen in the configuration, and reload the daemon. Without a subcommand,
prints the addresses and the certificate's fingerprint, and exits with 1 if the
configuration is not in effect.

Examples:
  syncctl web password
  syncctl web";

const PASSWORD_HELP: &str = "\
Prompts for the password, or reads it from standard input if that is not a
terminal. All browsers at the fixed address are signed out. The password gives
the permissions of the daemon's user, so only that user and root can set it.

Examples:
  syncctl web password
  cat password.txt | syncctl web password
  syncctl web password --remove";

#[derive(Debug, Subcommand)]
pub(crate) enum WebCommand {
    /// Set, change or remove the password
    #[command(after_help = PASSWORD_HELP)]
    Password {
        /// Remove the password, which turns remote access off
        #[arg(long)]
        remove: bool,
    },
}
