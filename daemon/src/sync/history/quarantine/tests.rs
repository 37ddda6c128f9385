use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, channel};

use ed25519_dalek::SigningKey;
use futures::future::BoxFuture;
use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Batch, BatchNo, Cause, FetchFailure, StoredEvent, Write};
use p2p_sync_core::ids::{ContentHash, DeviceId, GroupId, ShortId};
use p2p_sync_core::ledger::{Body, EventKind, Header, Item, Put, PutFlags, SignedEvent};
use p2p_sync_core::time::Hlc;
use p2p_sync_core::tree::{Entry, Fingerprint, Installed, Node};
use p2p_sync_folder::installer::{Installer, RestoreJob};
use p2p_sync_folder::journal::JournalService;
use p2p_sync_folder::vfs::Modes;
use tokio::sync::{oneshot, watch};

use super::*;
use crate::sync::api::StatusSnapshot;
use crate::sync::api::history::{AtHand, Pick};
use crate::sync::handle::LoopHandle;
use crate::sync::history::{AncestorCache, Driver, History, Outcomes};
use p2p_sync_daemon_store::{Store, StoreError, StoreWriter};

fn nothing_kept() -> AncestorCache {
    AncestorCache::new("/nowhere".into())
}

/// A folder, its store, and a stand-in for the event loop.
struct Rig {
    dir: tempfile::TempDir,
    store: Store,
    writer: Arc<StoreWriter>,
    reports: Receiver<Result<BatchNo, StoreError>>,
    installer: Arc<Installer>,
    history: Arc<History>,
    undoing: Undoing,
    key: SigningKey,
    batches: u64,
}

/// What stands between paths and what the group wants there.
type Undoing = Arc<Mutex<BTreeMap<RelPath, Cause>>>;

fn rel(path: &str) -> RelPath {
    RelPath::parse(path).unwrap()
}

fn entry(bytes: &str) -> Entry {
    let content = ContentHash::of(bytes.as_bytes());
    let size = bytes.len() as u64;
    Entry {
        node: Node::File { content, size },
        mode: 0o640,
        mtime_ns: 5_000_000_000,
    }
}

fn put(path: &str, bytes: &str, base: &[Dot]) -> Item {
    Item::Put(Put {
        path: rel(path),
        entry: entry(bytes),
        base: base.to_vec(),
        flags: PutFlags::default(),
        moved_from: None,
    })
}

impl Rig {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("folder");
        fs::create_dir(&folder).unwrap();
        let store = Store::open(&dir.path().join("store.sqlite")).unwrap();
        let (sender, reports) = channel();
        let writer = store.writer(move |report| drop(sender.send(report))).unwrap();
        let writer = Arc::new(writer);
        let journal = Arc::new(JournalService::new(&folder).unwrap());
        let installer = Arc::new(Installer::new(&folder, journal, Modes::Full).unwrap());
        let undoing = Undoing::default();
        let driver = FakeLoop {
            installer: installer.clone(),
            folder,
            undoing: undoing.clone(),
            takes_away: false,
        };
        let history = History::new(source(&store, driver), writer.clone(), Arc::default());
        Self {
            dir,
            store,
            writer,
            reports,
            installer,
            history: Arc::new(history),
            undoing,
            key: SigningKey::from_bytes(&[7; 32]),
            batches: 0,
        }
    }

    fn folder(&self) -> PathBuf {
        self.dir.path().join("folder")
    }

    fn author(&self) -> DeviceId {
        DeviceId::new(self.key.verifying_key().to_bytes())
    }

    fn dot(&self, seq: u64, item: u32) -> Dot {
        let device = self.author().short();
        Dot { device, seq, item }
    }

    fn write(&mut self, writes: Vec<Write>) {
        self.batches += 1;
        let no = BatchNo(self.batches);
        self.writer.submit(Batch { no, writes }).unwrap();
        self.reports.recv().unwrap().unwrap();
    }

    /// Stores an event that counts nowhere, at second `seq`.
    fn say(&mut self, seq: u64, items: Vec<Item>) -> p2p_sync_core::ids::EventId {
        let header = Header {
            author: self.author(),
            seq,
            prev_root: [0; 32],
            hlc: Hlc::default().next(seq * 1_000),
            wall_ms: seq * 1_000,
            seen: Vec::new(),
            kind: EventKind::Work,
            n_items: 0,
            body_len: 0,
            body_root: [0; 32],
        };
        let mut writes: Vec<Write> = (0..)
            .zip(&items)
            .map(|(item, said)| Write::Mention(said.path().unwrap().clone(), self.dot(seq, item), true))
            .collect();
        let body = Body { seed: [1; 16], items };
        let (event, id) = SignedEvent::sign(&self.key, &GroupId::new([9; 32]), header, &body);
        writes.push(Write::Event(StoredEvent {
            author: self.author(),
            log: self.author().short(),
            seq,
            id,
            kind: EventKind::Work.code(),
            event,
        }));
        self.write(writes);
        id
    }

    /// Has a version that counts.
    fn count(&mut self, path: &str, bytes: &str, seconds: u64) {
        let dot = Dot {
            device: ShortId::new([1; 8]),
            seq: seconds,
            item: 0,
        };
        let version = Version {
            dot,
            event: p2p_sync_core::ids::EventId::new([1; 32]),
            hlc: Hlc::default().next(seconds * 1_000),
            entry: Some(entry(bytes)),
            base: Vec::new(),
            import: false,
            origins: Vec::new(),
            standing: p2p_sync_core::fold::Standing::default(),
        };
        self.write(vec![Write::Version(rel(path), dot, Some(version))]);
    }

    /// Puts a file into the folder and takes it out again, so that it is kept.
    fn keep(&self, path: &str, bytes: &str) {
        fs::write(self.folder().join(path), bytes).unwrap();
        take_out(&self.installer, &self.folder(), &rel(path));
    }

    /// Puts a file into the folder, which the engine has not changed back yet for this reason.
    fn leave(&mut self, path: &str, bytes: &str, cause: Cause) {
        fs::write(self.folder().join(path), bytes).unwrap();
        let installed = Installed {
            entry: entry(bytes),
            fingerprint: Fingerprint::default(),
            dots: Vec::new(),
            copy_of: None,
        };
        self.write(vec![Write::Installed(rel(path), Some(installed))]);
        self.undoing.lock().unwrap().insert(rel(path), cause);
    }

    fn kept(&self, path: &str) -> usize {
        self.installer.kept().of_path(&rel(path)).unwrap().len()
    }

    async fn list(&self) -> Vec<(String, AtHand)> {
        let page = self.history.quarantine.list(None, 100).await.unwrap();
        assert_eq!(page.next, None);
        let row = |item: Quarantined| (format!("{} {}", item.path, item.version.id), item.version.at_hand);
        page.items.into_iter().map(row).collect()
    }

    async fn ids(&self) -> Vec<String> {
        self.list().await.into_iter().map(|(row, _)| row).collect()
    }

    async fn accept(&self, path: &str, version: Option<&str>) -> Result<Accepted, ControlError> {
        self.history
            .quarantine
            .accept_version(rel(path), version.map(str::to_owned))
            .await
    }

    async fn drop_of(&self, path: &str, version: Option<&str>) -> Result<Dropped, ControlError> {
        self.history
            .quarantine
            .erase(rel(path), version.map(str::to_owned))
            .await
    }
}

/// Has an install take a file out of the folder, so that it is kept.
fn take_out(installer: &Installer, folder: &std::path::Path, path: &RelPath) {
    let bytes = "what stood there before";
    fetch(folder, bytes);
    let job = RestoreJob {
        path: path.clone(),
        entry: entry(bytes),
    };
    installer.restore(&[job]).unwrap();
    fs::remove_file(folder.join(path.to_string())).unwrap();
    installer.kept().complete(&|| false).unwrap();
}

fn fetch(folder: &std::path::Path, bytes: &str) {
    let name = ContentHash::of(bytes.as_bytes()).to_hex();
    fs::write(folder.join(".p2p-sync/tmp").join(name), bytes).unwrap();
}

/// Provides contents of old versions and no others, as without connected devices.
#[derive(Debug)]
struct FakeLoop {
    installer: Arc<Installer>,
    folder: PathBuf,
    undoing: Undoing,
    /// Whether every fetch succeeds, and an install then takes its content.
    takes_away: bool,
}

impl Driver for FakeLoop {
    fn pin(&self, content: ContentHash, _: u64) -> oneshot::Receiver<Result<(), FetchFailure>> {
        let (reply, fetched) = oneshot::channel();
        let places = self.installer.kept().with_content(&content, 1);
        let _ = reply.send(match places.first() {
            _ if self.takes_away => Ok(()),
            Some(place) => {
                let tmp = self.folder.join(".p2p-sync/tmp").join(content.to_hex());
                fs::copy(self.folder.join(place.to_string()), tmp).unwrap();
                Ok(())
            }
            None => Err(FetchFailure::NoSource),
        });
        fetched
    }

    fn unpin(&self, _: ContentHash) {}

    fn restore(&self, jobs: Vec<RestoreJob>) -> BoxFuture<'_, Result<Outcomes, ControlError>> {
        Box::pin(async move { Ok(self.installer.restore(&jobs).map_err(|e| e.to_string())) })
    }

    fn roles(&self, events: Vec<(ShortId, u64)>) -> BoxFuture<'_, Result<Vec<Option<Role>>, ControlError>> {
        Box::pin(async move { Ok(vec![Some(Role::Editor); events.len()]) })
    }

    fn cause(&self, path: RelPath) -> BoxFuture<'_, Result<Cause, ControlError>> {
        let mut undoing = self.undoing.lock().unwrap();
        let cause = undoing.get(&path).cloned().unwrap_or(Cause::InSync);
        if cause == Cause::Installing {
            take_out(&self.installer, &self.folder, &path);
            undoing.remove(&path);
        }
        Box::pin(async { Ok(cause) })
    }
}

fn source(store: &Store, driver: FakeLoop) -> Source {
    let status = StatusSnapshot::starting("anna".into(), driver.folder.clone(), std::time::UNIX_EPOCH);
    let (handle, _) = LoopHandle::new(watch::channel(Arc::new(status)).1);
    let mut source = Source::new(
        store.view().unwrap(),
        driver.installer.clone(),
        nothing_kept(),
        handle,
    );
    source.driver = Arc::new(driver);
    source
}

fn id(rig: &Rig, seq: u64, item: u32) -> String {
    lookup::id_of(rig.dot(seq, item))
}

#[tokio::test]
async fn what_counts_nowhere_is_listed_with_where_its_bytes_are_and_what_is_no_put_is_not() {
    let mut rig = Rig::new();
    let base = [rig.dot(9, 0)];
    let del = Item::Del {
        path: rel("c"),
        base: base.to_vec(),
        moved_to: None,
    };
    let event = rig.say(1, vec![put("b", "kept", &[]), put("a", "away", &[]), del]);
    rig.keep("b", "kept");
    let (a, b) = (id(&rig, 1, 1), id(&rig, 1, 0));
    assert_eq!(
        rig.list().await,
        [
            (format!("a {a}"), AtHand::No),
            (format!("b {b}"), AtHand::Versions),
        ]
    );
    let (view, kept) = (rig.store.view().unwrap(), rig.installer.kept());
    let first = page(&view, &kept, None, 1);
    assert_eq!((first.items.len(), first.items[0].event), (1, event));
    assert_eq!(first.items[0].version.author, Some(rig.author().short()));
    let second = page(&view, &kept, first.next, 1);
    assert_eq!(second.items[0].path, rel("b"));
    assert_eq!(page(&view, &kept, second.next, 1), QuarantinePage::default());
}

#[tokio::test]
async fn what_is_accepted_stands_at_its_path_and_is_listed_no_more_with_what_it_replaced() {
    let mut rig = Rig::new();
    rig.say(1, vec![put("a", "first", &[])]);
    rig.say(2, vec![put("a", "second", &[rig.dot(1, 0)])]);
    rig.say(3, vec![put("a", "beside", &[])]);
    rig.keep("a", "second");
    rig.keep("a", "beside");
    fs::write(rig.folder().join("a"), "edited since").unwrap();
    let second = id(&rig, 2, 0);
    let accepted = rig.accept("a", Some(&second)).await.unwrap();
    assert_eq!(
        (accepted.version.unwrap().id, accepted.unchanged),
        (second, false)
    );
    assert_eq!(fs::read_to_string(rig.folder().join("a")).unwrap(), "second");
    let kept = rig.installer.kept().of_path(&rel("a")).unwrap();
    let edited = kept
        .iter()
        .filter(|file| file.size == "edited since".len() as u64);
    assert_eq!(edited.count(), 1, "what stood there is kept");
    assert_eq!(rig.ids().await, [format!("a {}", id(&rig, 3, 0))]);
    let newest = rig.accept("a", None).await.unwrap();
    assert_eq!(newest.version.unwrap().id, id(&rig, 3, 0));
    assert_eq!(rig.ids().await, Vec::<String>::new());
    let nothing = rig.accept("a", None).await.unwrap_err();
    assert!(matches!(nothing, ControlError::NoVersion(_)), "{nothing:?}");
}

#[tokio::test]
async fn a_version_without_bytes_cannot_be_accepted_and_stays_listed() {
    let mut rig = Rig::new();
    rig.say(1, vec![put("a", "away", &[])]);
    for wanted in [None, Some(id(&rig, 1, 0))] {
        let error = rig.accept("a", wanted.as_deref()).await.unwrap_err();
        assert!(matches!(error, ControlError::NotAtHand), "{error:?}");
    }
    let unknown = rig.accept("a", Some("ffff")).await.unwrap_err();
    assert!(matches!(unknown, ControlError::NoVersion(_)), "{unknown:?}");
    assert_eq!(rig.ids().await.len(), 1);
    assert!(!rig.folder().join("a").exists());
}

#[tokio::test]
async fn dropping_a_version_removes_its_bytes_and_no_others() {
    let mut rig = Rig::new();
    let event = rig.say(1, vec![put("a", "void", &[])]);
    rig.say(2, vec![put("a", "counts elsewhere in time", &[])]);
    rig.count("a", "counts elsewhere in time", 1);
    let copy =
        p2p_sync_core::fold::names::copy_names(&rel("a"), rig.dot(1, 0), &event.to_hex())[0].to_string();
    for (path, bytes) in [
        ("a", "void"),
        (copy.as_str(), "void"),
        ("b", "void"),
        ("a", "counts elsewhere in time"),
        ("a", "never published"),
    ] {
        rig.keep(path, bytes);
    }
    let before = rig.kept("a");
    let dropped = rig.drop_of("a", None).await.unwrap();
    let ids: Vec<String> = dropped.versions.into_iter().map(|version| version.id).collect();
    assert_eq!(ids, [id(&rig, 2, 0), id(&rig, 1, 0)]);
    assert_eq!((dropped.files, dropped.bytes), (2, 8));
    assert_eq!(
        (rig.kept("a"), rig.kept(&copy), rig.kept("b")),
        (before - 1, 0, 1)
    );
    assert_eq!(rig.ids().await, Vec::<String>::new());
    let nothing = rig.drop_of("a", None).await.unwrap_err();
    assert!(matches!(nothing, ControlError::NoVersion(_)), "{nothing:?}");
}

#[tokio::test]
async fn what_is_being_undone_is_accepted_or_dropped_once_it_is_undone() {
    let mut rig = Rig::new();
    rig.say(1, vec![put("a", "wanted", &[]), put("b", "spam", &[])]);
    rig.leave("a", "wanted", Cause::Installing);
    rig.leave("b", "spam", Cause::Installing);
    assert!(!rig.accept("a", None).await.unwrap().unchanged);
    assert_eq!(fs::read_to_string(rig.folder().join("a")).unwrap(), "wanted");
    assert_eq!(rig.drop_of("b", None).await.unwrap().files, 1);
    assert_eq!(rig.kept("b"), 0);
}

#[tokio::test]
async fn what_cannot_be_undone_is_neither_accepted_nor_dropped() {
    let mut rig = Rig::new();
    rig.say(1, vec![put("a", "void", &[])]);
    let (reason, retry_in) = (Some("the disk refuses".to_owned()), None);
    rig.leave("a", "void", Cause::Parked { reason, retry_in });
    let accepted = rig.accept("a", None).await.map(drop);
    let dropped = rig.drop_of("a", None).await.map(drop);
    for outcome in [accepted, dropped] {
        assert!(
            matches!(outcome, Err(ControlError::Changing { .. })),
            "{outcome:?}"
        );
    }
    assert_eq!(rig.ids().await.len(), 1);
}

#[tokio::test]
async fn bytes_that_another_version_in_quarantine_has_stay_when_one_is_dropped() {
    let mut rig = Rig::new();
    rig.say(1, vec![put("a", "void", &[])]);
    rig.say(2, vec![put("a", "void", &[rig.dot(1, 0)])]);
    rig.keep("a", "void");
    let dropped = rig.drop_of("a", Some(&id(&rig, 2, 0))).await.unwrap();
    assert_eq!((dropped.versions.len(), dropped.files), (1, 0));
    assert_eq!(
        rig.list().await,
        [(format!("a {}", id(&rig, 1, 0)), AtHand::Versions)]
    );
    assert_eq!(rig.drop_of("a", None).await.unwrap().files, 1);
}

#[tokio::test]
async fn a_version_that_was_published_again_leaves_the_quarantine() {
    let mut rig = Rig::new();
    rig.say(5, vec![put("a", "same", &[])]);
    rig.count("a", "same", 4);
    assert_eq!(rig.ids().await.len(), 1, "it was so before, too");
    rig.count("a", "other", 6);
    assert_eq!(rig.ids().await.len(), 1);
    rig.count("a", "same", 7);
    assert_eq!(rig.ids().await, Vec::<String>::new());
}

#[tokio::test]
async fn a_content_that_is_taken_away_each_time_is_no_time_out() {
    let rig = Rig::new();
    let driver = FakeLoop {
        installer: rig.installer.clone(),
        folder: rig.folder(),
        undoing: Undoing::default(),
        takes_away: true,
    };
    let source = Arc::new(source(&rig.store, driver));
    let error = source.open(ContentHash::of(b"away"), 4).await.unwrap_err();
    assert!(matches!(error, ControlError::TakenAway), "{error:?}");
}

#[tokio::test]
async fn a_history_names_what_counts_nowhere_and_means_it_only_by_its_id() {
    let mut rig = Rig::new();
    rig.count("a", "first", 1);
    rig.say(2, vec![put("a", "void", &[])]);
    rig.count("a", "second", 3);
    rig.keep("a", "void");
    let page = rig.history.versions.list(rel("a"), 0, 9).await.unwrap();
    let shown = page.versions.iter().filter(|version| version.seq.is_some());
    let shown: Vec<_> = shown
        .map(|version| (version.seq.unwrap(), version.void, version.role_then))
        .collect();
    let editor = Some(Role::Editor);
    assert_eq!(shown, [(3, false, editor), (2, true, None), (1, false, editor)]);
    let void = ContentHash::of(b"void");
    let content = |version: &&PathVersion| version.entry.as_ref().and_then(|entry| entry.node.content());
    let rows = page
        .versions
        .iter()
        .filter(|version| content(version) == Some(void));
    assert_eq!(rows.count(), 1, "its kept file is no version beside it");
    let (view, kept) = (rig.store.view().unwrap(), rig.installer.kept());
    let newest = lookup::pick(
        &view,
        &p2p_sync_core::engine::rewind::Timeline::default(),
        &kept,
        &rel("a"),
        &Pick::Newest,
    )
    .unwrap();
    assert!(!newest.void);
    let by_id = Pick::Id(id(&rig, 2, 0));
    assert!(
        lookup::pick(
            &view,
            &p2p_sync_core::engine::rewind::Timeline::default(),
            &kept,
            &rel("a"),
            &by_id
        )
        .unwrap()
        .void
    );
}
