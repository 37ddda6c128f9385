//! A daemon is found however it was started, and a start as root does no harm.

use std::fs;
use std::os::unix::fs::chown;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, DeviceOptions};

#[test]
fn a_daemon_with_a_custom_socket_is_found_from_inside_its_folder() -> Result<()> {
    let (anna, empty) = (Device::started("anna")?, tempfile::tempdir()?);
    let output = std::process::Command::new(&Binaries::get()?.syncctl)
        .args(["status", "--json"])
        .env_clear()
        .envs(["XDG_RUNTIME_DIR", "TMPDIR"].map(|name| (name, empty.path())))
        .current_dir(anna.folder())
        .output()?;
    ensure!(
        String::from_utf8_lossy(&output.stdout).contains(&anna.address()),
        "{output:?}"
    );
    Ok(())
}

#[test]
fn root_leaves_a_users_folder_and_state_alone() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let is_refused = |device: &Device| -> Result<bool> {
        Ok(device.second_daemon()?.code() == Some(69) && device.log_tail().contains("without sudo"))
    };
    for dir in [Device::folder, Device::state] {
        let options = DeviceOptions {
            wrapper: vec!["SUDO_UID=4711".to_owned()],
            ..DeviceOptions::default()
        };
        let anna = Device::with_options("anna", options)?;
        chown(dir(&anna), Some(4711), None)?;
        ensure!(is_refused(&anna)? && fs::read_dir(dir(&anna))?.count() == 0);
    }

    let mut ben = Device::started("ben")?;
    chown(ben.path(".p2p-sync"), Some(4711), None)?;
    // A folder that root has synced before is not refused.
    ben.restart()?;
    ben.stop()?;
    // As under `su -m`: the state is the user's, and nothing in the environment says so.
    fs::write(ben.state().join("last-user"), "1 4711")?;
    fs::read_dir(ben.state())?.try_for_each(|file| chown(file?.path(), Some(4711), None))?;
    ensure!(is_refused(&ben)?);
    fs::remove_dir_all(ben.state())?;
    let journal = fs::read(ben.path(".p2p-sync/journal"))?;
    ensure!(is_refused(&ben)? && fs::read(ben.path(".p2p-sync/journal"))? == journal);
    ben.start_with(&["--rebind"])
}
