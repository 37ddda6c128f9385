//! Keeps a copy of this device's patterns outside the folder. Losing their file, as to `git clean -x`, is not an edit.
//!
//! An older file that comes back applies as it is, but starts a new **generation**. The engine takes a change as consent only
//! within one generation, and so withholds what that file uncovers.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use p2p_sync_platform::ext::MetadataExt as _;
use p2p_sync_platform::process::open_for_writing;

use super::{compile, read_bounded, readings};
use crate::{saved_text, word_file};

/// The file beside the copy that has the number of the generation.
const GENERATION: &str = "ignore-generation";

/// The file beside the copy that has the patterns which an older file replaced, until the next edit. A restore can reach the
/// patterns before it is detected.
const REPLACED: &str = "ignore-replaced";

/// A program that keeps the file open for longer is taken to be editing it.
const WRITER_PATIENCE: Duration = Duration::from_secs(5);

/// Several threads read the patterns, and would write the same temporary file.
static WRITING: Mutex<()> = Mutex::new(());

/// Returns the patterns of a file, and updates its copy. The copy applies if the file is missing or no longer text.
pub(super) fn read(file: &Path, copy: Option<&Path>) -> io::Result<Vec<u8>> {
    let Some(copy) = copy else {
        return read_bounded(file);
    };
    let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let (mut text, saved) = (read_bounded(file)?, read_bounded(copy)?);
    if text != saved {
        wait_for_writer(file);
        text = read_bounded(file)?;
    }
    if rules(&text).any(|line| readings::is_garbled(&line)) {
        return Ok([text, saved].map(saved_text::to_utf8).join(&b'\n'));
    }
    let is_lost = text.is_empty() && !file.try_exists()?;
    let (target, current) = if is_lost { (file, &saved) } else { (copy, &text) };
    if text == saved {
        return Ok(text);
    }
    if !is_lost && is_older(file, copy) {
        start_generation(copy)?;
    }
    if !is_lost {
        note_replaced(copy, is_older(file, copy).then_some(&saved))?;
    }
    let keep_time = |()| File::open(copy)?.set_modified(file.metadata()?.modified()?);
    if let Err(error) = word_file::write(target, current).and_then(keep_time) {
        // The next reading tries again.
        tracing::debug!(%error, path = %target.display(), "Cannot copy the ignore patterns");
    }
    Ok(current.clone())
}

/// Waits until no program has the file open for writing. One that restores it in place sets the older time last, and until then
/// the file looks like an edit.
fn wait_for_writer(file: &Path) {
    let is_written = || Some(open_for_writing(file.parent()?).contains(&file.file_name()?.into()));
    let start = Instant::now();
    while is_written() == Some(true) && start.elapsed() < WRITER_PATIENCE {
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn note_replaced(copy: &Path, newer: Option<&[u8]>) -> io::Result<()> {
    let replaced = copy.with_file_name(REPLACED);
    match (newer, replaced.try_exists()?) {
        (Some(text), false) => word_file::write(&replaced, text),
        (None, true) => std::fs::remove_file(replaced),
        _ => Ok(()),
    }
}

/// Brings back the patterns that a restore of the whole folder has replaced. Those that only the backup has stay too, with lower
/// precedence, since their files may have come back.
pub(super) fn recover(file: &Path, copy: &Path) -> io::Result<()> {
    let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let replaced = copy.with_file_name(REPLACED);
    let newer = saved_text::to_utf8(read_bounded(if replaced.try_exists()? {
        &replaced
    } else {
        copy
    })?);
    let restored = saved_text::to_utf8(read_bounded(file)?);
    if !newer.is_empty() && newer != restored {
        let (old, new) = (
            String::from_utf8_lossy(&restored),
            String::from_utf8_lossy(&newer),
        );
        let known: BTreeSet<&str> = new.lines().collect();
        let only_old = old.lines().filter(|line| !known.contains(line));
        let text: String = only_old.flat_map(|line| [line, "\n"]).chain([&*new]).collect();
        word_file::write(file, text)?;
    }
    note_replaced(copy, None)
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

/// Returns the lines that are meant to ignore something.
fn rules(text: &[u8]) -> impl Iterator<Item = String> {
    let lines = compile::lines(text.to_vec()).into_iter();
    lines
        .map(|(line, _)| line)
        .filter(|line| readings::is_ignoring(line))
}

/// Returns the number of the current generation; the first is 0.
pub(super) fn generation(copy: &Path) -> io::Result<u64> {
    let text = read_bounded(&copy.with_file_name(GENERATION))?;
    Ok(String::from_utf8_lossy(&text).parse().unwrap_or(0))
}

pub(super) fn start_generation(copy: &Path) -> io::Result<()> {
    word_file::write(
        &copy.with_file_name(GENERATION),
        generation(copy)?.wrapping_add(1).to_string(),
    )
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Read as _;
    use std::process::{Command, Stdio};
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn every_file_applies_as_it_is_but_an_older_one_starts_a_generation() {
        let dir = tempfile::tempdir().unwrap();
        let (file, copy) = (dir.path().join("ignore"), dir.path().join("copy"));
        let (now, day) = (SystemTime::now(), Duration::from_hours(24));
        for (text, time, expected) in [
            ("*.key\n!a.key\n", now - day, 0),
            ("/*\n!/Notes/\n", now - 2 * day, 1),
            ("/Private[/\n", now, 1),
            ("/Private[/\n\n# [\nb\n", now + day, 1),
            // The clock was set back.
            ("", now, 1),
        ] {
            fs::write(&file, text).unwrap();
            File::open(&file).unwrap().set_modified(time).unwrap();
            assert_eq!(read(&file, Some(&copy)).unwrap(), text.as_bytes());
            assert_eq!(fs::read(&file).unwrap(), text.as_bytes());
            assert_eq!(generation(&copy).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn a_restore_keeps_the_patterns_of_both_times_and_the_newer_ones_win() {
        for is_read_first in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let (file, copy) = (dir.path().join("ignore"), dir.path().join("copy"));
            fs::write(&file, "*.key\n/new/\n").unwrap();
            read(&file, Some(&copy)).unwrap();
            fs::write(&file, "*.key\r\n!a.key\r\n/old/").unwrap();
            File::open(&file)
                .unwrap()
                .set_modified(SystemTime::UNIX_EPOCH)
                .unwrap();
            if is_read_first {
                read(&file, Some(&copy)).unwrap();
            }
            for _ in 0..2 {
                recover(&file, &copy).unwrap();
                assert_eq!(
                    read(&file, Some(&copy)).unwrap(),
                    b"!a.key\n/old/\n*.key\n/new/\n"
                );
            }
        }
    }

    #[test]
    fn a_restore_in_place_is_no_edit_before_its_time_is_set() {
        let dir = tempfile::tempdir().unwrap();
        let (file, copy) = (dir.path().join("ignore"), dir.path().join("copy"));
        fs::write(&file, "/new/\n").unwrap();
        read(&file, Some(&copy)).unwrap();
        let mut restore = Command::new("sh")
            .args([
                "-c",
                "exec 3> ignore; echo /old/ >&3; echo; sleep 0.2; touch -d 2020-01-01 ignore",
            ])
            .current_dir(&dir)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        restore.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        read(&file, Some(&copy)).unwrap();
        restore.wait().unwrap();
        recover(&file, &copy).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"/old/\n/new/\n");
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
