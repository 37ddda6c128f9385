//! The rpc that undoes a merge, and the merges that other answers show.

use p2p_sync_core::engine::merging::{MergeKind, MergeRecord};
use p2p_sync_core::ids::{Dot, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::conflict::own_file;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::merge_service_server::MergeService;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::service::Rpcs;
use super::status::bad_argument;
use super::{convert, history};
use crate::sync::api::history::{MergeText, NameFor};
use crate::sync::api::{ControlError, StatusSnapshot};

#[tonic::async_trait]
impl MergeService for Rpcs {
    async fn undo_merge(
        &self,
        request: Request<v1::UndoMergeRequest>,
    ) -> Result<Response<v1::UndoMergeResponse>, Status> {
        let v1::UndoMergeRequest { path, version } = request.into_inner();
        let path = convert::rel_path(path)?;
        if path.is_none() && version.is_empty() {
            return Err(bad_argument("Specify a file or the version of a merge"));
        }
        let names = self.client.status().clone();
        if let Some(failure) = &names.failure {
            return Err(ControlError::Failed(failure.clone()).into());
        }
        let name_for: NameFor = Box::new(move |path, author| {
            let author = history::author(author, &names).0;
            let version = v1::PathVersion {
                author,
                ..Default::default()
            };
            RelPath::parse(own_file(path.as_bytes(), &version).path).ok()
        });
        let undone = self
            .client
            .history()?
            .merges
            .undo(path, version, name_for)
            .await?;
        Ok(Response::new(v1::UndoMergeResponse {
            path: undone.path.as_bytes().to_vec(),
            restored: undone.is_restored,
            files: undone.files.iter().map(|file| file.as_bytes().to_vec()).collect(),
        }))
    }
}

impl LoopClient {
    pub(super) fn recent_merges(&self) -> Vec<v1::Merge> {
        let recent = self.readers.history.upgrade().map(|it| it.merges.recent());
        self.merge_messages(&recent.unwrap_or_default())
    }

    /// Returns the merges of a file and their undos, oldest first.
    pub(super) async fn merges_of(&self, path: RelPath) -> Result<Vec<v1::Merge>, Status> {
        let Some(history) = self.readers.history.upgrade() else {
            return Ok(Vec::new());
        };
        let records = history.merges.merges_of(path).await?;
        Ok(self.merge_messages(&records))
    }

    fn merge_messages(&self, records: &[MergeRecord]) -> Vec<v1::Merge> {
        let names = self.status();
        records
            .iter()
            .filter_map(|record| message(record, &names))
            .collect()
    }
}

/// Returns the words for a record; `None` if it is neither a merge nor an undo.
pub(crate) fn describe(record: &MergeRecord, names: &StatusSnapshot) -> Option<MergeText> {
    message(record, names).map(|merge| MergeText {
        sentence: merge.sentence(None),
        version: merge.version,
    })
}

/// Returns a record as a message; `None` if it is neither a merge nor an undo.
pub(super) fn message(record: &MergeRecord, names: &StatusSnapshot) -> Option<v1::Merge> {
    let note = &record.note;
    let kind = match note.kind {
        MergeKind::Lines => v1::MergeKind::Lines,
        MergeKind::Program => v1::MergeKind::Program,
        MergeKind::Manual => v1::MergeKind::Manual,
        MergeKind::Undo => v1::MergeKind::Undo,
        _ => return None,
    };
    let id = |dot: &Dot| format!("{}-{}-{}", dot.device.label(), dot.seq, dot.item);
    let device = |log: &ShortId| history::author(*log, names).0;
    let mut authors: Vec<v1::Device> = note.authors.iter().filter_map(device).collect();
    authors.sort_by(|a, b| a.name.cmp(&b.name));
    Some(v1::Merge {
        path: note.path.as_bytes().to_vec(),
        version: id(&record.dot),
        kind: kind.into(),
        authors,
        parents: note.parents.iter().map(id).collect(),
        device: device(&record.dot.device),
        time: Some(convert::time(record.time_ms)),
        undone: record.is_undone,
    })
}
