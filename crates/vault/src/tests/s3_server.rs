//! A small S3 server on loopback. Its listings are unsorted and have an empty page, and it fails as it is told to.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use data_encoding::BASE64;
use jiff::Timestamp;
use md5::{Digest as _, Md5};

use crate::lock;

const PAGE: usize = 400;

/// What happens to the next request.
#[derive(Debug, Clone)]
pub(super) enum Fault {
    /// An error document with this status, further header lines and content.
    Refuse(u16, String, String),
    /// The answer ends early, with or without a header that shows it.
    Truncate {
        has_length: bool,
    },
    /// The connection stays open without an answer, or after half of it.
    Stall {
        is_midway: bool,
    },
    Close,
    IgnoreRange,
    /// A bit of the request's body flips.
    Corrupt,
    /// The listing names its own page as the next.
    Repeat,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    pub(super) faults: VecDeque<Fault>,
    pub(super) requests: usize,
    /// The seconds by which its clock is ahead.
    pub(super) skew: i64,
    /// The keys of the objects in `DEEP_ARCHIVE`.
    pub(super) archived: BTreeSet<String>,
    /// With versioning, the keys of the deleted objects whose bytes remain.
    pub(super) hidden: Option<BTreeSet<String>>,
}

pub(super) fn refusal(status: u16, code: &str) -> Fault {
    Fault::Refuse(status, String::new(), format!("<Code>{code}</Code>"))
}

/// Returns the endpoint. The server has one bucket, `bucket`, and ends with the test program.
pub(super) fn start() -> (String, Arc<Mutex<State>>) {
    let (listener, state) = (
        TcpListener::bind("127.0.0.1:0").unwrap(),
        Arc::<Mutex<State>>::default(),
    );
    let (endpoint, shared) = (
        format!("http://{}", listener.local_addr().unwrap()),
        state.clone(),
    );
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let state = shared.clone();
            std::thread::spawn(move || while serve(&stream, &state).unwrap_or(false) {});
        }
    });
    (endpoint, state)
}

struct Request {
    method: String,
    key: String,
    /// The parameters and the headers.
    fields: HashMap<String, String>,
    body: Vec<u8>,
}

fn read_request(stream: &TcpStream) -> io::Result<Request> {
    let mut reader = BufReader::new(stream);
    let lines = reader
        .by_ref()
        .lines()
        .map_while(|line| line.ok().filter(|it| !it.is_empty()));
    let lines = Vec::from_iter(lines);
    let start = Vec::from_iter(
        lines
            .first()
            .ok_or(io::ErrorKind::UnexpectedEof)?
            .split([' ', '?']),
    );
    let parameters = start[2]
        .split('&')
        .map(|it| it.split_once('=').unwrap_or((it, "")));
    let fields = parameters.chain(lines[1..].iter().filter_map(|it| it.split_once(": ")));
    let fields: HashMap<_, _> = fields
        .map(|(name, value)| (name.to_lowercase(), value.replace("%2F", "/")))
        .collect();
    let mut body = vec![0; fields.get("content-length").map_or(0, |it| it.parse().unwrap())];
    reader.read_exact(&mut body)?;
    let (method, key) = (
        start[0].to_owned(),
        start[1].strip_prefix("/bucket/").unwrap().to_owned(),
    );
    Ok(Request {
        method,
        key,
        fields,
        body,
    })
}

/// Answers one request, and returns whether the connection stays open.
fn serve(mut stream: &TcpStream, state: &Mutex<State>) -> io::Result<bool> {
    let (mut request, mut state) = (read_request(stream)?, lock(state));
    state.requests += 1;
    let now = Timestamp::from_second(Timestamp::now().as_second() + state.skew).unwrap();
    let signed = jiff::civil::DateTime::strptime("%Y%m%dT%H%M%SZ", &request.fields["x-amz-date"]).unwrap();
    let signed = jiff::tz::Offset::UTC.to_timestamp(signed).unwrap();
    let is_timely = signed.as_second().abs_diff(now.as_second()) < 900;
    let fault = if is_timely {
        state.faults.pop_front()
    } else {
        Some(refusal(403, "AccessDenied"))
    };
    match fault {
        Some(Fault::IgnoreRange) => drop(request.fields.remove("range")),
        Some(Fault::Corrupt) => request.body[0] ^= 1,
        _ => {}
    }
    let (status, mut headers, body) = match &fault {
        Some(Fault::Refuse(status, headers, content)) => (*status, headers.clone(), error(content)),
        Some(Fault::Repeat) => (200, String::new(), listing("", Some(1))),
        _ => perform(request, &mut state),
    };
    drop(state);
    if !matches!(fault, Some(Fault::Truncate { has_length: false })) {
        headers += &format!("content-length: {}\r\n", body.len());
    }
    let head = format!(
        "HTTP/1.1 {status} X\r\ndate: {}\r\n{headers}\r\n",
        now.strftime("%a, %d %b %Y %H:%M:%S GMT")
    );
    let answer = [head.as_bytes(), &body].concat();
    let len = match fault {
        Some(Fault::Close | Fault::Stall { is_midway: false }) => 0,
        Some(Fault::Truncate { .. } | Fault::Stall { .. }) => head.len() + body.len() / 2,
        _ => return stream.write_all(&answer).map(|()| true),
    };
    stream.write_all(&answer[..len])?;
    if matches!(fault, Some(Fault::Stall { .. })) {
        stream.read_to_end(&mut Vec::new())?;
    }
    Ok(false)
}

fn error(content: &str) -> Vec<u8> {
    format!("<Error>{content}</Error>").into_bytes()
}

fn listing(content: &str, next: Option<usize>) -> Vec<u8> {
    let token = next.map(|it| format!("<NextContinuationToken>{it}</NextContinuationToken>"));
    // The namespace of Google Cloud Storage.
    let start = "<?xml version='1.0'?><ListBucketResult xmlns='http://doc.s3.amazonaws.com/2006-03-01'>";
    let (is_truncated, token) = (next.is_some(), token.unwrap_or_default());
    format!("{start}<IsTruncated>{is_truncated}</IsTruncated>{token}{content}</ListBucketResult>")
        .into_bytes()
}

fn perform(request: Request, state: &mut State) -> (u16, String, Vec<u8>) {
    let Request {
        method,
        key,
        fields,
        body,
    } = request;
    let refuse = |status, code| (status, String::new(), error(&format!("<Code>{code}</Code>")));
    let is_hidden = |key: &String| state.hidden.iter().any(|all| all.contains(key));
    match (&*method, state.objects.get(&key), fields.get("range")) {
        ("GET", ..) if fields.contains_key("versions") => {
            let version =
                is_hidden(&fields["prefix"]).then_some("<Version><VersionId>v1</VersionId></Version>");
            let listing = format!(
                "<ListVersionsResult>{}</ListVersionsResult>",
                version.unwrap_or_default()
            );
            (200, String::new(), listing.into_bytes())
        }
        ("GET", ..) if key.is_empty() => (200, String::new(), list(&fields, state)),
        ("GET", None, _) if is_hidden(&key) => (
            404,
            "x-amz-delete-marker: true\r\n".to_owned(),
            error("<Code>NoSuchKey</Code>"),
        ),
        ("GET", ..) if state.archived.contains(&key) => refuse(403, "InvalidObjectState"),
        ("GET", None, _) => refuse(404, "NoSuchKey"),
        ("GET", Some(bytes), None) => (200, String::new(), bytes.clone()),
        ("GET", Some(bytes), Some(range)) => {
            let (first, last) = range["bytes=".len()..].split_once('-').unwrap();
            let (first, last): (usize, usize) = (first.parse().unwrap(), last.parse().unwrap());
            let last = last.min(bytes.len() - 1);
            match first < bytes.len() {
                true => (
                    206,
                    format!("content-range: bytes {first}-{last}/{}\r\n", bytes.len()),
                    bytes[first..=last].to_vec(),
                ),
                false => refuse(416, "InvalidRange"),
            }
        }
        ("PUT", ..) if fields["content-md5"] != BASE64.encode(&Md5::digest(&body)) => {
            refuse(400, "BadDigest")
        }
        ("PUT", ..) => {
            state.objects.insert(key, body);
            (200, "etag: \"0\"\r\n".to_owned(), Vec::new())
        }
        _ => {
            state.objects.remove(&key);
            match &mut state.hidden {
                Some(hidden) if fields.contains_key("versionid") => hidden.remove(&key),
                hidden => hidden.as_mut().is_some_and(|it| it.insert(key)),
            };
            (200, String::new(), Vec::new())
        }
    }
}

fn list(fields: &HashMap<String, String>, state: &State) -> Vec<u8> {
    let prefix = &fields["prefix"];
    let entry = |(key, bytes): (&String, &Vec<u8>)| match key.strip_prefix(prefix)?.split_once('/') {
        Some((dir, _)) if fields.contains_key("delimiter") => Some(format!(
            "<CommonPrefixes><Prefix>{prefix}{dir}/</Prefix></CommonPrefixes>"
        )),
        _ => Some(format!(
            "<Contents><Key>{key}</Key><Size>{}</Size><StorageClass>{}</StorageClass></Contents>",
            bytes.len(),
            if state.archived.contains(key) {
                "DEEP_ARCHIVE"
            } else {
                "STANDARD"
            }
        )),
    };
    let entries = Vec::from_iter(state.objects.iter().rev().filter_map(entry));
    let mut pages = Vec::from_iter(entries.chunks(PAGE).map(<[_]>::concat));
    if pages.len() > 1 {
        pages.insert(1, String::new());
    }
    let page = fields
        .get("continuation-token")
        .map_or(0, |it| it.parse().unwrap());
    listing(
        pages.get(page).map_or("", |it| it),
        Some(page + 1).filter(|next| *next < pages.len()),
    )
}
