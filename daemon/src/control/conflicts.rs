//! RPCs for conflicts: files that several devices changed concurrently.

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::conflict::MAX_CONTENT;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::conflict_service_server::ConflictService;
use p2p_sync_proto::v1::settle_conflict_request::File;
use tonic::{Request, Response, Status};

use super::service::Rpcs;
use super::status::bad_argument;
use super::{convert, history};
use crate::sync::api::StatusSnapshot;
use crate::sync::api::history::{Conflict, ConflictChoice, ConflictsWanted, NewFile, OwnFile};

/// Conflicts in one answer by default.
const DEFAULT_PAGE: usize = 100;
/// Conflicts in one answer: with a few versions each they stay far below tonic's limit of 4 MiB.
const MAX_PAGE: usize = 1_000;

#[tonic::async_trait]
impl ConflictService for Rpcs {
    async fn list_conflicts(
        &self,
        request: Request<v1::ListConflictsRequest>,
    ) -> Result<Response<v1::ListConflictsResponse>, Status> {
        let request = request.into_inner();
        let wanted = match convert::rel_path(request.path)? {
            Some(path) => ConflictsWanted::Of(path),
            None => ConflictsWanted::After(read_token(&request.page_token)?, limit(request.page_size)?),
        };
        let page = self
            .client
            .ask(self.client.history()?.conflicts.list(wanted))
            .await?;
        let last = page.conflicts.last().filter(|_| page.more);
        let next_page_token = last.map(|last| write_token(&last.path)).unwrap_or_default();
        let names = self.client.status().clone();
        let conflicts = page.conflicts.into_iter().map(|each| conflict(each, &names));
        Ok(Response::new(v1::ListConflictsResponse {
            conflicts: conflicts.collect(),
            next_page_token,
        }))
    }

    async fn merge_conflict(
        &self,
        request: Request<v1::MergeConflictRequest>,
    ) -> Result<Response<v1::MergeConflictResponse>, Status> {
        let path = history::path(request.into_inner().path)?;
        let merged = self
            .client
            .ask(self.client.history()?.merges.choose_by_program(path))
            .await?;
        let Some((program, choice)) = merged else {
            return Ok(Response::new(v1::MergeConflictResponse::default()));
        };
        self.client
            .ask(self.client.history()?.conflicts.settle(choice))
            .await?;
        Ok(Response::new(v1::MergeConflictResponse { program }))
    }

    async fn settle_conflict(
        &self,
        request: Request<v1::SettleConflictRequest>,
    ) -> Result<Response<v1::SettleConflictResponse>, Status> {
        let choice = choice(request.into_inner())?;
        let own = self
            .client
            .ask(self.client.history()?.conflicts.settle(choice))
            .await?;
        let own = own.into_iter().map(|own| v1::OwnFile {
            version: own.version,
            path: own.path.as_bytes().to_vec(),
        });
        Ok(Response::new(v1::SettleConflictResponse { own: own.collect() }))
    }
}

fn limit(wanted: i32) -> Result<usize, Status> {
    match usize::try_from(wanted) {
        Ok(0) => Ok(DEFAULT_PAGE),
        Ok(size) => Ok(size.min(MAX_PAGE)),
        Err(_) => Err(bad_argument("The page size must be at least 1")),
    }
}

fn choice(request: v1::SettleConflictRequest) -> Result<ConflictChoice, Status> {
    let file = match request.file {
        None => NewFile::Same,
        Some(File::Version(id)) => NewFile::Version(id),
        Some(File::Content(bytes)) if bytes.len() > MAX_CONTENT => {
            return Err(bad_argument("The content is too large (at most 16 MiB)"));
        }
        Some(File::Content(bytes)) => NewFile::Content(bytes),
    };
    let own = request.own.into_iter().map(|own| {
        Ok(OwnFile {
            version: own.version,
            path: history::path(own.path)?,
        })
    });
    Ok(ConflictChoice {
        path: history::path(request.path)?,
        seen: request.seen.into_iter().collect(),
        file,
        give_up: request.give_up.into_iter().collect(),
        own: own.collect::<Result<_, Status>>()?,
    })
}

fn conflict(conflict: Conflict, names: &StatusSnapshot) -> v1::Conflict {
    let versions = conflict.versions.into_iter().map(|each| v1::ConflictVersion {
        version: Some(history::version(each.version, names)),
        copy: each.copy.map(|copy| copy.as_bytes().to_vec()).unwrap_or_default(),
        ancestor: each.ancestor.map(|ancestor| history::version(ancestor, names)),
    });
    v1::Conflict {
        path: conflict.path.as_bytes().to_vec(),
        versions: versions.collect(),
    }
}

/// Returns the token of the page after a path.
fn write_token(path: &RelPath) -> String {
    data_encoding::BASE64URL_NOPAD.encode(path.as_bytes())
}

/// Reads [`write_token`] back; an empty one stands for the start.
fn read_token(token: &str) -> Result<Option<RelPath>, Status> {
    if token.is_empty() {
        return Ok(None);
    }
    let bytes = data_encoding::BASE64URL_NOPAD.decode(token.as_bytes()).ok();
    let path = bytes.and_then(|bytes| RelPath::parse(bytes).ok());
    path.map(Some).ok_or_else(|| bad_argument("Invalid page token"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_token_comes_back_and_others_are_refused() {
        let path = RelPath::parse("a/\u{e9}").unwrap();
        assert_eq!(read_token(&write_token(&path)).unwrap(), Some(path));
        assert_eq!(read_token("").unwrap(), None);
        for bad in ["x", "!", "Li4"] {
            let code = read_token(bad).unwrap_err().code();
            assert_eq!(code, tonic::Code::InvalidArgument, "{bad}");
        }
    }

    #[test]
    fn a_choice_has_paths_of_the_folder_and_no_more_bytes_than_may_be() {
        let request = v1::SettleConflictRequest {
            path: b"a".to_vec(),
            file: Some(File::Content(vec![0; MAX_CONTENT])),
            ..Default::default()
        };
        assert!(matches!(
            choice(request.clone()).unwrap().file,
            NewFile::Content(_)
        ));
        let outside = v1::OwnFile {
            version: "1".into(),
            path: b"../b".to_vec(),
        };
        let large = v1::SettleConflictRequest {
            file: Some(File::Content(vec![0; MAX_CONTENT + 1])),
            ..request.clone()
        };
        let own = vec![outside];
        for bad in [large, v1::SettleConflictRequest { own, ..request }] {
            assert_eq!(choice(bad).unwrap_err().code(), tonic::Code::InvalidArgument);
        }
    }
}
