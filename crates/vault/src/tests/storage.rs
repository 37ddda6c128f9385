//! The contract of [`Storage`], for each implementation.

use std::fs;

use p2p_sync_core::ids::GroupId;

use super::rig::{Memory, noise};
use crate::keys::directory_name;
use crate::{Directory, Error, Kind, ObjectId, Storage};

/// The storage must be empty.
pub(super) fn conforms(storage: &dyn Storage) {
    for kind in Kind::LISTING_ORDER {
        let id = ObjectId::of(kind, b"object");
        assert_eq!(
            (storage.list(kind).unwrap(), storage.get(id, 0, 1).unwrap()),
            (vec![], None)
        );
        for _ in 0..2 {
            storage.put(id, b"object").unwrap();
            assert_eq!(storage.list(kind).unwrap(), [(id, 6)]);
        }
        let ranges = [(0, 6), (2, 4), (2, 0), (2, 5), (6, 1), (7, 1)];
        let expected = [Some("object"), Some("ject"), Some(""), None, None, None];
        assert_eq!(
            ranges.map(|(offset, len)| storage.get(id, offset, len).unwrap()),
            expected.map(|it| it.map(Vec::from))
        );
        for _ in 0..2 {
            assert!(storage.delete(id).unwrap());
            assert_eq!(
                (storage.list(kind).unwrap(), storage.get(id, 0, 1).unwrap()),
                (vec![], None)
            );
        }
    }
    let large = noise(1, 17 << 20);
    let id = ObjectId::of(Kind::Pack, &large);
    storage.put(id, &large).unwrap();
    assert!(storage.get(id, 5, large.len() - 5).unwrap().unwrap() == large[5..]);
    // More than one page of an S3 listing.
    let mut all =
        Vec::from_iter((0..1001_u32).map(|n| (ObjectId::of(Kind::Key, &n.to_be_bytes()), n.to_be_bytes())));
    std::thread::scope(|scope| {
        for some in all.chunks(251) {
            scope.spawn(move || {
                for (id, bytes) in some {
                    storage.put(*id, bytes).unwrap();
                }
            });
        }
    });
    let mut listed = storage.list(Kind::Key).unwrap();
    listed.sort();
    all.sort();
    assert!(listed.into_iter().eq(all.iter().map(|(id, _)| (*id, 4))));
}

#[test]
fn memory_conforms() {
    conforms(&Memory::default());
}

#[test]
fn a_directory_conforms_ignores_other_files_and_never_fills_an_empty_mount_point() {
    let (location, group) = (tempfile::tempdir().unwrap(), GroupId::new([1; 32]));
    let (storage, id) = (
        Directory::new(location.path(), group, &[1; 32]),
        ObjectId::of(Kind::Log, b"x"),
    );
    let offline = [
        storage.list(Kind::Log).err(),
        storage.get(id, 0, 1).err(),
        storage.put(id, b"x").err(),
    ];
    assert!(
        offline.iter().all(|error| matches!(error, Some(Error::Offline))),
        "{offline:?}"
    );
    assert_eq!(fs::read_dir(location.path()).unwrap().count(), 0);
    storage.create().unwrap();
    conforms(&storage);
    let root = location.path().join(directory_name(group));
    fs::create_dir_all(root.join(id.to_string())).unwrap();
    for name in [
        "log/.DS_Store",
        "log/ab",
        &format!("log/{}", "0".repeat(64)),
        "tmp/of-another-writer",
    ] {
        fs::write(root.join(name), "").unwrap();
    }
    storage.clean();
    assert!(storage.list(Kind::Log).unwrap().is_empty() && root.join("tmp/of-another-writer").exists());
}
