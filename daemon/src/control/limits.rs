//! Bandwidth limit RPCs.

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::limit_service_server::LimitService;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::service::Rpcs;
use super::status::bad_argument;
use super::{convert, naming};
use crate::sync::api::StatusSnapshot;
use p2p_sync_daemon_transfer::bandwidth::{Both, Choice, Direction, Held, Named, Report, Rule, Speed, Whom};

#[tonic::async_trait]
impl LimitService for Rpcs {
    async fn get_limits(
        &self,
        _request: Request<v1::GetLimitsRequest>,
    ) -> Result<Response<v1::GetLimitsResponse>, Status> {
        let limits = Some(self.client.limits(Vec::new()).await?);
        Ok(Response::new(v1::GetLimitsResponse { limits }))
    }

    async fn set_limits(
        &self,
        request: Request<v1::SetLimitsRequest>,
    ) -> Result<Response<v1::SetLimitsResponse>, Status> {
        let request = request.into_inner();
        let whom = match (request.device.as_str(), request.each) {
            ("", false) => Whom::All,
            ("", true) => Whom::Each,
            (device, false) => Whom::Device(naming::device(device, &self.client.members().await?)?),
            (_, true) => {
                return Err(bad_argument("Specify either one device or each device, not both"));
            }
        };
        let mut choices = Vec::new();
        if request.reset {
            choices.push(Choice::Reset);
        }
        let rules = [
            (Direction::Upload, request.upload),
            (Direction::Download, request.download),
        ];
        for (direction, text) in rules {
            let Some(text) = text else { continue };
            let rule = (!text.is_empty()).then(|| Rule::parse(&text)).transpose();
            let rule = rule.map_err(bad_argument)?;
            choices.push(Choice::Rule(whom, direction, rule));
        }
        choices.extend(request.exempt_lan.map(Choice::ExemptLan));
        let limits = Some(self.client.limits(choices).await?);
        Ok(Response::new(v1::SetLimitsResponse { limits }))
    }
}

impl LoopClient {
    async fn limits(&self, choices: Vec<Choice>) -> Result<v1::Limits, Status> {
        let report = self.ask(self.handle.change_limits(choices)).await?;
        Ok(to_proto(report, &self.status()))
    }
}

fn to_proto(report: Report, names: &StatusSnapshot) -> v1::Limits {
    let devices = report.devices.into_iter().map(|(device, rules)| {
        let device = match device {
            Named::Member(id) => {
                let known = names.engine.peers.iter().find(|peer| peer.device == id);
                known.map_or_else(|| convert::device(id, ""), convert::peer_device)
            }
            Named::Nobody(id) => v1::Device {
                id,
                ..v1::Device::default()
            },
        };
        limits_of(Some(device), rules)
    });
    v1::Limits {
        devices: devices.collect(),
        all: Some(limits_of(None, report.all)),
        each: Some(limits_of(None, report.each)),
        exempt_lan: report.exempts_lan,
    }
}

fn limits_of(device: Option<v1::Device>, rules: Both<Option<Held>>) -> v1::LimitsOf {
    let limit = |held: Held| v1::SpeedLimit {
        rule: held.rule.to_string(),
        bytes_per_second: held.now.map(Speed::bytes),
        chosen: held.is_chosen,
    };
    v1::LimitsOf {
        device,
        upload: rules.upload.map(limit),
        download: rules.download.map(limit),
    }
}
