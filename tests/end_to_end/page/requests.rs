//! The web UI's checks of a request: its link, cookie, host name, origin and form token.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, PATIENCE, wait_until};

use super::{Browser, field};

/// Sends a request with the session's cookie and these headers, and returns the response.
fn ask(browser: &Browser, first_line: &str, headers: &str, body: &str) -> Result<String> {
    let mut stream = TcpStream::connect(&browser.host)?;
    let (cookie, length) = (&browser.cookie, body.len());
    let request = format!(
        "{first_line} HTTP/1.1\r\n{headers}\r\nCookie: {cookie}\r\nConnection: close\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes())?;
    let mut response = Vec::new();
    // The server does not read the rest of a refused request, which resets the connection after the response.
    let _ = stream.read_to_end(&mut response);
    Ok(String::from_utf8(response)?)
}

fn expect_code(response: &str, code: u16) -> Result<()> {
    ensure!(
        response.starts_with(&format!("HTTP/1.1 {code} ")),
        "Not {code}: {response}"
    );
    Ok(())
}

#[test]
fn a_link_works_once_and_sets_a_strict_cookie() -> Result<()> {
    let device = Device::started("anna")?;
    let url = device.ctl_ok(["open", "--print"])?;
    let rest = url.trim().strip_prefix("http://").context("An address")?;
    let (host, link) = rest.split_at(rest.find('/').context("A path")?);
    let browser = Browser {
        host: host.to_owned(),
        cookie: String::new(),
    };
    let opened = browser.get(link)?;
    expect_code(&opened, 303)?;
    let is_strict = |line: &str| line.ends_with("; Path=/; HttpOnly; SameSite=Strict");
    let cookie = opened.lines().find(|line| line.starts_with("set-cookie: "));
    ensure!(cookie.is_some_and(is_strict), "{opened}");
    expect_code(&browser.get(link)?, 403)
}

#[test]
fn a_page_shows_names_as_text_and_is_neither_cached_nor_framed() -> Result<()> {
    let device = Device::started("<img src=x>")?;
    let page = Browser::open(&device)?.get("/")?;
    expect_code(&page, 200)?;
    ensure!(
        page.contains("&lt;img src=x&gt;") && !page.contains("<img"),
        "{page}"
    );
    let (head, _) = page.split_once("\r\n\r\n").context("A body")?;
    for line in [
        "cache-control: no-store",
        "x-frame-options: DENY",
        "script-src 'self';",
        "frame-ancestors 'none'",
    ] {
        ensure!(head.contains(line), "{head}");
    }
    ensure!(!head.contains("unsafe-inline"), "{head}");
    Ok(())
}

#[test]
fn a_request_without_the_cookie_or_for_another_host_is_refused() -> Result<()> {
    let device = Device::started("atlas")?;
    let mut browser = Browser::open(&device)?;
    let (_, port) = browser.host.split_once(':').context("A port")?;
    for host in [
        "evil.example",
        &format!("evil.example:{port}"),
        "127.0.0.1",
        &format!("localhost:{port}"),
    ] {
        expect_code(&ask(&browser, "GET /", &format!("Host: {host}"), "")?, 421).context(host.to_owned())?;
    }
    browser.cookie.push('0');
    let refused = browser.get("/")?;
    ensure!(!refused.contains("atlas"), "{refused}");
    expect_code(&refused, 401)
}

#[test]
fn only_the_forms_of_the_web_ui_change_anything() -> Result<()> {
    let device = Device::started("anna")?;
    let browser = Browser::open(&device)?;
    let own = format!("http://{}", browser.host);
    let form = format!("form={}", field(&browser.get("/")?, "form")?);
    for (origin, body, code) in [
        ("http://evil.example", form.as_str(), 403),
        ("http://127.0.0.1:1", &form, 403),
        ("null", &form, 403),
        (&own, "", 403),
        (&own, "form=guessed", 403),
        (&own, &format!("{form}&fill={}", "a".repeat(20_000)), 413),
        (&own, &form, 303),
    ] {
        let headers = format!("Host: {}\r\nOrigin: {origin}", browser.host);
        expect_code(&ask(&browser, "POST /resume", &headers, body)?, code).context(origin.to_owned())?;
    }
    expect_code(&browser.get(&format!("/resume?{form}"))?, 404)
}

#[test]
fn the_server_ends_with_the_last_session_and_starts_again_on_request() -> Result<()> {
    let device = Device::started("anna")?;
    let browser = Browser::open(&device)?;
    expect_code(&browser.send("/leave", "")?, 200)?;
    wait_until("the server to end", PATIENCE, || {
        let connected = TcpStream::connect(&browser.host);
        Ok(connected.map_or(Ok(()), |_| Err("it listens".to_owned())))
    })?;
    expect_code(&Browser::open(&device)?.get("/")?, 200)
}
