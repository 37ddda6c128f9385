//! Migrates the former inodes of directories that an earlier release created again after a user had renamed them.
//! CBOR: `[1, [[inode uint, path bstr] …]]`.

use std::collections::BTreeMap;

use super::Folder;
use crate::encoding::ShapeError;
use crate::engine::codec::{self, Format};
use crate::engine::context::Context;
use crate::rel_path::RelPath;

const REMADE_DIRS: &str = "remade_dirs";

type Stored = (Format<1>, BTreeMap<u64, RelPath>);

impl Folder {
    /// Puts the former inodes back into the rows, by which the first scan recognizes the renames.
    pub(super) fn restore_dir_inodes(&mut self, cx: &mut Context<'_>) {
        let Some(stored) = cx.view.setting(REMADE_DIRS) else {
            return;
        };
        for (ino, dir) in decode(&stored).unwrap_or_default() {
            if let Some(mut row) = cx.store().installed(&dir).filter(|row| row.entry.node.is_dir()) {
                row.fingerprint.ino = ino;
                self.record_installed(&dir, Some(row), cx);
            }
        }
        cx.pending.set_setting(REMADE_DIRS, None);
    }
}

fn decode(bytes: &[u8]) -> Result<BTreeMap<u64, RelPath>, ShapeError> {
    Ok(codec::decode::<Stored>(bytes)?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_stable() {
        let bytes = b"\x82\x01\x81\x82\x07\x43a/b";
        let dirs = BTreeMap::from([(7, RelPath::parse("a/b").unwrap())]);
        assert_eq!(decode(bytes).unwrap(), dirs);
        assert!(decode(&bytes[..6]).is_err());
    }
}
