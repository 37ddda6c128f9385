//! Tests the folder layer without peers, members or locks, driven by path states and scanner reports.

use std::collections::BTreeMap;

use super::Folder;
use super::run_state::Phase;
use super::unpublished::change::Change;
use super::work::similar::similar;
use crate::content::CHUNK_SIZE;
use crate::engine::context::pending::Pending;
use crate::engine::context::{Context, Outbox, Random, Store};
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::global::locks::Locks;
use crate::engine::io::{
    EngineConfig, FolderMode, FoundBy, LocalChange, Observed, OwnLogSize, Recovered, StateView, StoredEvent,
};
use crate::engine::replica::Replica;
use crate::engine::replica::forks::Forks;
use crate::engine::replica::upgrade::Upgrades;
use crate::fold::{PathState, Standing, Version};
use crate::ids::{ContentHash, DeviceId, Dot, EventId, ShortId};
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::signature;
use crate::time::{Hlc, Now};
use crate::tree::{Entry, Fingerprint, Installed, Node};

/// A store in which nothing is durable but what is installed: all other state is pending.
#[derive(Default)]
struct Rows(BTreeMap<RelPath, Installed>);

impl StateView for Rows {
    fn path_state(&self, _: &RelPath) -> Option<PathState> {
        None
    }

    fn version(&self, _: &RelPath, _: Dot) -> Option<Version> {
        None
    }

    fn versions_of(&self, _: &RelPath) -> Vec<Version> {
        Vec::new()
    }

    fn mentions(&self, _: &RelPath) -> Vec<Dot> {
        Vec::new()
    }

    fn versions_with(&self, _: &RelPath, _: &Node) -> Vec<Dot> {
        Vec::new()
    }

    fn has_history(&self, _: &RelPath) -> bool {
        false
    }

    fn replaced(&self, _: &RelPath, _: &Node) -> Option<(Hlc, EventId)> {
        None
    }

    fn installed(&self, path: &RelPath) -> Option<Installed> {
        self.0.get(path).cloned()
    }

    fn next_live_below(&self, _: Option<&RelPath>, _: Option<&RelPath>) -> Option<RelPath> {
        None
    }

    fn next_installed_below(&self, dir: Option<&RelPath>, after: Option<&RelPath>) -> Option<RelPath> {
        let is_next = |path: &&RelPath| {
            dir.is_none_or(|dir| path.is_below(dir)) && after.is_none_or(|after| *path > after)
        };
        self.0.keys().find(is_next).cloned()
    }

    fn copy_origin(&self, _: &RelPath) -> Option<RelPath> {
        None
    }

    fn event(&self, _: ShortId, _: u64) -> Option<StoredEvent> {
        None
    }

    fn events_beyond(&self, _: &BTreeMap<ShortId, u64>, _: usize) -> (Vec<StoredEvent>, bool) {
        (Vec::new(), false)
    }

    fn path_with_content(&self, _: &ContentHash) -> Option<RelPath> {
        None
    }
}

/// The layers up to the folder, with what they get for each input.
struct Layers {
    folder: Folder,
    global: GlobalState,
    pending: Pending,
    outbox: Outbox,
    random: Random,
}

impl Layers {
    fn new() -> Self {
        let config = EngineConfig::passive([1; 32], [2; 32], "device".to_owned());
        let key = signature::key_pair(&config.secret);
        let replica = Replica {
            vault: None,
            mode: FolderMode::default(),
            upgrades: Upgrades::default(),
            me: DeviceId::new(key.verifying_key().to_bytes()),
            key,
            group: None,
            logs: BTreeMap::new(),
            forks: Forks::default(),
            expected_log: OwnLogSize::default(),
            rebuild: None,
            presented: [].into(),
        };
        let mut folder = Folder::recover(&config, &Recovered::default());
        folder.state.phase = Phase::Running;
        Self {
            folder,
            global: GlobalState {
                is_rewinding: false,
                replica,
                locks: Locks::default(),
                enforces_locks: true,
                editors: None,
                keeps_modes: true,
            },
            pending: Pending::new(),
            outbox: Outbox::default(),
            random: Random::new(config.seed),
        }
    }

    fn with<T>(&mut self, act: impl FnOnce(&mut Folder, &GlobalState, &mut Context<'_>) -> T) -> T {
        let mut cx = Context {
            now: Now::default(),
            view: &Rows::default(),
            pending: &mut self.pending,
            outbox: &mut self.outbox,
            random: &mut self.random,
        };
        act(&mut self.folder, &self.global, &mut cx)
    }

    /// Has the ledger say that a path holds this, or nothing.
    fn want(&mut self, path: &str, entry: Option<Entry>) {
        let state = entry.map(|entry| PathState {
            heads: vec![version(entry)],
            ..PathState::default()
        });
        self.with(|folder, global, cx| {
            cx.pending.set_path_state(&rel(path), state);
            folder.update_need(&rel(path), global, cx);
        });
    }

    /// Reports what stands at a path, and returns what is published of it.
    fn found(&mut self, path: &str, after: Option<Entry>) -> Vec<Item> {
        let after = after.map(observed);
        self.with(|folder, global, cx| {
            let change = LocalChange {
                path: rel(path),
                seen_at: cx.now.boot,
                after,
                found_by: FoundBy::Watcher,
            };
            folder.local_changes(vec![change], &(), cx);
            let change: Change = folder
                .unpublished
                .queue()
                .get(&rel(path))
                .cloned()
                .expect("it is queued");
            let mut draft = Draft::default();
            folder.take_change(rel(path), change, &mut draft, global, cx);
            draft.items
        })
    }
}

fn rel(path: &str) -> RelPath {
    RelPath::parse(path).unwrap()
}

fn file(text: &str) -> Entry {
    Entry {
        node: Node::File {
            content: ContentHash::of(text.as_bytes()),
            size: text.len() as u64,
        },
        mode: 0o644,
        mtime_ns: 7,
    }
}

fn observed(entry: Entry) -> Observed {
    let fingerprint = Fingerprint {
        ino: 5,
        size: entry.node.size(),
        mtime_ns: entry.mtime_ns,
        ctime_ns: 9,
        mode: 0o100_644,
    };
    Observed {
        entry,
        fingerprint,
        manifest: None,
    }
}

fn version(entry: Entry) -> Version {
    Version {
        dot: Dot {
            device: ShortId::new([8; 8]),
            seq: 1,
            item: 0,
        },
        event: EventId::new([3; 32]),
        hlc: Hlc::default(),
        entry: Some(entry),
        base: Vec::new(),
        import: false,
        origins: Vec::new(),
        standing: Standing::default(),
    }
}

#[test]
fn what_is_wanted_and_not_there_is_needed_until_it_is_found() {
    let mut layers = Layers::new();
    layers.want("a", Some(file("text")));
    assert!(layers.folder.work.needs(&rel("a")));
    // Its user put the very file there: nothing is to be published, and nothing needed.
    assert_eq!(layers.found("a", Some(file("text"))), []);
    layers.with(|folder, global, cx| folder.update_need(&rel("a"), global, cx));
    assert!(!layers.folder.work.needs(&rel("a")));
}

#[test]
fn what_is_there_and_not_wanted_any_more_is_to_be_removed() {
    let mut layers = Layers::new();
    layers.want("a", Some(file("text")));
    layers.found("a", Some(file("text")));
    layers.want("a", None);
    assert!(layers.folder.work.needs(&rel("a")));
}

#[test]
fn a_change_that_the_role_does_not_allow_is_undone_and_counted() {
    let mut layers = Layers::new();
    layers.want("a", Some(file("old")));
    layers.found("a", Some(file("old")));
    // Without a group this device has no role.
    assert_eq!(layers.found("a", Some(file("newer"))), []);
    layers.with(|folder, global, cx| folder.update_need(&rel("a"), global, cx));
    assert_eq!(
        (layers.folder.rejected, layers.folder.work.needs(&rel("a"))),
        (1, true)
    );
}

#[test]
fn a_file_is_similar_to_the_last_one_before_it_whose_name_differs_in_digits() {
    let names = [
        "a/backup-2025-01-01.tar",
        "a/backup-2026-12-09.tar",
        "a/backup-2026-12-19.tar",
        "a/backup-2026-12-19.txt",
        "a/backup-2026-12-22.tar",
        "a/backup/2026.tar",
        "backup-2026-12-20.tar",
        "plan v2.odt",
    ];
    let row = |name: &&str| {
        let installed = Installed {
            entry: file(name),
            fingerprint: Fingerprint::default(),
            dots: Vec::new(),
            copy_of: None,
        };
        (rel(name), installed)
    };
    let rows = Rows(names.iter().map(row).collect());
    let pending = Pending::new();
    let store = Store {
        pending: &pending,
        view: &rows,
    };
    let like = |path: &str, size| {
        let content = similar(&rel(path), size, store)?;
        names
            .iter()
            .copied()
            .find(|name| ContentHash::of(name.as_bytes()) == content)
    };
    let large = CHUNK_SIZE + 1;
    assert_eq!(
        like("a/backup-2026-12-20.tar", large),
        Some("a/backup-2026-12-19.tar")
    );
    assert_eq!(
        like("a/backup-2026-12-10.tar", large),
        Some("a/backup-2026-12-09.tar")
    );
    assert_eq!(like("plan v3.odt", large), Some("plan v2.odt"));
    for unlike in ["plan v1.odt", "a/backup.tar", "plan.odt", "7"] {
        assert_eq!(like(unlike, large), None, "{unlike}");
    }
    assert_eq!(like("plan v3.odt", CHUNK_SIZE), None);
}

#[test]
fn a_temporary_file_is_similar_to_the_file_in_its_name_or_else_to_one_of_its_size() {
    let crowd = (0..2_000).map(|n| (format!("d/a/{n}"), 9));
    let files = [
        ("d/db", 20),
        ("d/db.img", 30),
        ("d/film", 9),
        ("d/small", 0),
        ("db.img", 40),
    ];
    let row = |(name, chunks): (String, u64)| {
        let (content, size) = (ContentHash::of(name.as_bytes()), chunks * CHUNK_SIZE);
        let entry = Entry {
            node: Node::File { content, size },
            ..file("")
        };
        (
            rel(&name),
            Installed {
                entry,
                fingerprint: Fingerprint::default(),
                dots: Vec::new(),
                copy_of: None,
            },
        )
    };
    let rows = Rows(
        crowd
            .chain(files.map(|(name, chunks)| (name.to_owned(), chunks)))
            .map(row)
            .collect(),
    );
    let (pending, view) = (&Pending::new(), &rows);
    for (name, chunks, expected) in [
        ("d/.db.img.x7Yz", 9, Some("d/db.img")),
        ("d/~db", 9, Some("d/db")),
        ("d/small.tmp", 10, Some("d/film")),
        ("d/tmpq", 21, Some("d/db")),
        ("d/tmpq", 40, None),
    ] {
        let found = similar(&rel(name), chunks * CHUNK_SIZE, Store { pending, view });
        assert_eq!(found, expected.map(|it| ContentHash::of(it.as_bytes())), "{name}");
    }
}

#[test]
fn leaving_the_group_keeps_the_time_zone() {
    let mut layers = Layers::new();
    layers.folder.utc_offset = 60;
    layers.with(|folder, _, cx| folder.forget_folder(cx));
    assert_eq!(layers.folder.utc_offset, 60);
}
