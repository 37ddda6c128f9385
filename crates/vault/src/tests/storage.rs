//! The contract of [`Storage`], for each implementation.

use std::fs;

use p2p_sync_core::ids::GroupId;

use super::rig::Memory;
use crate::keys::directory_name;
use crate::{Directory, Error, Kind, ObjectId, Storage};

fn conforms(storage: &dyn Storage) {
    for kind in Kind::LISTING_ORDER {
        let id = ObjectId::of(kind, b"object");
        assert_eq!(
            (storage.list(kind).unwrap(), storage.get(id, 0, 1).unwrap()),
            (vec![], None)
        );
        storage.put(id, b"object").unwrap();
        assert_eq!(storage.list(kind).unwrap(), [(id, 6)]);
        assert_eq!(
            [4, 5].map(|len| storage.get(id, 2, len).unwrap()),
            [Some(b"ject".to_vec()), None]
        );
    }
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
    assert!(storage.list(Kind::Log).unwrap().len() == 1 && root.join("tmp/of-another-writer").exists());
}
