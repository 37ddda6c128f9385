//! The command about limits.

use p2p_sync_proto::v1::limit_service_server::LimitService;
use p2p_sync_proto::{reason, v1};
use tonic::{Code, Request, Response, Status};

use super::{Fake, refusal, run};
use crate::exit::Exit;

fn limits(rule: &str) -> Option<v1::Limits> {
    let upload = v1::SpeedLimit {
        rule: rule.to_owned(),
        ..Default::default()
    };
    let all = v1::LimitsOf {
        upload: Some(upload),
        ..Default::default()
    };
    Some(v1::Limits {
        all: Some(all),
        ..Default::default()
    })
}

#[tonic::async_trait]
impl LimitService for Fake {
    async fn get_limits(
        &self,
        _: Request<v1::GetLimitsRequest>,
    ) -> Result<Response<v1::GetLimitsResponse>, Status> {
        let limits = limits("2MB/s");
        Ok(Response::new(v1::GetLimitsResponse { limits }))
    }

    async fn set_limits(
        &self,
        request: Request<v1::SetLimitsRequest>,
    ) -> Result<Response<v1::SetLimitsResponse>, Status> {
        let request = request.into_inner();
        match request.upload {
            Some(text) if text == "fast" => Err(refusal(Code::InvalidArgument, reason::INVALID_ARGUMENT)),
            text => Ok(Response::new(v1::SetLimitsResponse {
                limits: limits(text.as_deref().unwrap_or("none")),
            })),
        }
    }
}

#[tokio::test]
async fn limits_are_shown_and_changed_and_wrong_ones_are_wrong_usage() {
    for (line, word) in [
        ("limit", "2MB/s"),
        ("limit --up 3MB/s", "3MB/s"),
        ("limit ben --upload 4MB/s --json", r#""rule":"4MB/s""#),
        ("limit --exempt-lan", "No bandwidth limits"),
        ("limit --reset", "No bandwidth limits"),
    ] {
        let (exit, out, err) = run(line).await;
        assert_eq!((exit, err.as_str()), (Exit::Ok, ""), "{line}");
        assert!(out.contains(word), "{line}: {out}");
    }
    for line in [
        "limit --up fast",
        "limit ben",
        "limit --each",
        "limit ben --each --up 1MB/s",
    ] {
        let (exit, out, err) = run(line).await;
        assert_eq!((exit, out.as_str()), (Exit::Usage, ""), "{line}: {err}");
    }
}
