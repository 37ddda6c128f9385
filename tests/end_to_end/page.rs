//! The web UI (`syncctl open`).

mod activity;
mod admin;
mod all_settings;
mod device;
mod facts;
mod files;
mod folders;
mod missing;
mod new_device;
mod offers;
mod other_device;
mod pausing;
mod recorded;
mod requests;
mod restarting;
mod rewinding;
mod rule_editor;
mod selection;
mod settings;
mod tasks;
mod withdrawal;
mod wording;

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, Group, PATIENCE, wait_until};

use crate::conflicts::change_apart;

/// A browser with a session.
pub(crate) struct Browser {
    host: String,
    cookie: String,
}

/// Returns the value of a hidden field.
fn field(page: &str, name: &str) -> Result<String> {
    let found = page.split_once(&format!(r#"name="{name}" value=""#));
    let (_, rest) = found.with_context(|| format!("No field {name} in {page}"))?;
    Ok(rest.split('"').next().unwrap_or_default().to_owned())
}

impl Browser {
    /// Opens the page with the address that `syncctl open` prints.
    pub(crate) fn open(device: &Device) -> Result<Self> {
        let url = device.ctl_ok(["open", "--print"])?;
        let rest = url.trim().strip_prefix("http://").context("An address")?;
        let (host, path) = rest.split_once('/').context("A path")?;
        let mut browser = Self {
            host: host.to_owned(),
            cookie: String::new(),
        };
        let opened = browser.get(&format!("/{path}"))?;
        let cookie = opened.lines().find_map(|line| line.strip_prefix("set-cookie: "));
        let cookie = cookie.and_then(|line| line.split(';').next());
        cookie.context("A cookie")?.clone_into(&mut browser.cookie);
        Ok(browser)
    }

    /// Asks for a view, and returns the whole answer.
    pub(crate) fn get(&self, path: &str) -> Result<String> {
        self.request("GET", path, "")
    }

    /// Returns the default folder's Activity view.
    pub(crate) fn activity(&self) -> Result<String> {
        self.get("/")
    }

    /// Submits a form, and returns the Activity view with its result.
    pub(crate) fn answer(&self, action: &str, fields: &str) -> Result<String> {
        self.send(action, fields)?;
        self.activity()
    }

    /// Submits a form, and returns the response.
    pub(crate) fn send(&self, action: &str, fields: &str) -> Result<String> {
        let token = field(&self.get("/add")?, "form")?;
        self.request("POST", action, &format!("form={token}&{fields}"))
    }

    fn request(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let Self { host, cookie } = self;
        let mut stream = TcpStream::connect(host)?;
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\nCookie: {cookie}\r\n\
             Connection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    }
}

#[test]
fn the_button_of_every_finding_leads_to_a_page() -> Result<()> {
    let group = Group::of(1)?;
    let browser = Browser::open(&group[0])?;
    for (code, entry) in p2p_sync_proto::findings::TABLE {
        let path = entry.button.and_then(|(to, _)| to.split('#').next());
        let page = browser.get(path.unwrap_or("/"))?;
        ensure!(!page.contains("Page not found"), "{code:?} leads to {path:?}");
    }
    ensure!(browser.get("/question")?.contains("Page not found"));
    Ok(())
}

#[test]
fn a_browser_sees_the_group_with_the_address_that_open_prints() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("plan.txt", "plan")?;
    group.settle()?;
    let mut browser = Browser::open(&group[0])?;
    let page = browser.get("/")?;
    ensure!(page.starts_with("HTTP/1.1 200 "), "{page}");
    for device in &group.devices {
        ensure!(page.contains(&device.name), "{}: {page}", device.name);
    }
    group[1].ctl_ok(["lock", "plan.txt", "--note", "moving walls"])?;
    for path in ["/files", "/file?path=plan.txt"] {
        wait_until("the page to say who has the file", PATIENCE, || {
            let page = browser.get(path)?;
            let is_said = page.contains("locked by") && page.contains("moving walls");
            Ok(if is_said { Ok(()) } else { Err(page) })
        })?;
    }
    browser.cookie.clear();
    ensure!(!browser.get("/")?.contains(&group[1].name), "Without the cookie");
    Ok(())
}

#[test]
fn head_describes_a_download_and_does_not_redeem_a_link() -> Result<()> {
    let device = Device::started("anna")?;
    device.write("a\u{200f}&b", "plan")?;
    let (browser, name) = (Browser::open(&device)?, "a%E2%80%8F%26b");
    let head = browser.request("HEAD", &format!("/download?path={name}"), "")?;
    ensure!(
        head.contains("content-length: 4\r") && head.contains(name) && head.ends_with("\r\n\r\n"),
        "{head}"
    );
    ensure!(
        browser
            .request("PUT", "/", "")?
            .contains("allow: GET, HEAD, POST")
    );
    let url = device.ctl_ok(["open", "--print", "a\u{200f}&b"])?;
    let (_, link) = url.trim().split_once(&browser.host).context("The same server")?;
    ensure!(!browser.request("HEAD", link, "")?.contains("set-cookie"));
    let opened = browser.get(link)?;
    ensure!(opened.contains(&format!("/file?path={name}\r")), "{opened}");
    Ok(())
}

#[test]
fn a_conflict_and_an_old_version_show_their_lines_and_all_of_it_is_text() -> Result<()> {
    const NAME: &str = "<b onclick=x()>&amp;.txt";
    let mut group = Group::of(2)?;
    let [annas, bens] = ["anna", "ben"].map(|name| format!("<img src={name}>\nsame\n"));
    change_apart(&mut group, &[NAME], &annas, &bens)?;
    let browser = Browser::open(&group[0])?;
    let questions = browser.activity()?;
    for name in ["anna", "ben"] {
        ensure!(
            questions.contains(&format!(" &lt;img src={name}&gt;</")),
            "{questions}"
        );
    }
    ensure!(
        questions.contains("&lt;b onclick=x()&gt;&amp;amp;.txt"),
        "{questions}"
    );

    group[0].ctl_ok(["conflict", "keep", NAME])?;
    group[0].write(NAME, "other\nsame\n")?;
    group.settle()?;
    let history = browser.get("/file?path=%3Cb%20onclick%3Dx()%3E%26amp%3B.txt")?;
    let (_, link) = history
        .split_once("<a href=\"/compare")
        .context(history.clone())?;
    let link = link.split('"').next().unwrap_or_default().replace("&amp;", "&");
    let difference = browser.get(&format!("/compare{link}"))?;
    ensure!(
        difference.contains("<del>- &lt;img src=") && difference.contains("<ins>+ other</ins>"),
        "{difference}"
    );
    for page in [questions, history, difference] {
        ensure!(!page.contains("<img") && !page.contains("<b "), "{page}");
    }
    Ok(())
}

#[test]
fn a_merge_is_shown_with_its_authors_and_a_way_to_undo_it() -> Result<()> {
    let group = crate::merges::merged()?;
    let browser = Browser::open(&group[0])?;
    for path in ["/", "/file?path=plan.txt", "/log"] {
        let page = browser.get(path)?;
        ensure!(
            page.contains("auto-merged anna + ben")
                && page.contains("unmerge")
                && !page.contains("does not support"),
            "{page}"
        );
    }
    Ok(())
}

/// Every local user can read the arguments of a process, and root's link works for all of them.
#[test]
fn the_link_is_passed_to_a_browser_unless_it_is_roots() -> Result<()> {
    let (device, programs) = (Device::started("anna")?, tempfile::tempdir()?);
    let (opener, opened) = (programs.path().join("xdg-open"), programs.path().join("opened"));
    fs::write(&opener, "#!/bin/sh\necho \"$1\" > \"$PATH/opened\"\n")?;
    fs::set_permissions(&opener, fs::Permissions::from_mode(0o755))?;
    let mut open = Command::new(&Binaries::get()?.syncctl);
    open.arg("--socket").arg(device.socket()).arg("open");
    let output = open.env_clear().env("PATH", programs.path()).output()?;
    ensure!(
        output.status.success() && output.stdout.starts_with(b"http://"),
        "{output:?}"
    );
    let expected = (!rustix::process::geteuid().is_root()).then_some(&output.stdout);
    ensure!(fs::read(opened).ok().as_ref() == expected, "{output:?}");
    Ok(())
}
