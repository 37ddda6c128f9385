//! Small files, such as a single word or a key, that are written atomically.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use p2p_sync_platform::ext::OpenOptionsExt;

/// Reads a small file; `None` if it does not exist.
pub fn read(path: &Path) -> io::Result<Option<String>> {
    match std::fs::read_to_string(path) {
        Ok(word) => Ok(Some(word)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Writes a small file durably. A partly written one could look valid, so the file is completed under a temporary name and then
/// renamed.
pub fn write(path: &Path, word: impl AsRef<[u8]>) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut private = OpenOptions::new();
    private.write(true).create(true).truncate(true).mode(0o600);
    let mut file = private.open(&new)?;
    file.write_all(word.as_ref())?;
    file.sync_all()?;
    std::fs::rename(new, path)?;
    File::open(path.parent().unwrap_or(Path::new(".")))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_word_is_read_and_none_where_there_is_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("word");
        assert_eq!(read(&path).unwrap(), None);
        for word in ["first", "second"] {
            write(&path, word).unwrap();
            assert_eq!(read(&path).unwrap().as_deref(), Some(word));
        }
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
