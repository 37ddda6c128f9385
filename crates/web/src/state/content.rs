//! Reads a file in the folder, or one of its versions.

use std::any::Any;
use std::fs::File;
use std::io;
use std::ops::Range;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::argument;
use p2p_sync_daemon_api::files::Pick;
use p2p_sync_folder::file_set::is_incomplete_database;
use p2p_sync_folder::root_dir::RootDir;
use p2p_sync_folder::vfs::Root;
use p2p_sync_platform::ext::FileExt as _;
use p2p_sync_platform::ext::MetadataExt as _;
use tonic::Status;

use super::{Site, blocking};
use crate::http::Query;
use crate::time;

/// An open regular file.
#[derive(Debug)]
pub(crate) struct Content {
    /// `None` for a version that is empty or was too large to retrieve.
    file: Option<File>,
    pub(crate) size: u64,
    /// Differs whenever the bytes do.
    pub(crate) tag: String,
    /// The modification time of a file in the folder, which may be written while it is read.
    mtime: Option<(i64, i64)>,
    _guard: Box<dyn Any + Send + Sync>,
}

impl Content {
    /// Opens what the parameters `path`, `version` and `at` name.
    pub(crate) async fn of(site: &Site, query: &Query, most: u64) -> Result<(RelPath, Self), Status> {
        let path = argument::path(query.get("path").unwrap_or_default().to_vec())?;
        let pick = match (query.get("version"), time::parse(&query.text("at"))?) {
            (Some(_), _) => Some(Pick::Id(query.text("version"))),
            (None, at) => at.map(|at| Pick::Before(time::system(at))),
        };
        let content = Self::open(site, path.clone(), pick, most).await?;
        Ok((path, content))
    }

    /// Opens a version, or else the file in the folder. A version is copied or downloaded first, unless it has over `most` bytes.
    /// A database whose file is incomplete is read from its current version, as `syncctl cat` does.
    pub(crate) async fn open(
        site: &Site,
        path: RelPath,
        pick: Option<Pick>,
        most: u64,
    ) -> Result<Self, Status> {
        if pick.is_some() {
            return Self::version(site, path, pick, most).await;
        }
        let (folder, file) = (site.root(), path.clone());
        let opened = blocking(move || -> io::Result<Option<Self>> {
            // Opened before the check, so that a later write fails the read.
            let content = Self::in_folder(&RootDir::open(&folder).map_err(io::Error::other)?, &file)?;
            let root = Root::open(&folder).map_err(io::Error::other)?;
            Ok((!is_incomplete_database(&root, &file)).then_some(content))
        });
        let opened = opened
            .await?
            .map_err(|error| Status::not_found(format!("Cannot read {path}: {error}")))?;
        if let Some(content) = opened {
            return Ok(content);
        }
        let current = Self::version(site, path.clone(), None, most).await;
        current.map_err(|status| {
            let why = format!(
                "Cannot read the database {path} until its program closes it. {}",
                status.message()
            );
            Status::new(status.code(), why)
        })
    }

    async fn version(site: &Site, path: RelPath, pick: Option<Pick>, most: u64) -> Result<Self, Status> {
        let version = site.files.open_version(path, pick, most).await?;
        Ok(Self {
            file: version.file,
            size: version.size,
            tag: version.content.to_hex(),
            mtime: None,
            _guard: version.guard,
        })
    }

    fn in_folder(root: &RootDir, path: &RelPath) -> io::Result<Self> {
        let file = File::from(root.open_file(path)?);
        let meta = file.metadata()?;
        if !meta.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let mtime = (meta.mtime(), meta.mtime_nsec());
        let identity = (
            meta.dev(),
            meta.ino(),
            meta.len(),
            mtime,
            meta.ctime(),
            meta.ctime_nsec(),
        );
        Ok(Self {
            file: Some(file),
            size: meta.len(),
            tag: blake3::hash(format!("{identity:?}").as_bytes())
                .to_hex()
                .to_string(),
            mtime: Some(mtime),
            _guard: Box::new(()),
        })
    }

    /// Blocks. Fails if the file was written since it was opened, so that a download never mixes two versions.
    pub(crate) fn read(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(range.end - range.start).map_err(io::Error::other)?];
        let Some(file) = &self.file else {
            return match self.size {
                0 => Ok(bytes),
                _ => Err(io::Error::other("this version is too large; download it instead")),
            };
        };
        file.read_exact_at(&mut bytes, range.start)?;
        let meta = file.metadata()?;
        if meta.len() != self.size
            || self
                .mtime
                .is_some_and(|it| it != (meta.mtime(), meta.mtime_nsec()))
        {
            return Err(io::Error::other("the file changed while it was read"));
        }
        Ok(bytes)
    }

    /// Returns the first bytes.
    pub(crate) async fn start(self, most: u64) -> Result<Vec<u8>, Status> {
        let read = blocking(move || self.read(0..self.size.min(most))).await?;
        read.map_err(|error| Status::aborted(format!("Cannot read the file: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_written_during_a_download_ends_it() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a"), "first").unwrap();
        let root = RootDir::open(dir.path()).unwrap();
        let content = Content::in_folder(&root, &RelPath::parse("a").unwrap()).unwrap();
        assert_eq!(content.read(0..2).unwrap(), b"fi");
        std::fs::write(dir.path().join("a"), "second").unwrap();
        assert!(content.read(2..5).is_err());
    }
}
