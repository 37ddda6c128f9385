//! Stores paths of directories by inode in a setting. CBOR: `[1, [[inode uint, path bstr] …]]`.

use std::collections::BTreeMap;

use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, infallible};
use crate::engine::context::Context;
use crate::ledger::read_path;
use crate::rel_path::RelPath;

const FORMAT: u64 = 1;

pub(super) fn read(settings: &BTreeMap<String, Vec<u8>>, name: &str) -> Option<BTreeMap<u64, RelPath>> {
    decode(settings.get(name)?).ok()
}

pub(super) fn write(dirs: &BTreeMap<u64, RelPath>, name: &'static str, cx: &mut Context<'_>) {
    cx.pending
        .set_setting(name, (!dirs.is_empty()).then(|| encode(dirs)));
}

fn encode(dirs: &BTreeMap<u64, RelPath>) -> Vec<u8> {
    encoding::to_vec(|e| {
        infallible(e.array(2));
        infallible(e.u64(FORMAT));
        infallible(e.array(dirs.len() as u64));
        for (ino, path) in dirs {
            infallible(e.array(2));
            infallible(e.u64(*ino));
            infallible(e.bytes(path.as_bytes()));
        }
    })
}

fn decode(bytes: &[u8]) -> Result<BTreeMap<u64, RelPath>, ShapeError> {
    let d = &mut Decoder::new(bytes);
    array_of(d, 2)?;
    if d.u64()? != FORMAT {
        return Err(ShapeError::new());
    }
    let mut dirs = BTreeMap::new();
    for _ in 0..array_len(d)? {
        array_of(d, 2)?;
        dirs.insert(d.u64()?, read_path(d)?);
    }
    Ok(dirs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_stable() {
        let bytes = b"\x82\x01\x81\x82\x07\x43a/b";
        let dirs = BTreeMap::from([(7, RelPath::parse("a/b").unwrap())]);
        assert_eq!(encode(&dirs), bytes);
        assert_eq!(decode(bytes).unwrap(), dirs);
        assert!(decode(&bytes[..6]).is_err());
    }
}
