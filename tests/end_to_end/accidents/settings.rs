//! A setting or an argument that is easily misread removes nothing and protects nothing falsely.

use super::*;

fn check_config(text: &str) -> Result<(Option<i32>, String)> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("config.toml");
    fs::write(&file, text)?;
    let mut command = std::process::Command::new(&p2p_sync_tests::harness::Binaries::get()?.daemon);
    command.env_clear().env("HOME", dir.path());
    let output = command.arg("--config").arg(file).arg("--check-config").output()?;
    Ok((output.status.code(), String::from_utf8(output.stderr)?))
}

#[test]
fn a_limit_with_two_readings_fails_the_check() -> Result<()> {
    for (section, key, ambiguous, plain) in [
        ("versions", "keep", "6m", "6min"),
        ("versions", "keep", "12 m", "1h30m"),
        ("versions", "max_size", "25", "25B"),
        ("versions", "max_size", "0", "10000000000"),
        ("versions", "own_saves", "5", "0"),
        ("folder", "min_free", "5", "0"),
        ("folders.work", "path = '~/work'\nmin_free", "5", "5%"),
    ] {
        let (code, error) = check_config(&format!("[{section}]\n{key} = '{ambiguous}'\n"))?;
        ensure!(
            code == Some(78) && error.contains("write"),
            "{key} = {ambiguous}: {error}"
        );
        let (code, error) = check_config(&format!("[{section}]\n{key} = '{plain}'\n"))?;
        ensure!(code == Some(0), "{key} = {plain}: {error}");
    }
    let (code, error) = check_config(&"# a comment\n".repeat(100_000))?;
    ensure!(code == Some(78) && error.contains("at most 1 MiB"), "{error}");
    Ok(())
}

#[test]
fn a_daemon_starts_with_the_reading_that_keeps_more() -> Result<()> {
    let mut anna = Device::new("anna")?;
    for (units, is_ambiguous) in [(["m", "", ""], true), (["min", "B", "B"], false)] {
        let [keep, max, own] = units;
        anna.configure(&format!(
            "[versions]\nkeep = '6{keep}'\nmax_size = '25{max}'\nown_saves = '5{own}'\n"
        ))?;
        anna.start()?;
        anna.wait_in_sync()?;
        let (usage, status) = (
            anna.ctl_json(["versions", "--json"])?,
            anna.status()?.0.to_string(),
        );
        ensure!(status.contains("SETTING_AMBIGUOUS") == is_ambiguous, "{status}");
        for limit in [
            &usage["keep_seconds"],
            &usage["max_bytes"],
            &usage["own_saves"]["max_bytes"],
        ] {
            ensure!(
                limit.as_u64().is_some_and(|it| (it > 1 << 20) == is_ambiguous),
                "{usage}"
            );
        }
        for age in ["6m", "30"] {
            ensure!(
                anna.ctl(["versions", "prune", "--yes", "--older-than", age])?
                    .code
                    == Some(64)
            );
        }
        anna.stop()?;
    }
    Ok(())
}

#[test]
fn a_lock_policy_takes_no_pattern_and_every_command_takes_yes() -> Result<()> {
    let anna = Device::started("anna")?;
    anna.write("[final]/plan", "a name, not a pattern")?;
    anna.wait_in_sync()?;
    let refused = anna.ctl(["policy", "set", "*.psd", "required"])?;
    ensure!(
        refused.code == Some(64) && refused.stderr.contains("not a pattern"),
        "{refused:?}"
    );
    anna.ctl_ok(["policy", "set", "[final]", "required", "--yes"])?;
    anna.ctl_ok(["voters", "set", "anna", "--force", "--yes"])
        .map(drop)
}
