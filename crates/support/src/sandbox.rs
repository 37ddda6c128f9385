//! The limits of the systemd units' sandboxes: which paths cannot be used, and the command that allows one.

use std::io::ErrorKind;
use std::path::Path;

use p2p_sync_proto::words::shell_word;

use crate::systemd;

/// Returns the directory above a path of which this service has a private copy, which no user sees.
#[must_use]
pub fn private_dir_above(path: &Path) -> Option<String> {
    // A daemon that another service has started shares that service's /tmp with the programs that use the folder.
    let is_main = std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|pid| pid == std::process::id().to_string());
    if !is_main && systemd::sandboxed_unit().is_none() {
        return None;
    }
    p2p_sync_platform::mounts::private_dir_above(path)
}

/// Returns how to make a path writable for the service, on further lines; empty if the daemon is not sandboxed.
#[must_use]
pub fn remedy(path: &Path, error: ErrorKind) -> String {
    let is_denied = matches!(error, ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem);
    let unit = systemd::sandboxed_unit().filter(|_| is_denied);
    unit.map_or_else(String::new, |unit| remedy_for(&unit, path, error))
}

fn remedy_for(unit: &str, path: &Path, error: ErrorKind) -> String {
    let (place, is_read_only) = (shell_word(path), error == ErrorKind::ReadOnlyFilesystem);
    let is_home = ["/home", "/root", "/run/user"]
        .iter()
        .any(|home| path.starts_with(home));
    let user = unit
        .split_once('@')
        .map(|(_, user)| user.trim_end_matches(".service"));
    match user {
        Some(_) if is_read_only => {
            "\nSystem directories are read-only for the service; choose another path".to_owned()
        }
        Some(user) => format!(
            "\nGive the directory to {user}, then repeat the command:\n  sudo install -d -o {user} {place}"
        ),
        None if is_home => {
            "\nThe system service cannot access home directories. Use the user service instead:\n  \
            systemctl --user enable --now p2p-sync"
                .to_owned()
        }
        None if is_read_only || !path.exists() => format!(
            "\nThe service is sandboxed. Use a directory in /srv/p2p-sync,\n\
             or allow this one and then repeat the command:\n  sudo /usr/lib/p2p-sync/allow-folder {place}"
        ),
        None => format!(
            "\nGive the service's group access to the files, then repeat the command:\n  \
             sudo chgrp -R p2p-sync {place} && sudo chmod -R g+rwX {place}"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_remedy_is_one_command() {
        let (denied, read_only) = (ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem);
        for (unit, path, error, command) in [
            (
                "p2p-sync.service",
                Path::new("/opt/our team"),
                read_only,
                "allow-folder '/opt/our team'",
            ),
            (
                "p2p-sync.service",
                Path::new("/home/anna/Work"),
                denied,
                "systemctl --user",
            ),
            (
                "p2p-sync@anna.service",
                Path::new("/data"),
                denied,
                "install -d -o anna ",
            ),
        ] {
            let remedy = remedy_for(unit, path, error);
            let commands: Vec<_> = remedy.lines().filter(|line| line.starts_with("  ")).collect();
            assert!(
                matches!(commands[..], [only] if only.contains(command)),
                "{remedy}"
            );
        }
    }
}
