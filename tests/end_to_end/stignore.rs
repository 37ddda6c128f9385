//! A folder that comes from Syncthing publishes nothing that its `.stignore` lists, however it is added.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Device;

use crate::folders::{add, arrives, dir, share, status, text, until};

/// Fills a directory. The last line of its `.stignore` is invalid.
fn from_syncthing(folder: &Path, name: &str) -> Result<()> {
    fs::create_dir_all(folder.join("private"))?;
    fs::write(
        folder.join(".stignore"),
        "// mine\n!/private/ok*\n#include more\nkey[1\n",
    )?;
    fs::write(folder.join("more"), "(?d)(?i)*.secret\nprivate\n")?;
    for file in ["a.SECRET", "private/diary", "key1", &format!("private/ok-{name}")] {
        fs::write(folder.join(file), file)?;
    }
    Ok(())
}

/// Checks that the folder `name` has reached `to` without the listed files, and that the invalid line is reported.
fn check(from: &Device, to: &Device, name: &str) -> Result<()> {
    let kept = dir(to, name).join(format!("private/ok-{name}"));
    until("the file that is kept", || Ok(kept.exists()))?;
    arrives(from, to, name, "marker")?;
    let log = to.ctl_ok(["--folder", name, "ledger", "export", "--jsonl"])?;
    ensure!(log.contains("marker"), "{log}");
    for listed in ["SECRET", "diary", "key1", ".stignore"] {
        ensure!(!log.contains(listed), "{listed} in {log}");
    }
    let warnings = status(from, name)?["warnings"].to_string();
    ensure!(
        warnings.contains("STIGNORE_INEXACT") && warnings.contains(".stignore:4"),
        "{warnings}"
    );
    Ok(())
}

#[test]
fn the_first_start_add_join_and_accept_translate_it() -> Result<()> {
    let (mut anna, ben) = (Device::new("anna")?, Device::started("ben")?);
    from_syncthing(&anna.folder(), "folder")?;
    anna.start()?;
    share(&anna, &ben, "folder")?;
    check(&anna, &ben, "folder")?;

    from_syncthing(&dir(&anna, "added"), "added")?;
    let added = anna.ctl(["folder", "add", text(&dir(&anna, "added"))])?;
    ensure!(
        added.code == Some(0) && added.stderr.contains(".stignore:4: key[1"),
        "{added:?}"
    );
    share(&anna, &ben, "added")?;
    check(&anna, &ben, "added")?;

    for name in ["joined", "accepted"] {
        add(&ben, name)?;
        from_syncthing(&dir(&anna, name), name)?;
    }
    share(&ben, &anna, "joined")?;
    check(&anna, &ben, "joined")?;
    ben.ctl_ok(["folder", "share", "accepted", "anna"])?;
    anna.ctl_ok([
        "folder",
        "accept",
        "accepted",
        "--path",
        text(&dir(&anna, "accepted")),
    ])?;
    check(&anna, &ben, "accepted")
}

#[test]
fn a_join_in_a_running_folder_translates_it_and_deleting_a_note_ends_the_warning() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    from_syncthing(&anna.folder(), "folder")?;
    anna.join(&ben.invite()?)?;
    check(&anna, &ben, "folder")?;
    let patterns = fs::read_to_string(anna.path(".p2p-sync/ignore"))?;
    anna.write(".p2p-sync/ignore", patterns.replace("# Note: ", "# "))?;
    anna.ctl_ok(["rescan"])?;
    until("the warning to end", || {
        Ok(!anna.status()?.0.to_string().contains("STIGNORE_INEXACT"))
    })
}
