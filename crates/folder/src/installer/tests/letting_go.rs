//! Tests the eviction of files that other devices have.

use std::collections::BTreeMap;

use p2p_sync_core::tree::Installed;

use super::*;
use crate::installer::letting_go::{KnownFile, Survey, removal};

/// A directory with files that the store knows.
fn known(rig: &Rig, files: &[&str]) -> BTreeMap<RelPath, Installed> {
    fs::create_dir_all(rig.path("d/e")).unwrap();
    for file in files {
        fs::write(rig.path(file), file).unwrap();
    }
    let row = |path: &str, node: Node| {
        let row = Installed {
            entry: Entry {
                node,
                mode: 0o644,
                mtime_ns: rig.fingerprint(path).unwrap().mtime_ns,
            },
            fingerprint: rig.fingerprint(path).unwrap(),
            dots: Vec::new(),
            copy_of: None,
        };
        (rel(path), row)
    };
    let dirs = ["d", "d/e"].map(|dir| row(dir, Node::Dir)).into_iter();
    let files = files
        .iter()
        .map(|file| row(file, file_entry(file.as_bytes()).node));
    dirs.chain(files).collect()
}

fn aside(rows: &mut BTreeMap<RelPath, Installed>) {
    rows.values_mut()
        .for_each(|row| row.fingerprint = Fingerprint::default());
}

fn paths(files: &[KnownFile]) -> Vec<String> {
    let mut paths: Vec<String> = files.iter().map(|file| file.path.to_string()).collect();
    paths.sort();
    paths
}

/// Removes what is known, as the daemon does.
fn let_go(rig: &Rig, survey: &Survey) {
    let files = survey.known.iter().map(KnownFile::removal);
    let dirs = survey
        .dirs
        .iter()
        .rev()
        .map(|(dir, fingerprint)| removal(dir, *fingerprint));
    let jobs: Vec<InstallJob> = files.chain(dirs).collect();
    rig.wt().change_for_user(&jobs).unwrap();
}

fn kept(rig: &Rig) -> usize {
    rig.wt().kept().all().unwrap().len()
}

#[test]
fn what_is_let_go_of_takes_no_room_and_what_only_lies_here_stays() {
    let rig = Rig::new();
    let rows = known(&rig, &["d/a", "d/e/b"]);
    fs::write(rig.path("d/own"), "own").unwrap();
    let survey = rig.wt().survey(&rel("d"), rows).unwrap();
    assert_eq!(paths(&survey.known), ["d/a", "d/e/b"]);
    assert_eq!(survey.strange, [rel("d/own")]);
    assert_eq!((survey.changed.len(), survey.gone.len()), (0, 0));
    let_go(&rig, &survey);
    assert!(!rig.path("d/a").exists() && !rig.path("d/e").exists());
    assert_eq!((kept(&rig), rig.read("d/own").as_str()), (2, "own"));
    let freed = rig.wt().free(&survey.known).unwrap();
    assert_eq!((freed.files, freed.bytes, kept(&rig)), (2, 8, 0));
}

#[test]
fn a_change_that_the_store_does_not_know_is_told_from_one_that_was_ignored() {
    let rig = Rig::new();
    let mut rows = known(&rig, &["d/a", "d/b", "d/c"]);
    fs::write(rig.path("d/a"), "edited").unwrap();
    fs::remove_file(rig.path("d/b")).unwrap();
    let survey = rig.wt().survey(&rel("d"), rows.clone()).unwrap();
    let mut changed = survey.changed;
    changed.sort();
    assert_eq!(changed, [rel("d/a"), rel("d/b")]);
    aside(&mut rows);
    let survey = rig.wt().survey(&rel("d"), rows).unwrap();
    assert_eq!((survey.changed.len(), survey.strange), (0, vec![rel("d/a")]));
    assert_eq!(
        (paths(&survey.known), paths(&survey.gone)),
        (vec!["d/c".into()], vec!["d/b".into()])
    );
}

#[test]
fn a_file_that_is_saved_at_that_moment_stays() {
    let rig = Rig::new();
    let survey = rig.wt().survey(&rel("d"), known(&rig, &["d/a", "d/b"])).unwrap();
    let path = rig.path("d/a");
    rig.hook(move |step, at| {
        if step == Step::Checked && *at == rel("d/a") {
            fs::write(path.with_file_name("new"), "saved").unwrap();
            fs::rename(path.with_file_name("new"), &path).unwrap();
        }
    });
    let_go(&rig, &survey);
    rig.wt().free(&survey.known).unwrap();
    assert_eq!(
        (rig.read("d/a").as_str(), rig.path("d/b").exists()),
        ("saved", false)
    );
}

#[test]
fn what_a_program_goes_on_writing_is_not_freed() {
    let rig = Rig::new();
    let survey = rig.wt().survey(&rel("d"), known(&rig, &["d/a"])).unwrap();
    let mut open = fs::OpenOptions::new().append(true).open(rig.path("d/a")).unwrap();
    let_go(&rig, &survey);
    open.write_all(b" and more").unwrap();
    assert_eq!(rig.wt().free(&survey.known).unwrap().files, 0);
    let displaced = rig
        .wt()
        .check_displaced(Instant::now() + Duration::from_secs(10))
        .unwrap();
    assert_eq!(rig.read(&displaced[0].kept_at.to_string()), "d/a and more");
}

#[test]
fn an_open_file_keeps_only_those_that_were_probed_with_it_even_after_a_restart() {
    let mut rig = Rig::new();
    let names: Vec<String> = (0..768).map(|number| format!("d/{number}")).collect();
    let rows = known(&rig, &Vec::from_iter(names.iter().map(String::as_str)));
    let survey = rig.wt().survey(&rel("d"), rows).unwrap();
    let mut open = fs::OpenOptions::new()
        .append(true)
        .open(rig.path("d/300"))
        .unwrap();
    let_go(&rig, &survey);
    assert_eq!(rig.wt().free(&survey.known).unwrap().files, 512);
    let markers = fs::read_dir(rig.path(".p2p-sync/versions/probes")).unwrap();
    let dirs = markers.map(|marker| marker.unwrap().path().is_dir());
    assert_eq!(dirs.filter(|is_dir| *is_dir).count(), 1, "one probe for all");
    rig.start();
    let all = crate::installer::Prune {
        all: true,
        ..Default::default()
    };
    assert_eq!(rig.wt().kept().prune(&all, &|_| Ok(Vec::new())).unwrap().files, 0);
    open.write_all(b" and more").unwrap();
    let versions = rig.wt().kept().all().unwrap();
    let written = versions.iter().find(|it| it.path == Some(rel("d/300"))).unwrap();
    assert_eq!(
        (versions.len(), rig.read(&written.place.to_string()).as_str()),
        (256, "d/300 and more")
    );
}

#[test]
fn after_a_crash_the_rest_goes_too() {
    let mut rig = Rig::new();
    let mut rows = known(&rig, &["d/a", "d/b"]);
    let survey = rig.wt().survey(&rel("d"), rows.clone()).unwrap();
    rig.wt().change_for_user(&[survey.known[0].removal()]).unwrap();
    rig.start();
    rig.wt().recover().unwrap();
    aside(&mut rows);
    let survey = rig.wt().survey(&rel("d"), rows).unwrap();
    assert_eq!((survey.known.len(), survey.gone.len(), kept(&rig)), (1, 1, 1));
    let_go(&rig, &survey);
    rig.wt().free(&[survey.known, survey.gone].concat()).unwrap();
    assert_eq!((kept(&rig), rig.path("d").exists()), (0, false));
}
