//! A private OpenSSH server on loopback, with its own keys. It reads and changes none of the user's ssh files.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The server's address.
pub(super) const HOST: &str = "127.0.0.1";
/// The arguments of an `ssh` that runs in the server's `home`.
pub(super) const CLIENT_ARGS: &str = "-F ssh_config";

/// Writes a key and the configuration of both ends to `home`, and returns the server's command.
pub(super) fn server(home: &Path, port: u16) -> Result<Command> {
    let status = Command::new("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-N", "", "-f"])
        .arg(home.join("key"))
        .status()
        .context("Starting ssh-keygen; is it installed?")?;
    ensure!(status.success(), "ssh-keygen ended with {status}");
    let public = fs::read_to_string(home.join("key.pub"))?;
    fs::write(home.join("known_hosts"), format!("[{HOST}]:{port} {public}"))?;
    let dir = home.display();
    let client = format!(
        r#"Port {port}
Ciphers aes128-gcm@openssh.com
IdentityFile "{dir}/key"
IdentityAgent none
UserKnownHostsFile "{dir}/known_hosts"
BatchMode yes
"#
    );
    // HOME keeps the user's shell profile out of the measurement, and Unison's archive out of the user's home.
    let server = format!(
        r#"ListenAddress {HOST}:{port}
HostKey "{dir}/key"
AuthorizedKeysFile "{dir}/key.pub"
AuthenticationMethods publickey
SetEnv "HOME={dir}"
PermitUserRC no
StrictModes no
PidFile none
LogLevel FATAL
"#
    );
    fs::write(home.join("ssh_config"), client)?;
    fs::write(home.join("sshd_config"), server)?;
    if rustix::process::geteuid().is_root() {
        fs::create_dir_all("/run/sshd").context("Making sshd's privilege separation directory")?;
    }
    // sshd requires an absolute path.
    let mut command = Command::new("/usr/sbin/sshd");
    command.args(["-D", "-e", "-f"]).arg(home.join("sshd_config"));
    Ok(command)
}
