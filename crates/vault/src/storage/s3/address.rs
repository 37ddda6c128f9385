//! The address of a bucket, and the credentials for it.

use std::fmt;

use hyper::Uri;
use rusty_s3::UrlStyle;

const SCHEME: &str = "s3://";
/// What servers without regions expect.
const DEFAULT_REGION: &str = "us-east-1";

/// A prefix in a bucket on one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    pub(crate) bucket: Box<rusty_s3::Bucket>,
    /// The same with the bucket in the host name; `None` if that is an IP address.
    pub(crate) hosted: Option<Box<rusty_s3::Bucket>>,
    endpoint: String,
    /// Empty, or ends with a slash.
    pub(super) prefix: String,
}

impl Address {
    /// Reads `s3://BUCKET/PREFIX`. An endpoint without a scheme means HTTPS. An empty region is taken from a host name of the form
    /// `s3.REGION.PROVIDER.TLD`.
    ///
    /// # Errors
    /// Says what is invalid, without repeating it, since it may contain a secret.
    pub fn new(url: &str, endpoint: &str, region: &str) -> Result<Self, &'static str> {
        let is_name = |it: &str| {
            it.bytes().any(|byte| byte != b'.')
                && it
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        };
        let path = url.strip_prefix(SCHEME).map(|it| it.trim_end_matches('/'));
        let path = path.filter(|it| it.len() <= 512 && it.split('/').all(is_name));
        let path = path.ok_or("A bucket is written as s3://BUCKET/PREFIX, with only letters, digits, dots, hyphens and underscores")?;
        if endpoint.is_empty() {
            return Err(
                "A bucket needs the endpoint of its server, such as https://s3.eu-central-1.amazonaws.com",
            );
        }
        let scheme = if endpoint.contains("://") { "" } else { "https://" };
        let endpoint = format!("{scheme}{}", endpoint.trim_end_matches('/'));
        let invalid =
            "An endpoint is written as https://HOST or http://HOST:PORT, without a path or a password";
        let uri: Uri = endpoint.parse().map_err(|_| invalid)?;
        if uri.path() != "/" || endpoint.contains(['@', '?', '#']) {
            return Err(invalid);
        }
        let region = match Vec::from_iter(uri.host().unwrap_or_default().split('.'))[..] {
            _ if !region.is_empty() => region,
            ["s3", region, _, _] if region.contains('-') => region,
            _ => DEFAULT_REGION,
        };
        if !is_name(region) {
            return Err("A region has only letters, digits and hyphens");
        }
        let (name, prefix) = path
            .split_once('/')
            .map_or((path, String::new()), |(name, it)| (name, format!("{it}/")));
        let bucket = |style| {
            rusty_s3::Bucket::new(endpoint.parse().ok()?, style, name.to_owned(), region.to_owned())
                .ok()
                .map(Box::new)
        };
        Ok(Self {
            bucket: bucket(UrlStyle::Path).ok_or(invalid)?,
            hosted: bucket(UrlStyle::VirtualHost),
            endpoint,
            prefix,
        })
    }

    /// Returns the server's URL.
    #[must_use]
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Returns the region for which requests are signed.
    #[must_use]
    pub fn region(&self) -> &str {
        self.bucket.region()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{SCHEME}{}/{}", self.bucket.name(), self.prefix).trim_end_matches('/'))
    }
}

/// An access key. Nothing displays it.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials(pub(super) rusty_s3::Credentials);

impl Credentials {
    /// Takes the parts of a key; the session token may be empty.
    ///
    /// # Errors
    /// Says what is missing or invalid.
    pub fn new(parts: [&str; 3]) -> Result<Self, &'static str> {
        match parts.map(str::trim) {
            ["", ..] | [_, "", _] => Err("A bucket needs an access key id and its secret access key"),
            parts if parts.concat().contains(char::is_control) => {
                Err("The access key contains a control character")
            }
            [id, secret, token] => Ok(Self(rusty_s3::Credentials::new_with_token(id, secret, token))),
        }
    }

    /// Returns the arguments of [`Self::new`].
    #[must_use]
    pub fn parts(&self) -> [&str; 3] {
        [self.0.key(), self.0.secret(), self.0.token().unwrap_or_default()]
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials")
    }
}
