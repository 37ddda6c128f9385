use std::fs;

use notify::EventKind;
use notify::event::{AccessKind, AccessMode, ModifyKind, RemoveKind, RenameMode};

use super::coalesce::Due;
use super::*;

fn rel(s: &str) -> RelPath {
    RelPath::parse(s).unwrap()
}

async fn until(hints: &mut Hints, path: &str) {
    loop {
        let Hint::Paths(paths) = hints.next().await else {
            continue;
        };
        if paths.contains(&rel(path)) {
            return;
        }
    }
}

#[tokio::test]
async fn changes_in_watched_directories_are_hinted_at() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join(".p2p-sync")).unwrap();
    fs::create_dir(dir.path().join("d")).unwrap();
    let (watcher, mut hints) = FileWatcher::start(dir.path());
    watcher.watch(Path::new(""), 1);
    watcher.watch(Path::new("d"), 2);
    watcher.watch(Path::new("d"), 2);
    assert_eq!((watcher.watched(), watcher.degraded()), (2, None));
    fs::write(dir.path().join(".p2p-sync/x"), "own").unwrap();
    fs::write(dir.path().join("d/f"), "f").unwrap();
    until(&mut hints, "d/f").await;
    fs::create_dir(dir.path().join("new")).unwrap();
    until(&mut hints, "new").await;
    fs::rename(dir.path().join("d/f"), dir.path().join("g")).unwrap();
    until(&mut hints, "g").await;
    fs::remove_file(dir.path().join("g")).unwrap();
    until(&mut hints, "g").await;
}

#[tokio::test]
async fn a_rename_of_the_folder_asks_for_a_full_scan() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("folder");
    fs::create_dir(&root).unwrap();
    let (watcher, mut hints) = FileWatcher::start(&root);
    watcher.watch(Path::new(""), 1);
    fs::rename(&root, dir.path().join("moved")).unwrap();
    let hint = tokio::time::timeout(std::time::Duration::from_secs(90), hints.next()).await;
    assert_eq!(hint, Ok(Hint::Overflow));
}

#[tokio::test]
async fn whatever_changed_before_is_known_when_the_watcher_has_caught_up() {
    const COUNT: usize = 300;
    let dir = tempfile::tempdir().unwrap();
    let (watcher, mut hints) = FileWatcher::start(dir.path());
    watcher.watch(Path::new(""), 1);
    for i in 0..COUNT {
        fs::write(dir.path().join(i.to_string()), "f").unwrap();
    }
    assert!(watcher.catch_up());
    // Only the kernel's report may end the wait.
    if let Some(until) = &mut watcher.shared.lock().catching_up.until
        && *until > Instant::now()
    {
        *until += std::time::Duration::from_secs(3600);
    }
    let mut known = std::collections::BTreeSet::new();
    while let Hint::Paths(paths) = hints.next().await {
        known.extend(paths);
    }
    let state = watcher.shared.lock();
    let is_known = |name: &RelPath| known.contains(name) || state.coalescer.is_pending(name);
    for i in 0..COUNT {
        assert!(is_known(&rel(&i.to_string())), "{i}");
    }
    drop(state);
}

#[tokio::test]
async fn reading_files_does_not_overflow_the_queue_of_the_kernel() {
    let dir = tempfile::tempdir().unwrap();
    let files = ["a", "b"].map(|name| dir.path().join(name));
    files.iter().for_each(|file| fs::write(file, "f").unwrap());
    let (watcher, mut hints) = FileWatcher::start(dir.path());
    watcher.watch(Path::new(""), 1);
    {
        // Nothing is taken from the queue meanwhile, which holds 16 384 reports unless it is told otherwise.
        let _busy = watcher.shared.lock();
        for file in files.iter().cycle().take(20_000) {
            File::open(file).unwrap();
        }
    }
    fs::write(&files[0], "changed").unwrap();
    assert_eq!(hints.next().await, Hint::Paths(vec![rel("a")]));
    assert_eq!(watcher.watched(), 1);
}

#[tokio::test]
async fn a_directory_that_is_gone_can_be_watched_again() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("d/e")).unwrap();
    let (watcher, mut hints) = FileWatcher::start(dir.path());
    for (path, ino) in [("", 1), ("d", 2), ("d/e", 3)] {
        watcher.watch(Path::new(path), ino);
    }
    fs::rename(dir.path().join("d"), dir.path().join("moved")).unwrap();
    until(&mut hints, "moved").await;
    assert_eq!(watcher.watched(), 1);
    watcher.watch(Path::new("moved"), 2);
    watcher.watch(Path::new("moved/e"), 3);
    fs::write(dir.path().join("moved/e/f"), "f").unwrap();
    until(&mut hints, "moved/e/f").await;
}

#[test]
fn what_was_refused_is_named_until_a_scan_has_found_every_directory_watched() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["a", "b"] {
        fs::create_dir(dir.path().join(name)).unwrap();
    }
    let (watcher, _hints) = FileWatcher::start(dir.path());
    watcher.scan_begins();
    assert!(watcher.watch(Path::new(""), 1));
    // As if the kernel had refused the next one.
    watcher.shared.lock().exhausted = true;
    assert!(!watcher.watch(Path::new("a"), 2) && !watcher.watch(Path::new("b"), 3));
    watcher.scan_ended();
    let why = watcher.degraded().unwrap();
    assert!(
        why.contains("1 of 3") && why.contains("max_user_watches by at least 2"),
        "{why}"
    );
    // A full scan asks again; of the two one has gone meanwhile, which only the scan's end shows.
    watcher.scan_begins();
    assert!(watcher.watch(Path::new("a"), 2) && !watcher.is_complete());
    watcher.scan_ended();
    assert!(watcher.is_complete() && watcher.degraded().is_none());
}

#[test]
fn a_removal_during_the_start_of_a_watch_ends_the_new_watch_too() {
    let mut state = State::default();
    let (root, now, dir) = (Path::new("/folder"), Instant::now(), Path::new("d"));
    let removed = Event::new(EventKind::Remove(RemoveKind::Folder));
    // Created again with another inode before the removal of the first one was reported.
    assert!(state.claim(dir, 1).is_some() && state.claim(dir, 2).is_some());
    assert!(state.claim(dir, 2).is_none());
    state.take_event(&removed.add_path("/folder/d".into()), root, now);
    assert!(state.claim(dir, 2).is_some());
}

#[test]
fn a_directory_scanned_before_its_move_was_reported_is_watched_again() {
    let mut state = State::default();
    let (root, now) = (Path::new("/folder"), Instant::now());
    let name = |mode, path: &str| Event::new(EventKind::Modify(ModifyKind::Name(mode))).add_path(path.into());
    for (dir, ino) in [("d", 2), ("d/e", 3), ("moved", 2), ("moved/e", 3)] {
        assert!(state.claim(Path::new(dir), ino).is_some());
    }
    state.take_event(&name(RenameMode::From, "/folder/d"), root, now);
    state.take_event(&name(RenameMode::To, "/folder/moved"), root, now);
    let mut stale = state.claim(Path::new("moved"), 2).unwrap();
    stale.sort();
    assert_eq!(stale, [Path::new("d/e"), Path::new("moved/e")]);
    assert!(state.claim(Path::new("moved/e"), 3).is_some());
}

#[test]
fn opens_own_files_and_foreign_paths_are_no_news() {
    let mut state = State::default();
    let root = Path::new("/folder");
    let event = |kind, path: &str| Event::new(kind).add_path(PathBuf::from(path));
    let open = EventKind::Access(AccessKind::Open(AccessMode::Any));
    let close = EventKind::Access(AccessKind::Close(AccessMode::Write));
    let now = Instant::now();
    assert!(!state.take_event(&event(open, "/folder/f"), root, now));
    assert!(!state.take_event(&event(close, "/folder/.p2p-sync/journal"), root, now));
    assert!(!state.take_event(&event(close, "/folder"), root, now));
    assert!(!state.take_event(&event(close, "/elsewhere/f"), root, now));
    assert!(state.take_event(&event(close, "/folder/f"), root, now));
    assert_eq!(state.coalescer.poll(now), Some(Due::Paths(vec![rel("f")])));
    let lost = Event::new(EventKind::Other).set_flag(notify::event::Flag::Rescan);
    assert!(state.take_event(&lost, root, now));
}

#[test]
fn a_removal_ends_the_watches_of_its_subtree_only() {
    let mut state = State::default();
    for (dir, ino) in ["c", "d", "d e", "d.x/e", "d/e", "d/e/f", "d0"]
        .into_iter()
        .zip(1..)
    {
        state.claim(Path::new(dir), ino);
    }
    assert!(state.unwatch(&rel("d")));
    assert_eq!(state.stale, [Path::new("d/e"), Path::new("d/e/f")]);
    assert_eq!(state.watched.len(), 4);
}
