//! Packing, thinning and giving way.

use std::io::Write as _;

use super::*;
use crate::free_space::Reserve;

const KIB: u64 = 1024;

/// Returns text that compresses to about half its size.
fn noise(seed: u8, kib: usize) -> String {
    let mut bytes = vec![0; kib * 512];
    blake3::Hasher::new()
        .update(&[seed])
        .finalize_xof()
        .fill(&mut bytes);
    data_encoding::HEXLOWER.encode(&bytes)
}

/// Old versions together with their ledger.
struct Folder {
    rig: Rig,
    ledger: BTreeMap<RelPath, Vec<Option<ContentHash>>>,
    job: Maintenance,
}

impl Folder {
    fn new() -> Self {
        let job = Maintenance {
            reserve: Reserve::Bytes(0),
            ..Maintenance::default()
        };
        Self {
            rig: Rig::new(),
            ledger: BTreeMap::new(),
            job,
        }
    }

    fn replace(&mut self, path: &str, old: &str) -> PathBuf {
        self.ledger
            .entry(rel(path))
            .or_default()
            .push(Some(ContentHash::of(old.as_bytes())));
        let place = self.rig.keep(path, old);
        self.rig.path(&place.to_string())
    }

    fn delete(&mut self, path: &str, old: &str) {
        self.replace(path, old);
        self.ledger.entry(rel(path)).or_default().push(None);
    }

    fn history(&self, path: &RelPath) -> io::Result<Vec<Option<ContentHash>>> {
        Ok(self.ledger.get(path).cloned().unwrap_or_default())
    }

    fn pass(&self, later: Duration) -> Maintained {
        let now = SystemTime::now() + later;
        self.rig
            .kept
            .maintain(&self.job, &|path| self.history(path), now, &|| false)
            .unwrap()
    }

    fn contents(&self) -> Vec<String> {
        let kept = Kept::inspect(self.rig.dir.path()).unwrap();
        let read = |file: &KeptFile| {
            let mut bytes = Vec::new();
            kept.copy_to(file, &mut bytes).unwrap();
            String::from_utf8(bytes).unwrap()
        };
        kept.list().unwrap().iter().map(read).collect()
    }

    fn chunks(&self) -> Vec<PathBuf> {
        let entries = |dir: PathBuf| fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        entries(self.rig.path(".p2p-sync/versions/chunks"))
            .flat_map(entries)
            .collect()
    }
}

#[test]
fn small_edits_cost_little_and_are_packed_before_the_limit_applies() {
    let mut folder = Folder::new();
    folder.job.retention = bytes_limit(2048 * KIB);
    let (mut text, mut saves) = (noise(1, 2048), Vec::new());
    for save in 0..8 {
        text.insert_str(save * 250_000, "an insertion");
        folder.replace("log", &text);
        saves.push(text.clone());
    }
    let done = folder.pass(Duration::ZERO);
    assert!(
        done.removed.files == 0 && done.disk_bytes < 2048 * KIB,
        "{done:?}"
    );
    assert!(folder.contents() == saves);

    fs::remove_file(folder.rig.index()).unwrap();
    folder.rig.reopen();
    folder.pass(Duration::ZERO);
    assert_eq!(folder.rig.with(&saves[3]).len(), 1, "recipes rebuild the index");
    let files = folder.rig.kept.of_path(&rel("log")).unwrap();
    assert_eq!(folder.rig.kept.forget(&files[1..]).unwrap().files, 7);
    assert!(folder.contents() == saves[7..]);
    folder.rig.kept.forget(&files).unwrap();
    assert!(folder.chunks().is_empty());
}

#[test]
fn the_limit_counts_blocks_not_lengths() {
    let mut folder = Folder::new();
    folder.job.retention = bytes_limit(64 * KIB);
    for _ in 0..2 {
        let file = fs::File::create(folder.replace("image", "")).unwrap();
        file.set_len(1024 * KIB).unwrap();
    }
    folder.rig.reopen();
    let done = folder.pass(Duration::ZERO);
    assert!(done.removed.files == 0 && done.disk_bytes < 64 * KIB, "{done:?}");
}

#[test]
fn an_open_file_is_neither_packed_nor_removed_even_after_a_restart() {
    let mut folder = Folder::new();
    folder.job.retention = bytes_limit(0);
    let path = folder.replace("log", &noise(1, 64));
    let mut file = fs::File::options().append(true).open(&path).unwrap();
    let closed = folder.replace("log", &noise(2, 64));
    for _ in 0..2 {
        folder.pass(Duration::ZERO);
        folder.pass(Duration::ZERO);
        folder.rig.reopen();
    }
    file.write_all(b"late").unwrap();
    assert!(!closed.exists() && fs::read(&path).unwrap().ends_with(b"late"));
    drop(file);
    folder.pass(2 * DAY);
    assert!(
        folder.contents() == [noise(1, 64) + "late"],
        "unpublished bytes are a last copy"
    );
}

#[test]
fn closing_a_file_lets_it_be_packed_unless_it_was_written_to() {
    let mut folder = Folder::new();
    let paths = [1, 2].map(|seed| folder.replace("log", &noise(seed, 64)));
    let mut files = paths
        .each_ref()
        .map(|path| fs::File::options().append(true).open(path).unwrap());
    folder.pass(Duration::ZERO);
    assert!(!folder.rig.kept.has_grown());
    files[1].write_all(b"late").unwrap();
    drop(files);
    assert!(folder.rig.kept.has_grown());
    folder.pass(Duration::ZERO);
    assert_eq!(paths.map(|path| path.exists()), [false, true]);
}

#[test]
fn a_file_in_an_interrupted_probe_is_put_back() {
    let mut folder = Folder::new();
    let path = folder.replace("a", "one");
    let (name, day) = (
        path.file_name().unwrap(),
        path.parent().unwrap().file_name().unwrap(),
    );
    let probe = folder.rig.path(".p2p-sync/versions/probes").join(name).join(day);
    fs::create_dir_all(&probe).unwrap();
    fs::rename(&path, probe.join(name)).unwrap();
    folder.rig.reopen();
    assert_eq!(folder.contents(), ["one"]);
}

#[test]
fn a_damaged_chunk_is_detected_and_repaired_by_the_next_version() {
    let mut folder = Folder::new();
    let text = noise(1, 64);
    folder.replace("a", &text);
    folder.pass(Duration::ZERO);
    fs::write(&folder.chunks()[0], zstd::bulk::compress(b"rot", 1).unwrap()).unwrap();
    let file = folder.rig.kept.list().unwrap().remove(0);
    let error = folder.rig.kept.copy_to(&file, &mut io::sink()).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    folder.replace("b", &text);
    folder.pass(Duration::ZERO);
    assert!(folder.contents() == [text.clone(), text]);
}

#[test]
fn a_last_copy_survives_the_size_limit_a_restart_and_reuse_of_its_name() {
    let mut folder = Folder::new();
    folder.job.retention = bytes_limit(0);
    folder.replace("scan", "draft");
    folder.delete("scan", "contract");
    folder.replace("scan", "menu");
    folder.rig.reopen();
    folder.pass(Duration::ZERO);
    assert_eq!(folder.contents(), ["contract", "menu"]);
    folder.pass(2 * DAY);
    assert_eq!(folder.contents(), ["contract"]);
    folder.job.retention.keep = DAY;
    for (keep_deleted, is_frozen, removed) in [(true, false, 0), (false, true, 0), (false, false, 1)] {
        (folder.job.keep_deleted, folder.job.is_frozen) = (keep_deleted, is_frozen);
        assert_eq!(folder.pass(2 * DAY).removed.files, removed);
    }
}

#[test]
fn intermediate_versions_give_way_first_and_only_if_that_helps() {
    let mut folder = Folder::new();
    folder.delete("gone", "last");
    folder.replace("a", "previous a");
    folder.replace("b", "intermediate");
    folder.replace("b", "previous b");
    let block = folder.pass(Duration::ZERO).disk_bytes / 4;
    folder.job.disk = Some((1 << 30, 0));
    let mut left_after = |need| {
        folder.job.needs = BTreeSet::from([need]);
        folder.pass(Duration::ZERO);
        folder.contents()
    };
    assert_eq!(left_after(4 * block).len(), 4);
    assert_eq!(left_after(block), ["last", "previous a", "previous b"]);
    assert_eq!(left_after(2 * block), ["last"]);
    assert_eq!(left_after(1), ["last"]);
}

#[test]
fn versions_of_an_earlier_release_are_not_thinned() {
    let mut folder = Folder::new();
    for save in ["1", "2", "3", "4"] {
        folder.replace("a", save);
    }
    folder.pass(3 * DAY);
    folder.pass(9 * DAY);
    assert_eq!(folder.contents(), ["1", "2", "3", "4"]);
}

#[test]
fn saves_are_thinned_to_hourly_and_then_daily() {
    let mut folder = Folder::new();
    folder.pass(Duration::ZERO);
    let minutes = [0, 10, 60, 70, 80];
    for minute in minutes {
        folder.replace("a", &minute.to_string());
    }
    let mut index = Vec::new();
    for (mut item, minute) in folder.rig.kept.items().unwrap().into_iter().zip(minutes) {
        item.record.kept_at_ms = day_start_ms(item.day) + minute * 60_000;
        item.record.append_to(&mut index);
    }
    fs::write(folder.rig.index(), index).unwrap();
    assert_eq!(folder.pass(Duration::ZERO).removed.files, 0);
    folder.pass(3 * DAY);
    assert_eq!(folder.contents(), ["0", "60", "80"]);
    folder.pass(9 * DAY);
    assert_eq!(folder.contents(), ["0", "80"]);
}

#[test]
fn pruning_removes_only_the_selection() {
    let mut folder = Folder::new();
    folder.replace("d/a", "one");
    folder.delete("d/a", "two");
    folder.delete("da", "other");
    let prune = |all, dry_run, older_than| {
        let prune = Prune {
            path: Some(rel("d")),
            older_than,
            all,
            dry_run,
        };
        folder
            .rig
            .kept
            .prune(&prune, &|path| folder.history(path))
            .unwrap()
            .files
    };
    assert_eq!(
        (prune(true, true, Duration::ZERO), prune(true, false, DAY)),
        (2, 0)
    );
    prune(false, false, Duration::ZERO);
    assert_eq!(folder.contents(), ["two", "other"]);
    prune(true, false, Duration::ZERO);
    assert_eq!(folder.contents(), ["other"]);
}

#[test]
fn new_versions_are_packed_without_visiting_the_older_ones() {
    let mut folder = Folder::new();
    let is_done = |folder: &Folder| folder.rig.kept.pack_recent(&folder.job, &|| false).unwrap();
    assert!(!is_done(&folder), "the first pass is a full one");
    folder.pass(Duration::ZERO);
    // A pass that listed this day would fail.
    fs::write(folder.rig.path(".p2p-sync/versions/20200101"), "").unwrap();
    let (mut text, mut saves) = (noise(1, 2048), Vec::new());
    for save in 0..3 {
        text.insert_str(save * 250_000, "an insertion");
        let plain = folder.replace("log", &text);
        saves.push(text.clone());
        assert!(folder.rig.kept.has_grown() && is_done(&folder));
        assert!(!plain.exists() && !folder.rig.kept.has_grown());
    }
    fs::remove_file(folder.rig.path(".p2p-sync/versions/20200101")).unwrap();
    assert!(folder.contents() == saves);
    assert!(folder.pass(Duration::ZERO).disk_bytes < 2048 * KIB);
}

#[test]
fn a_full_pass_is_due_once_new_versions_may_exceed_the_limit() {
    let mut folder = Folder::new();
    folder.job.retention = bytes_limit(250 * KIB);
    folder.pass(Duration::ZERO);
    let is_done = [1, 2, 3].map(|seed| {
        folder.replace("log", &noise(seed, 100));
        folder.rig.kept.pack_recent(&folder.job, &|| false).unwrap()
    });
    assert_eq!(is_done, [true, true, false]);
    assert!(folder.rig.kept.has_grown());
}
