//! The RPC that counts the files which patterns match.

use std::time::Duration;

use p2p_sync_daemon_api::matches::{self, Matches};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::ignore_match_service_server::IgnoreMatchService;
use tonic::{Request, Response, Status};

use super::MAX_PATHS;
use crate::control::client::LoopClient;
use crate::control::status::bad_argument;

/// The longest search. A hung disk doubles it, and clients wait five seconds.
const SEARCH: Duration = Duration::from_secs(2);

pub(in crate::control) struct MatchCounter(pub(in crate::control) LoopClient);

#[tonic::async_trait]
impl IgnoreMatchService for MatchCounter {
    async fn count_matches(
        &self,
        request: Request<v1::CountMatchesRequest>,
    ) -> Result<Response<v1::CountMatchesResponse>, Status> {
        let v1::CountMatchesRequest {
            patterns,
            with_unignored,
        } = request.into_inner();
        if patterns.len() > MAX_PATHS {
            return Err(bad_argument(format!("Too many patterns (at most {MAX_PATHS})")));
        }
        let to_proto = |found: Matches| v1::PatternMatches {
            files: found.files,
            has_directory: found.has_directory,
            complete: found.is_complete,
        };
        let folder = self.0.status().folder.clone();
        let found = matches::count(folder, patterns, SEARCH).await;
        let mut response = v1::CountMatchesResponse {
            matches: found.into_iter().map(to_proto).collect(),
            ..Default::default()
        };
        if with_unignored {
            let (source, _) = self.0.handle.rule_source().await?;
            let (found, paths) = matches::unignored(source, SEARCH).await;
            response.unignored = Some(to_proto(found));
            response.unignored_paths = paths.iter().map(|path| path.as_bytes().to_vec()).collect();
        }
        Ok(Response::new(response))
    }
}
