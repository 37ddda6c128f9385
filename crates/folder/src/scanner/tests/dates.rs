//! When the dates of directories are reported.

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

/// Sets the date of a directory to this long ago, as `cp -a` does, and returns it as it will be reported.
fn date(rig: &Rig, dir: &str, age: Duration) -> i64 {
    let date = SystemTime::now() - age;
    fs::File::open(rig.path(dir)).unwrap().set_modified(date).unwrap();
    let since = date.duration_since(SystemTime::UNIX_EPOCH).unwrap();
    i64::try_from(since.as_nanos()).unwrap()
}

/// Returns the reported dates, with their positions among the changes.
fn dates(changes: &[LocalChange]) -> Vec<(usize, String, i64)> {
    let dirs = changes.iter().enumerate().filter_map(|(place, change)| {
        let entry = &change.after.as_ref()?.entry;
        let is_date = entry.node.is_dir() && entry.mtime_ns != 0;
        is_date.then(|| (place, change.path.to_string(), entry.mtime_ns))
    });
    dirs.collect()
}

#[test]
fn an_explicit_date_is_reported_once_and_after_the_contents_of_the_directory() {
    let rig = Rig::new();
    rig.write("d/sub/f", "f");
    rig.write("made/f", "f");
    let (of_d, of_sub) = (date(&rig, "d", HOUR), date(&rig, "d/sub", 2 * HOUR));
    let changes = rig.scan();
    assert_eq!(
        names(&changes),
        ["+d", "+made", "+d/sub", "+d/sub/f", "+made/f", "+d", "+d/sub"]
    );
    assert_eq!(
        dates(&changes),
        [(5, "d".to_owned(), of_d), (6, "d/sub".to_owned(), of_sub)]
    );
    assert_eq!(rig.scan(), []);

    let later = date(&rig, "made", HOUR);
    assert_eq!(
        dates(&rig.scan_paths(&["made"], Below::Changed)),
        [(0, "made".to_owned(), later)]
    );
    assert_eq!(rig.scan(), []);
}

#[test]
fn a_new_entry_or_another_mode_gives_a_directory_no_date() {
    let rig = Rig::new();
    rig.write("d/f", "f");
    date(&rig, "d", HOUR);
    rig.scan();
    rig.write("d/new", "new");
    assert_eq!(names(&rig.scan()), ["+d/new"]);
    fs::set_permissions(rig.path("d"), fs::Permissions::from_mode(0o700)).unwrap();
    let changes = rig.scan();
    assert_eq!(
        (names(&changes), dates(&changes)),
        (vec!["+d".to_owned()], vec![])
    );
}
