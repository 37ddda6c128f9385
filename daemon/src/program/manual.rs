//! The daemon's manual pages and completions, from its command line and the configuration file of the package.

use std::io::{self, Write};
use std::path::Path;

use p2p_sync_manual::{Manual, SettingsPage, Shell, WriteError, write_completions};

use crate::program::salvage::command_line;

/// Sections of the program's page that its help does not have.
const MORE: &str = "\
SIGTERM and SIGINT shut the daemon down cleanly, after finishing pending writes.

Files:
  ~/.config/p2p-sync/config.toml  user configuration
  /etc/p2p-sync/config.toml  system service configuration
  ~/.local/state/p2p-sync/HASH  device key and database; HASH is derived from the folder's path
  $XDG_RUNTIME_DIR/p2p-sync/control.sock  the control socket
  SYNC-DIR/.p2p-sync  journal, old versions, and local ignore patterns

Environment:
  P2P_SYNC_SECTION__KEY  sets a configuration key, for example P2P_SYNC_NETWORK__MDNS=false
  P2P_SYNC_SOCKET  the control socket; same as --socket
  P2P_SYNC_LOG  log level; overrides daemon.log";

/// The page about the configuration.
const SETTINGS: SettingsPage = SettingsPage {
    name: "p2p-sync-config",
    about: "configuration of p2p_sync_daemon",
    description: "\
The file is TOML. Every key is optional and can also be set by an environment variable, such as
P2P_SYNC_NETWORK__MDNS=false. Options override the environment, which overrides the file. Unknown keys are errors.
The values shown are the defaults, unless the description names a different default.

To check a file: p2p_sync_daemon --config FILE --check-config

Files:
  ~/.config/p2p-sync/config.toml  user configuration
  /etc/p2p-sync/config.toml  system service configuration",
    file: include_str!("../../../packaging/config.toml"),
    see_also: "p2p_sync_daemon(1), syncctl(1)",
};

/// Writes the pages below a directory such as `/usr/share/man`.
///
/// # Errors
/// [`WriteError`].
pub(crate) fn write(dir: &Path) -> Result<(), WriteError> {
    let manual = Manual {
        command: command_line(),
        more: MORE,
        see_also: &["syncctl(1)", "p2p-sync-config(5)"],
    };
    manual.write(dir)?;
    SETTINGS.write(dir, env!("CARGO_PKG_VERSION"))?;
    Ok(())
}

/// Writes the completions for a shell.
///
/// # Errors
/// As the writer's.
pub(crate) fn completions(shell: Shell, out: &mut dyn Write) -> io::Result<()> {
    write_completions(shell, command_line(), out)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_command_reference_is_current() {
        let introduction = "\
# Daemon command reference

<!-- Generated from the help by daemon/src/program/manual.rs. Do not edit. -->

The output of `p2p_sync_daemon --help`. See also the [configuration reference](configuration-reference.md).
";
        let page = format!(
            "{introduction}\n{}",
            p2p_sync_manual::markdown(super::command_line())
        );
        expect_test::expect_file!["../../../docs/daemon.md"].assert_eq(&page);
    }
}
