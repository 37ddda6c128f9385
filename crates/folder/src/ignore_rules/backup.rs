//! Keeps a copy of this device's patterns outside the folder. Losing their file, as to `git clean -x`, is not an edit,
//! and neither is getting an older file back from a backup.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use p2p_sync_platform::ext::MetadataExt as _;

use super::read_bounded;
use crate::{saved_text, word_file};

/// Several threads read the patterns, and would write the same temporary file.
static WRITING: Mutex<()> = Mutex::new(());

/// Returns the patterns of a file, and updates its copy. The copy applies if the file is missing or no longer text.
pub(super) fn read(file: &Path, copy: Option<&Path>) -> io::Result<Vec<u8>> {
    let Some(copy) = copy else {
        return read_bounded(file);
    };
    let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let (text, saved) = (read_bounded(file)?, read_bounded(copy)?);
    let decoded = saved_text::to_utf8(text.clone());
    if std::str::from_utf8(&decoded).is_err() || decoded.contains(&0) {
        return Ok([decoded, b"\n".to_vec(), saved_text::to_utf8(saved)].concat());
    }
    if text == saved {
        return Ok(text);
    }
    let current = if text.is_empty() && !file.try_exists()? {
        saved
    } else if is_older(file, copy) {
        united(&decoded, &saved_text::to_utf8(saved))
    } else {
        text.clone()
    };
    let store = || {
        if current != text {
            word_file::write(file, &current)?;
        }
        word_file::write(copy, &current)?;
        File::open(copy)?.set_modified(file.metadata()?.modified()?)
    };
    if let Err(error) = store() {
        // The next reading tries again.
        tracing::debug!(%error, path = %file.display(), "Cannot copy the ignore patterns");
    }
    Ok(current)
}

/// Returns whether the file was written before the version that was copied, and put in place after it. The copy has that version's
/// modification time. An edit after the clock was set back has an early change time too.
fn is_older(file: &Path, copy: &Path) -> bool {
    let (Ok(file), Ok(copy)) = (file.metadata(), copy.metadata()) else {
        return false;
    };
    let copied = (copy.mtime(), copy.mtime_nsec());
    (file.mtime(), file.mtime_nsec()) < copied && copied <= (file.ctime(), file.ctime_nsec())
}

/// Adds the lines of an older file that can only ignore more.
fn united(older: &[u8], newer: &[u8]) -> Vec<u8> {
    let known: Vec<&[u8]> = newer.split(|byte| *byte == b'\n').collect();
    let lines = older.split(|byte| *byte == b'\n');
    let added = lines.filter(|line| !matches!(line, [] | [b'!' | b'#', ..]) && !known.contains(line));
    added.chain([newer]).collect::<Vec<_>>().join(&b'\n')
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::{Duration, SystemTime};

    use super::*;

    #[test]
    fn an_older_file_only_adds_patterns_unless_the_clock_was_set_back() {
        let dir = tempfile::tempdir().unwrap();
        let (file, copy) = (dir.path().join("ignore"), dir.path().join("copy"));
        let (now, day) = (SystemTime::now(), Duration::from_hours(24));
        let put = |text: &str, time| {
            fs::write(&file, text).unwrap();
            File::open(&file).unwrap().set_modified(time).unwrap();
            String::from_utf8(read(&file, Some(&copy)).unwrap()).unwrap()
        };
        put("a\n/private/\n", now - day);
        assert_eq!(put("a\n!.env\nb\n", now - 2 * day), "b\na\n/private/\n");
        assert_eq!(fs::read(&file).unwrap(), b"b\na\n/private/\n");
        assert_eq!(put("a\n", now + day), "a\n");
        assert_eq!(put("", now), "");
    }

    #[test]
    fn patterns_outlast_the_loss_of_their_file_but_not_an_edit() {
        let dir = tempfile::tempdir().unwrap();
        let (file, copy) = (dir.path().join("ignore"), dir.path().join("copy"));
        let read = || read(&file, Some(&copy)).unwrap();
        fs::write(&file, "/private/\n").unwrap();
        assert_eq!(read(), b"/private/\n");
        fs::write(&file, b"\x91\0\xc3").unwrap();
        assert!(read().ends_with(b"\n/private/\n"));
        fs::remove_file(&file).unwrap();
        assert_eq!(read(), b"/private/\n");
        assert_eq!(fs::read(&file).unwrap(), b"/private/\n");
        fs::write(&file, "").unwrap();
        assert_eq!(read(), b"");
        fs::remove_file(&file).unwrap();
        assert_eq!(read(), b"");
    }
}
