//! Lists the changes that other members have not confirmed.

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::backlog::{Backlog, BacklogQuery, Change};
use p2p_sync_proto::v1::{self, BacklogChangeKind as Kind};
use tonic::Status;

use super::history;
use super::service::Rpcs;
use super::status::bad_argument;

impl Rpcs {
    pub(super) async fn backlogs(
        &self,
        request: v1::ListBacklogsRequest,
    ) -> Result<v1::ListBacklogsResponse, Status> {
        let member = Some(request.device_id).filter(|id| !id.is_empty());
        // The skipped changes are kept in memory too, for each member.
        if member.is_none() && request.skip > 0 {
            return Err(bad_argument("To skip changes, specify a device"));
        }
        let skip = usize::try_from(request.skip).unwrap_or(usize::MAX);
        let named = skip.saturating_add(history::limit(request.limit));
        let (report, query) = (self.health_report(), BacklogQuery { member, named });
        let all = self.client.history()?.inventory.backlogs(report, query).await?;
        Ok(v1::ListBacklogsResponse {
            members: all
                .members
                .into_iter()
                .map(|(id, it)| (id, backlog(&it, skip)))
                .collect(),
            unsent: Some(backlog(&all.unsent, skip)),
        })
    }
}

fn backlog(backlog: &Backlog, skip: usize) -> v1::Backlog {
    let newest = backlog.newest.iter().rev().skip(skip);
    v1::Backlog {
        paths: backlog.paths(),
        files: backlog.files,
        deletions: backlog.deletions,
        directories: backlog.directories,
        links: backlog.links,
        renames: backlog.renames,
        attributes: backlog.attributes,
        bytes: backlog.bytes,
        remaining_paths: backlog.remaining.map(|(paths, _)| paths),
        remaining_bytes: backlog.remaining.map(|(_, bytes)| bytes),
        changes: newest.map(|(_, path, it)| change(path, it)).collect(),
    }
}

fn change(path: &RelPath, change: &Change) -> v1::BacklogChange {
    let (kind, size, from) = match change {
        Change::File { size } => (Kind::File, *size, None),
        Change::Directory => (Kind::Directory, 0, None),
        Change::Link => (Kind::Link, 0, None),
        Change::Deletion => (Kind::Deletion, 0, None),
        Change::Rename { from } => (Kind::Rename, 0, Some(from.as_bytes().to_vec())),
        Change::Attributes => (Kind::Attributes, 0, None),
    };
    v1::BacklogChange {
        path: path.as_bytes().to_vec(),
        kind: kind.into(),
        size,
        from: from.unwrap_or_default(),
    }
}
