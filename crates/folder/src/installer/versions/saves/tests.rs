mod large;

use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use p2p_sync_core::time::BootInstant;
use p2p_sync_core::tree::Entry;

use super::*;
use crate::free_space::Reserve;
use crate::installer::versions::{Kept, Maintenance};

const MIB: u64 = 1 << 20;
const DAY: Duration = Duration::from_hours(24);

struct Rig {
    dir: tempfile::TempDir,
    kept: Kept,
    files: BTreeMap<RelPath, ContentHash>,
}

impl SavedFiles for BTreeMap<RelPath, ContentHash> {
    fn content_at(&self, path: &RelPath) -> Option<ContentHash> {
        self.get(path).copied()
    }

    fn has_file(&self, _: &ContentHash, _: u64) -> bool {
        false
    }

    fn was_published(&self, _: &RelPath, _: &Node) -> bool {
        false
    }
}

fn open(folder: &Path, budget: u64) -> Kept {
    let path = folder.join(".p2p-sync/versions");
    fs::create_dir_all(&path).unwrap();
    let kept = Kept::open(path.clone(), Handle::from(fs::File::open(path).unwrap()).into()).unwrap();
    let mut saves = Saves::read(Root::open(folder).unwrap(), Arc::clone(&kept.dir));
    (saves.budget, saves.reserve) = (budget, Reserve::Bytes(0).into());
    kept.saves.get_or_init(|| saves.into());
    kept
}

fn random(seed: u64, size: u64) -> Vec<u8> {
    let mut stream = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
    let mut bytes = vec![0; size as usize];
    stream.read_exact(&mut bytes).unwrap();
    bytes
}

fn allocated(path: &Path) -> u64 {
    let is_copy = |path: &Path| path.file_name().unwrap().len() >= 64;
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| allocated(&entry.unwrap().path())).sum(),
        Err(_) if is_copy(path) => 512 * std::os::unix::fs::MetadataExt::blocks(&fs::metadata(path).unwrap()),
        Err(_) => 0,
    }
}

impl Rig {
    fn new(budget: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self {
            kept: open(dir.path(), budget),
            dir,
            files: BTreeMap::new(),
        }
    }

    fn saves(&self) -> &Saves {
        self.kept.saves().unwrap()
    }

    fn reopen(&mut self) {
        self.kept = open(self.dir.path(), self.saves().budget);
    }

    /// Writes or deletes a file, and records that change without copying it.
    fn scan(&mut self, name: &str, bytes: Option<&[u8]>) -> Vec<ContentHash> {
        let (path, full) = (RelPath::parse(name).unwrap(), self.dir.path().join(name));
        bytes
            .map_or_else(|| fs::remove_file(&full), |bytes| fs::write(&full, bytes))
            .unwrap();
        let after = bytes.map(|bytes| Observed {
            entry: Entry {
                node: Node::File {
                    content: ContentHash::of(bytes),
                    size: bytes.len() as u64,
                },
                mode: 0o644,
                mtime_ns: 0,
            },
            fingerprint: self.saves().root.lstat(&path).unwrap().unwrap().fingerprint(),
            manifest: None,
        });
        let change = LocalChange {
            path: path.clone(),
            seen_at: BootInstant::default(),
            after,
            found_by: FoundBy::Watcher,
        };
        let due = self
            .saves()
            .record([&change].into_iter(), &self.files, &|_| false);
        self.files.remove(&path);
        self.files
            .extend(bytes.map(|bytes| (path, ContentHash::of(bytes))));
        due
    }

    fn save(&mut self, name: &str, bytes: &[u8]) -> ContentHash {
        let due = self.scan(name, Some(bytes));
        self.saves().copy(&due, &|| false);
        // Saves are ordered by the millisecond.
        std::thread::sleep(Duration::from_millis(2));
        ContentHash::of(bytes)
    }

    fn hold(&self, content: ContentHash) {
        self.saves().note_held([content].into_iter());
        self.saves().flush();
    }

    fn maintain(&self, later: Duration) {
        let (is_in_folder, now) = (
            |it: &_| self.files.values().any(|file| file == it),
            SystemTime::now() + later,
        );
        self.kept
            .maintain_saves(&Maintenance::default(), &is_in_folder, now, &|| false)
            .unwrap();
    }

    fn has(&self, content: &ContentHash) -> bool {
        self.kept.with_content(content, 1).first().is_some_and(|place| {
            let (file, size) = self.kept.open_version(place).unwrap();
            let mut bytes = vec![0; size as usize];
            file.read_exact_at(&mut bytes, 0).unwrap();
            assert_eq!(ContentHash::of(&bytes), *content);
            true
        })
    }
}

#[test]
fn every_save_is_kept_held_or_reported_within_the_budget() {
    for seed in 0..4 {
        let (mut rig, mut unheld) = (Rig::new(4 * MIB), BTreeSet::new());
        let mut image = random(seed, MIB + 300_000);
        for (step, dice) in random(seed, 3 * 40).chunks(3).enumerate() {
            let name = ["a", "b", "c"][usize::from(dice[1] % 3)];
            let current = rig.files.get(&RelPath::parse(name).unwrap()).copied();
            // A save that status has named until it was replaced is no longer reported.
            let unkept = current.filter(|it| !rig.has(it));
            match dice[0] % 8 {
                0 => rig.reopen(),
                1 => rig.maintain(Duration::ZERO),
                2 => current
                    .filter(|it| unheld.remove(it))
                    .into_iter()
                    .for_each(|it| rig.hold(it)),
                3 if current.is_some() => drop(rig.scan(name, None)),
                4 | 5 => {
                    image[usize::from(dice[2]) * 5000..][..8].copy_from_slice(&(step as u64).to_le_bytes());
                    unheld.insert(rig.save(name, &image));
                }
                _ => drop(
                    unheld.insert(rig.save(name, &random(1000 + step as u64, 1 + u64::from(dice[2]) * 9000))),
                ),
            }
            unheld.retain(|it| Some(*it) != unkept || rig.files.values().any(|file| file == it));
            let missing = unheld.iter().filter(|it| !rig.has(it)).count() as u64;
            assert_eq!(
                rig.saves().unkept().map_or(0, |it| it.0),
                missing,
                "seed {seed}, step {step}"
            );
            let used = rig.saves().usage().unwrap().0.bytes;
            let on_disk = allocated(&rig.dir.path().join(".p2p-sync/versions/saves"));
            assert!(
                used <= 4 * MIB && used.abs_diff(on_disk) < 64 << 10,
                "{used} counted, {on_disk} on disk"
            );
        }
    }
}

#[test]
fn held_copies_go_first_and_others_stay_during_a_mass_change() {
    let mut rig = Rig::new(MIB);
    let mut saves: Vec<_> = (0..3)
        .map(|seed| rig.save("plan", &random(seed, 300_000)))
        .collect();
    let kept =
        |rig: &Rig, saves: &[ContentHash]| saves.iter().map(|it| u8::from(rig.has(it))).collect::<Vec<_>>();
    rig.hold(saves[2]);
    rig.reopen();
    saves.push(rig.save("plan", &random(3, 300_000)));
    assert_eq!(
        (kept(&rig, &saves), rig.saves().unkept()),
        (vec![1, 1, 0, 1], None)
    );
    saves.push(rig.save("plan", &random(4, 300_000)));
    assert_eq!(kept(&rig, &saves), [0, 1, 0, 1, 1]);
    rig.saves().set_frozen(true);
    saves.push(rig.save("plan", &random(5, 300_000)));
    assert_eq!(kept(&rig, &saves), [0, 1, 0, 1, 1, 0]);
    assert_eq!(rig.saves().unkept().unwrap().0, 2);
}

#[test]
fn copies_of_files_in_place_displace_no_replaced_save() {
    for (size, is_one_scan) in [
        (50_000, false),
        (50_000, true),
        (300_000, false),
        (1_000_000, true),
    ] {
        let mut rig = Rig::new(MIB);
        let drafts = [1, 2, 3].map(|seed| rig.save("letter", &random(seed, 30_000)));
        let mut due = Vec::new();
        for photo in 0..30 {
            due.extend(rig.scan(&format!("photo{photo}"), Some(&random(10 + photo, size))));
            if !is_one_scan || photo == 29 {
                rig.saves().copy(&std::mem::take(&mut due), &|| false);
            }
        }
        assert!(rig.has(&drafts[0]) && rig.has(&drafts[1]), "{size}");
        assert!(rig.saves().usage().unwrap().0.bytes <= MIB);
    }
}

#[test]
fn a_save_that_was_replaced_but_not_scanned_yet_does_not_count_as_in_place() {
    let mut rig = Rig::new(MIB);
    let letter = rig.save("letter", b"the only copy");
    fs::write(rig.dir.path().join("letter"), "oops").unwrap();
    let videos = [1, 2, 3].map(|seed| rig.save(&format!("video{seed}"), &random(seed, 400_000)));
    assert!(rig.has(&letter) && !rig.has(&videos[0]) && rig.has(&videos[2]));
}

#[test]
fn a_budget_full_of_replaced_saves_gives_up_the_largest_for_a_small_save() {
    let mut rig = Rig::new(MIB);
    let mut deleted = |name, blocks: u64| {
        let content = rig.save(name, &random(blocks, blocks << 12));
        rig.scan(name, None);
        content
    };
    let gone = [deleted("small", 50), deleted("large", 140), deleted("medium", 66)];
    let photo = rig.save("photo", &random(1, 100_000));
    assert!(gone.iter().all(|it| rig.has(it)) && !rig.has(&photo));
    let letter = rig.save("letter", b"new");
    assert_eq!(
        [gone[0], gone[1], gone[2], letter].map(|it| rig.has(&it)),
        [true, false, true, true]
    );
}

#[test]
fn only_the_last_copy_of_a_deleted_file_does_not_give_way_to_a_download() {
    let mut rig = Rig::new(MIB);
    let plan = [1, 2, 3].map(|seed| rig.save("plan", &random(seed, 4096)));
    let video = [4, 5].map(|seed| rig.save("video", &random(seed, 8192)));
    let deleted = rig.save("deleted", b"gone");
    rig.scan("deleted", None);
    let mut order = vec![plan[2], video[1], plan[0], video[0], plan[1], deleted];
    while order.len() > 1 {
        let mut expendable = rig.saves().expendable(&BTreeSet::new()).unwrap();
        expendable.give_way(1, order.len() < 5).unwrap();
        assert!(
            !rig.has(&order.remove(0)) && order.iter().all(|it| rig.has(it)),
            "{}",
            order.len()
        );
    }
    assert_eq!(rig.saves().expendable(&BTreeSet::new()).unwrap().bytes, 0);
}

#[test]
fn a_copy_expires_by_the_time_since_it_was_replaced_unless_it_is_the_newest_such() {
    let mut rig = Rig::new(MIB);
    let first = rig.save("plan", b"first");
    let held = rig.save("sent", b"a member has this");
    rig.hold(held);
    (0..=8).for_each(|step| rig.maintain(5 * step * DAY));
    // These dates are noted by a pass, since a scan would use the real clock.
    fs::write(rig.dir.path().join("plan"), "second, not scanned").unwrap();
    rig.files.clear();
    fs::remove_file(rig.dir.path().join("sent")).unwrap();
    (8..=13).for_each(|step| rig.maintain(5 * step * DAY));
    assert!(rig.has(&first) && rig.has(&held));
    (14..=30).for_each(|step| rig.maintain(5 * step * DAY));
    rig.reopen();
    assert!(rig.has(&first) && !rig.has(&held));
    let later = [b"third", b"4th!!"].map(|bytes| rig.save("plan", bytes));
    rig.maintain(155 * DAY);
    assert!(!rig.has(&first) && later.iter().all(|it| rig.has(it)) && rig.saves().unkept().is_none());
}

#[test]
fn a_file_that_changes_before_its_copy_leaves_no_wrong_copy() {
    let mut rig = Rig::new(8 * MIB);
    rig.save("image", b"empty");
    for size in [1000, 2 * MIB] {
        let mut bytes = random(size, size);
        let due = rig.scan("image", Some(&bytes));
        bytes[500] ^= 1;
        fs::write(rig.dir.path().join("image"), &bytes).unwrap();
        rig.saves().copy(&due, &|| false);
        assert!(!rig.has(&due[0]) && rig.saves().unkept().is_none());
        let newer = rig.save("image", &bytes);
        assert!(rig.has(&newer));
    }
    // The second attempt has used the chunks of the first.
    assert!(rig.saves().usage().unwrap().0.bytes < 3 * MIB);

    let due = rig.scan("part", Some(b"download"));
    fs::remove_file(rig.dir.path().join("part")).unwrap();
    rig.saves().copy(&due, &|| false);
    rig.save("renamed", b"download");
    assert!(rig.has(&due[0]));
}

#[test]
fn copies_survive_a_lost_index_and_resume_after_their_directory_is_deleted() {
    let mut rig = Rig::new(8 * MIB);
    let saves = [1, 2].map(|seed| rig.save("plan", &random(seed, 2 * MIB)));
    let dir = rig.dir.path().join(".p2p-sync/versions/saves");
    fs::remove_file(dir.join("index")).unwrap();
    rig.reopen();
    rig.maintain(Duration::ZERO);
    assert!(saves.iter().all(|it| rig.has(it)));
    fs::remove_dir_all(dir).unwrap();
    let next = rig.save("plan", &random(2, 2 * MIB + 1));
    assert!(rig.has(&next) && !rig.has(&saves[1]));
}

/// Saves 100 new files in one scan.
fn save_many(rig: &mut Rig) -> Vec<ContentHash> {
    let scan = |seed| rig.scan(&format!("new{seed:03}"), Some(&random(seed, 9000 + seed)));
    let due: Vec<_> = (0..100).flat_map(scan).collect();
    fs::write(rig.dir.path().join("new099"), "changed before its copy").unwrap();
    rig.saves().copy(&due, &|| false);
    due
}

fn bundles(rig: &Rig) -> Vec<std::path::PathBuf> {
    let files = fs::read_dir(rig.dir.path().join(".p2p-sync/versions/saves")).unwrap();
    let files = files.map(|file| file.unwrap().path());
    files.filter(|path| !path.ends_with("index")).collect()
}

#[test]
fn many_new_files_share_one_file_from_which_each_can_be_erased() {
    let mut rig = Rig::new(8 * MIB);
    let saves = save_many(&mut rig);
    let [bundle] = &bundles(&rig)[..] else {
        panic!("{:?}", bundles(&rig))
    };
    let has_traces = |seed: u64| {
        let (stored, file) = (fs::read(bundle).unwrap(), random(seed, 9000 + seed));
        let ends = [
            &file[..16],
            &file[file.len() - 16..],
            &saves[seed as usize].as_bytes()[..16],
        ];
        stored.windows(16).any(|window| ends.contains(&window))
    };
    // A golden vector: it changes only together with the version.
    let head = fs::read(bundle).unwrap();
    assert!(head.starts_with(b"p2p-sync saves 1\x64\0\0\0"));
    assert_eq!(
        head[64..104],
        [&saves[0].as_bytes()[..], b"\x40\x19\0\0\x28\x23\0\0"].concat()
    );
    assert!(has_traces(7) && !has_traces(99));

    rig.saves().erase(&[saves[7]].into()).unwrap();
    rig.saves()
        .erase(&saves[10..99].iter().copied().collect())
        .unwrap();
    assert!(![7, 10, 98].into_iter().any(has_traces));
    assert!(512 * std::os::unix::fs::MetadataExt::blocks(&fs::metadata(bundle).unwrap()) < 128 << 10);
    for has_index in [true, false] {
        if !has_index {
            fs::remove_file(bundle.with_file_name("index")).unwrap();
        }
        rig.reopen();
        rig.saves().usage().unwrap();
        let kept = (0..100).filter(|seed| rig.has(&saves[*seed]));
        assert_eq!(kept.collect::<Vec<_>>(), [0, 1, 2, 3, 4, 5, 6, 8, 9]);
    }
    rig.saves().erase(&saves.iter().copied().collect()).unwrap();
    assert!(bundles(&rig).is_empty());
}

#[test]
fn many_edits_share_one_file_too() {
    let mut rig = Rig::new(8 * MIB);
    let mut saves = save_many(&mut rig);
    let edit = |seed: u64| rig.scan(&format!("new{seed:03}"), Some(&random(100 + seed, 10)));
    let due: Vec<_> = (0..100).flat_map(edit).collect();
    rig.saves().copy(&due, &|| false);
    saves.splice(99.., due);
    assert!(saves.iter().all(|it| rig.has(it)));
    assert_eq!(bundles(&rig).len(), 2);
}

#[test]
fn bundled_copies_give_way_one_by_one_and_a_damaged_bundle_is_copied_again() {
    let mut rig = Rig::new(2 * MIB);
    let saves = save_many(&mut rig);
    let kept = |rig: &Rig| saves.iter().filter(|it| rig.has(it)).count() as u64;
    fs::write(&bundles(&rig)[0], "damaged").unwrap();
    rig.reopen();
    assert_eq!((kept(&rig), rig.saves().unkept().unwrap().0), (0, 100));
    rig.maintain(Duration::ZERO);
    assert_eq!((kept(&rig), bundles(&rig).len()), (99, 1));
    let large = rig.save("large", &random(100, MIB));
    assert!(rig.has(&large) && (80..99).contains(&kept(&rig)));
    assert!(rig.saves().usage().unwrap().0.bytes <= 2 * MIB);
}

/// A golden vector: it changes only together with the version.
#[test]
fn records_name_their_version_and_flags() {
    let mut rig = Rig::new(MIB);
    rig.save("plan", b"first");
    let content = rig.save("plan", b"second");
    let mut save = rig.saves().table().get(&content).unwrap().clone();
    assert_eq!(save.to_record(content).name, b"1 ep");
    (save.is_held, save.reach, save.gone_ms) = (true, Reach::Ignored, Some(17));
    assert_eq!(save.to_record(content).name, b"1 ehi 17");
}
