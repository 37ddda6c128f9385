//! Reads installed files from the disk and compares them with their recorded content. The engine decides what follows.

use std::io;
use std::num::NonZeroU64;
use std::sync::Arc;

use p2p_sync_core::content::{CHUNK_SIZE, Manifest, ManifestHasher};
use p2p_sync_core::engine::Observed;
use p2p_sync_core::engine::scrub::{Check, Timestamps};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Entry, Installed, Node};
use p2p_sync_platform::Errno;
use p2p_sync_platform::ext::FileExt as _;

use crate::file_set::snapshots::open_snapshot;
use crate::vfs::{Handle, Root};

/// `statfs` numbers of tmpfs and ramfs. They never write pages back, so they miss writes through a mapping.
const IN_MEMORY: [u32; 2] = [0x0102_1994, 0x8584_58f6];

/// Returns what the folder's file system reveals about writes.
#[must_use]
pub fn timestamps(root: &Root) -> Timestamps {
    if !root.volume().notes_changes {
        Timestamps::NoChangeTime
    } else if root.volume().is_shared || IN_MEMORY.contains(&root.dir().kind()) {
        Timestamps::Unreliable
    } else {
        Timestamps::Reliable
    }
}

/// Returns whether an error means that the stored bytes are lost: a bad sector, or a checksum error of the file system.
pub(crate) fn is_media_error(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::IO | Errno::BADMSG | Errno::UCLEAN)
    )
}

/// Hashes a file that should be as in `row`. `may_go_on` is called before each chunk, and may sleep.
pub fn check(root: &Root, path: &RelPath, row: &Installed, may_go_on: &mut dyn FnMut() -> bool) -> Check {
    try_check(root, path, row, may_go_on).unwrap_or_else(|error| match Errno::from_io_error(&error) {
        Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Check::Changed,
        _ if error.kind() == io::ErrorKind::UnexpectedEof => Check::Changed,
        _ => Check::Failed(error.to_string()),
    })
}

fn try_check(
    root: &Root,
    path: &RelPath,
    row: &Installed,
    may_go_on: &mut dyn FnMut() -> bool,
) -> io::Result<Check> {
    let file = root.open_file(path)?;
    let (recorded, fingerprint) = (row.fingerprint, file.stat()?.fingerprint());
    let is_same = (recorded.ino, recorded.size, recorded.mtime_ns)
        == (fingerprint.ino, fingerprint.size, fingerprint.mtime_ns);
    // Without a change time, the row is that of a file that was just written, or of a database with its log, whose content is
    // in a snapshot. A difference is then no sign of damage.
    if let (0, Node::File { content, size }) = (recorded.ctime_ns, &row.entry.node) {
        let is_intact = [Some(file), open_snapshot(root, content)]
            .iter()
            .flatten()
            .any(|file| {
                file.stat().is_ok_and(|stat| stat.size == *size)
                    && hash(file, *size, may_go_on).is_ok_and(|manifest| manifest.content() == *content)
            });
        return Ok(if is_intact { Check::Intact } else { Check::Changed });
    }
    if !is_same {
        return Ok(Check::Changed);
    }
    let hashed = hash(&file, fingerprint.size, may_go_on);
    if root.lstat(path)?.map(|stat| stat.fingerprint()) != Some(fingerprint) {
        return Ok(Check::Changed);
    }
    let manifest = match hashed {
        // On a network share the same error may be a lost connection.
        Err(error) if is_media_error(&error) && !root.volume().is_shared => {
            return Ok(Check::Unreadable(fingerprint));
        }
        other => other?,
    };
    let node = Node::File {
        content: manifest.content(),
        size: manifest.size(),
    };
    if node == row.entry.node {
        return Ok(Check::Intact);
    }
    if fingerprint != recorded {
        return Ok(Check::Changed);
    }
    // The bytes may be published as a conflict copy (I19).
    file.sync_if_it_can()?;
    Ok(Check::Differs(Observed {
        entry: Entry { node, ..row.entry },
        fingerprint,
        manifest: (manifest.size() > CHUNK_SIZE).then(|| Arc::new(manifest)),
    }))
}

fn hash(file: &Handle, size: u64, may_go_on: &mut dyn FnMut() -> bool) -> io::Result<Manifest> {
    // A cached copy would hide the state of the disk.
    evict(file, 0, None);
    let mut hasher = ManifestHasher::new();
    let mut buffer = Vec::new();
    let mut offset = 0;
    while offset < size {
        if !may_go_on() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let len = CHUNK_SIZE.min(size - offset);
        buffer.resize(usize::try_from(len).map_err(io::Error::other)?, 0);
        file.read_exact_at(&mut buffer, offset)?;
        hasher.update(&buffer);
        // A scrub must not push other programs' data out of the cache.
        evict(file, offset, NonZeroU64::new(len));
        offset += len;
    }
    Ok(hasher.finish())
}

/// Drops clean pages from the page cache, where the file system allows it.
fn evict(file: &Handle, offset: u64, len: Option<NonZeroU64>) {
    if let Some(fd) = file.kernel() {
        let _ = p2p_sync_platform::fs::evict(fd, offset, len);
    }
}
