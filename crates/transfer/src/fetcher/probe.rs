//! Finds out whether contents could be fetched, without storing anything.
//!
//! The protocol has no request for that, so members are asked for the last chunk of each content.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use futures::{AsyncReadExt, AsyncWriteExt};
use p2p_sync_core::content::chunk_count;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Shared, conn};
use crate::BoxStream;
use crate::wire::{Answer, HEADER_LEN, Request, Want};

/// The number of requests that are sent at once; fewer than a provider queues.
const WINDOW: usize = 256;
/// The number of bytes that must arrive within the stall timeout.
const PIECE: usize = 16 << 10;

/// Contents with their sizes.
pub(crate) type Contents = BTreeSet<(ContentHash, u64)>;

/// A search for the contents that neither this device nor any of some members has.
#[derive(Debug)]
pub(super) struct Probe {
    pub(super) contents: Contents,
    pub(super) members: Vec<DeviceId>,
    pub(super) reply: oneshot::Sender<Contents>,
}

impl Probe {
    pub(super) async fn run(self, shared: Arc<Shared>) {
        let (mut contents, local) = (self.contents, Arc::clone(&shared));
        let search = tokio::task::spawn_blocking(move || {
            contents.retain(|(content, size)| !is_here(&local, content, *size));
            contents
        });
        let Ok(mut missing) = search.await else { return };
        for device in self.members {
            if !missing.is_empty()
                && let Ok(Ok(stream)) = timeout(shared.timing.hello, conn::open(&shared, device)).await
                && let Err(error) = ask(stream, &mut missing, &shared).await
            {
                tracing::debug!(%device, %error, "Cannot ask a member for its contents");
            }
        }
        let _ = self.reply.send(missing);
    }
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

/// Removes the contents that a member has from `missing`.
async fn ask(mut stream: BoxStream, missing: &mut Contents, shared: &Shared) -> io::Result<()> {
    let requests: Vec<Request> = missing.iter().copied().map(last_chunk).collect();
    let (mut buffer, stall) = (vec![0; PIECE], shared.timing.stall);
    for window in requests.chunks(WINDOW) {
        let bytes: Vec<u8> = window.iter().flat_map(Request::encode).collect();
        timeout(stall, stream.write_all(&bytes)).await??;
        timeout(stall, stream.flush()).await??;
        for request in window {
            let mut header = [0; HEADER_LEN];
            timeout(stall, stream.read_exact(&mut header)).await??;
            let mut left = match request.read_header(&header).map_err(io::Error::other)? {
                Answer::NotFound => continue,
                Answer::Zero => 0,
                Answer::Data | Answer::Page => request.payload_len(),
            };
            while left > 0 {
                let len = left.min(PIECE);
                timeout(stall, stream.read_exact(&mut buffer[..len])).await??;
                left -= len;
            }
            missing.remove(&(request.content, request.size));
        }
    }
    Ok(())
}

fn last_chunk((content, size): (ContentHash, u64)) -> Request {
    let want = match chunk_count(size) {
        0 | 1 => Want::Whole,
        chunks => Want::Chunk(chunks - 1),
    };
    Request { content, size, want }
}
