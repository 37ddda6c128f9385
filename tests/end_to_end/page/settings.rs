//! A folder's mode, retention and addresses in the web UI.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, free_port};

use super::Browser;
use crate::monitoring::wait_for;

const EDIT: &str = "/settings/sync";

#[test]
fn a_folder_never_runs_without_the_mode_that_was_set_in_the_browser() -> Result<()> {
    let mut group = Group::of(2)?;
    Browser::open(&group[1])?.answer(EDIT, "folder.mode=receive-only")?;
    group[1].write("private", "text")?;
    let is_kept = |device: &Device| wait_for(&["receive-only: private"], || device.ctl_ok(["status"]));
    is_kept(&group[1])?;
    group[1].reload()?;
    is_kept(&group[1])?;
    group[1].restart()?;
    is_kept(&group[1])?;

    let file = group[1].state().join("overrides.json");
    let intact = fs::read(&file)?;
    fs::write(&file, "{")?;
    group[1].reload()?;
    wait_for(&["overrides.json", "damaged"], || group[1].ctl_ok(["status"]))?;
    fs::write(&file, intact)?;
    group[1].reload()?;
    is_kept(&group[1])?;
    ensure!(!group[0].path("private").exists());

    Browser::open(&group[1])?.answer(EDIT, "folder.mode=send-receive")?;
    wait_for(&["text"], || Ok(fs::read_to_string(group[0].path("private"))?)).map(drop)
}

#[test]
fn the_later_change_wins_and_an_invalid_one_changes_nothing() -> Result<()> {
    let anna = Device::started("anna")?;
    let (browser, address) = (Browser::open(&anna)?, format!("127.0.0.1:{}", free_port()?));
    browser.answer(
        EDIT,
        &format!("prune=1&versions.keep=90&versions.keep.unit=days&versions.max_size=2&versions.max_size.unit=GiB&network.peers={address}"),
    )?;
    browser.answer(
        EDIT,
        "folder.min_free=1500&folder.min_free.unit=bytes&folder.scan_interval=120&folder.scan_interval.unit=seconds&lock.automatic=false",
    )?;
    browser.answer(EDIT, "versions.own_saves=2.5&versions.own_saves.unit=GiB")?;
    browser.answer(EDIT, "folder.merge_texts=false&versions.keep_deleted=true")?;
    wait_for(
        &[
            "1500B",
            "2560MiB",
            r#"value="2m""#,
            r#"was.folder.merge_texts" value="false"#,
        ],
        || browser.get(EDIT),
    )?;
    for refused in [
        "prune=1&versions.keep=1&versions.keep.unit=days&versions.max_size=50",
        "versions.keep=1&versions.keep.unit=days",
        "prune=1&versions.keep=6m&versions.keep.unit=days",
        "prune=1&versions.keep=&versions.keep.unit=days",
        "versions.max_size=1&versions.max_size.unit=GiB",
        "versions.keep_deleted=false",
        "folder.min_free=9999&folder.min_free.unit=TiB",
    ] {
        ensure!(browser.send(EDIT, refused)?.contains("notice bad"), "{refused}");
    }
    wait_for(&["90 days, in up to 2.0 GiB", "kept forever"], || {
        browser.get("/settings")
    })?;
    ensure!(browser.get(EDIT)?.contains(&format!(">{address}</textarea>")));
    for days in [60, 30] {
        anna.configure(&format!("[versions]\nkeep = '{days}d'\n"))?;
        anna.reload()?;
        wait_for(&[&format!("{days} days, in up to 2.0 GiB")], || {
            browser.get("/settings")
        })?;
    }
    Ok(())
}

#[test]
fn the_advanced_options_take_effect() -> Result<()> {
    let group = Group::of(2)?;
    let browser = Browser::open(&group[0])?;
    ensure!(
        browser
            .send(EDIT, "lock.files=no+pattern")?
            .contains("notice bad")
    );
    let quota = "ledger.author_quota=100&ledger.author_quota.unit=bytes";
    browser.answer(
        EDIT,
        &format!("lock.files=%22%7Bname%7D.busy+for+xyz%22%0D%0A&{quota}"),
    )?;
    group[0].write("plan.xyz", "plan")?;
    group[0].wait_in_sync()?;
    group[0].write("plan.xyz.busy", "")?;
    wait_for(&["plan.xyz"], || group[1].ctl_ok(["locks"]))?;
    wait_for(&["QUOTA"], || group[0].ctl_ok(["status", "--json"]))?;
    browser.answer(EDIT, "ledger.author_quota=0&ledger.author_quota.unit=GiB")?;
    ensure!(!group[0].ctl_ok(["status", "--json"])?.contains("QUOTA"));
    Ok(())
}

#[test]
fn defaults_reach_only_new_folders() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let add = |anna: &Device, name: &str| {
        anna.ctl_ok([
            "folder",
            "add",
            &anna.folder().with_file_name(name).to_string_lossy(),
        ])
    };
    add(&anna, "old")?;
    anna.ctl_ok(["folder", "remove", "old"])?;
    Browser::open(&anna)?.answer(
        "/this-device/defaults",
        "versions.keep=2&versions.keep.unit=weeks",
    )?;
    add(&anna, "old")?;
    add(&anna, "new")?;
    Browser::open(&anna)?.answer("/this-device/defaults", "versions.keep=3&versions.keep.unit=days")?;
    anna.restart()?;
    add(&anna, "newer")?;
    let browser = Browser::open(&anna)?;
    for (name, days) in [("folder", 30), ("old", 30), ("new", 14), ("newer", 3)] {
        wait_for(&[&format!("kept for {days} days")], || {
            browser.get(&format!("/folder/{name}/settings"))
        })?;
    }
    browser.answer(
        "/this-device/defaults",
        "folder.min_free=9999&folder.min_free.unit=TiB",
    )?;
    ensure!(add(&anna, "last").is_err_and(|error| format!("{error:#}").contains("Cannot keep")));
    fs::write(anna.state().join("defaults.json"), "{")?;
    ensure!(add(&anna, "last").is_err_and(|error| format!("{error:#}").contains("defaults.json")));
    Ok(())
}

#[test]
fn a_label_is_unique_and_leaves_the_name_for_commands() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let (browser, path) = (Browser::open(&anna)?, anna.folder().with_file_name("dcim"));
    browser.answer(EDIT, "folder.label=B%C3%BCro+%3C1%3E")?;
    browser.answer("/add", &format!("path={}&name=Family+Photos", path.display()))?;
    for taken in ["family+photos", "family-photos"] {
        ensure!(
            browser
                .send(EDIT, &format!("folder.label={taken}"))?
                .contains("already called")
        );
    }
    anna.restart()?;
    let page = Browser::open(&anna)?.get("/folders")?;
    ensure!(
        page.contains("B\u{fc}ro &lt;1&gt;") && page.contains("Family Photos"),
        "{page}"
    );
    anna.ctl_ok(["--folder", "folder", "status"])?;
    anna.ctl_ok(["--folder", "family-photos", "status"]).map(drop)
}

#[test]
fn adding_a_shared_folder_again_asks_first_and_suggests_its_direction() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let (browser, dir) = (Browser::open(&ben)?, ben.folder().with_file_name("mirror"));
    let (place, mode) = (
        format!("path={}", dir.display()),
        p2p_sync_proto::v1::FolderMode::ReceiveOnly as i32,
    );
    browser.send("/join", &format!("{place}&mode={mode}&ticket={}", anna.invite()?))?;
    fs::write(dir.join("private"), "text")?;
    ben.ctl_ok(["folder", "remove", "mirror"])?;
    for action in ["/add", "/join"] {
        let page = browser.send(action, &format!("{place}&mode=1&ticket={}", anna.invite()?))?;
        ensure!(
            page.contains("synced before") && page.contains(&format!(r#"value="{mode}" checked"#)),
            "{page}"
        );
        ensure!(!ben.ctl_ok(["folder", "list"])?.contains("mirror"));
    }
    browser.send("/add", &format!("{place}&mode={mode}&resume=1"))?;
    wait_for(&["receive-only: private"], || {
        ben.ctl_ok(["--folder", "mirror", "status"])
    })?;

    ben.ctl_ok(["--folder", "mirror", "leave", "--yes"])?;
    ben.ctl_ok(["folder", "remove", "mirror"])?;
    let send_only = p2p_sync_proto::v1::FolderMode::SendOnly as i32;
    for (sent, suggested) in [(1, mode), (send_only, send_only)] {
        let page = browser.send("/join", &format!("{place}&mode={sent}&ticket={}", anna.invite()?))?;
        ensure!(
            page.contains("synced before") && page.contains(&format!(r#"value="{suggested}" checked"#)),
            "{page}"
        );
    }
    ensure!(!anna.path("private").exists());
    Ok(())
}

#[test]
fn the_ignore_rules_of_a_new_folder_apply_from_its_first_scan() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let browser = Browser::open(&ben)?;
    for name in ["add", "join"] {
        let dir = ben.folder().with_file_name(name);
        fs::create_dir_all(dir.join("Private"))?;
        for file in ["Private/diary", "secret.key", "public"] {
            fs::write(dir.join(file), file)?;
        }
        let form = format!(
            "path={0}&shares={0}&mode=1&ticket={1}",
            dir.display(),
            anna.invite()?
        );
        let send = |rules: &str| browser.send(&format!("/{name}"), &format!("{form}&ignore={rules}"));
        for (rules, error) in [
            ("[a", "Invalid ignore rule"),
            ("Private,+public", "a comma does not"),
            ("*.key%0A/private/", "nothing that matches /private/ ("),
            ("../Private", "patterns start there"),
        ] {
            let page = send(rules)?;
            ensure!(page.contains(error) && !dir.join(".p2p-sync").exists(), "{page}");
        }
        send("/Private/%0D%0A%0D%0A+*.key")?;
        let log = wait_for(&["public"], || ben.ctl_ok(["--folder", name, "log", "--all"]))?;
        ensure!(!log.contains("Private") && !log.contains("secret"), "{log}");

        ben.ctl_ok(["folder", "remove", name])?;
        fs::remove_file(dir.join(".p2p-sync/ignore"))?;
        let again = format!("path={}&mode=1&ignore=*.iso&unmatched=1", dir.display());
        let page = browser.send("/add", &again)?;
        ensure!(
            page.contains(r#"name="ignore" value="*.iso""#) && page.contains("still see its name"),
            "{page}"
        );
        browser.send("/add", &format!("{again}&resume=1"))?;
        wait_for(&["/Private/", "*.key", "*.iso"], || {
            ben.ctl_ok(["--folder", name, "ignore", "list"])
        })?;
    }
    Ok(())
}

#[test]
fn rules_that_come_with_an_invite_hide_files_that_were_already_scanned() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    for file in ["Private/diary", "public"] {
        ben.write(file, file)?;
    }
    wait_for(&["diary", "public"], || ben.ctl_ok(["log", "--all"]))?;
    let browser = Browser::open(&ben)?;
    browser.send(
        "/join-here",
        &format!(
            "ignore=/Private/&shares={}&ticket={}",
            ben.folder().display(),
            anna.invite()?
        ),
    )?;
    let log = wait_for(&["public"], || anna.ctl_ok(["log", "--all"]))?;
    ensure!(
        !log.contains("Private") && ben.path("Private/diary").exists(),
        "{log}"
    );

    anna.write("Private/annas", "text")?;
    wait_for(&["ignored", "by the rule <code>/Private/"], || {
        browser.get("/directories")
    })?;
    wait_for(&[">Ignored<"], || browser.get("/files"))?;
    let page = browser.answer("/take-in?path=Private", "")?;
    ensure!(page.contains("would share"), "{page}");
    ensure!(ben.ctl_ok(["ignore", "list"])?.contains("/Private/"));
    let annas = Browser::open(&anna)?;
    wait_for(&["Up to date here", "No problems found"], || {
        annas.get("/folders")
    })?;
    Ok(())
}

#[test]
fn including_a_directory_keeps_other_rules_and_names_one_that_is_in_the_way() -> Result<()> {
    let group = Group::of(2)?;
    group[1].ctl_ok(["ignore", "add", "/Notes/Private/", "Video/"])?;
    group[1].write("Notes/Private/diary", "text")?;
    for file in ["Notes/plan", "Video/clip"] {
        group[0].write(file, file)?;
    }
    wait_for(&["plan", "clip"], || group[1].ctl_ok(["log", "--all"]))?;
    let browser = Browser::open(&group[1])?;
    wait_for(&["Notes/", "Video/"], || browser.get("/directories"))?;
    for (dir, notice) in [("Notes", "Included Notes"), ("Video", "The rule Video/ still")] {
        let page = browser.answer(&format!("/take-in?path={dir}"), "")?;
        ensure!(page.contains(notice), "{page}");
    }
    ensure!(group[1].ctl_ok(["ignore", "list"])?.contains("/Notes/Private/"));
    Ok(())
}

#[test]
fn a_send_only_folder_names_its_missing_files_and_the_way_to_restore_them() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("photo.raw", "text")?;
    group.settle()?;
    let anna = &group[0];
    anna.ctl_ok(["folder", "remove", "folder"])?;
    fs::remove_file(anna.path("photo.raw"))?;
    anna.ctl_ok([
        "folder",
        "add",
        &anna.folder().to_string_lossy(),
        "--mode",
        "send-only",
    ])?;
    let browser = Browser::open(anna)?;
    wait_for(&["photo.raw", "change the direction"], || browser.activity())?;
    browser.answer(EDIT, "folder.mode=send-receive")?;
    wait_for(&["photo.raw", "No, restore them"], || browser.activity())?;
    browser.answer("/deletions", "answer=restore")?;
    wait_for(&["text"], || Ok(fs::read_to_string(anna.path("photo.raw"))?)).map(drop)
}

#[test]
fn a_rule_with_the_full_path_gets_a_warning() -> Result<()> {
    let anna = Device::started("anna")?;
    let page =
        Browser::open(&anna)?.answer("/ignore", &format!("pattern={}", anna.path("private").display()))?;
    ensure!(page.contains("may match nothing"), "{page}");
    Ok(())
}

#[test]
fn permissions_stay_local_once_only_the_executable_bit_is_synced() -> Result<()> {
    use std::os::unix::fs::PermissionsExt as _;
    let group = Group::of(2)?;
    group[0].write("file", "first")?;
    fs::set_permissions(group[0].path("file"), fs::Permissions::from_mode(0o640))?;
    group.settle()?;
    Browser::open(&group[1])?.answer(EDIT, "folder.modes=exec")?;
    fs::set_permissions(group[1].path("file"), fs::Permissions::from_mode(0o666))?;
    fs::write(group[1].path("file"), "second")?;
    wait_for(&["second"], || Ok(fs::read_to_string(group[0].path("file"))?))?;
    ensure!(group[0].path("file").metadata()?.permissions().mode() & 0o777 == 0o640);
    Ok(())
}

#[test]
fn a_rename_keeps_permissions_that_are_not_synced() -> Result<()> {
    use std::os::unix::fs::PermissionsExt as _;
    let group = Group::of(2)?;
    for name in ["file", "dir/file"] {
        group[0].write(name, name)?;
        fs::set_permissions(group[0].path(name), fs::Permissions::from_mode(0o600))?;
    }
    fs::set_permissions(group[0].path("dir"), fs::Permissions::from_mode(0o700))?;
    group.settle()?;
    Browser::open(&group[1])?.answer(EDIT, "folder.modes=exec")?;
    group[1].wait_in_sync()?;
    fs::rename(group[1].path("file"), group[1].path("renamed"))?;
    fs::rename(group[1].path("dir"), group[1].path("moved"))?;
    for name in ["renamed", "moved/file"] {
        wait_for(&["file"], || Ok(fs::read_to_string(group[0].path(name))?))?;
    }
    group[1].ctl_ok(["wait", "--for", "others"])?;
    for (name, expected) in [("renamed", 0o600), ("moved/file", 0o600), ("moved", 0o700)] {
        let mode = group[0].path(name).metadata()?.permissions().mode() & 0o777;
        ensure!(mode == expected, "{name}: {mode:o}");
    }
    Ok(())
}

#[test]
fn all_invalid_options_are_marked_at_once_on_the_settings_page() -> Result<()> {
    let anna = Device::started("anna")?;
    let page = Browser::open(&anna)?.send(
        EDIT,
        "network.peers=a+b&folder.scan_interval=9999&folder.scan_interval.unit=seconds&folder.label=Kept",
    )?;
    for part in [
        r#"data-field="network.peers""#,
        r#"data-field="folder.scan_interval""#,
        r#"value="Kept""#,
        "Ignore rules",
    ] {
        ensure!(page.contains(part), "{part}: {page}");
    }
    Ok(())
}
