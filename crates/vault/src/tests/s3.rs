//! The S3 back end against a server that fails in the ways that real ones do.

use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use p2p_sync_core::ids::GroupId;

use super::s3_server::{self, Fault, State, refusal};
use super::storage::conforms;
use crate::keys::directory_name;
use crate::storage::s3::Timing;
use crate::{Address, Bucket, Credentials, Error, Kind, Location, ObjectId, Site, Storage, lock};

const GROUP: GroupId = GroupId::new([1; 32]);
const KEY: [&str; 3] = ["SECRETID", "SECRETKEY", "SECRETTOKEN"];

fn bucket(endpoint: &str, key: [&str; 3], stall_ms: u64) -> Bucket {
    let address = Address::new("s3://bucket/some/prefix", endpoint, "").unwrap();
    let (stall, pause) = (Duration::from_millis(stall_ms), Duration::from_millis(1));
    Bucket::with_timing(
        address,
        Credentials::new(key).unwrap(),
        None,
        Timing { stall, pause },
    )
    .unwrap()
}

/// Returns a storage with one object, and its server.
fn filled(stall_ms: u64) -> (Arc<dyn Storage>, ObjectId, Arc<Mutex<State>>) {
    let ((endpoint, server), id) = (s3_server::start(), ObjectId::of(Kind::Log, b"an object"));
    let key = format!("some/prefix/{}/{id}", directory_name(GROUP));
    lock(&server).objects.insert(key, b"an object".to_vec());
    (
        Site::Bucket(bucket(&endpoint, KEY, stall_ms)).storage(GROUP, &[0; 32]),
        id,
        server,
    )
}

/// `tests/system/with-s3` sets the variables, which name a real server instead of ours.
#[test]
fn a_bucket_conforms() {
    let names = ["P2P_SYNC_TEST_S3", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
    let bucket = match names.map(std::env::var) {
        [Ok(endpoint), id, secret] => bucket(&endpoint, [&id.unwrap(), &secret.unwrap(), ""], 60_000),
        _ => bucket(&s3_server::start().0, KEY, 60_000),
    };
    let (site, group) = (
        Site::Bucket(bucket.clone()),
        GroupId::new(crate::random().unwrap()),
    );
    bucket.check(group).unwrap();
    conforms(&*site.storage(group, &[0; 32]));
    let mut found = site.find_all().unwrap();
    found.retain(|(name, _)| *name == directory_name(group));
    let storage = &found[0].1;
    let [(pack, _)] = storage.list(Kind::Pack).unwrap()[..] else {
        panic!("one pack remains")
    };
    assert!(storage.delete(pack).unwrap() && storage.erase(pack).unwrap());
    assert_eq!(storage.get(pack, 0, 1).unwrap(), None);
}

#[test]
fn an_upload_counts_only_with_an_etag_and_without_an_error() {
    for header in ["", "etag: \"0\"\r\n"] {
        let (storage, id, server) = filled(60_000);
        lock(&server).faults = vec![Fault::Refuse(200, header.to_owned(), String::new()); 5].into();
        assert!(storage.put(id, b"an object").is_err());
    }
}

#[test]
fn a_limit_is_named() {
    let cap = "<Code>AccessDenied</Code><Message>Cannot upload files, storage cap exceeded.</Message>";
    for (fault, words, is_full) in [
        (
            Fault::Refuse(403, String::new(), cap.to_owned()),
            "storage cap",
            true,
        ),
        (refusal(400, "XMinioAdminBucketQuotaExceeded"), "is full", true),
        (refusal(507, "XMinioStorageFull"), "is full", true),
        (refusal(413, ""), "size of an upload", false),
    ] {
        let (storage, id, server) = filled(60_000);
        lock(&server).faults = [fault].into();
        let error = storage.put(id, b"an object").unwrap_err();
        assert!(
            format!("{error:?}").contains(words) && error.lack_of_space().is_some() == is_full,
            "{error:?}"
        );
    }
}

#[test]
fn a_server_that_refuses_the_bucket_in_the_path_is_asked_by_host_name() {
    let (endpoint, server) = s3_server::start();
    let mut address = Address::new("s3://bucket", "s3.example.com", "").unwrap();
    assert_eq!(
        address.hosted.as_ref().unwrap().base_url().as_str(),
        "https://bucket.s3.example.com/"
    );
    // A second server stands for that name.
    let ((other, hosted), at) = (s3_server::start(), |it: &str| {
        Address::new("s3://bucket", it, "").unwrap().bucket
    });
    (address.bucket, address.hosted) = (at(&endpoint), Some(at(&other)));
    lock(&server).faults = [refusal(403, "SecondLevelDomainForbidden")].into();
    Bucket::new(address, Credentials::new(KEY).unwrap(), None)
        .unwrap()
        .check(GROUP)
        .unwrap();
    assert_eq!((lock(&server).requests, lock(&hosted).requests), (1, 4));
}

#[test]
fn an_archived_object_is_listed_and_unreadable() {
    let (storage, id, server) = filled(60_000);
    let keys = lock(&server).objects.keys().cloned().collect();
    lock(&server).archived = keys;
    assert_eq!(
        (
            storage.list(Kind::Log).unwrap().len(),
            storage.get(id, 0, 1).unwrap()
        ),
        (1, None)
    );
    assert_eq!(storage.archived(), [id].into());
}

#[test]
fn erasing_deletes_the_versions_or_says_that_they_stay() {
    let (storage, id, server) = filled(60_000);
    lock(&server).hidden = Some([].into());
    assert!(storage.delete(id).unwrap());
    for allowed in 1..=2 {
        // This fault changes nothing in these requests.
        lock(&server).faults = vec![Fault::IgnoreRange; allowed].into();
        lock(&server).faults.push_back(refusal(403, "AccessDenied"));
        assert!(!storage.erase(id).unwrap());
    }
    assert!(storage.erase(id).unwrap() && lock(&server).hidden == Some([].into()));
}

#[test]
fn a_persistent_client_outlasts_an_outage_but_not_a_wrong_address() {
    let (endpoint, server) = s3_server::start();
    let site = Site::Bucket(bucket(&endpoint, KEY, 60_000));
    for has_worked in [false, true] {
        lock(&server).faults = vec![Fault::Close; 12].into();
        assert_eq!(site.find_all_patiently(|_| {}).is_ok(), has_worked);
        lock(&server).faults.clear();
        site.find_all().unwrap();
    }
}

#[test]
fn a_failure_that_passes_is_repeated_and_changes_no_result() {
    let faults = [
        refusal(503, "SlowDown"),
        refusal(500, "InternalError"),
        refusal(400, "RequestTimeout"),
        Fault::Refuse(429, "retry-after: 1\r\n".to_owned(), String::new()),
        Fault::Truncate { has_length: true },
        Fault::Truncate { has_length: false },
        Fault::Close,
    ];
    let stalls = [true, false].map(|is_midway| (Fault::Stall { is_midway }, 1, 1500));
    for (fault, times, stall_ms) in faults.map(|it| (it, 4, 60_000)).into_iter().chain(stalls) {
        let (storage, id, server) = filled(stall_ms);
        let fail = || lock(&server).faults = vec![fault.clone(); times].into();
        fail();
        assert_eq!(storage.list(Kind::Log).unwrap(), [(id, 9)], "{fault:?}");
        fail();
        assert_eq!(storage.get(id, 3, 6).unwrap().unwrap(), b"object", "{fault:?}");
        assert_eq!(lock(&server).requests, 2 * (times + 1), "{fault:?}");
    }
    let (storage, id, server) = filled(60_000);
    lock(&server).faults = [Fault::Corrupt, Fault::Close, refusal(503, "SlowDown")].into();
    storage.put(id, b"an object").unwrap();
    lock(&server).faults = [Fault::IgnoreRange, Fault::IgnoreRange].into();
    assert_eq!(
        [6, 7].map(|len| storage.get(id, 3, len).unwrap()),
        [Some(b"object".to_vec()), None]
    );
}

#[test]
fn a_failure_that_lasts_is_never_taken_for_a_missing_object() {
    for fault in [
        refusal(503, "SlowDown"),
        refusal(404, "NoSuchBucket"),
        refusal(404, ""),
        refusal(200, "NotS3"),
        Fault::Truncate { has_length: true },
        Fault::Truncate { has_length: false },
        Fault::Repeat,
    ] {
        let (storage, id, server) = filled(60_000);
        lock(&server).faults = vec![fault.clone(); 20].into();
        assert!(
            matches!(storage.list(Kind::Log), Err(Error::Bucket(_))),
            "{fault:?}"
        );
        // Any answer with enough bytes passes for a range, which its reader then verifies.
        let is_success = matches!(fault, Fault::Repeat | Fault::Refuse(200, ..));
        assert!(
            is_success || matches!(storage.get(id, 3, 6), Err(Error::Bucket(_))),
            "{fault:?}"
        );
        assert!(lock(&server).requests <= 10);
    }
}

#[test]
fn a_server_that_is_absent_or_silent_is_offline() {
    let (storage, _, server) = filled(100);
    lock(&server).faults = vec![Fault::Stall { is_midway: false }; 2].into();
    assert!(matches!(storage.list(Kind::Log), Err(Error::Offline)));
    // The port of a connection's local end is taken, but nothing listens there.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let connection = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let absent = bucket(
        &format!("http://{}", connection.local_addr().unwrap()),
        KEY,
        60_000,
    );
    assert!(absent.check(GROUP).unwrap_err().to_string().contains("refused"));
    assert!(matches!(
        Site::Bucket(absent).storage(GROUP, &[0; 32]).list(Kind::Log),
        Err(Error::Offline)
    ));
}

#[test]
fn a_wrong_clock_costs_one_request() {
    for skew in [3600, -400 * 24 * 3600] {
        let (storage, id, server) = filled(60_000);
        lock(&server).skew = skew;
        assert!(storage.get(id, 0, 1).unwrap().is_some() && storage.list(Kind::Log).is_ok());
        assert_eq!(lock(&server).requests, 3);
    }
}

#[test]
fn a_refusal_names_its_cause_but_no_secret_and_no_redirect_is_followed() {
    let (elsewhere, other) = s3_server::start();
    let with =
        |status, header: &str, content: &str| Fault::Refuse(status, header.to_owned(), content.to_owned());
    let echo = "<Code>InvalidAccessKeyId</Code><Message>SECRETID</Message>";
    let region = "<Code>AuthorizationQueryParametersError</Code><Region>eu-west-1</Region>";
    for (fault, words) in [
        (with(403, "", echo), "does not know the access key id"),
        (
            refusal(403, "SignatureDoesNotMatch"),
            "secret access key is wrong",
        ),
        (refusal(400, "ExpiredToken"), "token is invalid or has expired"),
        (
            refusal(403, "AccessDenied"),
            "may not list or read the bucket bucket",
        ),
        (refusal(404, "NoSuchBucket"), "bucket bucket does not exist"),
        (with(400, "", region), "in the region eu-west-1, not us-east-1"),
        (
            with(301, "x-amz-bucket-region: eu-west-2\r\n", ""),
            "in the region eu-west-2",
        ),
        (
            with(307, &format!("location: {elsewhere}/bucket/?x=y\r\n"), ""),
            "redirects to another address",
        ),
        (
            with(404, "", "<Code>a?X-Amz-Credential=SECRETID</Code>"),
            "is it an S3 server?",
        ),
    ] {
        let (endpoint, server) = s3_server::start();
        lock(&server).faults = [fault].into();
        let bucket = bucket(&endpoint, KEY, 60_000);
        let error = bucket.check(GROUP).unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
        assert!(!format!("{error:?} {bucket:?}").contains("SECRET") && lock(&server).requests == 1);
    }
    assert_eq!(lock(&other).requests, 0);
    let (storage, id, server) = filled(60_000);
    lock(&server).faults = [refusal(403, "AccessDenied")].into();
    assert!(!storage.delete(id).unwrap());
    lock(&server).faults = [refusal(400, "ExpiredToken")].into();
    assert!(storage.delete(id).is_err());
}

#[test]
fn addresses_are_checked_and_survive_the_setting() {
    let address = Address::new("s3://b/x/y/", "s3.eu-central-003.example.com/", "").unwrap();
    assert_eq!(
        Location::Bucket(address.clone()).encode(),
        b"s3://b/x/y https://s3.eu-central-003.example.com eu-central-003"
    );
    for location in [
        Location::Bucket(address),
        Location::Directory("/mnt/a b c".into()),
    ] {
        assert_eq!(Location::decode(&location.encode()), location);
    }
    for (url, endpoint, region) in [
        ("s3://", "http://host", ""),
        ("s3://b/../x", "http://host", ""),
        ("s3://b//x", "http://host", ""),
        ("s3://id:secret@b", "http://host", ""),
        ("s3://b", "", ""),
        ("s3://b", "ftp://host", ""),
        ("s3://b", "http://id:secret@host", ""),
        ("s3://b", "http://host/b", ""),
        ("s3://b", "http://host", "a b"),
    ] {
        assert!(
            Address::new(url, endpoint, region).is_err(),
            "{url} {endpoint} {region}"
        );
    }
}
