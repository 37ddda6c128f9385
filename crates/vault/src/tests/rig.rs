//! A folder and a storage in memory, with a writer between them.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use ed25519_dalek::SigningKey;
use p2p_sync_core::content::{CHUNK_SIZE, Manifest, ManifestHasher};
use p2p_sync_core::engine::{VaultAccess, VaultErasure};
use p2p_sync_core::ids::{ContentHash, DeviceId, Dot, EventId, GroupId};
use p2p_sync_core::ledger::{Body, EventKind, Header, Item, Put, PutFlags, SignedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::Hlc;
use p2p_sync_core::tree::{Entry, Node};
use tempfile::TempDir;

pub(super) use super::memory::Memory;
use crate::keys::directory_name;
use crate::{
    Archive, Content, Cursor, Depth, Error, File, Kind, Outcome, Reader, Reading, Snapshot, Source, Step,
    Writer, lock,
};

/// The secret of the recovery key.
pub(super) const PHRASE: [u8; 32] = [200; 32];

pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// Returns the id for the secret key that repeats this byte.
pub(super) fn device(number: u8) -> DeviceId {
    DeviceId::new(SigningKey::from_bytes(&[number; 32]).verifying_key().to_bytes())
}

pub(super) fn noise(seed: u8, len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    blake3::Hasher::new()
        .update(&[seed])
        .finalize_xof()
        .fill(&mut bytes);
    bytes
}

/// One author's log, in which the last Put of a path wins.
#[derive(Clone)]
pub(super) struct Folder {
    pub(super) group: GroupId,
    access: VaultAccess,
    pub(super) erasure: VaultErasure,
    /// The date of its next event.
    pub(super) wall_ms: u64,
    events: Vec<SignedEvent>,
    /// The last version of each path.
    dots: HashMap<RelPath, Dot>,
    files: Files,
    contents: HashMap<ContentHash, Vec<u8>>,
    /// Whether it imports events; otherwise they all seem to lack an earlier one.
    pub(super) imports: bool,
    /// The steps that writers have reported.
    pub(super) steps: usize,
}

/// A folder during one reading or update.
struct Running<'a>(Mutex<&'a mut Folder>);

impl Folder {
    pub(super) fn new() -> Self {
        let mut access = VaultAccess::default();
        (access.members, access.writers) = ([1, 2].map(device).into(), [1, 2].map(device).into());
        (access.admins, access.known) = ([1, 2].map(device).into(), [1, 2].map(device).into());
        access.recovery_keys.push((device(PHRASE[0]), String::new()));
        let (events, files, contents) = Default::default();
        let mut folder = Self {
            group: GroupId::new([0; 32]),
            access,
            erasure: VaultErasure::default(),
            wall_ms: 0,
            events,
            dots: HashMap::new(),
            files,
            contents,
            imports: false,
            steps: 0,
        };
        folder.group = folder.publish(Vec::new(), 0).as_group();
        folder
    }

    /// The event also removes the device with this number, unless that is 0.
    fn publish(&mut self, items: Vec<Item>, removed: u8) -> EventId {
        let seq = self.events.len() as u64;
        let header = Header {
            author: device(1),
            seq,
            prev_root: [0; 32],
            hlc: Hlc::from_bits(seq),
            wall_ms: self.wall_ms,
            seen: Vec::new(),
            kind: EventKind::Work,
            n_items: 0,
            body_len: 0,
            body_root: [0; 32],
        };
        let body = Body {
            seed: [removed; 16],
            items,
        };
        let (event, id) = SignedEvent::sign(&SigningKey::from_bytes(&[1; 32]), &self.group, header, &body);
        self.apply(event);
        id
    }

    fn apply(&mut self, event: SignedEvent) {
        if let number @ 1.. = event.read_stored().unwrap().body.seed[0] {
            self.access.members.remove(&device(number));
            self.access.writers.remove(&device(number));
            self.access.admins.remove(&device(number));
            self.access.removals.insert(event.id());
            self.access.admin_events.insert(event.id());
        }
        let (device, seq) = (device(1).short(), self.events.len() as u64);
        for (it, item) in event.read_stored().unwrap().body.items.into_iter().zip(0..) {
            self.dots
                .extend(it.path().map(|path| (path.clone(), Dot { device, seq, item })));
        }
        self.events.push(event);
    }

    /// Takes the further events of a folder that has all of this one's.
    pub(super) fn follow(&mut self, other: &Self) {
        for event in &other.events[self.events.len()..] {
            self.apply(event.clone());
        }
        (self.files, self.wall_ms) = (other.files(), other.wall_ms);
    }

    /// Forgets all contents but those of the current files.
    pub(super) fn lose_old_versions(&mut self) {
        self.contents
            .retain(|_, bytes| self.files.values().any(|it| it == bytes));
    }

    pub(super) fn events(&self) -> &[SignedEvent] {
        &self.events
    }

    pub(super) fn save<'a>(&mut self, files: impl IntoIterator<Item = (&'a str, &'a Vec<u8>)>) {
        let mut items = Vec::new();
        for (name, bytes) in files {
            self.gain(bytes);
            self.files.insert(name.to_owned(), bytes.clone());
            let node = Node::File {
                content: ContentHash::of(bytes),
                size: bytes.len() as u64,
            };
            let path = RelPath::parse(name).unwrap();
            items.push(Item::Put(Put {
                base: Vec::from_iter(self.dots.get(&path).copied()),
                path,
                entry: Entry {
                    node,
                    mode: 0o644,
                    mtime_ns: 0,
                },
                flags: PutFlags::default(),
                moved_from: None,
            }));
        }
        self.publish(items, 0);
    }

    pub(super) fn files(&self) -> Files {
        self.files.clone()
    }

    pub(super) fn is_current(&self, bytes: &[u8]) -> bool {
        tree(&self.events)
            .values()
            .any(|(content, _)| *content == ContentHash::of(bytes))
    }

    pub(super) fn gain(&mut self, bytes: &[u8]) {
        self.contents.insert(ContentHash::of(bytes), bytes.to_vec());
    }

    pub(super) fn lose(&mut self, bytes: &[u8]) {
        self.contents.remove(&ContentHash::of(bytes));
    }

    pub(super) fn change_members(&mut self, change: impl FnOnce(&mut VaultAccess)) {
        change(&mut self.access);
    }

    pub(super) fn remove(&mut self, number: u8) {
        self.publish(Vec::new(), number);
    }
}

impl Source for Running<'_> {
    fn access(&self) -> Result<VaultAccess, Error> {
        Ok(lock(&self.0).access.clone())
    }

    fn erasure(&self) -> Result<VaultErasure, Error> {
        Ok(lock(&self.0).erasure.clone())
    }

    fn dates(&self) -> Result<HashMap<u64, u64>, Error> {
        let date = |event: &SignedEvent| Header::from_bytes(&event.header).unwrap().wall_ms;
        Ok((1..).zip(lock(&self.0).events.iter().map(date)).collect())
    }

    fn snapshot(&self, since: Option<Cursor>, also: &[RelPath]) -> Result<Snapshot, Error> {
        let (cursor, events) = (self.position(None)?.0.unwrap(), lock(&self.0).events.clone());
        let since = since.map_or(0, |(arrival, _)| arrival);
        let changed = tree(&events[since as usize..]);
        let mut files = tree(&events);
        files.retain(|path, _| changed.contains_key(path) || also.contains(path));
        let files = files
            .into_iter()
            .map(|(path, (content, size))| File { path, content, size })
            .collect();
        Ok(Snapshot {
            cursor,
            since,
            files,
            gap: None,
        })
    }

    fn events(&self, after: u64) -> Result<Vec<(u64, SignedEvent)>, Error> {
        Ok((1..)
            .zip(lock(&self.0).events.iter().cloned())
            .skip(after as usize)
            .take(2)
            .collect())
    }

    fn position(&self, earlier: Option<Cursor>) -> Result<(Option<Cursor>, bool), Error> {
        let events = &lock(&self.0).events;
        let at = |number: u64| Some((number, events.get(number as usize - 1)?.id()));
        Ok((
            at(events.len() as u64),
            earlier.is_some_and(|it| at(it.0) == earlier),
        ))
    }

    fn has_event(&self, id: EventId) -> Result<bool, Error> {
        Ok(lock(&self.0).events.iter().any(|event| event.id() == id))
    }

    fn import(&self, events: &[SignedEvent]) -> Result<u64, Error> {
        let (mut folder, mut waiting) = (lock(&self.0), 0);
        for event in events.iter().filter(|event| event.read_stored().is_ok()) {
            match Header::from_bytes(&event.header)
                .unwrap()
                .seq
                .cmp(&(folder.events.len() as u64))
            {
                Ordering::Equal if folder.imports => folder.apply(event.clone()),
                Ordering::Less => {}
                _ => waiting += 1,
            }
        }
        Ok(waiting)
    }

    fn manifest(&self, content: ContentHash) -> Option<Manifest> {
        let mut hasher = ManifestHasher::new();
        hasher.update(lock(&self.0).contents.get(&content)?);
        Some(hasher.finish())
    }

    fn chunk(&self, content: Content, index: u64) -> Option<Vec<u8>> {
        let folder = lock(&self.0);
        Some(
            folder
                .contents
                .get(&content.hash)?
                .chunks(CHUNK_SIZE as usize)
                .nth(index as usize)?
                .to_vec(),
        )
    }

    fn progress(&self, _: Step, done: u64, total: u64) -> Result<(), Error> {
        assert!(done <= total);
        lock(&self.0).steps += 1;
        Ok(())
    }
}

fn tree(events: &[SignedEvent]) -> BTreeMap<RelPath, (ContentHash, u64)> {
    let items = events
        .iter()
        .flat_map(|event| event.read_stored().unwrap().body.items);
    let file = |item| match item {
        Item::Put(Put { path, entry, .. }) => Some((path, (entry.node.content()?, entry.node.size()))),
        _ => None,
    };
    items.filter_map(file).collect()
}

pub(super) struct Rig {
    pub(super) folder: Folder,
    pub(super) storage: Arc<Memory>,
    pub(super) writer: Writer,
    number: u8,
    state: TempDir,
    pub(super) now_ms: u64,
}

impl Rig {
    pub(super) fn new() -> Self {
        Self::with(Folder::new(), Arc::default(), 1)
    }

    pub(super) fn with(folder: Folder, storage: Arc<Memory>, number: u8) -> Self {
        let state = TempDir::new().unwrap();
        let index = state.path().join("index");
        let writer = Writer::open(storage.clone(), (folder.group, &[number; 32]), (&index, b"")).unwrap();
        Self {
            folder,
            storage,
            writer,
            number,
            state,
            now_ms: 0,
        }
    }

    /// Returns another device that has the same folder and vault.
    pub(super) fn other(&self, number: u8) -> Self {
        Self::with(self.folder.clone(), self.storage.clone(), number)
    }

    pub(super) fn reopen(&mut self, is_index_damaged: bool) {
        let index = self.state.path().join("index");
        // This closes the index.
        self.writer = self.other(self.number).writer;
        if is_index_damaged {
            std::fs::write(&index, noise(0, 5000)).unwrap();
        }
        let keys = (self.folder.group, &[self.number; 32]);
        self.writer = Writer::open(self.storage.clone(), keys, (&index, b"")).unwrap();
    }

    pub(super) fn read(&mut self, depth: Depth) -> Result<Reading, Error> {
        self.now_ms += 1;
        self.writer
            .read(&Running(Mutex::new(&mut self.folder)), depth, self.now_ms)
    }

    pub(super) fn try_update(&mut self, depth: Depth) -> Result<Outcome, Error> {
        let reading = self.read(depth)?;
        self.writer
            .update(&Running(Mutex::new(&mut self.folder)), &reading)
    }

    /// Runs a step of the writer after a reading.
    pub(super) fn run<T>(
        &mut self,
        step: impl FnOnce(&mut Writer, &dyn Source) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.read(Depth::Listing)?;
        step(&mut self.writer, &Running(Mutex::new(&mut self.folder)))
    }

    /// Returns the files of this device's ledger that it can download.
    pub(super) fn download(&self) -> Files {
        files_in(&self.writer.reader().unwrap(), &self.folder.events)
    }

    pub(super) fn update(&mut self) -> Outcome {
        self.try_update(Depth::Listing).unwrap()
    }

    pub(super) fn open(&self, secret: &[u8; 32]) -> Option<(Archive, Vec<SignedEvent>)> {
        Archive::open(self.storage.clone(), &directory_name(self.folder.group), secret)
            .unwrap()
            .ok()
    }

    /// Returns the files that can be read with a secret key, and the number of objects that could not be used.
    pub(super) fn export(&self, secret: &[u8; 32]) -> (Files, usize) {
        let Some((archive, events)) = self.open(secret) else {
            return (Files::new(), usize::MAX);
        };
        (files_in(&archive.reader, &events), archive.unusable().len())
    }

    pub(super) fn has(&self, secret: &[u8; 32], bytes: &[u8]) -> bool {
        let content = (ContentHash::of(bytes), bytes.len() as u64);
        self.open(secret)
            .and_then(|(archive, _)| read(&archive.reader, content))
            .as_deref()
            == Some(bytes)
    }

    #[track_caller]
    pub(super) fn assert_survives_any_single_loss(&self) {
        assert!(self.export(&PHRASE) == (self.folder.files(), 0));
        for id in [Kind::Key, Kind::Log]
            .into_iter()
            .flat_map(|kind| self.storage.ids(kind))
        {
            let bytes = self.storage.replace(id, None);
            assert!(self.export(&PHRASE).0 == self.folder.files(), "without {id}");
            self.storage.replace(id, bytes);
        }
    }
}

fn files_in(reader: &Reader, events: &[SignedEvent]) -> Files {
    let file = |(path, content): (RelPath, _)| Some((path.to_string(), read(reader, content)?));
    tree(events).into_iter().filter_map(file).collect()
}

pub(super) fn read(reader: &Reader, content: (ContentHash, u64)) -> Option<Vec<u8>> {
    let chunks = Vec::from_iter((0..content.1.div_ceil(CHUNK_SIZE)).map(|index| (content, index)));
    let read: Option<Vec<_>> = reader.read(&chunks).unwrap().into_iter().collect();
    Some(read?.concat())
}
