//! Selective sync RPCs.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::choose_service_server::ChooseService;
use p2p_sync_proto::v1::selection_service_server::SelectionService;
use tokio::sync::mpsc;
use tonic::{Request, Response, Status};

use super::client::{LoopClient, REPLY_TIMEOUT, within};
use super::service::Rpcs;
use super::status::{bad_argument, with_message};
use super::{convert, history};
use crate::sync::api::files::{Deleted, Listed};
use crate::sync::api::selection::{Held, LeaveStep, Part, Place, Placed};
use crate::sync::api::{ControlError, StatusSnapshot};

/// Directories that one call may name.
const MAX_DIRS: usize = 100;

#[tonic::async_trait]
impl ChooseService for Rpcs {
    type LeaveOutStream = history::Reply<v1::LeaveOutResponse>;
    type ListFilesStream = history::Reply<v1::ListFilesResponse>;
    type ListDeletedStream = history::Reply<v1::ListDeletedResponse>;

    async fn list_files(
        &self,
        request: Request<v1::ListFilesRequest>,
    ) -> Result<Response<Self::ListFilesStream>, Status> {
        let v1::ListFilesRequest { path, recursive } = request.into_inner();
        let (pages, inbox) = mpsc::channel(history::STREAM_QUEUE);
        (self.client.history()?.listings).list(convert::rel_path(path)?, recursive, pages);
        let page = |page: Vec<Placed>| v1::ListFilesResponse {
            files: page.into_iter().map(listed_file).collect(),
        };
        Ok(Response::new(history::stream(inbox, page)))
    }

    async fn list_deleted(
        &self,
        request: Request<v1::ListDeletedRequest>,
    ) -> Result<Response<Self::ListDeletedStream>, Status> {
        let dir = convert::rel_path(request.into_inner().path)?;
        let ((pages, inbox), names) = (mpsc::channel(history::STREAM_QUEUE), self.client.status().clone());
        self.client.history()?.listings.list_deleted(dir, pages);
        let page = move |page: Vec<Deleted>| v1::ListDeletedResponse {
            files: page.into_iter().map(|it| deleted_file(it, &names)).collect(),
        };
        Ok(Response::new(history::stream(inbox, page)))
    }

    async fn list_parts(
        &self,
        request: Request<v1::ListPartsRequest>,
    ) -> Result<Response<v1::ListPartsResponse>, Status> {
        let dir = convert::rel_path(request.into_inner().path)?;
        let parts = self
            .client
            .ask(self.client.history()?.selection.list(dir))
            .await?;
        Ok(Response::new(v1::ListPartsResponse {
            parts: parts.dirs.into_iter().map(part).collect(),
            loose_files: parts.loose.files,
            loose_bytes: parts.loose.bytes,
            free_bytes: parts.free,
            cache_bytes: parts.cache,
        }))
    }

    async fn get_local_size(
        &self,
        _: Request<v1::GetLocalSizeRequest>,
    ) -> Result<Response<v1::GetLocalSizeResponse>, Status> {
        let size = self.client.history()?.inventory.local_size().await?;
        Ok(Response::new(v1::GetLocalSizeResponse {
            files: size.files,
            directories: size.directories,
            bytes: size.bytes,
            group_ignored_files: size.group_ignored.0,
            group_ignored_bytes: size.group_ignored.1,
        }))
    }

    async fn leave_out(
        &self,
        request: Request<v1::LeaveOutRequest>,
    ) -> Result<Response<Self::LeaveOutStream>, Status> {
        let dirs = match request.into_inner().paths {
            paths if matches!(&paths[..], [path] if path.is_empty()) => Vec::new(),
            paths => dirs(paths)?,
        };
        let (steps, inbox) = mpsc::channel(history::STREAM_QUEUE);
        self.client.history()?.selection.leave_out(dirs, steps);
        Ok(Response::new(history::stream(inbox, step)))
    }

    async fn take_in(
        &self,
        request: Request<v1::TakeInRequest>,
    ) -> Result<Response<v1::TakeInResponse>, Status> {
        let dirs = dirs(request.into_inner().paths)?;
        let taken = match within(REPLY_TIMEOUT, self.client.history()?.selection.take_in(dirs)).await {
            Err(ref error @ ControlError::Ignored { ref path }) => {
                let message = format!(
                    "Including the directory would share {path}, which an ignore rule keeps private. Move such files away, \
                     or remove the rule to share them"
                );
                return Err(with_message(error, message));
            }
            Err(ref error @ ControlError::LeftOutAbove { ref above, .. }) => {
                return Err(with_message(error, format!("{error}; include {above} instead")));
            }
            Err(ref error @ ControlError::NoRoom { .. }) => {
                return Err(with_message(
                    error,
                    format!("{error}. Include only some of its subdirectories"),
                ));
            }
            taken => taken?,
        };
        Ok(Response::new(v1::TakeInResponse {
            files: taken.amount.files,
            bytes: taken.amount.bytes,
            free_bytes: taken.free,
            still_out: bytes(taken.still_out),
        }))
    }
}

pub(super) struct SelectionRpcs(pub(super) LoopClient);

#[tonic::async_trait]
impl SelectionService for SelectionRpcs {
    async fn set_opt_in(
        &self,
        request: Request<v1::SetOptInRequest>,
    ) -> Result<Response<v1::SetOptInResponse>, Status> {
        let is_opt_in = request.into_inner().opt_in;
        let changed = match is_opt_in {
            true => self.0.handle.selection().set_opt_in(true).await?,
            false => self.0.history()?.selection.take_all().await?,
        };
        Ok(Response::new(v1::SetOptInResponse { changed }))
    }
}

fn dirs(paths: Vec<Vec<u8>>) -> Result<Vec<RelPath>, Status> {
    if paths.is_empty() || paths.len() > MAX_DIRS {
        let text = format!("Specify 1 to {MAX_DIRS} paths");
        return Err(bad_argument(text));
    }
    let dirs: BTreeSet<RelPath> = paths.into_iter().map(history::path).collect::<Result<_, _>>()?;
    // What lies in another one goes and comes with it.
    let is_in_other = |dir: &&RelPath| dir.ancestors().any(|above| dirs.contains(&above));
    Ok(dirs.iter().filter(|dir| !is_in_other(dir)).cloned().collect())
}

impl From<Place> for v1::Place {
    fn from(place: Place) -> Self {
        match place {
            Place::Pinned => Self::Pinned,
            Place::Here => Self::Here,
            Place::Partly => Self::Partly,
            Place::Elsewhere => Self::Elsewhere,
        }
    }
}

fn listed_file(Placed { listed, bytes, place }: Placed) -> v1::ListedFile {
    let kind = match listed.entry.as_ref().map(|entry| &entry.node) {
        None | Some(Node::Dir) => v1::VersionKind::Directory,
        Some(Node::File { .. }) => v1::VersionKind::File,
        Some(Node::Link { .. }) => v1::VersionKind::Link,
    };
    v1::ListedFile {
        path: listed.path.as_bytes().to_vec(),
        kind: kind.into(),
        bytes,
        mtime_ns: listed.entry.map_or(0, |entry| entry.mtime_ns),
        place: v1::Place::from(place).into(),
    }
}

fn deleted_file(deleted: Deleted, names: &StatusSnapshot) -> v1::DeletedFile {
    let Deleted { path, entry, .. } = deleted;
    let file = Placed {
        bytes: (!entry.node.is_dir()).then(|| entry.node.size()),
        place: Place::Elsewhere,
        listed: Listed {
            path,
            entry: Some(entry),
        },
    };
    v1::DeletedFile {
        file: Some(listed_file(file)),
        by: history::author(deleted.by, names).0,
        time: (SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(deleted.began_ms))).map(Into::into),
        version: deleted.version,
    }
}

fn part(part: Part) -> v1::FolderPart {
    v1::FolderPart {
        path: part.dir.as_bytes().to_vec(),
        files: part.amount.files,
        bytes: part.amount.bytes,
        held: match part.held {
            Held::Yes => v1::PartHeld::Yes,
            Held::Partly => v1::PartHeld::Partly,
            Held::No => v1::PartHeld::No,
        }
        .into(),
    }
}

fn step(step: LeaveStep) -> v1::LeaveOutResponse {
    let obstacles = step.obstacles.into_iter().map(|obstacle| v1::LeaveObstacle {
        path: obstacle.path.as_bytes().to_vec(),
        reason: obstacle.reason.to_owned(),
    });
    v1::LeaveOutResponse {
        removed_files: step.removed.files,
        removed_bytes: step.removed.bytes,
        freed_bytes: step.freed,
        obstacles: obstacles.collect(),
        obstacles_total: step.obstacles_total,
        stayed: bytes(step.stayed),
        stayed_total: step.stayed_total,
        done: step.done,
    }
}

fn bytes(paths: Vec<RelPath>) -> Vec<Vec<u8>> {
    let paths = paths.into_iter();
    paths.map(|path| path.as_bytes().to_vec()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_within_another_one_needs_no_naming() {
        let read = |names: &[&str]| dirs(names.iter().map(|name| name.as_bytes().to_vec()).collect());
        let path = |name: &str| RelPath::parse(name).unwrap();
        let found = read(&["b/c", "a/x/y", "a", "a", "a!", "b/d"]).unwrap();
        assert_eq!(found, ["a", "a!", "b/c", "b/d"].map(path));
        assert!(read(&[]).is_err() && read(&[""]).is_err() && read(&["../x"]).is_err());
    }
}
