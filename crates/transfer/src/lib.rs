//! Content transfer: fetches content from local files or other members, and serves this folder's files to
//! members.
//!
//! A [`Provider`] answers requests on streams that members open; a [`Fetcher`] opens one long-lived stream to
//! each member it needs, pipelines its requests (no round trip per chunk or per small file), and puts
//! verified bytes into `.p2p-sync/tmp`. Both are independent of the transport ([`StreamSource`]) and of the
//! store ([`ContentIndex`]). The wire format is described in `wire.rs`.
//!
//! * **Nothing unverified passes.** A provider checks what it read before it sends it (a file may have changed or
//!   rotted); a fetcher hashes what it got before it writes it, and what it finds on its own disk before it counts it.
//! * **Names in `.p2p-sync/tmp`.** `<hash in hex>` is a complete verified content, ready to install; `<hash>.part` a
//!   partial multi-chunk download. Contents of at most one chunk are written under their final name in one go: if that
//!   fails the file is removed, and an existing file is verified before it is used, so a crash cannot cause a wrong
//!   install. Both kinds of file survive a restart. Nothing is fsynced here; the installer does that.
//! * **Lost in a crash:** partial downloads resume from `.part` and the bitmap in the store, whose claims are checked by
//!   hash (so neither needs to be synced); at most a second or 64 MiB is fetched twice.

pub mod bandwidth;
mod compression;
mod disk;
mod fetcher;
mod local_copy;
mod part;
mod places;
mod pool;
mod prepare;
mod provider;
mod under_way;
pub mod vault;
mod wire;

#[cfg(test)]
#[path = "../../../fuzz/replay.rs"]
mod fuzz_replay;
#[cfg(test)]
mod tests;

use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::future::BoxFuture;
use futures::{AsyncRead, AsyncWrite};
use p2p_sync_core::content::Manifest;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Installed;
use p2p_sync_platform::ext::FileExt;

pub use fetcher::Holdings;
pub use fetcher::reader::{ChunkId, ChunkReader};
pub use fetcher::{FetchEvent, FetchHandle, FetchTiming, Fetcher};
pub use provider::{Provider, ServeError};
pub use under_way::{Coming, Going};
pub use wire::WireError;

/// A two-way byte stream to another device.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// A [`ByteStream`] of whatever kind.
pub type BoxStream = Box<dyn ByteStream>;

/// Opens content streams to other devices.
pub trait StreamSource: Send + Sync {
    /// Opens a stream of contents to a device over a connection that exists.
    fn open(&self, device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>>;
    /// As [`open`](Self::open), a stream of pieces. Not all devices have these, which may show only when it is used.
    fn open_delta(&self, _device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>> {
        let none = std::io::ErrorKind::Unsupported.into();
        Box::pin(std::future::ready(Err(OpenError::Failed(none))))
    }
}

/// The error because of which no stream could be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// There is no connection to that device; not tried again until somebody names the device as a source again.
    #[error("The device is not connected")]
    NotConnected,
    /// The stream was refused or lost; tried again.
    #[error("Cannot start a file transfer with the peer")]
    Failed(#[source] std::io::Error),
}

/// What transfer needs of the store. Called on blocking threads only.
pub trait ContentIndex: Send + Sync {
    /// Returns the manifest of a content of more than one chunk.
    fn manifest(&self, content: &ContentHash) -> Option<Manifest>;
    /// Keeps a manifest.
    fn put_manifest(&self, manifest: Manifest);
    /// Returns where this content is installed.
    fn files(&self, content: &ContentHash) -> Vec<(RelPath, Installed)>;
    /// Returns the same for each of many.
    fn files_of(&self, contents: &[ContentHash]) -> Vec<Vec<(RelPath, Installed)>> {
        contents.iter().map(|content| self.files(content)).collect()
    }
    /// Returns where this content may lie besides, relative to the folder: what was replaced and is kept.
    fn kept(&self, content: &ContentHash) -> Vec<RelPath>;
    /// Opens one of those places that is not a plain file, and returns it with its length.
    ///
    /// # Errors
    /// If there is no such old version.
    fn open_packed(&self, _place: &RelPath) -> std::io::Result<(Box<dyn FileExt + Send + Sync>, u64)> {
        Err(std::io::ErrorKind::NotFound.into())
    }
    /// Opens a copy of a content outside the folder, if this folder's members may have it. `sender` is the member that has just
    /// supplied its manifest. The caller verifies the bytes.
    fn open_elsewhere(
        &self,
        _content: &ContentHash,
        _sender: Option<DeviceId>,
    ) -> Option<Box<dyn FileExt + Send + Sync>> {
        None
    }
    /// Returns the bitmap of a content under way: bit `i % 8` of byte `i / 8` says that chunk `i` was written.
    fn partial(&self, content: &ContentHash) -> Option<Vec<u8>>;
    /// Keeps the bitmap of a content under way; need not be durable at once.
    fn set_partial(&self, content: &ContentHash, bitmap: Vec<u8>);
    /// Forgets the bitmap of a content.
    fn clear_partial(&self, content: &ContentHash);
}

/// Why the folder's directories could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("Cannot open the directory {}", path.display())]
pub struct OpenFolderError {
    /// The directory.
    pub path: PathBuf,
    /// The system's error.
    #[source]
    pub source: std::io::Error,
}

/// Bytes moved since the daemon started.
#[derive(Default)]
pub struct TransferStats {
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    content_in: AtomicU64,
    under_way: under_way::UnderWay,
}

impl TransferStats {
    /// Returns the bytes read from content streams, before decompression.
    #[must_use]
    pub fn bytes_in(&self) -> u64 {
        self.bytes_in.load(Ordering::Relaxed)
    }

    /// Returns the bytes of content answers written to streams, after compression.
    #[must_use]
    pub fn bytes_out(&self) -> u64 {
        self.bytes_out.load(Ordering::Relaxed)
    }

    /// Returns the bytes of content that members gave and that are on disk; what is all zeros counts though it did not
    /// travel.
    #[must_use]
    pub fn content_in(&self) -> u64 {
        self.content_in.load(Ordering::Relaxed)
    }

    fn add_content(&self, count: usize) {
        self.content_in.fetch_add(count as u64, Ordering::Relaxed);
    }

    fn add_in(&self, count: usize) {
        self.bytes_in.fetch_add(count as u64, Ordering::Relaxed);
    }

    fn add_out(&self, count: usize) {
        self.bytes_out.fetch_add(count as u64, Ordering::Relaxed);
    }
}

impl fmt::Debug for TransferStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "TransferStats({} in, {} out)",
            self.bytes_in(),
            self.bytes_out()
        )
    }
}
