//! Properties that hold for any request from a browser (`fuzz/corpus/http`). An input is a query string on the first line,
//! followed by headers.

use axum::http::{HeaderName, HeaderValue};

use super::*;
use crate::http::config::Network;
use crate::http::{Query, encoded};
use crate::time;

/// hyper's limit.
const MAX_HEADERS: usize = 100;

pub(crate) fn check(bytes: &[u8]) {
    let mut lines = bytes.split(|byte| *byte == b'\n');
    check_query(lines.next().unwrap_or_default());
    let headers: HeaderMap = lines.take(MAX_HEADERS).filter_map(header).collect();
    for size in [0, 10, u64::MAX] {
        let range = only(&headers, "range").and_then(|range| parse_range(range, size));
        assert!(range.is_none_or(|range| range.start <= range.end && range.end <= size));
    }
    let own = SocketAddr::from(([127, 0, 0, 1], 22080));
    assert!(cookie(&headers, own).is_none_or(|secret| !secret.contains(';')));
    check_origin(&headers);
}

fn header(line: &[u8]) -> Option<(HeaderName, HeaderValue)> {
    let mut parts = line.splitn(2, |byte| *byte == b':');
    let name = HeaderName::from_bytes(parts.next()?).ok()?;
    Some((name, HeaderValue::from_bytes(parts.next()?.trim_ascii()).ok()?))
}

fn check_query(text: &[u8]) {
    let query = Query::parse(text);
    assert!(query.get("path").is_none_or(|path| path.len() <= text.len()));
    if let Ok(Some(at)) = time::parse(&query.text("at")) {
        // These must not panic at the ends of the calendar.
        std::hint::black_box((time::system(at), time::exact(at), time::field(at)));
    }
    let escaped = encoded(text);
    assert!(
        escaped
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"%-._~/".contains(&byte))
    );
    let again = Query::parse(format!("path={escaped}").as_bytes());
    assert_eq!(again.get("path"), Some(text));
}

/// Only known hosts are served, and only a trusted proxy can name another client.
fn check_origin(headers: &HeaderMap) {
    let web = Web {
        public_urls: vec![Origin::parse("https://sync.example.org").expect("a URL")],
        trusted_proxies: vec![Network::parse("10.0.0.0/8").expect("a range")],
        ..Web::default()
    };
    if let Some(origin) = fixed_origin(&web, headers) {
        let is_own = origin.host == "localhost" || origin.host.parse::<IpAddr>().is_ok();
        assert!(is_own || web.public_urls.contains(&origin));
        assert_eq!(Origin::parse(&origin.to_string()).as_ref(), Ok(&origin));
    }
    let (stranger, proxy) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([10, 0, 0, 1]));
    assert_eq!(forwarded_for(&web, stranger, headers), stranger);
    assert!(forwarded_for(&web, proxy, headers) == proxy || headers.contains_key("x-forwarded-for"));
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("http", 500, check);
}
