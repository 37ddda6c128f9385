//! Tests of the simulated disk itself.

use super::*;

fn path(s: &str) -> RelPath {
    RelPath::parse(s).unwrap()
}

fn text(disk: &Disk, name: &str) -> Option<String> {
    match disk.lstat(&path(name))?.kind {
        Kind::File(bytes) => Some(String::from_utf8(bytes).unwrap()),
        Kind::Dir | Kind::Link(_) => None,
    }
}

#[test]
fn renaming_a_directory_takes_along_what_lies_in_it() {
    let disk = Disk::default();
    disk.create(&path("d"), Kind::Dir, 0o755, 0);
    disk.create(&path("d/x"), Kind::File(b"1".to_vec()), 0o644, 0);
    disk.rename(&path("d"), &path("e"));
    assert_eq!(disk.below(&path("e")), [path("e/x")]);
    assert!(disk.lstat(&path("d")).is_none());
}

#[test]
fn a_power_cut_leaves_what_was_synced_and_the_names_before_it() {
    for seed in 0..100 {
        let disk = Disk::default();
        disk.set_by_user(true);
        disk.create(&path("synced"), Kind::File(b"synced".to_vec()), 0o644, 0);
        disk.create(&path("torn"), Kind::File(b"torn".to_vec()), 0o644, 0);
        disk.sync(&path("synced"));
        disk.create(&path("late"), Kind::File(b"late".to_vec()), 0o644, 0);
        disk.remove_all(&path("synced"));
        let loss = disk.power_cut(&mut Rng::new(seed));
        if disk.lstat(&path("synced")).is_some() {
            assert_eq!(text(&disk, "synced").as_deref(), Some("synced"));
        } else {
            assert!(disk.lstat(&path("late")).is_some(), "names come in order");
        }
        let torn = text(&disk, "torn").unwrap();
        assert!("torn".starts_with(&torn));
        assert_eq!(loss.contents.contains(&ContentHash::of(b"torn")), torn != "torn");
    }
}

#[test]
fn an_empty_file_whose_name_is_not_durable_is_told_as_lost() {
    let lost = |seed| {
        let disk = Disk::default();
        disk.set_by_user(true);
        disk.create(&path("empty"), Kind::File(Vec::new()), 0o644, 0);
        let loss = disk.power_cut(&mut Rng::new(seed));
        let is_there = disk.lstat(&path("empty")).is_some();
        assert_eq!(loss.contents.contains(&ContentHash::of(b"")), !is_there);
        !is_there
    };
    assert!((0..100).any(lost));
}

#[test]
fn after_half_a_minute_everything_is_durable() {
    let disk = Disk::default();
    disk.create(&path("a"), Kind::File(b"1".to_vec()), 0o644, 0);
    disk.write(&path("a"), b"22".to_vec(), 1);
    disk.set_time(Now::default(), 30_000);
    assert!(disk.power_cut(&mut Rng::new(1)).contents.is_empty());
    assert_eq!(text(&disk, "a").as_deref(), Some("22"));
}

#[test]
fn ext4_gives_a_new_entry_the_number_of_a_deleted_one() {
    for (kind, is_reused) in [("ext4", true), ("linux", false)] {
        let disk = Disk::new(Habits::of(kind).unwrap(), 0);
        let create = |name| {
            disk.create(&path(name), Kind::Dir, 0o755, 0);
            disk.lstat(&path(name)).unwrap()
        };
        let (old, kept) = (create("old"), create("kept"));
        disk.remove_all(&path("old"));
        let new = create("new");
        assert_eq!(new.number == old.number, is_reused);
        assert!(new.number != kept.number && new.born_ns > old.born_ns);
    }
}
