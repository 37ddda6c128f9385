//! The permissions of installed entries.

use super::*;

#[test]
fn modes_are_given_as_the_folder_wants_them() {
    let rig = Rig::with(Modes::Exec);
    let mut exec = file_entry(b"x");
    exec.mode = 0o755;
    rig.fetch(b"x");
    rig.install(&[
        rig.put("d/x", exec.clone()),
        rig.put("d/y", file_entry(b"")),
        rig.put("e", dir_entry()),
    ]);
    let mode = |p: &str| fs::metadata(rig.path(p)).unwrap().mode() & 0o7777;
    assert_eq!(
        (mode("d/x"), mode("d/y"), mode("d"), mode("e")),
        (0o770, 0o660, 0o2770, 0o2770)
    );
    exec.mode = 0o644;
    rig.install_one(rig.set_meta("d/x", exec));
    assert_eq!(mode("d/x"), 0o660);

    let rig = Rig::new();
    let mut closed = dir_entry();
    closed.mode = 0o055;
    rig.install_one(rig.put("d", closed));
    assert_eq!(fs::metadata(rig.path("d")).unwrap().mode() & 0o777, 0o555);
    assert!(matches!(
        rig.install_one(rig.put_bytes("d/f", "f")),
        InstallOutcome::Done(_)
    ));
    assert_eq!(fs::metadata(rig.path("d")).unwrap().mode() & 0o777, 0o555);
    let mut link = link_entry("x");
    rig.install_one(rig.put("l", link.clone()));
    link.mtime_ns = -1_500_000_000;
    let outcome = rig.install_one(rig.set_meta("l", link));
    assert!(matches!(outcome, InstallOutcome::Done(Some(p)) if p.mtime_ns == -1_500_000_000));
}

#[test]
fn a_directory_keeps_the_set_group_bit_that_it_inherits() {
    for modes in [Modes::Full, Modes::Exec] {
        let rig = Rig::with(modes);
        fs::set_permissions(rig.path(""), fs::Permissions::from_mode(0o2770)).unwrap();
        rig.install_one(rig.put("d", dir_entry()));
        rig.install_one(rig.put_bytes("way/f", "f"));
        let mut closed = dir_entry();
        closed.mode = 0o700;
        rig.install_one(rig.set_meta("d", closed));
        for dir in ["d", "way"] {
            let mode = fs::metadata(rig.path(dir)).unwrap().mode();
            assert_eq!(mode & 0o7000, 0o2000, "{dir}, {modes:?}");
        }
    }
}

#[test]
fn tags_and_access_lists_stay_when_a_new_version_comes() {
    let rig = Rig::new();
    fs::write(rig.path("p"), "old").unwrap();
    let set = |name: &str, value: &[u8]| {
        rustix::fs::setxattr(rig.path("p"), name, value, rustix::fs::XattrFlags::empty())
    };
    // Another user has read access, limited by the mask.
    let list = b"\x02\0\0\0\x01\0\x06\0\xff\xff\xff\xff\x02\0\x04\0\x07\0\0\0\x04\0\x04\0\xff\xff\xff\xff\
                 \x10\0\x04\0\xff\xff\xff\xff\x20\0\0\0\xff\xff\xff\xff";
    if set("user.xdg.tags", b"taxes").is_err() || set("system.posix_acl_access", list).is_err() {
        // The temporary directory is on a file system without access control lists.
        return;
    }
    let outcome = rig.install_one(rig.put_bytes("p", "new"));
    assert!(matches!(outcome, InstallOutcome::Done(_)), "{outcome:?}");
    assert_eq!(rig.read("p"), "new");
    let get = |name: &str| {
        let mut value = vec![0; 100];
        let len = rustix::fs::getxattr(rig.path("p"), name, &mut value[..]).unwrap();
        value.truncate(len);
        value
    };
    assert_eq!(get("user.xdg.tags"), b"taxes");
    let kept = get("system.posix_acl_access");
    assert_eq!(kept[12..20], list[12..20], "the entry of the other user");
}

#[test]
fn a_directory_gets_its_date_and_says_what_its_disk_made_of_it() {
    let rig = Rig::new();
    let mut dir = dir_entry();
    rig.install(&[rig.put("d", dir.clone()), rig.put_bytes("d/f", "f")]);
    let date = |p: &str| {
        let meta = fs::metadata(rig.path(p)).unwrap();
        meta.mtime() * 1_000_000_000 + meta.mtime_nsec()
    };
    let set = |entry: &Entry| {
        let batch = rig.wt().install(&[rig.set_meta("d", entry.clone())]);
        let reported = batch.results[0].date_ns;
        rig.wt().finish(batch.token).unwrap();
        reported
    };
    let made = date("d");
    dir.mode = 0o700;
    assert_eq!((set(&dir), date("d")), (made, made), "the mode alone");
    dir.mtime_ns = MTIME;
    assert_eq!((set(&dir), date("d")), (MTIME, MTIME));
}
