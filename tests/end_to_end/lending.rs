//! A folder copies contents from the device's other folders, but only those that its sender could have supplied.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Device, fill_file};

use crate::folders::{add, dir, share, status, until};

/// Waits for a file on the NAS, and returns all the bytes that its folder has downloaded.
fn received(nas: &Device, from: &Device, folder: &str, file: &str) -> Result<u64> {
    let sent = fs::read(dir(from, folder).join(file))?;
    until(file, || {
        Ok(fs::read(dir(nas, folder).join(file)).is_ok_and(|bytes| bytes == sent))
    })?;
    nas.ctl_ok(["--folder", folder, "wait", "--for", "in-sync", "--timeout", "90s"])?;
    status(nas, folder)?["bytes_in"].as_u64().context("bytes_in")
}

#[test]
fn a_moved_file_is_reused_unless_a_stranger_to_its_folder_names_it() -> Result<()> {
    const SMALL: u64 = 200_000;
    const LARGE: u64 = 3 << 20;
    let (anna, ben, nas) = (
        Device::started("anna")?,
        Device::started("ben")?,
        Device::started("nas")?,
    );
    for name in ["camera", "archive", "club"] {
        add(&nas, name)?;
    }
    share(&nas, &anna, "camera")?;
    share(&nas, &anna, "archive")?;
    share(&nas, &ben, "club")?;
    let files = [("photo", SMALL), ("film", LARGE), ("clip", LARGE)];
    for (seed, (file, size)) in (1..).zip(files) {
        fill_file(&dir(&anna, "camera").join(file), size, seed)?;
        received(&nas, &anna, "camera", file)?;
    }
    for (file, size) in &files[..2] {
        fs::copy(dir(&anna, "camera").join(file), dir(&ben, "club").join(file))?;
        ensure!(
            received(&nas, &ben, "club", file)? >= *size,
            "ben obtained {file} by its hash"
        );
    }
    for (file, _) in files {
        if file == "clip" {
            // From now on only anna's manifest allows it.
            share(&nas, &ben, "archive")?;
            ben.ctl_ok(["pause", "--all"])?;
        }
        fs::rename(dir(&anna, "camera").join(file), dir(&anna, "archive").join(file))?;
        ensure!(
            received(&nas, &anna, "archive", file)? < SMALL,
            "{file} was downloaded again"
        );
    }
    Ok(())
}
