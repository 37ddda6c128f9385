//! Sends signed requests, repeats those that may succeed later, and explains the others.
//!
//! **Only the endpoint, or the bucket's name below it, is contacted**: no redirect is followed, and no proxy or metadata service is asked. A signed URL contains
//! the key's id and token, and a server may echo them, so errors quote neither URLs nor the server's messages.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::header::{DATE, RETRY_AFTER};
use hyper::{Request, Response};
use hyper_rustls::{ConfigBuilderExt as _, HttpsConnector};
use hyper_util::client::legacy;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use jiff::Timestamp;
use rusty_s3::S3Action;
use tokio::runtime::Runtime;

use super::connection::{Connector, Shaper};
use super::{Address, Credentials};
use crate::Error;
use crate::object::MAX_OBJECT;
use crate::storage::PATIENCE;

const ATTEMPTS: u32 = 5;
/// A server that cannot be reached or does not answer is tried less often, since being offline is normal.
const ATTEMPTS_IF_SILENT: u32 = 2;
/// The status of a full storage, which providers report in different ways.
const FULL: u16 = 507;
/// The codes with which servers refuse a bucket's name in the path.
const NEEDS_HOST: [&str; 3] = [
    "SecondLevelDomainForbidden",
    "PathStyleDomainForbidden",
    "VirtualHostDomainRequired",
];
/// How long a signature is valid.
const VALIDITY: Duration = Duration::from_mins(15);
/// A refusal from a server whose clock differs by more than this is tried again with its time.
const SKEW_SECONDS: i64 = 30;

/// Drives all connections. Callers block on it from threads of their own.
static RUNTIME: LazyLock<std::io::Result<Runtime>> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(1).thread_name("s3").enable_all().build()
});

#[derive(Debug, Clone, Copy)]
pub(crate) struct Timing {
    /// How long a connection may pass no byte.
    pub(crate) stall: Duration,
    /// The first pause between two attempts; each further one is twice as long.
    pub(crate) pause: Duration,
}

/// Why a request failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// The server cannot be reached, or does not answer.
    Silent(String),
    /// Another attempt may succeed, at the earliest after this time.
    Temporary(String, Duration),
    /// With the status and the error code, if the server answered.
    Final(String, Option<(u16, String)>),
}

impl Failure {
    /// Returns an error that names the cause even if the server is unreachable, for a user who has just given the address.
    pub(super) fn explained(self) -> Error {
        match self {
            Self::Final(why, Some((FULL, _))) => Error::io(
                "write to the bucket",
                std::io::Error::new(std::io::ErrorKind::StorageFull, why),
            ),
            Self::Silent(why) | Self::Temporary(why, _) | Self::Final(why, _) => Error::Bucket(why),
        }
    }

    /// Returns whether the server has accepted the key, but does not allow the action.
    pub(super) fn is_forbidden(&self) -> bool {
        let bad_key = [
            "ExpiredToken",
            "InvalidToken",
            "InvalidAccessKeyId",
            "SignatureDoesNotMatch",
        ];
        matches!(self, Self::Final(_, Some((400 | 401 | 403 | 405 | 409 | 501, code))) if !bad_key.contains(&&**code))
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Silent(why) => {
                tracing::debug!(why, "The vault's server is unreachable");
                Self::Offline
            }
            failure => failure.explained(),
        }
    }
}

#[derive(Debug)]
pub(super) struct Client {
    pub(super) address: Address,
    credentials: Credentials,
    http: legacy::Client<HttpsConnector<Connector>, Full<Bytes>>,
    pause: Duration,
    /// The seconds by which the server's clock is ahead.
    skew: AtomicI64,
    /// Whether the server has asked for the bucket in the host name.
    is_hosted: AtomicBool,
    has_worked: AtomicBool,
    has_versions: AtomicBool,
    /// Set if the client is persistent.
    pub(super) notify: OnceLock<fn(&str)>,
}

impl Client {
    pub(super) fn new(
        address: Address,
        credentials: Credentials,
        shaper: Option<Shaper>,
        timing: Timing,
    ) -> Result<Self, Error> {
        #[expect(
            deprecated,
            reason = "the post-quantum provider needs a second crypto library"
        )]
        let tls =
            rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let tls = tls
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::Bucket(error.to_string()))?;
        let tls = match address.bucket.base_url().scheme() {
            "http" => tls.with_root_certificates(rustls::RootCertStore::empty()),
            _ => tls
                .with_native_roots()
                .map_err(|error| Error::io("load the system's CA certificates", error))?,
        };
        let connector = Connector {
            stall: timing.stall,
            shaper,
        };
        let mut http = legacy::Client::builder(TokioExecutor::new());
        http.pool_timer(TokioTimer::new())
            .pool_idle_timeout(timing.stall / 4);
        Ok(Self {
            address,
            credentials,
            http: http.build(HttpsConnector::from((connector, tls.with_no_client_auth()))),
            pause: timing.pause,
            skew: AtomicI64::new(0),
            is_hosted: AtomicBool::new(false),
            has_worked: AtomicBool::new(false),
            has_versions: AtomicBool::new(false),
            notify: OnceLock::new(),
        })
    }

    /// Returns whether any answer so far has named a version of an object.
    pub(super) fn has_versions(&self) -> bool {
        self.has_versions.load(Ordering::Relaxed)
    }

    /// Performs the action that `build` returns. `read` gets each successful response, and returns `None` if it is malformed or truncated.
    pub(super) fn send<'a, A: S3Action<'a>, T>(
        &'a self,
        build: impl Fn(&'a rusty_s3::Bucket, Option<&'a rusty_s3::Credentials>) -> A,
        body: &[u8],
        read: impl Fn(Response<Bytes>) -> Option<T>,
    ) -> Result<T, Failure> {
        let attempt = |bucket| self.repeat(build(bucket, Some(&self.credentials.0)), body, &read);
        let Some(hosted) = &self.address.hosted else {
            return attempt(&self.address.bucket);
        };
        if !self.is_hosted.load(Ordering::Relaxed) {
            match attempt(&self.address.bucket) {
                Err(Failure::Final(_, Some((_, code)))) if NEEDS_HOST.contains(&&*code) => {
                    self.is_hosted.store(true, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        attempt(hosted)
    }

    fn repeat<'a, A: S3Action<'a>, T>(
        &self,
        mut action: A,
        body: &[u8],
        read: impl Fn(Response<Bytes>) -> Option<T>,
    ) -> Result<T, Failure> {
        let runtime = RUNTIME
            .as_ref()
            .map_err(|error| Failure::Final(format!("Cannot start a thread: {error}"), None))?;
        let (headers, body, mut attempt) = (action.headers_mut().clone(), Bytes::copy_from_slice(body), 0);
        let start = Instant::now();
        loop {
            let skew = self.skew.load(Ordering::Relaxed);
            let time = Timestamp::from_second(now().saturating_add(skew)).unwrap_or_default();
            let request = Request::builder()
                .method(A::METHOD.to_str())
                .uri(action.sign_with_time(VALIDITY, &time).as_str());
            let request = headers
                .iter()
                .fold(request, |request, (name, value)| request.header(name, value));
            let request = request.body(Full::new(body.clone()));
            let request =
                request.map_err(|error| Failure::Final(format!("Cannot build a request: {error}"), None))?;
            let result = runtime.block_on(self.exchange(request)).and_then(|response| {
                let header = |name| response.headers().get(name);
                let has_version = header("x-amz-version-id").is_some_and(|it| it != "null")
                    || header("x-amz-delete-marker").is_some_and(|it| it == "true");
                self.has_versions.fetch_or(has_version, Ordering::Relaxed);
                if !response.status().is_success() {
                    return Err(self.refusal(&response, A::METHOD.to_str(), skew));
                }
                let why = format!(
                    "{} sent an incomplete answer, or is not an S3 server",
                    self.address.endpoint()
                );
                read(response).ok_or(Failure::Temporary(why, Duration::ZERO))
            });
            attempt += 1;
            self.has_worked.fetch_or(result.is_ok(), Ordering::Relaxed);
            // A mistyped address must still fail at once.
            let may_wait = self.has_worked.load(Ordering::Relaxed) && start.elapsed() < PATIENCE;
            let least = match result {
                Err(Failure::Silent(why) | Failure::Temporary(why, _))
                    if may_wait && let Some(notify) = self.notify.get() =>
                {
                    if attempt == ATTEMPTS_IF_SILENT {
                        notify(&format!(
                            "{why}; trying for up to {} minutes",
                            PATIENCE.as_secs() / 60
                        ));
                    }
                    Duration::ZERO
                }
                Err(Failure::Silent(_)) if attempt < ATTEMPTS_IF_SILENT => Duration::ZERO,
                Err(Failure::Temporary(_, least)) if attempt < ATTEMPTS => least,
                result => return result,
            };
            // Devices that were throttled together must not return together.
            let jitter = crate::random().map_or(0, |bytes| u32::from(bytes[0]));
            let pause = self.pause * (1 << (attempt - 1).min(ATTEMPTS)) * (256 + jitter) / 256;
            std::thread::sleep(pause.max(least.min(self.pause * 64)));
        }
    }

    async fn exchange(&self, request: Request<Full<Bytes>>) -> Result<Response<Bytes>, Failure> {
        let endpoint = self.address.endpoint();
        let broken = |cause| {
            Failure::Temporary(
                format!("The connection to {endpoint} failed: {cause}"),
                Duration::ZERO,
            )
        };
        let response = self.http.request(request).await.map_err(|error| {
            let cause = root_cause(&error);
            let kind = cause.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
            if cause.is::<rustls::Error>() {
                let remedy = cause.to_string().contains("CaUsedAsEndEntity").then_some(
                    "; its certificate is that of a CA, so make another with: openssl req -x509 -addext basicConstraints=critical,CA:FALSE -addext subjectAltName=DNS:HOST",
                );
                Failure::Final(format!("Cannot establish TLS with {endpoint}: {cause}{}", remedy.unwrap_or_default()), None)
            } else if error.is_connect() || kind == Some(std::io::ErrorKind::TimedOut) {
                Failure::Silent(format!("Cannot reach {endpoint}: {cause}"))
            } else {
                broken(cause.to_string())
            }
        })?;
        let (parts, body) = response.into_parts();
        let body = Limited::new(body, MAX_OBJECT as usize).collect().await;
        let body = body.map_err(|error| broken(root_cause(&*error).to_string()))?;
        Ok(Response::from_parts(parts, body.to_bytes()))
    }

    /// Interprets an error response to a request that was signed with this skew.
    fn refusal(&self, response: &Response<Bytes>, method: &str, skew: i64) -> Failure {
        let header = |name: &str| response.headers().get(name)?.to_str().ok();
        let (status, body) = (
            response.status().as_u16(),
            String::from_utf8_lossy(response.body()),
        );
        let code = element(&body, "Code").unwrap_or_default();
        let (endpoint, region) = (self.address.endpoint(), self.address.region());
        let bucket = self.address.bucket.name();
        let answer = format!("{endpoint} answered {status} {code}")
            .trim_end()
            .to_owned();
        let date = header(DATE.as_str())
            .and_then(|it| jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(it).ok());
        let actual = date.map_or(skew, |date| date.as_second() - now());
        if matches!(status, 400 | 401 | 403) && (actual - skew).abs() > SKEW_SECONDS {
            self.skew.store(actual, Ordering::Relaxed);
            return Failure::Temporary(
                format!("{answer}, and its clock differs from this device's"),
                Duration::ZERO,
            );
        }
        if let Some(failure) = exceeded_limit(status, &body, method, &answer) {
            return failure;
        }
        let expected =
            element(&body, "Region").or_else(|| header("x-amz-bucket-region").filter(|it| is_word(it)));
        let why = match (status, code, expected.filter(|it| *it != region)) {
            (408 | 429 | 500 | 502..=504, ..)
            | (_, "RequestTimeout" | "BadDigest" | "IncompleteBody" | "OperationAborted", _) => {
                let least = header(RETRY_AFTER.as_str()).and_then(|it| it.parse().ok());
                let why = format!("The server is overloaded or failing: {answer}");
                return Failure::Temporary(why, Duration::from_secs(least.unwrap_or(0)));
            }
            (_, "InvalidAccessKeyId", _) => format!("{endpoint} does not know the access key id"),
            (_, "ExpiredToken" | "InvalidToken", _) => {
                "The session token is invalid or has expired".to_owned()
            }
            (_, "NoSuchBucket", _) => format!("The bucket {bucket} does not exist at {endpoint}"),
            (300..=400, _, Some(expected)) => {
                format!(
                    "The bucket {bucket} is in the region {expected}, not {region}; give that region and its endpoint"
                )
            }
            (300..400, ..) => {
                format!("{endpoint} redirects to another address; give the endpoint of the bucket's region")
            }
            (_, "SignatureDoesNotMatch", _) => {
                "The secret access key is wrong for this access key id".to_owned()
            }
            (
                _,
                "AuthorizationQueryParametersError" | "AuthorizationHeaderMalformed" | "InvalidRegion",
                _,
            ) => {
                format!("The region {region} is wrong for this server: {answer}")
            }
            (401 | 403, ..) => {
                let verb = if method == "GET" {
                    "list or read"
                } else {
                    "write to"
                };
                format!("The access key may not {verb} the bucket {bucket}: {answer}")
            }
            (_, "", _) => format!("{answer}; is it an S3 server?"),
            _ => answer,
        };
        Failure::Final(why, Some((status, code.to_owned())))
    }
}

/// Interprets the answers that mean a quota or a limit, whatever their status suggests.
fn exceeded_limit(status: u16, body: &str, method: &str, answer: &str) -> Option<Failure> {
    let is_quota = status == FULL
        || body.contains("cap exceeded")
        || element(body, "Code").is_some_and(|code| code.contains("QuotaExceeded"));
    let (why, status) = match method {
        "PUT" if status == 413 => (
            "The server, or a proxy before it, limits the size of an upload; allow 32 MiB",
            None,
        ),
        "PUT" if is_quota => (
            "The bucket is full, or has reached its storage cap",
            Some((FULL, String::new())),
        ),
        _ if is_quota => ("The account has reached its cap on downloads or requests", None),
        _ => return None,
    };
    Some(Failure::Final(format!("{why}: {answer}"), status))
}

fn now() -> i64 {
    Timestamp::try_from(SystemTime::now())
        .unwrap_or_default()
        .as_second()
}

/// An `io::Error` does not list the error that it wraps among its sources.
fn root_cause<'e>(error: &'e (dyn std::error::Error + 'static)) -> &'e (dyn std::error::Error + 'static) {
    let wrapped = error
        .downcast_ref::<std::io::Error>()
        .and_then(std::io::Error::get_ref);
    wrapped
        .map(|it| it as _)
        .or_else(|| error.source())
        .map_or(error, root_cause)
}

fn is_word(text: &str) -> bool {
    (1..=64).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// Returns the text of an element of an error document, if it is safe to display.
fn element<'x>(xml: &'x str, name: &str) -> Option<&'x str> {
    let (text, _) = xml.split_once(&format!("<{name}>"))?.1.split_once('<')?;
    is_word(text).then_some(text)
}
