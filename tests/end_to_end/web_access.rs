//! The web UI at its fixed address: the password, TLS, reverse proxies and reloads. All listeners are on loopback.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Output, Stdio};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, PATIENCE, free_port, wait_until};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::healing::{IN_SYNC, wait_for_log, wait_for_status};

const PASSWORD: &str = " gr\u{fc}ne & wiese+1";
/// The same, as a form field.
const RIGHT: &str = "password=+gr%C3%BCne+%26+wiese%2B1";
const WRONG: &str = "password=something+else";

/// A browser, or a proxy that forwards for one.
#[derive(Clone)]
struct Client {
    port: u16,
    /// The only certificate that it trusts; `None`: plain HTTP.
    trusted: Option<CertificateDer<'static>>,
    host: String,
    origin: String,
    forwarded_for: String,
    cookie: String,
}

impl Client {
    fn new(port: u16, trusted: Option<CertificateDer<'static>>) -> Self {
        let scheme = if trusted.is_some() { "https" } else { "http" };
        Self {
            port,
            trusted,
            host: format!("127.0.0.1:{port}"),
            origin: format!("{scheme}://127.0.0.1:{port}"),
            forwarded_for: "192.0.2.1".to_owned(),
            cookie: String::new(),
        }
    }

    /// Returns the whole response, which must have this status.
    fn expect(&self, status: u16, line: &str, body: &str) -> Result<String> {
        let request = format!(
            "{line} HTTP/1.1\r\nHost: {}\r\nOrigin: {}\r\nX-Forwarded-For: {}\r\nCookie: {}\r\n\
             Connection: close\r\nContent-Length: {}\r\n\r\n{body}",
            self.host,
            self.origin,
            self.forwarded_for,
            self.cookie,
            body.len()
        );
        let stream = connect(self.port)?;
        let response = match &self.trusted {
            None => exchange(stream, &request),
            Some(certificate) => {
                let mut roots = RootCertStore::empty();
                roots.add(certificate.clone())?;
                #[expect(
                    deprecated,
                    reason = "the post-quantum provider needs a second crypto library"
                )]
                let provider = Arc::new(rustls::crypto::ring::default_provider());
                let config = ClientConfig::builder_with_provider(provider)
                    .with_safe_default_protocol_versions()?
                    .with_root_certificates(roots)
                    .with_no_client_auth();
                let tls = ClientConnection::new(Arc::new(config), "127.0.0.1".try_into()?)?;
                exchange(StreamOwned::new(tls, stream), &request)
            }
        };
        ensure!(
            response.starts_with(&format!("HTTP/1.1 {status} ")),
            "{line}: {response}"
        );
        Ok(response)
    }

    /// Keeps the cookie of a redirect, and returns the response.
    fn enter(&mut self, line: &str, body: &str) -> Result<String> {
        let response = self.expect(303, line, body)?;
        self.cookie = between(&response, "set-cookie: ", ";")?.to_owned();
        Ok(response)
    }

    fn sign_in(&mut self) -> Result<String> {
        self.enter("POST /login", RIGHT)
    }

    /// Returns the field that the session's forms must have.
    fn form(&self) -> Result<String> {
        let page = self.expect(200, "GET /", "")?;
        Ok(format!(
            "form={}",
            between(&page, r#"name="form" value=""#, "\"")?
        ))
    }
}

fn connect(port: u16) -> Result<TcpStream> {
    let stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    Ok(stream)
}

/// A request that is refused early is not read to its end, which resets the connection after the response.
fn exchange(mut stream: impl Read + Write, request: &str) -> String {
    let mut response = Vec::new();
    let sent = stream.write_all(request.as_bytes());
    let read = stream.read_to_end(&mut response);
    if response.is_empty() {
        return format!("{sent:?} {read:?}");
    }
    String::from_utf8_lossy(&response).into_owned()
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Result<&'a str> {
    let found = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    Ok(found.with_context(|| format!("{start} in {text}"))?.0)
}

fn configure(device: &Device, port: u16, keys: &str) -> Result<()> {
    device.configure(&format!("[web]\nlisten = \"127.0.0.1:{port}\"\n{keys}\n"))
}

fn start(keys: &str) -> Result<(Device, u16)> {
    let (mut device, port) = (Device::new("nas")?, free_port()?);
    configure(&device, port, keys)?;
    device.start()?;
    Ok((device, port))
}

fn try_password(device: &Device, input: &str) -> Result<Output> {
    let mut child = Command::new(&Binaries::get()?.syncctl)
        .arg("--socket")
        .arg(device.socket())
        .args(["web", "password", "--timeout", "60s"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    child
        .stdin
        .take()
        .context("A pipe")?
        .write_all(input.as_bytes())?;
    Ok(child.wait_with_output()?)
}

fn set_password(device: &Device, password: &str) -> Result<()> {
    let output = try_password(device, &format!("{password}\r\n"))?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

/// Waits until `syncctl web --json` contains a text, and returns its result.
fn wait_for_access(device: &Device, text: &str) -> Result<Value> {
    wait_until(text, PATIENCE, || {
        let json = device.ctl(["web", "--json"])?.stdout;
        Ok(if json.contains(text) {
            Ok(serde_json::from_str(&json)?)
        } else {
            Err(json)
        })
    })
}

fn fingerprint(certificate: &[u8]) -> String {
    let digest = Sha256::digest(certificate);
    let pairs: Vec<String> = digest.iter().map(|byte| format!("{byte:02X}")).collect();
    pairs.join(":")
}

fn https_client(device: &Device, port: u16) -> Result<Client> {
    let pem = fs::read(device.state().join("web/certificate.pem"))?;
    let certificate = CertificateDer::from_pem_slice(&pem)?;
    wait_for_access(device, &fingerprint(&certificate))?;
    Ok(Client::new(port, Some(certificate)))
}

#[test]
fn without_a_password_the_daemon_syncs_but_does_not_listen_beyond_loopback() -> Result<()> {
    const ADVICE: &str = "syncctl web password";
    let (mut device, port) = (Device::new("nas")?, free_port()?);
    device.configure(&format!("[web]\nlisten = \"0.0.0.0:{port}\"\ntls = false\n"))?;
    device.start()?;
    wait_for_log(&mut device, ADVICE)?;
    wait_for_status(&mut device, &["WEB_UNAVAILABLE", ADVICE, IN_SYNC])?;
    for (command, code) in [(&["web"][..], 1), (&["open", "--print"], 0)] {
        let ctl = device.ctl(command.iter().copied())?;
        ensure!(ctl.code == Some(code) && ctl.stderr.contains(ADVICE), "{ctl:?}");
    }
    ensure!(
        device
            .ctl(["doctor", "--timeout", "60s"])?
            .stdout
            .contains(ADVICE)
    );
    let short = try_password(&device, "short\n")?;
    let message = String::from_utf8(short.stderr)?;
    ensure!(
        !short.status.success() && message.contains("at least 8"),
        "{message}"
    );
    ensure!(connect(port).is_err());
    let page = crate::page::Browser::open(&device)?.get("/")?;
    ensure!(page.starts_with("HTTP/1.1 200 "), "{page}");
    Ok(())
}

#[test]
fn a_password_session_works_over_tls_until_it_signs_out_or_the_password_changes() -> Result<()> {
    let (mut device, port) = start("tls = true")?;
    ensure!(connect(port).is_err());
    set_password(&device, PASSWORD)?;
    ensure!(!device.status()?.0.to_string().contains("WEB_UNAVAILABLE"));
    let mut client = https_client(&device, port)?;
    let form = client.expect(401, "GET /log?device=x", "")?;
    ensure!(
        form.contains(r#"name="next" value="/log?device=x""#) && !form.contains("nas"),
        "{form}"
    );
    client.expect(401, "POST /login", WRONG)?;
    let plain = Client::new(port, None).expect(303, "POST /login", RIGHT)?;
    ensure!(plain.contains(&format!("location: {}/\r", client.origin)) && !plain.contains("set-cookie"));

    let entered = client.enter("POST /login", &format!("{RIGHT}&next=/log&remember=on"))?;
    for text in [
        "location: /log\r",
        "HttpOnly; SameSite=Strict; Secure; Max-Age=2592000",
    ] {
        ensure!(entered.contains(text), "{entered}");
    }
    client.expect(303, "POST /leave", &client.form()?)?;
    client.expect(401, "GET /", "")?;

    device.restart()?;
    client.sign_in()?;
    for file in ["web", "web/password", "web/certificate.pem"] {
        let mode = fs::metadata(device.state().join(file))?.permissions().mode();
        ensure!(mode & 0o077 == 0, "{file}: {mode:o}");
    }
    set_password(&device, "something else")?;
    client.expect(401, "GET /", "")?;
    client.expect(401, "POST /login", RIGHT)?;
    client.enter("POST /login", WRONG)?;
    device.ctl_ok(["web", "password", "--remove"])?;
    ensure!(connect(port).is_err());
    let log = fs::read_to_string(device.log_path())?;
    ensure!(!log.contains("wiese") && !log.contains("something"), "{log}");
    Ok(())
}

#[test]
fn a_password_session_outlasts_a_restart_unless_the_settings_or_the_password_changed() -> Result<()> {
    let (mut device, port) = start("")?;
    set_password(&device, PASSWORD)?;
    let mut client = Client::new(port, None);
    client.sign_in()?;
    let (form, instance) = (client.form()?, client.expect(200, "GET /instance", "")?);
    device.restart()?;
    client.expect(303, "POST /rescan", &form)?;
    ensure!(client.expect(200, "GET /instance", "")?.lines().last() != instance.lines().last());

    device.stop()?;
    configure(&device, port, "add_folders = false")?;
    device.start()?;
    client.expect(401, "GET /", "")?;
    client.sign_in()?;
    for action in ["POST /this-device/restart", "POST /this-device/stop"] {
        let page = client.expect(200, action, &client.form()?)?;
        ensure!(
            page.contains("notice bad") && !page.contains("data-instance"),
            "{page}"
        );
    }
    client.expect(403, "GET /this-device/configuration", "")?;
    client.expect(403, "GET /this-device/messages", "")?;

    device.stop()?;
    fs::remove_file(device.state().join("web/password"))?;
    device.start()?;
    client.expect(401, "GET /", "")?;
    Ok(())
}

#[test]
fn a_folders_services_check_the_user_of_the_session() -> Result<()> {
    for (setting, is_restricted) in [("add_folders = false", true), ("", false)] {
        let (device, port) = start(setting)?;
        set_password(&device, PASSWORD)?;
        let mut client = Client::new(port, None);
        client.sign_in()?;
        // Without a location, a caller who may add a vault gets another error.
        let page = client.expect(200, "POST /vault", &client.form()?)?;
        ensure!(page.contains("notice bad"), "{page}");
        ensure!(
            page.contains("this session may not add a vault") == is_restricted,
            "{page}"
        );
    }
    Ok(())
}

#[test]
fn foreign_oversized_and_idle_requests_neither_act_nor_block() -> Result<()> {
    let (device, port) = start("tls = true")?;
    set_password(&device, PASSWORD)?;
    let mut client = https_client(&device, port)?;
    let idle = (0..140).map(|_| connect(port)).collect::<Result<Vec<_>>>()?;
    client.sign_in()?;
    ensure!((&idle[0]).read(&mut [0])? == 0, "the oldest one is closed");
    drop(idle);

    let (form, mut foreign) = (client.form()?, client.clone());
    "https://other.example".clone_into(&mut foreign.origin);
    foreign.expect(403, "POST /leave", &form)?;
    foreign.expect(403, "POST /login", RIGHT)?;
    "other.example".clone_into(&mut foreign.host);
    foreign.expect(421, "GET /", "")?;
    client.expect(403, "POST /leave", "form=guessed")?;
    client.expect(413, "POST /login", &"a".repeat(20_000))?;
    client.expect(200, "GET /", "")?;

    // No proxy is trusted, so the header does not make these different clients.
    for number in 1..=5 {
        client.forwarded_for = format!("192.0.2.{number}");
        client.expect(401, "POST /login", WRONG)?;
    }
    ensure!(
        client
            .expect(429, "POST /login", RIGHT)?
            .contains("retry-after: ")
    );
    client.expect(200, "GET /", "")?;
    Ok(())
}

#[test]
fn behind_a_proxy_the_public_url_is_the_origin_and_clients_are_throttled_separately() -> Result<()> {
    let (mut device, port) =
        start("public_urls = [\"https://sync.example.org\"]\ntrusted_proxies = [\"127.0.0.1\"]")?;
    ensure!(connect(port).is_err(), "a proxy makes loopback remote");
    set_password(&device, PASSWORD)?;
    let mut client = Client::new(port, None);
    "https://sync.example.org".clone_into(&mut client.origin);
    let mut guesser = client.clone();
    for number in 1..=6 {
        guesser.forwarded_for = format!("192.0.2.{number}, 198.51.100.7");
        guesser.expect(if number <= 5 { 401 } else { 429 }, "POST /login", WRONG)?;
    }
    wait_for_log(&mut device, "198.51.100.7")?;
    for host in [client.host.clone(), "sync.example.org".to_owned()] {
        client.host = host;
        ensure!(client.sign_in()?.contains("; Secure"));
        client.expect(303, "POST /leave", &client.form()?)?;
    }
    "http://sync.example.org".clone_into(&mut client.origin);
    client.expect(403, "POST /login", RIGHT)?;
    Ok(())
}

#[test]
fn a_reload_renews_the_certificate_without_ending_sessions_and_moves_the_listener() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (cert, key) = (dir.path().join("cert.pem"), dir.path().join("key.pem"));
    let keys = format!("cert = {cert:?}\nkey = {key:?}");
    let (device, port) = start(&keys)?;
    let issue = || -> Result<CertificateDer<'static>> {
        let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        fs::write(&cert, issued.cert.pem())?;
        fs::write(&key, issued.signing_key.serialize_pem())?;
        device.reload()?;
        wait_for_access(&device, &fingerprint(issued.cert.der()))?;
        Ok(issued.cert.der().clone())
    };
    set_password(&device, PASSWORD)?;
    wait_for_access(&device, "cert.pem: No such file")?;
    let mut client = Client::new(port, Some(issue()?));
    client.sign_in()?;
    fs::write(&key, "")?;
    device.reload()?;
    wait_for_access(&device, "still uses its previous certificate")?;
    client.expect(200, "GET /", "")?;
    client.trusted = Some(issue()?);
    client.expect(200, "GET /", "")?;

    let other = free_port()?;
    let taken = TcpListener::bind(("127.0.0.1", other))?;
    configure(&device, other, &keys)?;
    device.reload()?;
    wait_for_access(&device, "free the port")?;
    ensure!(connect(port).is_err());
    drop(taken);
    wait_for_access(&device, r#""listening":true"#)?;
    Client::new(other, client.trusted).sign_in()?;
    device.configure("")?;
    device.reload()?;
    wait_for_access(&device, r#""listen":null"#)?;
    ensure!(connect(other).is_err());
    Ok(())
}

#[test]
fn on_loopback_the_link_of_open_leads_to_the_fixed_address() -> Result<()> {
    let (device, port) = start("")?;
    let mut client = Client::new(port, None);
    ensure!(client.expect(401, "GET /", "")?.contains("syncctl open"));
    client.expect(401, "POST /login", "password=")?;
    let url = device.ctl_ok(["open", "--print"])?;
    let path = url.trim().strip_prefix(&client.origin).context(url.clone())?;
    client.enter(&format!("GET {path}"), "")?;
    client.expect(200, "POST /leave", &client.form()?)?;
    client.expect(401, "GET /", "")?;

    // As through `ssh -L` with another local port.
    set_password(&device, PASSWORD)?;
    (client.host, client.origin) = ("localhost:9000".to_owned(), "http://localhost:9000".to_owned());
    ensure!(!client.sign_in()?.contains("Secure"));
    client.expect(200, "GET /", "")?;
    Ok(())
}
