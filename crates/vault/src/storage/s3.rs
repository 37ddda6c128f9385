//! Storage in an S3 bucket. It needs only `ListObjectsV2`, `GetObject`, `PutObject` and, optionally, `DeleteObject`.
//! A purge in a bucket with versioning also lists and deletes versions.

mod address;
mod client;
mod connection;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use data_encoding::BASE64;
use hyper::Response;
use hyper::body::Bytes;
use hyper::header::{CONTENT_RANGE, ETAG, RANGE};
use md5::{Digest as _, Md5};
use p2p_sync_core::ids::GroupId;
use rusty_s3::S3Action as _;
use rusty_s3::actions::{DeleteObject, GetObject, ListObjectsV2, ListObjectsV2Response, PutObject};

pub use self::address::{Address, Credentials};
pub(crate) use self::client::Timing;
use self::client::{Client, Failure};
pub use self::connection::{Connection, Shaper};
use super::{Kind, ObjectId, Storage, is_group_name};
use crate::keys::directory_name;
use crate::{Error, lock};

const TIMING: Timing = Timing {
    stall: Duration::from_secs(60),
    pause: Duration::from_millis(500),
};
/// The pages of one listing; a server that sends more never ends.
const MAX_PAGES: usize = 100_000;
/// The start of a listing as the parser expects it. Other providers use other namespaces.
const LISTING: &str = r#"<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">"#;
/// The storage classes whose objects must be restored before they can be read.
const ARCHIVES: [&str; 2] = ["GLACIER", "DEEP_ARCHIVE"];

/// The objects below one prefix of a bucket.
#[derive(Debug, Clone)]
pub struct Bucket {
    client: Arc<Client>,
    /// Empty, or ends with a slash.
    root: String,
    archived: Arc<Mutex<BTreeSet<ObjectId>>>,
}

impl Bucket {
    /// Prepares the access to an address, without contacting it.
    ///
    /// # Errors
    /// If the endpoint uses HTTPS and the system has no CA certificates.
    pub fn new(address: Address, credentials: Credentials, shaper: Option<Shaper>) -> Result<Self, Error> {
        Self::with_timing(address, credentials, shaper, TIMING)
    }

    pub(crate) fn with_timing(
        address: Address,
        credentials: Credentials,
        shaper: Option<Shaper>,
        timing: Timing,
    ) -> Result<Self, Error> {
        let root = address.prefix.clone();
        let client = Arc::new(Client::new(address, credentials, shaper, timing)?);
        Ok(Self {
            client,
            root,
            archived: Arc::default(),
        })
    }

    /// Checks that a group's objects can be listed, written and read. It never creates the bucket.
    ///
    /// # Errors
    /// [`Error::Bucket`], which names the cause.
    pub fn check(&self, group: GroupId) -> Result<(), Error> {
        let group = self.group(&directory_name(group));
        let probe = || {
            // Some servers create a bucket when it is written to.
            group.pages("keys/", false, drop)?;
            group.write("probe", b"probe")?;
            group.read("probe", 0, 1)?;
            group.remove("probe", None)
        };
        probe().map(drop).map_err(Failure::explained)
    }

    pub(super) fn group(&self, name: &str) -> Self {
        let (client, root) = (self.client.clone(), format!("{}{name}/", self.root));
        Self {
            client,
            root,
            archived: Arc::default(),
        }
    }

    pub(super) fn persist(&self, notify: fn(&str)) {
        self.client.notify.get_or_init(|| notify);
    }

    pub(super) fn find_all(&self) -> Result<BTreeMap<String, Self>, Error> {
        let mut groups = BTreeMap::new();
        let add = |page: ListObjectsV2Response| {
            let names = page.common_prefixes.iter();
            let names = names.filter_map(|it| it.prefix.strip_prefix(&self.root)?.strip_suffix('/'));
            groups.extend(
                names
                    .filter(|name| is_group_name(name))
                    .map(|name| (name.to_owned(), self.group(name))),
            );
        };
        self.pages("", true, add).map_err(Failure::explained)?;
        Ok(groups)
    }

    /// Passes each page of a listing. A page may be empty or unsorted; only a missing token ends the listing.
    fn pages(
        &self,
        dir: &str,
        is_shallow: bool,
        mut each: impl FnMut(ListObjectsV2Response),
    ) -> Result<(), Failure> {
        let (mut after, mut tokens) = (None::<String>, HashSet::new());
        loop {
            let action = |bucket, key| {
                let mut action = ListObjectsV2::new(bucket, key);
                action.with_prefix(format!("{}{dir}", self.root));
                if is_shallow {
                    action.with_delimiter("/");
                }
                if let Some(token) = after.clone() {
                    action.with_continuation_token(token);
                }
                action
            };
            let parse = |it: Response<Bytes>| {
                let content = content_of(it.body(), "ListBucketResult")?;
                ListObjectsV2::parse_response(&format!("{LISTING}{content}</ListBucketResult>")).ok()
            };
            let mut page = self.client.send(action, &[], parse)?;
            let token = page.next_continuation_token.take();
            each(page);
            let Some(token) = token else { return Ok(()) };
            if !tokens.insert(blake3::hash(token.as_bytes())) || tokens.len() > MAX_PAGES {
                return Err(Failure::Final(
                    format!("{} sent a listing without end", self.client.address.endpoint()),
                    None,
                ));
            }
            after = Some(token);
        }
    }

    fn read(&self, path: &str, offset: u64, len: usize) -> Result<Option<Vec<u8>>, Failure> {
        let (name, end) = (format!("{}{path}", self.root), offset + len as u64);
        let action = |bucket, key| {
            let mut action = GetObject::new(bucket, key, &name);
            action.headers_mut().insert(
                RANGE.as_str(),
                format!("bytes={offset}-{}", end.max(offset + 1) - 1),
            );
            action
        };
        let range = |it: Response<Bytes>| {
            // A server may ignore the range, and send the whole object.
            let (first, size) = match it.headers().get(CONTENT_RANGE) {
                Some(range) => {
                    let (first, rest) = range.to_str().ok()?.strip_prefix("bytes ")?.split_once('-')?;
                    (
                        first.parse().ok()?,
                        rest.split_once('/')?.1.parse().unwrap_or(u64::MAX),
                    )
                }
                None => (
                    0,
                    it.headers()
                        .get(hyper::header::CONTENT_LENGTH)
                        .map_or(u64::MAX, |_| it.body().len() as u64),
                ),
            };
            let start = usize::try_from(offset.checked_sub(first)?).ok()?;
            match size < end {
                true => Some(None),
                false => it
                    .body()
                    .get(start..start + len)
                    .map(|bytes| Some(bytes.to_vec())),
            }
        };
        match self.client.send(action, &[], range) {
            Err(Failure::Final(_, Some((status, code))))
                if status == 416 || matches!(&*code, "NoSuchKey" | "InvalidObjectState") =>
            {
                Ok(None)
            }
            result => result,
        }
    }

    fn write(&self, path: &str, bytes: &[u8]) -> Result<(), Failure> {
        let name = format!("{}{path}", self.root);
        let action = |bucket, key| {
            let mut action = PutObject::new(bucket, key, &name);
            // The server then refuses a body that was damaged on the way. Buckets with object lock require it.
            action
                .headers_mut()
                .insert("content-md5", BASE64.encode(&Md5::digest(bytes)));
            action
        };
        // A gateway may report an error with the status 200.
        let is_stored =
            |it: Response<Bytes>| it.headers().contains_key(ETAG) && content_of(it.body(), "Error").is_none();
        self.client.send(action, bytes, |it| is_stored(it).then_some(()))
    }

    fn remove(&self, path: &str, version: Option<&str>) -> Result<bool, Failure> {
        let name = format!("{}{path}", self.root);
        let action = |bucket, key| {
            let mut action = DeleteObject::new(bucket, key, &name);
            if let Some(version) = version {
                action.query_mut().insert("versionId", version);
            }
            action
        };
        match self.client.send(action, &[], |_| Some(true)) {
            Err(Failure::Final(_, Some((_, code)))) if code == "NoSuchKey" => Ok(true),
            Err(failure) if failure.is_forbidden() => Ok(false),
            result => result,
        }
    }

    /// Returns the ids of an object's versions, and then those of its delete markers.
    fn versions(&self, path: &str) -> Result<Vec<String>, Failure> {
        let action = |bucket, key| {
            let mut action = ListObjectsV2::new(bucket, key);
            action.query_mut().remove("list-type");
            action.query_mut().insert("versions", "");
            action.with_prefix(format!("{}{path}", self.root));
            action
        };
        self.client.send(action, &[], |it| {
            let content = content_of(it.body(), "ListVersionsResult")?;
            let entries = ["<Version>", "<DeleteMarker>"]
                .into_iter()
                .flat_map(|tag| content.split(tag).skip(1));
            entries
                .map(|entry| Some(entry.split_once("<VersionId>")?.1.split_once('<')?.0.to_owned()))
                .collect()
        })
    }
}

/// Returns what is inside the root element of a document; `None` if it has another name, or is incomplete.
fn content_of<'x>(xml: &'x [u8], name: &str) -> Option<&'x str> {
    let (_, rest) = str::from_utf8(xml).ok()?.split_once(&format!("<{name}"))?;
    rest.split_once('>')?
        .1
        .trim_end()
        .strip_suffix(&format!("</{name}>"))
}

impl Storage for Bucket {
    fn list(&self, kind: Kind) -> Result<Vec<(ObjectId, u64)>, Error> {
        let (mut found, mut archived) = (BTreeMap::new(), BTreeSet::new());
        self.pages(&format!("{}/", kind.directory()), false, |page| {
            for object in page.contents {
                let id = object
                    .key
                    .strip_prefix(&self.root)
                    .and_then(|it| ObjectId::parse(kind, it));
                found.extend(id.zip(object.size));
                archived
                    .extend(id.filter(|_| object.storage_class.is_some_and(|it| ARCHIVES.contains(&&*it))));
            }
        })?;
        let mut all = lock(&self.archived);
        all.retain(|id| id.kind != kind);
        all.extend(archived);
        Ok(Vec::from_iter(found))
    }

    fn get(&self, id: ObjectId, offset: u64, len: usize) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.read(&id.to_string(), offset, len)?)
    }

    fn put(&self, id: ObjectId, bytes: &[u8]) -> Result<(), Error> {
        Ok(self.write(&id.to_string(), bytes)?)
    }

    fn delete(&self, id: ObjectId) -> Result<bool, Error> {
        Ok(self.remove(&id.to_string(), None)?)
    }

    fn erase(&self, id: ObjectId) -> Result<bool, Error> {
        let path = id.to_string();
        // The answer shows whether the bucket has versions. If not, the key need not be allowed to list them.
        self.read(&path, 0, 1)?;
        if !self.client.has_versions() {
            return Ok(true);
        }
        let versions = match self.versions(&path) {
            Err(failure) if failure.is_forbidden() => return Ok(false),
            versions => versions?,
        };
        for version in &versions {
            if !self.remove(&path, Some(version))? {
                return Ok(false);
            }
        }
        Ok(versions.is_empty() || self.versions(&path)?.is_empty())
    }

    fn archived(&self) -> BTreeSet<ObjectId> {
        lock(&self.archived).clone()
    }
}
