//! The RPCs that read the group's files on demand.

use std::time::SystemTime;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::tree::Node;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::tree_service_server::TreeService;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert;
use super::status::bad_argument;
use crate::sync::api::files::Listed;
use p2p_sync_daemon_transfer::ChunkId;

/// The permission bits of a directory that has no version of its own.
const IMPLIED_MODE: u32 = 0o755;

pub(super) struct TreeRpcs(pub(super) LoopClient);

#[tonic::async_trait]
impl TreeService for TreeRpcs {
    async fn get_entry(
        &self,
        request: Request<v1::GetEntryRequest>,
    ) -> Result<Response<v1::GetEntryResponse>, Status> {
        let request = request.into_inner();
        let (before, follows_renames) = (time(request.before)?, request.follow_renames);
        let entry = match convert::rel_path(request.path)? {
            None => implied_dir(Vec::new()),
            Some(path) => to_proto(
                self.0
                    .history()?
                    .tree
                    .entry(path, before, follows_renames)
                    .await?,
            ),
        };
        let purge_mark = if request.with_purge_mark {
            self.0.handle.purge_mark().await?
        } else {
            0
        };
        Ok(Response::new(v1::GetEntryResponse {
            entry: Some(entry),
            group_id: self.group_id(),
            purge_mark,
        }))
    }

    async fn list_directory(
        &self,
        request: Request<v1::ListDirectoryRequest>,
    ) -> Result<Response<v1::ListDirectoryResponse>, Status> {
        let request = request.into_inner();
        let (dir, before) = (convert::rel_path(request.path)?, time(request.before)?);
        let children = self.0.history()?.tree.children(dir, before).await?;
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
        let v1::ReadChunkRequest { content, size, index } = request.into_inner();
        let content =
            <[u8; 32]>::try_from(content).map_err(|_| bad_argument("A content hash has 32 bytes"))?;
        let chunk = ChunkId::new(ContentHash::new(content), size, index).ok_or_else(|| {
            let text = format!("A content of {size} bytes has no chunk {index}");
            bad_argument(text)
        })?;
        let data = self.0.history()?.tree.read_chunk(chunk).await?;
        Ok(Response::new(v1::ReadChunkResponse { data }))
    }
}

impl TreeRpcs {
    fn group_id(&self) -> String {
        let group = self.0.status().engine.group;
        group.map(|group| group.to_hex()).unwrap_or_default()
    }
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
