//! Keeps a copy of this device's patterns outside the folder. Losing their file, as to `git clean -x`, is not an edit.

use std::io;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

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
    let is_lost = text.is_empty() && !file.try_exists()?;
    let (target, current) = if is_lost { (file, &saved) } else { (copy, &text) };
    if text != saved
        && let Err(error) = word_file::write(target, current)
    {
        // The next reading tries again.
        tracing::debug!(%error, path = %target.display(), "Cannot copy the ignore patterns");
    }
    Ok(current.clone())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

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
