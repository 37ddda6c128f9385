//! The RPCs that scrub files and accept suspect bytes.

use std::time::{Duration, UNIX_EPOCH};

use p2p_sync_core::engine::scrub::{Damage, DamageKind, DamageState, ScrubError};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1::scrub_service_server::ScrubService;
use p2p_sync_proto::{reason, v1};
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert::rel_path;
use super::status::invalid;

pub(super) struct ScrubRpcs(pub(super) LoopClient);

#[tonic::async_trait]
impl ScrubService for ScrubRpcs {
    async fn scrub(&self, request: Request<v1::ScrubRequest>) -> Result<Response<v1::ScrubResponse>, Status> {
        let paths = request.into_inner().paths.into_iter().map(rel_path);
        let paths: Vec<Option<RelPath>> = paths.collect::<Result<_, _>>()?;
        let paths = paths.into_iter().collect::<Option<_>>().unwrap_or_default();
        // There is no time limit: a scrub can take hours.
        let report = self.0.handle.scrub(paths).await?.map_err(refusal)?;
        let failures = report
            .failures
            .into_iter()
            .map(|(path, reason)| v1::ScrubFailure {
                path: path.as_bytes().to_vec(),
                reason,
            });
        Ok(Response::new(v1::ScrubResponse {
            files: report.files,
            bytes: report.bytes,
            skipped: report.skipped,
            failed: report.failed,
            failures: failures.collect(),
            damage: report.damage.iter().map(to_proto).collect(),
        }))
    }

    async fn accept_damage(
        &self,
        request: Request<v1::AcceptDamageRequest>,
    ) -> Result<Response<v1::AcceptDamageResponse>, Status> {
        let path = rel_path(request.into_inner().path)?
            .ok_or_else(|| invalid(reason::BAD_PATH, "Expected a file, not the folder root"))?;
        self.0.handle.accept_damage(path).await?.map_err(refusal)?;
        Ok(Response::new(v1::AcceptDamageResponse {}))
    }
}

fn refusal(error: ScrubError) -> Status {
    match error {
        ScrubError::Unknown(_) => Status::not_found(error.to_string()),
        ScrubError::NotAllowed(_) => Status::permission_denied(error.to_string()),
        _ => Status::failed_precondition(error.to_string()),
    }
}

fn to_proto(damage: &Damage) -> v1::DamagedFile {
    let kind = match damage.kind {
        DamageKind::Corrupt => v1::DamageKind::Corrupt,
        DamageKind::Unreadable => v1::DamageKind::Unreadable,
        _ => v1::DamageKind::Uncertain,
    };
    let state = match damage.state {
        DamageState::Repaired => v1::DamageState::Repaired,
        DamageState::KeptBoth => v1::DamageState::KeptBoth,
        DamageState::Published => v1::DamageState::Published,
        _ => v1::DamageState::AwaitingRepair,
    };
    v1::DamagedFile {
        path: damage.path.as_bytes().to_vec(),
        kind: kind.into(),
        state: state.into(),
        found_at: Some((UNIX_EPOCH + Duration::from_millis(damage.found_at_ms)).into()),
    }
}
