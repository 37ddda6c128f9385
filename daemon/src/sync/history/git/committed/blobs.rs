//! Lists the files of some commits, and hashes them on demand as a checkout would write them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};

use p2p_sync_core::file_set::git::repair::FileStates;
use p2p_sync_core::ids::ContentHash;

use super::super::objects::ObjectStore;
use super::recent::is_id;

/// The most bytes that are read at once. A larger blob is skipped.
const MAX_READ: u64 = 64 << 20;

#[derive(Debug)]
pub(super) struct Blobs {
    files: FileStates,
    /// The contents that each blob can be checked out as, by id.
    contents: BTreeMap<String, Vec<ContentHash>>,
}

impl Blobs {
    pub(super) fn list(commits: &[String], store: &ObjectStore<'_>) -> io::Result<Self> {
        Ok(Self {
            files: store.files_of(commits)?,
            contents: BTreeMap::new(),
        })
    }

    fn ids(&self, name: &[u8]) -> impl Iterator<Item = &str> {
        let versions = self.files.range((name.to_vec(), Vec::new())..);
        let versions = versions.take_while(move |(found, _)| found == name);
        versions.filter_map(|(_, id)| str::from_utf8(id).ok().filter(|id| is_id(id)))
    }

    /// Returns whether a version of a file that has been [read](Self::read) has this content.
    pub(super) fn has(&self, name: &[u8], content: ContentHash) -> bool {
        self.ids(name)
            .any(|id| self.contents.get(id).is_some_and(|all| all.contains(&content)))
    }

    /// Hashes all versions of these files, unless that is done.
    pub(super) fn read<'n>(
        &mut self,
        names: impl Iterator<Item = &'n [u8]>,
        store: &ObjectStore<'_>,
    ) -> io::Result<()> {
        let ids = names.flat_map(|name| self.ids(name));
        let ids: BTreeSet<_> = ids.filter(|id| !self.contents.contains_key(*id)).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let sizes = store.output(&["cat-file", "--batch-check", "--buffer"], &Vec::from_iter(ids))?;
        let blobs = sizes.split(|byte| *byte == b'\n').filter_map(header);
        let mut blobs = blobs.filter(|(_, size)| *size <= MAX_READ).peekable();
        while blobs.peek().is_some() {
            let (mut ids, mut room) = (Vec::new(), MAX_READ);
            while let Some((id, size)) = blobs.next_if(|(_, size)| *size <= room) {
                ids.push(id);
                room -= size;
            }
            let output = store.output(&["cat-file", "--batch", "--buffer"], &ids)?;
            let mut rest = &output[..];
            while let Some((id, blob)) = next_blob(&mut rest) {
                let forms = [
                    Some(ContentHash::of(blob)),
                    with_crlf(blob),
                    lfs_object(blob, store)?,
                ];
                self.contents
                    .insert(id.to_owned(), forms.into_iter().flatten().collect());
            }
        }
        Ok(())
    }
}

/// Parses `<id> blob <size>`.
fn header(line: &[u8]) -> Option<(&str, u64)> {
    let (id, size) = str::from_utf8(line).ok()?.split_once(" blob ")?;
    Some((id, size.parse().ok()?))
}

/// Takes one blob from the output of `git cat-file --batch`.
fn next_blob<'o>(output: &mut &'o [u8]) -> Option<(&'o str, &'o [u8])> {
    let mut parts = output.splitn(2, |byte| *byte == b'\n');
    let (id, size) = header(parts.next()?)?;
    let (blob, rest) = parts.next()?.split_at_checked(size.try_into().ok()?)?;
    *output = rest.strip_prefix(b"\n")?;
    Some((id, blob))
}

/// Hashes a text with the line endings of `core.autocrlf` or `eol=crlf`.
fn with_crlf(blob: &[u8]) -> Option<ContentHash> {
    let mut lines = (!blob.contains(&0)).then(|| blob.split(|byte| *byte == b'\n'))?;
    let mut hasher = blake3::Hasher::new();
    hasher.update(lines.next()?);
    for line in lines {
        hasher.update(b"\r\n").update(line);
    }
    Some(ContentHash::new(hasher.finalize().into()))
}

/// Hashes the local object that a Git LFS pointer names.
fn lfs_object(blob: &[u8], store: &ObjectStore<'_>) -> io::Result<Option<ContentHash>> {
    let Some(file) = open_lfs_object(blob, store) else {
        return Ok(None);
    };
    let mut hasher = blake3::Hasher::new();
    while io::copy(&mut (&file).take(MAX_READ), &mut hasher)? > 0 {
        if (store.is_stopping)() {
            return Err(io::ErrorKind::TimedOut.into());
        }
    }
    Ok(Some(ContentHash::new(hasher.finalize().into())))
}

fn open_lfs_object(blob: &[u8], store: &ObjectStore<'_>) -> Option<File> {
    let pointer = str::from_utf8(blob.strip_prefix(b"version https://git-lfs.")?).ok()?;
    let id = pointer
        .lines()
        .find_map(|line| line.strip_prefix("oid sha256:"))
        .filter(|id| is_id(id))?;
    let path = store
        .objects
        .with_file_name(format!("lfs/objects/{}/{}/{id}", &id[..2], &id[2..4]));
    path.metadata().ok().filter(fs::Metadata::is_file)?;
    File::open(path).ok()
}
