//! Sessions across a restart of the daemon, and the web UI's Restart and Stop.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group, PATIENCE, wait_until};

use super::all_settings::shown;
use super::{Browser, field};
use crate::monitoring::wait_for;

pub(super) const RESTART: &str = "/this-device/restart";

impl Browser {
    /// Waits for the redirect of a restarted daemon, and follows it.
    pub(super) fn follow(&self) -> Result<Self> {
        let answer = wait_until("the redirect", PATIENCE, || {
            let answer = self.get("/files?path=a%20b").unwrap_or_default();
            Ok(Some(answer.clone())
                .filter(|it| it.starts_with("HTTP/1.1 303 "))
                .ok_or(answer))
        })?;
        let between = |start: &str, end: &str| {
            let found = answer
                .split_once(start)
                .and_then(|(_, rest)| rest.split_once(end));
            Ok::<_, anyhow::Error>(found.context(answer.clone())?.0.to_owned())
        };
        Ok(Self {
            host: between("location: http://", "/files?path=a%20b\r")?,
            cookie: between("set-cookie: ", ";")?,
        })
    }

    fn is_signed_in(&self) -> Result<bool> {
        Ok(self.get("/")?.starts_with("HTTP/1.1 200 "))
    }
}

/// Another local user could bind the old port while the daemon is stopped, and inject a script into that origin.
#[test]
fn a_session_continues_after_a_restart_but_never_on_its_old_port() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let first = Browser::open(&anna)?;
    let token = field(&first.get("/")?, "form")?;
    anna.restart()?;
    let second = first.follow()?;
    ensure!(second.host != first.host && second.is_signed_in()?);
    let refused = first.request("POST", "/this-device", &format!("form={token}&daemon.name=eve"))?;
    ensure!(
        refused.starts_with("HTTP/1.1 409 ") && refused.contains("Nothing was changed"),
        "{refused}"
    );
    ensure!(!second.get("/this-device")?.contains("value=\"eve\""));

    // A tab that stayed in the background finds the server too, and does not replace a newer session.
    anna.restart()?;
    let third = first.follow()?;
    ensure!(third.is_signed_in()? && third.host == second.follow()?.host);
    let both = Browser {
        host: first.host.clone(),
        cookie: format!("{}; {}", first.cookie, Browser::open(&anna)?.cookie),
    };
    ensure!(!both.get("/")?.contains("set-cookie"));
    Ok(())
}

#[test]
fn a_session_that_was_signed_out_never_returns() -> Result<()> {
    for crashes in [false, true] {
        let mut anna = Device::started("anna")?;
        let (browser, _other) = (Browser::open(&anna)?, Browser::open(&anna)?);
        anna.restart()?;
        let browser = browser.follow()?;
        browser.send("/leave", "")?;
        if crashes {
            anna.kill()?;
        } else {
            anna.stop()?;
        }
        anna.start()?;
        let host = Browser::open(&anna)?.host;
        let port = host.rsplit(':').next().unwrap_or_default();
        let secret = browser.cookie.rsplit('=').next().unwrap_or_default();
        let cookie = format!("p2p-sync-{port}={secret}");
        ensure!(!Browser { host, cookie }.is_signed_in()?);
    }
    Ok(())
}

#[test]
fn a_taken_port_or_a_damaged_record_only_needs_a_new_link() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    anna.stop()?;
    let _taken = TcpListener::bind(&browser.host)?;
    anna.start()?;
    ensure!(Browser::open(&anna)?.is_signed_in()?);
    anna.stop()?;
    fs::write(anna.state().join("web/sessions.json"), "{")?;
    anna.start()?;
    ensure!(Browser::open(&anna)?.is_signed_in()?);
    Ok(())
}

#[test]
fn restart_applies_a_valid_configuration_and_refuses_a_broken_one() -> Result<()> {
    let mut group = Group::of(2)?;
    let browser = Browser::open(&group[0])?;
    group[0].configure("[folder]\nmerge_texts = 'sometimes'\n")?;
    let refused = browser.send(RESTART, "")?;
    ensure!(
        refused.contains("keeps running") && refused.contains("config.toml:2"),
        "{refused}"
    );
    ensure!(
        browser
            .get("/this-device/configuration")?
            .contains(&shown("folder.merge_texts", "On"))
    );

    group[0].configure("[folder]\nmerge_texts = false\n")?;
    group[0].write("before", "text")?;
    ensure!(browser.send(RESTART, "")?.contains("Restarting"));
    let browser = browser.follow()?;
    ensure!(
        browser
            .get("/this-device/configuration")?
            .contains(&shown("folder.merge_texts", "Off"))
    );
    group[0].check_running()?;
    group[0].wait_answering()?;
    group[0].write("after", "text")?;
    group.settle()?;
    ensure!(group[1].path("before").exists() && group[1].path("after").exists());

    ensure!(browser.send("/this-device/stop", "")?.contains("stopping"));
    let ended = wait_until("the daemon to exit", PATIENCE, || {
        Ok(group[0].check_running().err().ok_or_else(|| "it runs".to_owned()))
    })?;
    ensure!(ended.to_string().contains("exit status: 0"), "{ended}");
    Ok(())
}

#[test]
fn a_restart_keeps_the_umask_for_hooks_and_does_not_repeat_rebind() -> Result<()> {
    let wrapper = ["sh", "-c", r#"umask 027; exec "$0" "$@" --rebind"#]
        .map(Into::into)
        .to_vec();
    let mut anna = Device::with_options(
        "anna",
        DeviceOptions {
            wrapper,
            ..DeviceOptions::default()
        },
    )?;
    let seen = anna.state().with_file_name("umask");
    anna.configure(&format!(
        "[notify]\narrived = ['sh', '-c', 'umask > \"$0\"', {seen:?}, '{{paths}}']\n"
    ))?;
    anna.start()?;
    let arguments = || Ok::<_, anyhow::Error>(fs::read_to_string(format!("/proc/{}/cmdline", anna.pid()?))?);
    let (before, browser) = (arguments()?, Browser::open(&anna)?);
    browser.send(RESTART, "")?;
    browser.follow()?;
    ensure!(before == arguments()? + "--rebind\0", "{before}");

    anna.wait_answering()?;
    let ben = Device::started("ben")?;
    ben.join(&anna.invite()?)?;
    ben.write("new", "text")?;
    wait_for(&["0027"], || Ok(fs::read_to_string(&seen).unwrap_or_default()))?;
    Ok(())
}

/// A first start exits in this case, but then nobody could use the web UI to locate the folder.
#[test]
fn a_restart_waits_for_a_missing_folder_whether_or_not_it_is_shared() -> Result<()> {
    for size in [1, 2] {
        let group = Group::of(size)?;
        let anna = &group[0];
        anna.write("plan.txt", "plan")?;
        wait_for(&["plan.txt"], || anna.ctl_ok(["log"]))?;
        let (browser, away) = (Browser::open(anna)?, anna.folder().with_file_name("away"));
        let id = anna.ctl_ok(["device", "id"])?[..8].to_owned();
        fs::rename(anna.folder(), &away)?;
        browser.send(RESTART, "")?;
        let browser = browser.follow()?;
        wait_for(&["was moved or deleted"], || browser.get("/"))?;
        ensure!(!anna.folder().exists());
        let back = browser.get("/this-device/restarted")?;
        ensure!(
            back.contains("location: /\r") || back.contains("location: /?"),
            "{back}"
        );
        for path in ["/", "/this-device"] {
            ensure!(browser.get(path)?.contains(&format!(">{id}")), "{path}");
        }
        fs::rename(&away, anna.folder())?;
        wait_for(&[", 1 item"], || Ok(anna.ctl(["status"])?.stdout))?;
        anna.wait_in_sync()?;
        let log = anna.ctl_ok(["log"])?;
        ensure!(
            anna.path("plan.txt").exists() && !log.contains("deleted"),
            "{log}"
        );
    }
    Ok(())
}

#[test]
fn a_daemon_that_waits_for_its_missing_folder_shows_what_it_had() -> Result<()> {
    let options = DeviceOptions {
        wrapper: ["env", "P2P_SYNC_WAIT_FOR_FOLDER=1"].map(Into::into).to_vec(),
        ..DeviceOptions::default()
    };
    for size in [1, 2] {
        let mut group = Group::with_options(size, &options)?;
        group[0].write("notes/plan.txt", "plan")?;
        wait_for(&["plan.txt"], || group[size - 1].ctl_ok(["log"]))?;
        let members = match size {
            1 => "No other devices".to_owned(),
            _ => format!("{} (editor)", group[1].name),
        };
        let anna = &mut group[0];
        anna.stop()?;
        let away = anna.folder().with_file_name("away");
        fs::rename(anna.folder(), &away)?;
        anna.launch()?;
        wait_for(&["was moved or deleted"], || Ok(anna.ctl(["status"])?.stdout))?;
        let browser = Browser::open(anna)?;
        wait_for(
            &["Last synced here</dt><dd>1 file, 4 B", "<dd>owner", &members],
            || browser.get("/"),
        )?;
        for path in ["/", "/files", "/members"] {
            wait_for(&["Sync stopped", "Locate folder", "Device settings"], || {
                browser.get(path)
            })?;
        }
        ensure!(browser.get("/members")?.contains("<dd>editor") == (size == 2));
        ensure!(!anna.folder().exists());
        fs::rename(&away, anna.folder())?;
        wait_for(&["Synced here</dt><dd>1 file, 4 B"], || browser.get("/"))?;
        ensure!(!anna.ctl_ok(["log"])?.contains("deleted"));
    }
    Ok(())
}

#[test]
fn a_restart_into_another_state_or_onto_an_unusable_socket_is_refused() -> Result<()> {
    // Drops the first six arguments, which name the folder, its state and the socket.
    let wrapper = ["sh", "-c", r#"shift 6; exec "$0" "$@""#]
        .map(Into::into)
        .to_vec();
    let mut anna = Device::with_options(
        "anna",
        DeviceOptions {
            wrapper,
            ..DeviceOptions::default()
        },
    )?;
    let configure = |anna: &Device, state: &str, socket: &Path| {
        let (folder, state) = (anna.folder(), anna.state().with_file_name(state));
        anna.configure(&format!(
            "[daemon]\nstate_dir = {state:?}\n[folder]\npath = {folder:?}\n[control]\nsocket = {socket:?}\n"
        ))
    };
    let socket = anna.socket();
    configure(&anna, "state", &socket)?;
    anna.start()?;
    configure(&anna, "other", &socket)?;
    let refused = Browser::open(&anna)?.send(RESTART, "")?;
    ensure!(refused.contains("another state directory"), "{refused}");
    configure(&anna, "state", &socket.join("below-a-file"))?;
    let browser = Browser::open(&anna)?;
    let refused = browser.send(RESTART, "")?;
    ensure!(refused.contains("keeps running"), "{refused}");
    let other = socket.with_file_name("other.sock");
    configure(&anna, "state", &other)?;
    browser.send(RESTART, "")?;
    ensure!(browser.follow()?.is_signed_in()? && other.exists());
    Ok(())
}

#[test]
fn the_log_level_applies_at_once_and_outlasts_a_reload_and_a_restart() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let browser = Browser::open(&anna)?;
    ensure!(
        browser
            .send("/this-device", "daemon.log=loud")?
            .contains("expected error, warn")
    );
    browser.answer("/this-device", "daemon.log=error")?;
    let requests = |anna: &Device| {
        Browser::open(anna)?.send("/rescan", "")?;
        Ok::<_, anyhow::Error>(fs::read_to_string(anna.log_path())?.matches("/rescan").count())
    };
    ensure!(requests(&anna)? == 0);
    anna.configure("[versions]\nkeep = '9d'\n")?;
    anna.reload()?;
    wait_for(&[&shown("versions.keep", "9 days")], || {
        browser.get("/this-device/configuration")
    })?;
    ensure!(requests(&anna)? == 0);
    anna.restart()?;
    ensure!(requests(&anna)? == 0);
    Browser::open(&anna)?.answer("/this-device", "daemon.log=info")?;
    ensure!(requests(&anna)? == 1);
    let page = Browser::open(&anna)?.get("/this-device/messages")?;
    ensure!(
        page.matches("/rescan").count() == 1 && !page.contains('\x1b'),
        "{page}"
    );
    Ok(())
}
