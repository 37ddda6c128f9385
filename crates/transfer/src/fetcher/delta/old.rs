//! Reads the older local versions that serve as delta bases. Runs on blocking threads.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use p2p_sync_core::content::{CHUNK_SIZE, Manifest};
use p2p_sync_core::delta::{Cutter, Grain, PieceIndex};
use p2p_sync_core::ids::ContentHash;

use super::super::super::ContentIndex;
use super::super::super::disk::{CHUNK, Folder};
use super::super::super::local_copy::LocalCopy;
use super::super::super::prepare::open_copies;

/// Versions that are looked at.
const MAX_VERSIONS: usize = 4;

/// Files that are read as if they stood one behind the other.
#[derive(Debug, Default)]
pub(super) struct OldVersions {
    files: Vec<(Range<u64>, LocalCopy)>,
    /// What is of interest in them, in order.
    pub(super) ranges: Vec<Range<u64>>,
}

impl OldVersions {
    /// Opens one file of each of these contents. Chunks that `new` has at the same place are there already, and left out.
    pub(super) fn open(
        folder: &Folder,
        index: &dyn ContentIndex,
        contents: &[ContentHash],
        new: &Manifest,
    ) -> Self {
        let mut versions = Self::default();
        for content in contents.iter().take(MAX_VERSIONS) {
            if let Some((file, len)) = open_copies(folder, index, content).find_map(Result::ok) {
                versions.add(file, len, index.manifest(content).as_ref(), new);
            }
        }
        versions
    }

    fn add(&mut self, file: LocalCopy, len: u64, manifest: Option<&Manifest>, new: &Manifest) {
        // One byte lies between two files, so that nothing seems to go on from one to the next.
        let start = self.files.last().map_or(0, |(range, _)| range.end + 1);
        let known = manifest.map_or(&[][..], Manifest::chunks);
        for (index, from) in (0..len).step_by(CHUNK).enumerate() {
            let here = known.get(index);
            if here.is_some() && here == new.chunks().get(index) {
                continue;
            }
            let range = start + from..start + len.min(from + CHUNK_SIZE);
            match self.ranges.last_mut() {
                Some(last) if last.end == range.start => last.end = range.end,
                _ => self.ranges.push(range),
            }
        }
        self.files.push((start..start + len, file));
    }

    /// Cuts parts of them, as many as `limit` bytes, and lists the pieces.
    pub(super) fn index(
        &self,
        ranges: &[Range<u64>],
        grain: Grain,
        mut limit: u64,
        cancelled: &AtomicBool,
    ) -> PieceIndex {
        let mut all = Vec::new();
        let mut pieces = Vec::new();
        let mut buffer = vec![0; CHUNK];
        for range in ranges {
            let mut cutter = Cutter::new(grain);
            let end = range.end.min(range.start.saturating_add(limit));
            for from in (range.start..end).step_by(CHUNK) {
                let len = usize::try_from(end - from).map_or(CHUNK, |left| left.min(CHUNK));
                let bytes = &mut buffer[..len];
                if cancelled.load(Ordering::Relaxed) || self.read(from, bytes).is_err() {
                    break;
                }
                cutter.push(bytes, &mut pieces);
            }
            cutter.end(&mut pieces);
            let mut at = range.start;
            for piece in pieces.drain(..) {
                all.push((piece, at));
                at += piece.len();
            }
            limit -= end - range.start;
        }
        PieceIndex::new(all)
    }

    /// Reads bytes that lie in one file.
    pub(super) fn read(&self, at: u64, out: &mut [u8]) -> io::Result<()> {
        let file = self.files.partition_point(|(range, _)| range.end <= at);
        match self.files.get(file) {
            Some((range, file)) if range.start <= at => file.reader().read_exact_at(out, at - range.start),
            _ => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}
