//! The RPCs that read the group's files on demand.

use std::hash::{BuildHasher as _, RandomState};
use std::time::SystemTime;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::tree::Node;
use p2p_sync_proto::v1::tree_service_server::TreeService;
use p2p_sync_proto::{CHUNK_SIZE, MAX_CHUNKS_PER_CALL, v1};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert;
use super::status::bad_argument;
use crate::sync::api::files::Listed;
use p2p_sync_daemon_transfer::ChunkId;

/// The permission bits of a directory that has no version of its own.
const IMPLIED_MODE: u32 = 0o755;

pub(super) struct TreeRpcs {
    client: LoopClient,
    /// Makes the tree marks of each run distinct, since batch numbers start again.
    run: RandomState,
}

#[tonic::async_trait]
impl TreeService for TreeRpcs {
    type ReadChunksStream = super::history::Reply<v1::ReadChunksResponse>;

    async fn get_entry(
        &self,
        request: Request<v1::GetEntryRequest>,
    ) -> Result<Response<v1::GetEntryResponse>, Status> {
        let request = request.into_inner();
        let (before, follows_renames) = (time(request.before)?, request.follow_renames);
        let entry = match convert::rel_path(request.path)? {
            None => implied_dir(Vec::new()),
            Some(path) => to_proto(
                self.client
                    .history()?
                    .tree
                    .entry(path, before, follows_renames)
                    .await?,
            ),
        };
        let mut response = v1::GetEntryResponse {
            entry: Some(entry),
            ..Default::default()
        };
        if request.with_purge_mark {
            let marks = self.client.handle.marks().await?;
            response.purge_mark = marks.purge;
            response.purge_lease_ms = marks.lease.subsec_millis();
            response.tree_mark = marks.batch.map_or(0, |batch| self.run.hash_one(batch));
        }
        response.group_id = self.group_id();
        Ok(Response::new(response))
    }

    async fn list_directory(
        &self,
        request: Request<v1::ListDirectoryRequest>,
    ) -> Result<Response<v1::ListDirectoryResponse>, Status> {
        let request = request.into_inner();
        let (dir, before) = (convert::rel_path(request.path)?, time(request.before)?);
        let children = self.client.history()?.tree.children(dir, before).await?;
        let entries = children.into_iter().map(to_proto).collect();
        Ok(Response::new(v1::ListDirectoryResponse {
            entries,
            group_id: self.group_id(),
        }))
    }

    async fn read_chunk(
        &self,
        request: Request<v1::ReadChunkRequest>,
    ) -> Result<Response<v1::ReadChunkResponse>, Status> {
        let chunk = chunk_id(request.into_inner())?;
        let data = self.client.history()?.tree.read_chunk(chunk).await?;
        Ok(Response::new(v1::ReadChunkResponse { data }))
    }

    async fn read_chunks(
        &self,
        request: Request<v1::ReadChunksRequest>,
    ) -> Result<Response<Self::ReadChunksStream>, Status> {
        let chunks = chunk_ids(request.into_inner().chunks)?;
        let found = self.client.history()?.tree.read_chunks(chunks).await?;
        let message = |(position, data)| Ok(v1::ReadChunksResponse { position, data });
        Ok(Response::new(Box::pin(ReceiverStream::new(found).map(message))))
    }
}

impl TreeRpcs {
    pub(super) fn new(client: LoopClient) -> Self {
        let run = RandomState::new();
        Self { client, run }
    }

    fn group_id(&self) -> String {
        let group = self.client.status().engine.group;
        group.map(|group| group.to_hex()).unwrap_or_default()
    }
}

fn chunk_id(v1::ReadChunkRequest { content, size, index }: v1::ReadChunkRequest) -> Result<ChunkId, Status> {
    let content = <[u8; 32]>::try_from(content).map_err(|_| bad_argument("A content hash has 32 bytes"))?;
    ChunkId::new(ContentHash::new(content), size, index)
        .ok_or_else(|| bad_argument(format!("A content of {size} bytes has no chunk {index}")))
}

fn chunk_ids(requests: Vec<v1::ReadChunkRequest>) -> Result<Vec<ChunkId>, Status> {
    let chunks = requests
        .into_iter()
        .map(chunk_id)
        .collect::<Result<Vec<_>, _>>()?;
    let bytes: u64 = chunks.iter().map(|chunk| chunk.payload_len() as u64).sum();
    if chunks.len() > MAX_CHUNKS_PER_CALL || bytes > CHUNK_SIZE {
        let text = format!("One call reads at most {MAX_CHUNKS_PER_CALL} chunks and {CHUNK_SIZE} bytes");
        return Err(bad_argument(text));
    }
    Ok(chunks)
}

fn time(before: Option<prost_types::Timestamp>) -> Result<Option<SystemTime>, Status> {
    let time = before.map(SystemTime::try_from).transpose();
    time.map_err(|error| bad_argument(error.to_string()))
}

fn implied_dir(name: Vec<u8>) -> v1::TreeEntry {
    v1::TreeEntry {
        name,
        kind: v1::VersionKind::Directory.into(),
        mode: IMPLIED_MODE,
        ..Default::default()
    }
}

fn to_proto(Listed { path, entry }: Listed) -> v1::TreeEntry {
    let mut message = implied_dir(path.file_name().to_vec());
    let Some(entry) = entry else { return message };
    (message.mode, message.mtime_ns) = (entry.mode, entry.mtime_ns);
    match entry.node {
        Node::Dir => {}
        Node::Link { target } => {
            message.set_kind(v1::VersionKind::Link);
            message.target = target;
        }
        Node::File { content, size } => {
            message.set_kind(v1::VersionKind::File);
            (message.content, message.size) = (content.as_bytes().to_vec(), size);
        }
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_call_reads_a_bounded_number_of_chunks_and_bytes() {
        let is_accepted = |count, size| {
            let chunk = v1::ReadChunkRequest {
                content: vec![0; 32],
                size,
                index: 0,
            };
            chunk_ids(vec![chunk; count]).is_ok()
        };
        assert!(is_accepted(64, 16 << 10) && is_accepted(1, 5 << 20));
        assert!(!is_accepted(65, 1) && !is_accepted(64, (16 << 10) + 1) && !is_accepted(1, 0));
    }
}
