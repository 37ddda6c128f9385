//! The device's port, limits and remote access in the web UI.

use std::net::{TcpListener, TcpStream};

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group, free_port};

use super::Browser;
use crate::monitoring::wait_for;

/// Returns the page with the result: the refused form, or the one after the redirect.
fn submit(browser: &Browser, action: &str, fields: &str) -> Result<String> {
    Ok(browser.send(action, fields)? + &browser.activity()?)
}

#[test]
fn a_new_port_applies_at_once_and_keeps_the_configured_interface() -> Result<()> {
    let mut group = Group::of(2)?;
    let (browser, taken) = (Browser::open(&group[0])?, TcpListener::bind("127.0.0.1:0")?);
    let set = |port: &str| submit(&browser, "/this-device", &format!("network.port={port}"));
    ensure!(set(&taken.local_addr()?.port().to_string())?.contains("in use"));
    ensure!(set("70000")?.contains("not a port"));
    let port = free_port()?;
    ensure!(set(&port.to_string())?.contains("saved"));
    for name in ["before", "after"] {
        wait_for(&[&format!("Listening on TCP port {port}\n")], || {
            Ok(group[0].ctl(["doctor"])?.stdout)
        })?;
        ensure!(TcpStream::connect(("127.0.0.1", port)).is_ok());
        ensure!(TcpStream::connect(("127.0.0.2", port)).is_err());
        group[0].write(name, "text")?;
        group.settle()?;
        group[0].restart()?;
    }
    Ok(())
}

#[test]
fn remote_access_needs_a_password_and_a_new_one_ends_the_sessions() -> Result<()> {
    const SAVE: &str = "/this-device";
    let anna = Device::started("anna")?;
    let (browser, port) = (Browser::open(&anna)?, free_port()?);
    let is_open = || TcpStream::connect(("127.0.0.1", port)).is_ok();
    let on = format!("enabled=1&web.listen=127.0.0.1:{port}");
    for (password, why) in [
        ("", "password"),
        ("password=short&again=short", "at least 8"),
        ("password=long+enough&again=other", "differ"),
    ] {
        ensure!(
            submit(&browser, SAVE, &format!("{on}&{password}"))?.contains(why),
            "{why}"
        );
        ensure!(!is_open());
    }
    submit(
        &browser,
        SAVE,
        &format!("{on}&password=long+enough&again=long+enough"),
    )?;
    ensure!(is_open());

    // This session is at the fixed address, so its request replaces its own server.
    let fixed = Browser::open(&anna)?;
    ensure!(fixed.host.ends_with(&format!(":{port}")));
    let answer = fixed.send(SAVE, &format!("{on}&password=another+one&again=another+one"))?;
    ensure!(answer.contains("Sign in again"), "{answer}");
    ensure!(fixed.get("/")?.starts_with("HTTP/1.1 401"));
    ensure!(
        fixed
            .request("POST", "/login", "password=another+one")?
            .starts_with("HTTP/1.1 303")
    );

    // A later change of the configuration wins.
    let other = format!("127.0.0.1:{}", free_port()?);
    anna.configure(&format!("[web]\nlisten = '{other}'\n"))?;
    anna.reload()?;
    wait_for(&[&other], || anna.ctl_ok(["web"]))?;
    ensure!(!is_open());
    submit(&browser, SAVE, &format!("was.web.listen={other}"))?;
    ensure!(TcpStream::connect(other).is_err());
    Ok(())
}

#[test]
fn a_password_for_this_computer_opens_no_other_address() -> Result<()> {
    let anna = Device::started("anna")?;
    let (browser, port) = (Browser::open(&anna)?, free_port()?);
    let save = |fields: &str| {
        let password = "password=long+enough&again=long+enough";
        submit(&browser, "/this-device", &format!("{fields}&{password}"))
    };
    for fields in ["enabled=local&local.port=0", "enabled=1&web.listen=", "enabled="] {
        ensure!(save(fields)?.contains("Nothing was saved"), "{fields}");
    }
    save(&format!(
        "enabled=local&local.port={port}&web.listen=0.0.0.0:{port}"
    ))?;
    ensure!(TcpStream::connect(("127.0.0.1", port)).is_ok());
    ensure!(TcpStream::connect(("127.0.0.2", port)).is_err());
    let page = browser.get("/this-device")?;
    ensure!(page.contains(r#"value="local" checked"#), "{page}");
    Ok(())
}

#[test]
fn a_schedule_is_edited_period_by_period() -> Result<()> {
    let anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    let fields =
        "upload=5&upload.unit=MB/s&upload.0=500&upload.0.unit=kB/s&upload.0.days=mon-fri&upload.0.from=08:30";
    let refused = browser.send("/this-device", fields)?;
    ensure!(refused.contains(r#"data-field="upload.0""#) && refused.contains(r#"value="08:30""#));
    let fields = format!("{fields}&upload.0.to=18:00");
    let slow = browser.send("/this-device", &fields.replace("=500", "=1"))?;
    ensure!(
        slow.contains(r#"data-field="upload.0""#) && slow.contains("pause the folder"),
        "{slow}"
    );
    browser.answer("/this-device", &fields)?;
    let rule = "500kB/s mon-fri 8:30-18, 5MB/s";
    ensure!(anna.ctl_ok(["limit"])?.contains(rule));
    let page = browser.get("/this-device")?;
    for text in [
        r#"value="mon-fri" selected"#,
        r#"name="upload.0.to" value="18:00""#,
        r#"name="upload.1""#,
        "Monday to Friday, 08:30 to 18:00: 500 kB/s",
    ] {
        ensure!(page.contains(text), "{text}: {page}");
    }
    browser.answer("/this-device", &format!("{fields}&upload.0.remove=1"))?;
    let limits = anna.ctl_ok(["limit"])?;
    ensure!(
        limits.contains("5MB/s") && !limits.contains("mon-fri"),
        "{limits}"
    );
    Ok(())
}

#[test]
fn limits_are_kept_without_a_default_folder() -> Result<()> {
    // Drops the first four arguments, which name the default folder and its state.
    let wrapper = ["sh", "-c", r#"shift 4; exec "$0" "$@""#]
        .map(Into::into)
        .to_vec();
    let mut anna = Device::with_options(
        "anna",
        DeviceOptions {
            wrapper,
            ..DeviceOptions::default()
        },
    )?;
    anna.configure(&format!("[folders.work]\npath = {:?}\n", anna.folder()))?;
    anna.start()?;
    let page = Browser::open(&anna)?.answer("/this-device", "upload=3MB/s")?;
    ensure!(page.contains("limits saved"), "{page}");
    anna.restart()?;
    anna.ctl_ok([
        "folder",
        "add",
        &anna.folder().with_file_name("more").to_string_lossy(),
    ])?;
    let limits = anna.ctl_ok(["limit", "--down", "4MB/s"])?;
    ensure!(limits.contains("3MB/s") && limits.contains("4MB/s"), "{limits}");
    Ok(())
}

#[test]
fn a_damaged_record_of_the_device_is_named_and_never_ignored() -> Result<()> {
    for name in ["device.json", "paused.json"] {
        let mut anna = Device::new("anna")?;
        std::fs::write(anna.state().join(name), "{")?;
        ensure!(anna.start().is_err() && anna.log_tail().contains(name), "{name}");
    }
    Ok(())
}

#[test]
fn a_refused_form_keeps_its_input_except_passwords() -> Result<()> {
    let anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    for (fields, kept) in [
        (
            "enabled=1&web.listen=127.0.0.1:9&password=swordfish&again=x",
            r#"name="enabled" value="1" checked"#,
        ),
        (
            "web.listen=127.0.0.1:9&password=swordfish",
            r#"value="127.0.0.1:9""#,
        ),
        (
            "web.listen=127.0.0.1:9&password=swordfish&again=swordfish",
            "to use this password",
        ),
        ("download=3MB/s&upload=fast", r#"value="3MB/s""#),
        ("network.port=70000", r#"value="70000""#),
        ("network.port=70000", r#"data-field="network.port""#),
        ("download=0&upload=fast", r#"data-field="upload""#),
    ] {
        let page = browser.send("/this-device", fields)?;
        ensure!(
            page.contains(kept) && page.contains("alert") && !page.contains("swordfish"),
            "{page}"
        );
    }
    Ok(())
}

#[test]
fn one_save_applies_all_edited_fields_or_none() -> Result<()> {
    let anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    anna.ctl_ok(["limit", "--down", "7MB/s"])?;
    for (fields, is_valid) in [
        ("upload=fast", false),
        ("upload=3MB/s&network.port=70000", false),
        ("upload=3MB/s", true),
    ] {
        browser.send(
            "/this-device",
            &format!("daemon.name=desk&web.theme=dark&download=&was.download=&{fields}"),
        )?;
        let page = browser.get("/this-device")?;
        for text in [r#"value="desk""#, "selected>Dark", r#"value="3MB/s""#] {
            ensure!(page.contains(text) == is_valid, "{fields}: {text}");
        }
        ensure!(page.contains(r#"value="7MB/s""#), "an unedited field was saved");
    }
    Ok(())
}
