//! An ignore rule works as typed, or new files are withheld until it does.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, Group};

use super::withholding::{expect_private, wait_withheld};
use super::{IGNORE_FILE, exchange, wait_for, wait_warned};
use crate::folders::until;
use crate::page::Browser;

/// Runs `syncctl ignore` in `Documents`, with the folder's parent as the home directory.
fn ignore(device: &Device, args: [&str; 2]) -> Result<String> {
    let mut command = Command::new(&Binaries::get()?.syncctl);
    command
        .env_clear()
        .env("HOME", device.folder().parent().context("A parent")?)
        .current_dir(device.path("Documents"));
    let output = command
        .arg("--socket")
        .arg(device.socket())
        .arg("ignore")
        .args(args)
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn a_path_becomes_the_rule_that_matches_it() -> Result<()> {
    let mut group = Group::of(2)?;
    let full = group[0].path("Full").display().to_string();
    let cases = [
        ("./Private/", "Documents/Private", "/Documents/Private/"),
        ("Bank/2026", "Documents/Bank/2026", "/Documents/Bank/2026"),
        ("../Tax [2025]", "Tax [2025]", r"/Tax \[2025]"),
        ("~/folder/Home", "Home", "/Home"),
        (&full, "Full", "/Full"),
        ("src/out", "src/out", "src/out"),
        ("/private/", "private", "/private/"),
        ("node_modules/", "app/node_modules", "node_modules/"),
    ];
    for (typed, dir, rule) in cases {
        fs::create_dir_all(group[0].path(dir))?;
        ignore(&group[0], ["add", typed])?;
        group[0].write(&format!("{dir}/secret"), dir)?;
        let again = ignore(&group[0], ["add", typed])?;
        ensure!(again.contains(&format!("{rule} matches 1 file")), "{again}");
    }
    exchange(&mut group, 0, 1, "marker")?;
    ensure!(group[1].tree()?.file_count() == 1);
    ensure!(!group[0].status()?.0.to_string().contains("BAD_PATTERN"));
    ensure!(ignore(&group[0], ["add", "../../outside"]).is_err());
    for (typed, ..) in cases {
        ensure!(
            ignore(&group[0], ["remove", typed])?.contains("Removed"),
            "{typed}"
        );
    }
    Ok(())
}

#[test]
fn a_line_with_a_plain_intention_ignores_what_it_means() -> Result<()> {
    let mut group = Group::of(2)?;
    let full = group[0].path("Full").display().to_string();
    let cases = [
        (".env  # passwords", ".env"),
        ("  indented", "indented"),
        ("\"My Files\"", "My Files/a"),
        ("./bank/", "bank/a"),
        ("~/folder/Home/", "Home/a"),
        (&full, "Full/a"),
        (r"Documents\Private", "Documents/Private/a"),
        (r"Keys\*.pem", "Keys/a.pem"),
        ("Pers\u{f6}nlich/", "Perso\u{308}nlich/a"),
        ("/Tax [2025]/", "Tax [2025]/a"),
        ("*.{p12,pfx}", "a.pfx"),
        ("Wallet, *.kdbx", "a.kdbx"),
        ("*.gpg *.asc", "a.gpg"),
        ("- `.netrc` ; logins", ".netrc"),
    ];
    let text = format!("\u{feff}{}", cases.map(|(line, _)| line).join("\r\n"));
    group[0].write(
        ".p2psyncignore",
        Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)),
    )?;
    cases
        .iter()
        .try_for_each(|(_, file)| group[0].write(file, file))?;
    exchange(&mut group, 0, 1, "marker")?;
    ensure!(group[1].tree()?.file_count() == 2, "{:?}", group[1].tree()?);
    let status = group[0].status()?.0.to_string();
    ensure!(
        !status.contains("BAD_PATTERN") && !status.contains("WITHHELD"),
        "{status}"
    );
    Ok(())
}

#[test]
fn an_unusable_line_or_file_withholds_new_files_until_it_is_corrected() -> Result<()> {
    let mut group = Group::of(2)?;
    exchange(&mut group, 0, 1, "shared")?;
    let long = b"pattern-of-twenty-bytes\n".repeat(3_500);
    let cases: [(&str, &[u8], &str); 4] = [
        (
            ".p2psyncignore",
            b"/fine/\n../secret*\n",
            ":2: `../secret*` names nothing",
        ),
        (
            ".p2psyncignore",
            b"# B\xfcro\n!\xfc\nPers\xf6nlich/\n",
            ":3: not UTF-8",
        ),
        (IGNORE_FILE, b"secret[\n", ":1: \"secret[\" is not a valid"),
        (IGNORE_FILE, &long, ": cannot be read: the file is larger"),
    ];
    for (round, (file, text, cause)) in cases.into_iter().enumerate() {
        let [secret, public] = ["secret", "public"].map(|name| format!("{name}{round}"));
        group[0].write(file, text)?;
        group[0].write(&secret, &secret)?;
        group[0].write(&public, &public)?;
        wait_warned(&mut group[0], "BAD_PATTERN", &format!("{file}{cause}"))?;
        group[0].restart()?;
        wait_withheld(&mut group[0], &[&public, &secret])?;
        group[0].write("saving", &public)?;
        fs::rename(group[0].path("saving"), group[0].path("shared"))?;
        until("the edit", || {
            Ok(fs::read(group[1].path("shared"))? == public.as_bytes())
        })?;
        group[0].write(file, "secret[0-9]\n")?;
        group[0].ctl_ok(["rescan"])?;
        wait_for(&mut group[1], &public, true)?;
        expect_private(&mut group, 0, &[&secret])?;
        fs::remove_file(group[0].path(&secret))?;
        group[0].write(file, "")?;
        exchange(&mut group, 0, 1, &format!("marker{round}"))?;
    }
    Ok(())
}

#[test]
fn an_unusable_line_is_named_everywhere_and_refused_by_commands_and_forms() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write(".p2psyncignore", b"/fine/\n!./a\n# B\xfcro\n")?;
    wait_warned(&mut group[0], "BAD_PATTERN", ".p2psyncignore:2")?;
    exchange(&mut group, 0, 1, "goes on")?;
    let (anna, browser) = (&group[0], Browser::open(&group[0])?);
    for text in [
        anna.ctl(["status"])?.stdout,
        anna.ctl(["doctor"])?.stdout,
        browser.get("/health")?,
    ] {
        for line in 1..=3 {
            ensure!(
                text.contains(&format!(".p2psyncignore:{line}")) == (line == 2),
                "{line}: {text}"
            );
        }
    }
    for rule in [r"D:\Private", "key[1", "!a # b"] {
        let added = anna.ctl(["ignore", "add", rule])?;
        ensure!(added.code == Some(64), "{added:?}");
        let _refused = browser.send("/ignore", &format!("pattern={}", rule.replace(" #", "+%23")));
    }
    ensure!(fs::read(anna.path(IGNORE_FILE)).unwrap_or_default().is_empty());
    Ok(())
}

#[test]
fn a_nested_ignore_file_and_a_changed_stignore_apply() -> Result<()> {
    let mut group = Group::of(1)?;
    let mut ben = Device::new("ben")?;
    ben.write(".stignore", "*.iso\n")?;
    ben.start()?;
    group.add(ben)?;
    exchange(&mut group, 1, 0, "first")?;
    group[1].write(".stignore", "*.iso\ndiary\n")?;
    group[1].write("diary", "secret")?;
    group[1].write("project/.p2psyncignore", ".env\n")?;
    group[1].write("project/app/.env", "secret")?;
    exchange(&mut group, 1, 0, ".env")?;
    wait_for(&mut group[0], "project/.p2psyncignore", true)?;
    group[0].write("project/.env", "secret")?;
    expect_private(&mut group, 0, &["project/.env"])?;
    group[1].restart()?;
    fs::rename(group[1].path("project"), group[1].path("shop"))?;
    expect_private(&mut group, 1, &["diary", "project/app/.env", "shop/app/.env"])?;
    let tested = group[1].ctl_ok(["ignore", "test", "shop/app/.env"])?;
    ensure!(tested.contains("shop/.p2psyncignore:1"), "{tested}");
    let status = group[1].status()?.0.to_string();
    ensure!(
        !status.contains("PATTERN") && !status.contains("WITHHELD"),
        "{status}"
    );
    Ok(())
}

#[test]
fn an_unusable_stignore_withholds_new_files_and_lets_edits_pass() -> Result<()> {
    let mut group = Group::of(2)?;
    exchange(&mut group, 0, 1, "shared")?;
    group[0].write(".stignore", "#include more\n")?;
    group[0].write("diary", "secret")?;
    group[0].write("public", "public")?;
    wait_warned(&mut group[0], "BAD_PATTERN", ".stignore:1: cannot read more")?;
    group[0].write("shared", "edited")?;
    until("the edit", || Ok(fs::read(group[1].path("shared"))? == b"edited"))?;
    wait_withheld(&mut group[0], &[".stignore", "diary", "public"])?;
    group[0].write(".stignore", "diary\n")?;
    wait_for(&mut group[1], "public", true)?;
    expect_private(&mut group, 0, &["diary"])
}

#[test]
fn a_joiner_withholds_new_files_until_it_has_the_ignore_file_above_them() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["member", "role", "ben", "admin"])?;
    group[1].ctl_ok(["ignore", "add", "/project/.p2psyncignore"])?;
    group[0].write("project/.p2psyncignore", ".env\nPrivate/\n")?;
    exchange(&mut group, 0, 1, "project/src/first")?;
    group[0].stop()?;
    let mut cleo = Device::new("cleo")?;
    for name in ["project/.env", "project/Private/a", "project/src/public", "other"] {
        cleo.write(name, name)?;
    }
    cleo.start()?;
    cleo.join(&group[1].invite()?)?;
    wait_for(&mut group[1], "other", true)?;
    cleo.restart()?;
    wait_withheld(
        &mut cleo,
        &["project/.env", "project/Private", "project/src/public"],
    )?;
    group[0].start()?;
    group[0].connect(&cleo)?;
    wait_for(&mut group[0], "project/src/public", true)?;
    wait_withheld(&mut cleo, &["Nothing is withheld"])?;
    expect_private(&mut group, 0, &["project/.env", "project/Private"])
}
