//! Single files of an excluded directory: downloads, pins, the cache, and changes without a download.

use p2p_sync_core::engine::{AbsentChange, AbsentChanges, FolderCommand, LockCommand, TrimRequest};
use p2p_sync_core::lock::Resource;
use p2p_sync_core::tree::Entry;

use super::*;

const A: &str = "data/archive/a";
const B: &str = "data/archive/deep/b";

fn each_excluded(case: impl Fn(&mut Rig)) {
    each_timing(|rig| {
        rig.exclude_archive();
        case(rig);
    });
}

impl Rig {
    fn fetch(&mut self, name: &str) {
        self.0.tell(LAPTOP, Input::FetchFirst(path(name))).unwrap();
    }

    fn trim(&mut self, candidates: &[&str], bytes: u64) {
        let request = TrimRequest {
            candidates: candidates.iter().map(|name| path(name)).collect(),
            bytes,
            is_for_download: true,
        };
        self.command(LAPTOP, FolderCommand::Trim(request).into());
    }

    fn lock(&mut self, resource: &str) {
        let command = LockCommand::Acquire {
            resource: Resource::parse(resource.as_bytes()).unwrap(),
            until_ms: None,
            note: String::new(),
            wait: std::time::Duration::ZERO,
        };
        self.command(LAPTOP, Command::Lock(command));
    }

    fn entry(&self, name: &str) -> Option<Entry> {
        let state = self.0.devices[LAPTOP].store.durable().path_state(&path(name))?;
        state.winner()?.entry.clone()
    }

    fn change_absent(&mut self, change: AbsentChange) {
        let changes = AbsentChanges {
            changes: vec![change],
            has_waited: false,
        };
        self.command(LAPTOP, FolderCommand::ChangeAbsent(changes).into());
    }
}

#[test]
fn a_fetched_file_arrives_alone_even_across_a_restart_and_syncs_until_it_is_freed() {
    each_excluded(|rig| {
        rig.command(LAPTOP, Command::SetPaused { paused: true });
        rig.fetch(B);
        rig.rest();
        rig.restart(LAPTOP);
        rig.command(LAPTOP, Command::SetPaused { paused: false });
        rig.expect(&ALL, &ALL[1..]);
        let edited = [ALL[0], "data/archive/deep/b=edit", ALL[2]];
        rig.write(LAPTOP, edited[1]);
        rig.expect(&edited, &edited[1..]);
        rig.0.exclude(LAPTOP, &path(B)).unwrap();
        rig.expect(&edited, &ALL[2..]);
    });
}

#[test]
fn fetching_a_synced_directory_skips_its_exclusions_and_an_excluded_one_arrives_once() {
    each_excluded(|rig| {
        rig.fetch("data");
        rig.expect(&ALL, &ALL[2..]);
        rig.fetch("data/archive");
        rig.expect(&ALL, &ALL);
        rig.write(NAS, "data/archive/z=z");
        rig.expect(&[ALL[0], ALL[1], "data/archive/z=z", ALL[2]], &ALL);
    });
}

#[test]
fn a_lock_downloads_a_file_but_not_a_directory_and_keeps_it_in_the_cache() {
    each_excluded(|rig| {
        rig.lock("data/archive/deep/");
        rig.lock(A);
        rig.expect(&ALL, &[ALL[0], ALL[2]]);
        rig.trim(&[A], u64::MAX);
        rig.expect(&ALL, &[ALL[0], ALL[2]]);
    });
}

#[test]
fn a_trim_takes_only_what_it_needs_and_neither_pinned_files_nor_last_copies() {
    each_excluded(|rig| {
        rig.fetch("data/archive");
        rig.rest();
        rig.trim(&["data/report", B, A], 1);
        rig.expect(&ALL, &[ALL[0], ALL[2]]);
        rig.0.include(LAPTOP, &[path(B)]).unwrap();
        rig.rest();
        rig.0.set_opt_in(NAS, true).unwrap();
        rig.trim(&[B, A], u64::MAX);
        rig.expect(&ALL, &ALL);
        rig.0.set_opt_in(NAS, false).unwrap();
        rig.trim(&[B, A], u64::MAX);
        rig.expect(&ALL, &ALL[1..]);
    });
}

#[test]
fn a_pin_follows_its_file() {
    each_excluded(|rig| {
        rig.0.include(LAPTOP, &[path(A)]).unwrap();
        rig.rest();
        rig.rename(NAS, A, "data/archive/c");
        rig.rest();
        rig.trim(&["data/archive/c"], u64::MAX);
        let all = ["data/archive/c=a", ALL[1], ALL[2]];
        rig.expect(&all, &[all[0], all[2]]);
        // The rename was the first half of a save.
        rig.write(NAS, ALL[0]);
        rig.expect(&[ALL[0], all[0], ALL[1], ALL[2]], &[ALL[0], all[0], ALL[2]]);
    });
}

#[test]
fn an_excluded_file_that_replaces_a_synced_one_is_synced() {
    each_timing(|rig| {
        rig.rest();
        rig.0.exclude(LAPTOP, &path(A)).unwrap();
        rig.rest();
        rig.rename(NAS, A, "data/report");
        rig.rest();
        rig.trim(&["data/report"], u64::MAX);
        let all = [ALL[1], "data/report=a"];
        rig.expect(&all, &all);
    });
}

#[test]
fn a_repository_with_a_pinned_file_is_fetched_and_kept_whole() {
    each_excluded(|rig| {
        let git = ["data/archive/.git/HEAD=h", "data/archive/.git/objects/o=o"];
        git.iter().for_each(|file| rig.write(NAS, file));
        rig.0.include(LAPTOP, &[path(A)]).unwrap();
        rig.rest();
        rig.fetch("data/archive");
        rig.rest();
        rig.trim(&[B], u64::MAX);
        rig.write(NAS, "data/archive/z=z");
        let all = [git[0], git[1], ALL[0], ALL[1], "data/archive/z=z", ALL[2]];
        rig.expect(&all, &all);
    });
}

#[test]
fn absent_entries_are_restored_and_moved_without_a_download_but_an_unseen_version_stays() {
    each_excluded(|rig| {
        let (old_a, old_b) = (rig.entry(A), rig.entry(B));
        rig.0.devices[NAS].disk.remove_all(&path(A));
        let edited = [ALL[0], "data/archive/deep/b=edit", ALL[2]];
        rig.write(NAS, edited[1]);
        rig.rest();
        for (name, seen, entry) in [(A, None, old_a), (B, old_b, None)] {
            let path = path(name);
            rig.change_absent(AbsentChange::Set { path, seen, entry });
        }
        rig.expect(&edited, &ALL[2..]);
        let (from, to) = (path("data/archive"), path("old"));
        rig.change_absent(AbsentChange::Move { from, to });
        rig.expect(&[ALL[2], "old/a=a", "old/deep/b=edit"], &ALL[2..]);
    });
}
