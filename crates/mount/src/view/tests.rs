//! The view over a tree in memory, with a clock that the tests advance.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::time::SystemTime;

use super::*;
use crate::TreeError;
use crate::inodes::ROOT;

const LEASE: Duration = Duration::from_millis(100);
const FILES: usize = 200;

thread_local! {
    static NOW: Cell<Instant> = Cell::new(Instant::now());
}

fn advance(time: Duration) {
    NOW.set(NOW.get() + time);
}

/// One directory. A content is its own hash.
#[derive(Default)]
struct Folder {
    files: BTreeMap<Vec<u8>, Vec<u8>>,
    unavailable: BTreeSet<Vec<u8>>,
    /// The content at which reading ahead stops for ever.
    stalled: Vec<u8>,
    marks: Marks,
    calls: usize,
}

type Fake = Arc<Mutex<Folder>>;

impl Folder {
    fn entry(&self, name: &[u8]) -> Option<v1::TreeEntry> {
        let content = self.files.get(name)?.clone();
        Some(v1::TreeEntry {
            name: name.to_vec(),
            size: content.len() as u64,
            content,
            ..Default::default()
        })
    }

    fn chunk(&self, request: v1::ReadChunkRequest) -> Option<Vec<u8>> {
        Some(request.content).filter(|content| !self.unavailable.contains(content))
    }
}

fn call<T>(fake: &Fake, answer: impl FnOnce(&Folder) -> T) -> T {
    let mut folder = lock(fake);
    folder.calls += 1;
    answer(&folder)
}

impl TreeError for &'static str {
    fn reason(&self) -> &str {
        self
    }

    fn interrupted() -> Self {
        "interrupted"
    }

    fn wrong_length() -> Self {
        "wrong length"
    }
}

impl Tree for Fake {
    type Error = &'static str;

    async fn entry(
        &self,
        path: Vec<u8>,
        _: Option<SystemTime>,
        _: bool,
    ) -> Result<v1::TreeEntry, Self::Error> {
        call(self, |it| it.entry(&path).ok_or(reason::NO_SUCH_VERSION))
    }

    async fn list(&self, _: Vec<u8>, _: Option<SystemTime>) -> Result<Vec<v1::TreeEntry>, Self::Error> {
        call(self, |it| {
            Ok(it.files.keys().filter_map(|name| it.entry(name)).collect())
        })
    }

    async fn chunk(&self, request: v1::ReadChunkRequest) -> Result<Vec<u8>, Self::Error> {
        call(self, |it| it.chunk(request).ok_or("unavailable"))
    }

    async fn chunks(
        &self,
        requests: Vec<v1::ReadChunkRequest>,
        found: impl Fn(usize, Vec<u8>) + Send + Sync,
    ) {
        let chunks: Vec<_> = call(self, |it| requests.into_iter().map(|one| it.chunk(one)).collect());
        for (at, bytes) in chunks
            .into_iter()
            .enumerate()
            .filter_map(|(at, it)| Some((at, it?)))
        {
            if lock(self).stalled == bytes {
                std::future::pending::<()>().await;
            }
            found(at, bytes);
        }
    }

    async fn marks(&self) -> Result<Marks, Self::Error> {
        call(self, |it| Ok(it.marks))
    }
}

fn name(number: usize) -> Vec<u8> {
    format!("{number:03}").into_bytes()
}

/// A view whose `current` has just been listed. Each file contains its name.
struct Lab {
    fake: Fake,
    view: View<Fake>,
    dir: u64,
    warnings: mpsc::Receiver<String>,
}

impl Lab {
    async fn new() -> Self {
        let fake = Arc::new(Mutex::new(Folder {
            files: (0..FILES).map(|number| (name(number), name(number))).collect(),
            marks: Marks {
                purge: 1,
                lease: LEASE,
                tree: NonZero::new(1),
            },
            ..Default::default()
        }));
        let (warn, warnings) = mpsc::channel(8);
        let view = View::new(Arc::clone(&fake), warn, || NOW.get());
        view.renew_marks().await.unwrap();
        let dir = view.look_up(ROOT, CURRENT).await.unwrap().number;
        view.open_directory(dir).await.unwrap();
        lock(&fake).calls = 0;
        Self {
            fake,
            view,
            dir,
            warnings,
        }
    }

    async fn find(&self, number: usize) -> Result<Found, Errno> {
        self.view.look_up(self.dir, &name(number)).await
    }

    async fn read(&self, number: usize) -> Result<Vec<u8>, Errno> {
        let (handle, _) = self.view.open(self.find(number).await?.number).await?;
        let mut result = Err(Errno::EBADF);
        self.view
            .read(handle, 0..4096, |it| result = it.map(<[u8]>::to_vec))
            .await;
        result
    }

    fn calls(&self) -> usize {
        std::mem::take(&mut lock(&self.fake).calls)
    }
}

#[tokio::test]
async fn reading_a_listed_directory_takes_few_calls() {
    let lab = Lab::new().await;
    for number in 0..FILES {
        assert_eq!(lab.read(number).await, Ok(name(number)));
    }
    assert!(lab.calls() <= 10);
}

#[tokio::test]
async fn a_file_that_reading_ahead_misses_fails_alone_and_with_its_reason() {
    let mut lab = Lab::new().await;
    lock(&lab.fake).unavailable = [name(2), name(5)].into();
    for number in 0..10 {
        let expected = if number == 2 {
            Err(Errno::EIO)
        } else {
            Ok(name(number))
        };
        assert_eq!(lab.read(number).await, expected);
        if number == 4 {
            lock(&lab.fake).unavailable.clear();
        }
    }
    assert_eq!(lab.warnings.try_recv().unwrap(), "Cannot read 002: unavailable");
}

#[tokio::test]
async fn a_read_does_not_wait_for_the_later_files_of_its_call() {
    let lab = Lab::new().await;
    lock(&lab.fake).stalled = name(5);
    for number in 0..5 {
        let read = tokio::time::timeout(TTL * 60, lab.read(number)).await;
        assert_eq!(read, Ok(Ok(name(number))));
    }
}

#[tokio::test]
async fn a_listing_ends_when_its_directory_means_another_time() {
    let lab = Lab::new().await;
    let tomorrow = InodeTarget::Tree(Vec::new(), Some(SystemTime::now()));
    lock(&lab.view.inodes).look_up(ROOT, tomorrow, directory(CURRENT));
    lock(&lab.fake).files.remove(&name(0));
    assert_eq!(lab.read(0).await, Err(Errno::ENOENT));
}

#[tokio::test]
async fn a_change_is_hidden_for_a_second_at_most_and_a_new_name_never() {
    for marks in [[1, 2], [1, 0], [0, 0]] {
        let lab = Lab::new().await;
        lock(&lab.fake).marks.tree = NonZero::new(marks[0]);
        lab.view.renew_marks().await.unwrap();
        lab.view.open_directory(lab.dir).await.unwrap();
        {
            let mut folder = lock(&lab.fake);
            folder
                .files
                .extend([(name(0), b"new".to_vec()), (name(FILES), Vec::new())]);
            folder.files.remove(&name(1));
            folder.marks.tree = NonZero::new(marks[1]);
        }
        assert!(lab.find(FILES).await.is_ok());
        advance(TTL / 4);
        assert_eq!(lab.find(0).await.unwrap().ttl, TTL * 3 / 4);
        advance(TTL);
        assert_eq!(lab.read(0).await.unwrap(), b"new");
        assert_eq!(lab.read(1).await, Err(Errno::ENOENT));
    }
}

#[tokio::test]
async fn one_call_confirms_an_old_listing() {
    let lab = Lab::new().await;
    advance(TTL * 60);
    for number in 0..FILES {
        assert_eq!(lab.find(number).await.unwrap().ttl, TTL);
    }
    assert_eq!(lab.calls(), 1);
}

#[tokio::test]
async fn only_the_newest_listing_of_a_directory_gives_attributes() {
    let lab = Lab::new().await;
    let old = lock(&lab.view.listings).get(lab.dir).unwrap();
    assert_eq!(lab.view.ttl_of_open(&old).await, Some(TTL));
    lab.view.open_directory(lab.dir).await.unwrap();
    assert_eq!(lab.view.ttl_of_open(&old).await, None);
}

#[tokio::test]
async fn a_purge_stops_the_first_open_after_the_lease_also_of_files_that_were_read_ahead() {
    for lease in [LEASE, Duration::ZERO] {
        let lab = Lab::new().await;
        lock(&lab.fake).marks.lease = lease;
        lab.view.renew_marks().await.unwrap();
        for number in 0..3 {
            lab.read(number).await.unwrap();
        }
        let inode = lab.find(0).await.unwrap().number;
        assert!(lab.view.open(inode).await.unwrap().1);
        advance(lease);
        lock(&lab.fake).unavailable = [name(0), name(9)].into();
        lock(&lab.fake).marks.purge += 1;
        assert!(
            !lab.view.open(inode).await.unwrap().1,
            "the kernel drops its pages"
        );
        assert_eq!(
            [lab.read(0).await, lab.read(9).await],
            [Err(Errno::EIO), Err(Errno::EIO)]
        );
    }
}
