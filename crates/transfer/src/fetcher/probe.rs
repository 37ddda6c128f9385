//! Finds out which members have contents, without storing anything.
//!
//! Members are asked for the last chunk of each content. On a [query stream](crate::wire) they only verify it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{AsyncReadExt, AsyncWriteExt};
use p2p_sync_core::content::chunk_count;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Shared;
use super::conn::{self, CloseReason};
use crate::BoxStream;
use crate::wire::{Answer, HEADER_LEN, QUERY, Request, Want, query_accepted};

/// The number of requests that are sent at once; fewer than a provider queues.
const WINDOW: usize = 256;

/// Contents with their sizes.
pub(crate) type Contents = BTreeSet<(ContentHash, u64)>;

/// A member's answer about contents.
#[derive(Debug, Default)]
pub struct Holdings {
    /// The contents that it has.
    pub contents: Contents,
    /// Whether it lacks all others; `false` if its answer is incomplete.
    pub is_complete: bool,
    /// Whether it is paused, and so sends none of them.
    pub is_paused: bool,
}

/// A question to members about contents.
#[derive(Debug)]
pub(super) struct Probe {
    pub(super) contents: Contents,
    pub(super) members: Vec<DeviceId>,
    pub(super) goal: Goal,
}

#[derive(Debug)]
pub(super) enum Goal {
    /// The contents that cannot be fetched now.
    Missing(oneshot::Sender<Contents>),
    /// What each member confirms within a time limit.
    Holdings(Duration, oneshot::Sender<BTreeMap<DeviceId, Holdings>>),
}

impl Probe {
    pub(super) async fn run(self, shared: Arc<Shared>) {
        match self.goal {
            Goal::Missing(reply) => {
                if let Some(missing) = missing(self.contents, self.members, shared).await {
                    let _ = reply.send(missing);
                }
            }
            Goal::Holdings(limit, mut reply) => {
                let members = self.members.into_iter();
                let mut all: BTreeMap<_, _> = members.map(|device| (device, Holdings::default())).collect();
                let questions = all
                    .iter_mut()
                    .map(|(device, holdings)| ask(&shared, *device, &self.contents, holdings));
                tokio::select! {
                    () = reply.closed() => return,
                    _ = timeout(limit, join_all(questions)) => {}
                }
                let _ = reply.send(all);
            }
        }
    }
}

async fn missing(mut contents: Contents, members: Vec<DeviceId>, shared: Arc<Shared>) -> Option<Contents> {
    let local = Arc::clone(&shared);
    let search = tokio::task::spawn_blocking(move || {
        contents.retain(|(content, size)| !is_here(&local, content, *size));
        contents
    });
    let mut missing = search.await.ok()?;
    for device in members {
        let mut holdings = Holdings::default();
        ask(&shared, device, &missing, &mut holdings).await;
        missing.retain(|content| holdings.is_paused || !holdings.contents.contains(content));
    }
    Some(missing)
}

fn is_here(shared: &Shared, content: &ContentHash, size: u64) -> bool {
    let mut files = shared.index.files(content).into_iter();
    files.any(|(path, _)| {
        shared
            .folder
            .open_user(&path)
            .is_ok_and(|(_, actual)| actual == size)
    }) || !shared.index.kept(content).is_empty()
}

/// Adds a member's answers to `holdings` as they arrive, so that a failure or cancellation keeps the earlier ones.
async fn ask(shared: &Shared, device: DeviceId, contents: &Contents, holdings: &mut Holdings) {
    if contents.is_empty() {
        holdings.is_complete = true;
        return;
    }
    let exchange = async {
        let opened = timeout(shared.timing.hello, conn::open(shared, device)).await;
        let stream = opened.map_err(|_| CloseReason::Stalled)??;
        query(stream, contents, holdings, shared.timing.stall).await
    };
    if let Err(error) = exchange.await {
        tracing::debug!(%device, %error, "Cannot ask a member for its contents");
    }
}

async fn query(
    mut stream: BoxStream,
    contents: &Contents,
    holdings: &mut Holdings,
    stall: Duration,
) -> Result<(), CloseReason> {
    let mut header = [0; HEADER_LEN];
    send(&mut stream, &[QUERY], stall).await?;
    in_time(stall, stream.read_exact(&mut header)).await?;
    holdings.is_paused = header == query_accepted(true);
    if header != query_accepted(holdings.is_paused) {
        return Err(CloseReason::Ended);
    }
    // A provider ends the stream at a size that no content can have.
    let requests = contents.iter().copied().map(last_chunk);
    let requests: Vec<_> = requests
        .filter(|it| Request::decode(&it.encode()).is_ok())
        .collect();
    for window in requests.chunks(WINDOW) {
        send(&mut stream, window, stall).await?;
        for request in window {
            in_time(stall, stream.read_exact(&mut header)).await?;
            match request.read_header(&header)? {
                Answer::NotFound => {}
                Answer::Zero => drop(holdings.contents.insert((request.content, request.size))),
                Answer::Data | Answer::Page => return Err(CloseReason::Ended),
            }
        }
    }
    holdings.is_complete = true;
    Ok(())
}

async fn send(stream: &mut BoxStream, requests: &[Request], stall: Duration) -> Result<(), CloseReason> {
    let bytes: Vec<u8> = requests.iter().flat_map(Request::encode).collect();
    in_time(stall, stream.write_all(&bytes)).await?;
    in_time(stall, stream.flush()).await
}

async fn in_time(stall: Duration, io: impl Future<Output = std::io::Result<()>>) -> Result<(), CloseReason> {
    Ok(timeout(stall, io).await.map_err(|_| CloseReason::Stalled)??)
}

fn last_chunk((content, size): (ContentHash, u64)) -> Request {
    let want = match chunk_count(size) {
        0 | 1 => Want::Whole,
        chunks => Want::Chunk(chunks - 1),
    };
    Request { content, size, want }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use p2p_sync_core::content::CHUNK_SIZE;
    use tokio_util::compat::TokioAsyncReadCompatExt as _;

    use super::*;
    use crate::tests::{Known, manifest_of};
    use crate::wire::{HELLO, PREAMBLE};
    use crate::{Provider, TransferStats};

    const STALL: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_query_transfers_no_bytes_and_does_not_count_a_partial_download() {
        let dir = tempfile::tempdir().unwrap();
        let bytes = [1, 2].map(|byte| vec![byte; 2 << 20]);
        let [whole, partial] = bytes.each_ref().map(|bytes| manifest_of(bytes));
        let [held, lacked] = [&whole, &partial].map(|it| (it.content(), it.size()));
        fs::create_dir_all(dir.path().join(".p2p-sync/tmp")).unwrap();
        fs::write(dir.path().join("file"), &bytes[0]).unwrap();
        let part = format!(".p2p-sync/tmp/{}.part", lacked.0.to_hex());
        fs::write(dir.path().join(part), &bytes[1]).unwrap();
        let (index, stats) = (
            Known::new("file", whole, Some(partial)),
            Arc::<TransferStats>::default(),
        );
        let provider =
            Provider::new(dir.path(), Arc::new(index), Arc::new(drop), Arc::clone(&stats)).unwrap();
        provider.set_paused(true);

        let (ours, theirs) = tokio::io::duplex(1 << 16);
        tokio::spawn(async move { provider.serve(DeviceId::new([1; 32]), theirs.compat()).await });
        let (mut stream, mut hello) = (ours.compat(), [0]);
        stream.write_all(&PREAMBLE).await.unwrap();
        stream.read_exact(&mut hello).await.unwrap();
        assert_eq!(hello, [HELLO]);
        let (contents, mut holdings) = ([held, lacked, (held.0, u64::MAX)].into(), Holdings::default());
        query(Box::new(stream), &contents, &mut holdings, STALL)
            .await
            .unwrap();
        assert_eq!(holdings.contents, [held].into());
        assert!(holdings.is_complete && holdings.is_paused);
        assert!(stats.bytes_out() < CHUNK_SIZE / 1000);
    }

    #[tokio::test]
    async fn a_member_that_refuses_the_query_confirms_and_rules_out_nothing() {
        let (ours, theirs) = tokio::io::duplex(1 << 16);
        let [held, lacked] = [1, 2].map(|byte| (ContentHash::new([byte; 32]), 3));
        let not_found = Answer::NotFound.header(0);
        let answers = [&not_found[..], &Answer::Data.header(3), b"abc", &not_found].concat();
        let (mut theirs, mut holdings) = (theirs.compat(), Holdings::default());
        theirs.write_all(&answers).await.unwrap();
        let contents = [held, lacked].into();
        assert!(
            query(Box::new(ours.compat()), &contents, &mut holdings, STALL)
                .await
                .is_err()
        );
        assert!(holdings.contents.is_empty() && !holdings.is_complete);
    }
}
