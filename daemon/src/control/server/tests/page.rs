//! Tests the web UI over real loopback connections.

use std::sync::Arc;
use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::page_service_client::PageServiceClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::Code;

use super::{Reach, Running, channel, start};

/// A browser that does what it is told.
struct Browser {
    /// `127.0.0.1:` and the port.
    host: String,
    cookie: String,
}

impl Browser {
    /// Opens the page.
    async fn open(running: &Running) -> Self {
        let url = url(running).await;
        let (host, path) = url.strip_prefix("http://").unwrap().split_once('/').unwrap();
        let mut browser = Self {
            host: host.to_owned(),
            cookie: String::new(),
        };
        let opened = browser.get(&format!("/{path}")).await;
        assert!(opened.starts_with("HTTP/1.1 303 "), "{opened}");
        let cookie = opened
            .lines()
            .find_map(|line| line.strip_prefix("set-cookie: "))
            .unwrap();
        assert!(
            cookie.ends_with("; Path=/; HttpOnly; SameSite=Strict"),
            "{cookie}"
        );
        cookie.split(';').next().unwrap().clone_into(&mut browser.cookie);
        let again = browser.get(&format!("/{path}")).await;
        assert!(
            again.starts_with("HTTP/1.1 403 "),
            "the address is good once: {again}"
        );
        browser
    }

    /// Sends a request with these lines after the first, and returns all of the answer.
    async fn ask(&self, first: &str, lines: &[String], body: &str) -> String {
        let mut stream = TcpStream::connect(&self.host).await.unwrap();
        let head = format!("{first} HTTP/1.1\r\n{}\r\n", lines.join("\r\n"));
        let request = format!(
            "{head}Connection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = Vec::new();
        // Of a request that is refused early the rest is not read, which resets the connection after the answer.
        let _ = stream.read_to_end(&mut answer).await;
        String::from_utf8(answer).unwrap()
    }

    fn lines(&self) -> Vec<String> {
        vec![format!("Host: {}", self.host), format!("Cookie: {}", self.cookie)]
    }

    async fn get(&self, path: &str) -> String {
        self.ask(&format!("GET {path}"), &self.lines(), "").await
    }

    /// Sends a form from a page at an origin.
    async fn post(&self, path: &str, origin: &str, body: &str) -> String {
        let mut lines = self.lines();
        lines.push(format!("Origin: {origin}"));
        self.ask(&format!("POST {path}"), &lines, body).await
    }

    /// Returns what forms of the page must have.
    async fn form(&self) -> String {
        let page = self.get("/").await;
        let (_, after) = page.split_once(r#"name="form" value=""#).unwrap();
        format!("form={}", after.split('"').next().unwrap())
    }
}

async fn url(running: &Running) -> String {
    let mut client = PageServiceClient::new(channel(&running.path).await);
    let opened = client.open_page(v1::OpenPageRequest {}).await.unwrap();
    opened.into_inner().url
}

#[tokio::test]
async fn the_page_shows_names_as_text_and_nothing_of_it_is_kept_or_framed() {
    let running = start(|_, _| Reach::Everything);
    running
        .status
        .send_modify(|status| "<img src=x>".clone_into(&mut Arc::make_mut(status).name));
    let browser = Browser::open(&running).await;
    let page = browser.get("/").await;
    assert!(page.starts_with("HTTP/1.1 200 "), "{page}");
    assert!(
        page.contains("&lt;img src=x&gt;") && !page.contains("<img"),
        "{page}"
    );
    let (head, _) = page.split_once("\r\n\r\n").unwrap();
    for line in [
        "cache-control: no-store",
        "x-frame-options: DENY",
        "script-src 'self';",
        "frame-ancestors 'none'",
    ] {
        assert!(head.contains(line), "{head}");
    }
    assert!(!head.contains("unsafe-inline"), "{head}");
}

#[tokio::test]
async fn without_its_cookie_or_under_another_name_the_page_says_nothing() {
    let running = start(|_, _| Reach::Everything);
    let mut browser = Browser::open(&running).await;
    let port = browser.host.split_once(':').unwrap().1.to_owned();
    for host in [
        "evil.example".to_owned(),
        format!("evil.example:{port}"),
        "127.0.0.1".to_owned(),
        format!("localhost:{port}"),
    ] {
        let lines = [format!("Host: {host}"), format!("Cookie: {}", browser.cookie)];
        let refused = browser.ask("GET /", &lines, "").await;
        assert!(refused.starts_with("HTTP/1.1 421 "), "{host}: {refused}");
    }
    browser.cookie.push('0');
    let refused = browser.get("/").await;
    assert!(refused.starts_with("HTTP/1.1 401 "), "{refused}");
    assert!(!refused.contains("atlas"), "{refused}");
}

#[tokio::test]
async fn only_forms_of_the_page_itself_change_anything() {
    let running = start(|_, _| Reach::Everything);
    let browser = Browser::open(&running).await;
    let (own, form) = (format!("http://{}", browser.host), browser.form().await);
    for (origin, body, code) in [
        ("http://evil.example", form.as_str(), 403),
        ("http://127.0.0.1:1", &form, 403),
        ("null", &form, 403),
        (&own, "", 403),
        (&own, "form=guessed", 403),
        (&own, &format!("{form}&fill={}", "a".repeat(20_000)), 413),
        (&own, &form, 303),
    ] {
        let answer = browser.post("/resume", origin, body).await;
        assert!(
            answer.starts_with(&format!("HTTP/1.1 {code} ")),
            "{origin}: {answer}"
        );
    }
    let by_address = browser.get(&format!("/resume?{form}")).await;
    assert!(by_address.starts_with("HTTP/1.1 404 "), "{by_address}");
}

#[tokio::test]
async fn whoever_may_only_read_does_not_get_an_address() {
    let running = start(|_, _| Reach::Reads);
    let mut client = PageServiceClient::new(channel(&running.path).await);
    let refused = client.open_page(v1::OpenPageRequest {}).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
}

#[tokio::test]
async fn the_server_ends_when_the_last_has_left_and_comes_back_when_asked() {
    let running = start(|_, _| Reach::Everything);
    let browser = Browser::open(&running).await;
    let form = browser.form().await;
    let left = browser
        .post("/leave", &format!("http://{}", browser.host), &form)
        .await;
    assert!(left.starts_with("HTTP/1.1 200 "), "{left}");
    let gone = async {
        while TcpStream::connect(&browser.host).await.is_ok() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), gone).await.unwrap();
    Browser::open(&running).await;
}
