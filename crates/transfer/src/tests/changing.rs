//! Tests a file that keeps changing while another device downloads it.

use std::fs;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use p2p_sync_core::engine::{FetchFailure, FetchJob};
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_folder::checksums::Checksums;
use p2p_sync_folder::free_space::Reserve;
use tempfile::TempDir;
use tokio::sync::{Notify, mpsc};
use tokio_util::compat::TokioAsyncReadCompatExt;

use super::{Known, MIB, manifest_of};
use crate::{
    BoxStream, FetchEvent, FetchHandle, FetchTiming, Fetcher, OpenError, Provider, StreamSource,
    TransferStats,
};

const AUTHOR: DeviceId = DeviceId::new([1; 32]);
/// Is gone as soon as the author is asked.
const LEAVING: DeviceId = DeviceId::new([3; 32]);

/// Streams that end at a provider.
struct To {
    provider: Provider,
    /// Whether it knows of pieces, as older daemons do not.
    lists_pieces: bool,
    is_asked: Notify,
}

impl To {
    fn stream(&self) -> BoxStream {
        self.is_asked.notify_one();
        let (near, far) = tokio::io::duplex(4 * MIB);
        let provider = self.provider.clone();
        tokio::spawn(async move { provider.serve(DeviceId::new([2; 32]), far.compat()).await });
        Box::new(near.compat())
    }
}

impl StreamSource for To {
    fn open(&self, device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>> {
        if device == LEAVING {
            let leaving = self.is_asked.notified();
            return leaving.map(|()| Err(OpenError::NotConnected)).boxed();
        }
        futures::future::ready(Ok(self.stream())).boxed()
    }

    fn open_delta(&self, _device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>> {
        let stream = if self.lists_pieces {
            self.stream()
        } else {
            Box::new(futures::io::Cursor::new(Vec::new()))
        };
        futures::future::ready(Ok(stream)).boxed()
    }
}

/// A folder with a file in it, another folder without, and who gets it from there.
struct Pair {
    here: TempDir,
    stats: Arc<TransferStats>,
    fetcher: FetchHandle,
    events: mpsc::Receiver<FetchEvent>,
    stale: mpsc::UnboundedReceiver<()>,
}

impl Pair {
    /// The file has had these versions, of which the provider still offers the first.
    fn new(there: &TempDir, versions: [&[u8]; 2], lists_pieces: bool) -> Self {
        let here = TempDir::new().unwrap();
        for dir in [there, &here] {
            fs::create_dir(dir.path().join(".p2p-sync")).unwrap();
        }
        let known = |path| {
            let [first, second] = versions.map(manifest_of);
            Arc::new(Known::new(path, first, Some(second)))
        };
        let (told, stale) = mpsc::unbounded_channel();
        let on_stale = Arc::new(move |_| told.send(()).unwrap_or_default());
        let provider = Provider::new(there.path(), known("disk.img"), on_stale, Arc::default()).unwrap();
        // Some chunks are checked by their checksums, the others by their hashes.
        let checksums = Checksums::default();
        for (index, chunk) in (0..10).zip(versions[0].chunks(MIB)) {
            let _ = checksums.hash(versions[0].len() as u64, index, chunk);
        }
        let provider = provider.with_checksums(checksums);
        let (sender, events) = mpsc::channel(8);
        let stats = Arc::<TransferStats>::default();
        let (fetcher, handle) = Fetcher::new(
            here.path(),
            Reserve::Bytes(0),
            known("nowhere"),
            Arc::new(To {
                provider,
                lists_pieces,
                is_asked: Notify::new(),
            }),
            sender,
            Arc::clone(&stats),
            FetchTiming::default(),
        )
        .unwrap();
        tokio::spawn(fetcher.run());
        Self {
            here,
            stats,
            fetcher: handle,
            events,
            stale,
        }
    }

    /// Gets a version; returns what came of it, and how many bytes came.
    async fn fetch(&mut self, version: &[u8], bases: Vec<ContentHash>) -> (Option<FetchEvent>, u64) {
        self.fetch_like(version, bases, None).await
    }

    /// As [`fetch`](Self::fetch), with a content that may be similar.
    async fn fetch_like(
        &mut self,
        version: &[u8],
        bases: Vec<ContentHash>,
        similar: Option<ContentHash>,
    ) -> (Option<FetchEvent>, u64) {
        let before = self.stats.content_in();
        self.fetcher.fetch(vec![FetchJob {
            content: ContentHash::of(version),
            size: version.len() as u64,
            from: vec![AUTHOR],
            sure: 1,
            bases,
            similar,
        }]);
        // The index of this device's own folder is outdated, which the fetch discovers.
        let event = loop {
            match self.events.recv().await {
                Some(FetchEvent::Stale(_)) => {}
                event => break event,
            }
        };
        (event, self.stats.content_in() - before)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_chunk_comes_once_though_the_file_changes_meanwhile() {
    let first: Vec<u8> = (1..=40).flat_map(|n| vec![n; MIB]).collect();
    let mut second = first.clone();
    for chunk in [3, 17, 39] {
        second[chunk * MIB + 5] = 0;
    }
    let there = TempDir::new().unwrap();
    fs::write(there.path().join("disk.img"), &first).unwrap();
    let mut pair = Pair::new(&there, [&first, &second], false);
    // The provider has not noticed yet.
    let file = fs::File::options()
        .write(true)
        .open(there.path().join("disk.img"))
        .unwrap();
    file.write_all_at(&second, 0).unwrap();

    let (content, mib) = (ContentHash::of(&first), MIB as u64);
    let lacking = FetchEvent::Failed {
        content,
        reason: FetchFailure::NoSource,
    };
    assert_eq!(pair.fetch(&first, Vec::new()).await, (Some(lacking), 37 * mib));
    assert!(pair.stale.recv().await.is_some());
    assert!(pair.stale.try_recv().is_err(), "it is told of once");
    // By now the provider knows the newer one, as a complete content under way.
    let name = format!(".p2p-sync/tmp/{}", ContentHash::of(&second).to_hex());
    fs::write(there.path().join(name), &second).unwrap();
    let complete = FetchEvent::Fetched(vec![ContentHash::of(&second)]);
    assert_eq!(
        pair.fetch(&second, vec![content]).await,
        (Some(complete), 3 * mib)
    );
    let name = format!(".p2p-sync/tmp/{}", ContentHash::of(&second).to_hex());
    assert!(fs::read(pair.here.path().join(name)).unwrap() == second);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_is_connected_during_a_fetch_is_asked_too() {
    let file: Vec<u8> = (1..=20).flat_map(|n| vec![n; MIB]).collect();
    let there = TempDir::new().unwrap();
    fs::write(there.path().join("disk.img"), &file).unwrap();
    let mut pair = Pair::new(&there, [&file, &file], true);
    let content = ContentHash::of(&file);
    pair.fetcher.fetch(vec![FetchJob {
        content,
        size: file.len() as u64,
        from: vec![LEAVING],
        sure: 1,
        bases: Vec::new(),
        similar: None,
    }]);
    pair.fetcher.peer_came(AUTHOR);
    let event = loop {
        match pair.events.recv().await {
            Some(FetchEvent::Stale(_)) => {}
            event => break event,
        }
    };
    assert_eq!(event, Some(FetchEvent::Fetched(vec![content])));
}

/// Bytes that do not repeat.
fn noise(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

/// Returns how many bytes come if a device has `old` and gets `new`.
async fn cost(old: &[u8], new: &[u8], lists_pieces: bool) -> u64 {
    get(old, new, lists_pieces, false).await
}

async fn get(old: &[u8], new: &[u8], lists_pieces: bool, is_guess: bool) -> u64 {
    let there = TempDir::new().unwrap();
    let mut pair = Pair::new(&there, [old, new], lists_pieces);
    let content = ContentHash::of(new);
    let name = format!(".p2p-sync/tmp/{}", content.to_hex());
    fs::write(there.path().join(&name), new).unwrap();
    fs::write(pair.here.path().join("nowhere"), old).unwrap();
    let old = ContentHash::of(old);
    let (bases, similar) = if is_guess {
        (vec![], Some(old))
    } else {
        (vec![old], None)
    };
    let (event, bytes) = pair.fetch_like(new, bases, similar).await;
    assert_eq!(event, Some(FetchEvent::Fetched(vec![content])));
    assert!(fs::read(pair.here.path().join(name)).unwrap() == new);
    bytes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_what_is_new_comes() {
    let old = noise(20 * MIB + 5);
    let inserted = [b"x", &old[..]].concat();
    assert!(cost(&old, &inserted, true).await < 5_000);
    assert_eq!(cost(&old, &inserted, false).await, inserted.len() as u64);
    let mut edited = old.clone();
    edited[7 * MIB + 100] ^= 1;
    edited.extend_from_slice(b"appended");
    assert!(cost(&old, &edited, true).await < 10_000);
    let other: Vec<u8> = old.iter().map(|byte| byte.wrapping_add(1)).collect();
    assert_eq!(cost(&old, &other, true).await, other.len() as u64);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_only_seems_to_be_an_older_version_is_used_if_it_begins_alike() {
    let old = noise(3 * MIB);
    let longer = [&old[..], b"appended"].concat();
    assert!(get(&old, &longer, true, true).await < 5_000);
    let other = [&vec![7; MIB][..], &old].concat();
    assert_eq!(get(&old, &other, true, true).await, other.len() as u64);
}
