//! Finds out where older versions have the bytes of the missing chunks.

use std::ops::Range;
use std::sync::Arc;

use p2p_sync_core::content::{CHUNK_SIZE, chunk_len};
use p2p_sync_core::delta::{Grain, Piece, PieceIndex, Segment, locate, unused};

use super::super::super::wire::delta::{MAX_FINE, Request, Want, max_listed};
use super::line::{DeltaStream, DeltaStreamError};
use super::old::OldVersions;
use super::{Completion, FallbackReason, MIN_OLD_PART};

/// Bytes of older versions whose coarse pieces are listed: they are all read before anything is asked for.
const MAX_OLD: u64 = 16 << 30;
/// Bytes of them whose fine pieces are listed.
const MAX_OLD_FINE: u64 = 256 << 20;
/// As many if no coarse piece was found: most likely nothing will be.
const MAX_OLD_SAMPLE: u64 = 2 * MAX_FINE;

/// Bytes at the beginning of two files that tell whether they have anything in common.
const SAMPLE: u64 = 256 << 10;

impl Completion {
    /// Returns whether the beginnings of the new version and of the older one have something in common. Two films or photos do
    /// not, and are not read whole for nothing.
    pub(super) async fn begins_alike(
        &self,
        line: &mut DeltaStream<'_>,
        old: &Arc<OldVersions>,
    ) -> Result<bool, FallbackReason> {
        let end = old.ranges.first().map_or(0, |range| range.end);
        let beginning = 0..end.min(2 * SAMPLE);
        let index = self.index(old, vec![beginning], Grain::Fine, u64::MAX).await?;
        let requests = [self.request(Want::Pieces(Grain::Fine), 0..SAMPLE)];
        let lists = self.list(line, &requests).await?;
        let mut segments = Vec::new();
        locate_all(&requests, &lists, &index, &mut segments);
        Ok(segments.iter().any(|segment| segment.old.is_some()))
    }

    /// Finds out where the older versions have the missing chunks' bytes.
    pub(super) async fn compare(
        &self,
        line: &mut DeltaStream<'_>,
        old: &Arc<OldVersions>,
    ) -> Result<Vec<Segment>, FallbackReason> {
        let missing = self.missing();
        let total: u64 = missing.iter().map(|range| range.end - range.start).sum();
        // A list of fine pieces is short for few chunks, and spares a round trip.
        if total <= MAX_FINE {
            return self
                .compare_finely(line, old, &missing, old.ranges.clone(), MAX_OLD_FINE)
                .await;
        }
        let requests = self.requests(&missing, Grain::Coarse);
        let indexing = self.index(old, old.ranges.clone(), Grain::Coarse, MAX_OLD);
        let (index, lists) = futures::future::try_join(indexing, self.list(line, &requests)).await?;
        let mut coarse = Vec::new();
        locate_all(&requests, &lists, &index, &mut coarse);
        let rest = unused(&old.ranges, &coarse);
        let gaps = coarse.iter().filter(|segment| segment.old.is_none());
        let gaps: Vec<Range<u64>> = gaps.map(Segment::range).collect();
        let is_hopeful = coarse.iter().any(|segment| segment.old.is_some());
        let limit = if is_hopeful { MAX_OLD_FINE } else { MAX_OLD_SAMPLE };
        let mut fine = self
            .compare_finely(line, old, &gaps, rest, limit)
            .await?
            .into_iter()
            .peekable();
        let mut segments = Vec::new();
        for segment in coarse {
            if segment.old.is_some() {
                segment.push_to(&mut segments);
            }
            while let Some(part) = fine.next_if(|part| part.at < segment.range().end) {
                part.push_to(&mut segments);
            }
        }
        Ok(segments)
    }

    /// Compares parts of the new version until some of them turn out to be new for the most part: so is the rest, most likely.
    async fn compare_finely(
        &self,
        line: &mut DeltaStream<'_>,
        old: &Arc<OldVersions>,
        new_ranges: &[Range<u64>],
        old_ranges: Vec<Range<u64>>,
        limit: u64,
    ) -> Result<Vec<Segment>, FallbackReason> {
        let index = self.index(old, old_ranges, Grain::Fine, limit).await?;
        let requests = self.requests(new_ranges, Grain::Fine);
        let mut segments = Vec::new();
        let mut rest = &requests[..];
        while !rest.is_empty() {
            let mut total = 0;
            let fitting = rest.iter().take_while(|request| {
                total += u64::from(request.len);
                total <= MAX_FINE
            });
            let (batch, others) = rest.split_at(fitting.count().max(1));
            rest = others;
            let lists = self.list(line, batch).await?;
            let mut found = Vec::new();
            locate_all(batch, &lists, &index, &mut found);
            let new: u64 = found
                .iter()
                .filter(|part| part.old.is_none())
                .map(|part| part.len)
                .sum();
            let all: u64 = found.iter().map(|part| part.len).sum();
            found.into_iter().for_each(|part| part.push_to(&mut segments));
            if all - new < all / MIN_OLD_PART {
                break;
            }
        }
        Ok(segments)
    }

    /// Cuts parts of the older versions.
    async fn index(
        &self,
        old: &Arc<OldVersions>,
        ranges: Vec<Range<u64>>,
        grain: Grain,
        limit: u64,
    ) -> Result<PieceIndex, FallbackReason> {
        let (old, cancelled) = (Arc::clone(old), Arc::clone(&self.cancelled));
        let indexing = tokio::task::spawn_blocking(move || old.index(&ranges, grain, limit, &cancelled));
        Ok(indexing.await?)
    }

    /// Returns requests for the pieces of parts of the new version.
    fn requests(&self, ranges: &[Range<u64>], grain: Grain) -> Vec<Request> {
        let most = max_listed(grain);
        let mut requests = Vec::new();
        for range in ranges {
            let mut from = range.start;
            while from < range.end {
                let to = range.end.min(from + most);
                requests.push(self.request(Want::Pieces(grain), from..to));
                from = to;
            }
        }
        requests
    }

    /// Has the member cut parts of the new version. Of what it has no more there is nothing in the list.
    async fn list(
        &self,
        line: &mut DeltaStream<'_>,
        requests: &[Request],
    ) -> Result<Vec<Vec<Piece>>, FallbackReason> {
        let mut lists = Vec::with_capacity(requests.len());
        line.ask(requests);
        for request in requests {
            let payload = line.answer(request).await?;
            let pieces = payload.map(|payload| request.read_pieces(payload)).transpose();
            lists.push(pieces.map_err(DeltaStreamError::Wire)?.unwrap_or_default());
            self.go_on()?;
        }
        Ok(lists)
    }

    /// Returns where the missing chunks are, in order.
    fn missing(&self) -> Vec<Range<u64>> {
        let size = self.part.manifest().size();
        let mut ranges: Vec<Range<u64>> = Vec::new();
        for index in self.have.missing() {
            let start = index as u64 * CHUNK_SIZE;
            let end = start + chunk_len(size, index as u64);
            match ranges.last_mut() {
                Some(last) if last.end == start => last.end = end,
                _ => ranges.push(start..end),
            }
        }
        ranges
    }
}

fn locate_all(requests: &[Request], lists: &[Vec<Piece>], index: &PieceIndex, segments: &mut Vec<Segment>) {
    for (request, pieces) in requests.iter().zip(lists) {
        locate(request.from, pieces, index, segments);
    }
}
