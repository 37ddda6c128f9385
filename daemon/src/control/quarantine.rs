//! RPCs for the quarantine of unauthorized writes.

use p2p_sync_core::ids::{Dot, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::quarantine_service_server::QuarantineService;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::history;
use super::status::bad_argument;
use crate::sync::api::StatusSnapshot;
use crate::sync::api::history::{QuarantinePlace, Quarantined};

/// Versions in one answer by default.
const DEFAULT_PAGE: usize = 100;
/// Versions in one answer; at 4 KiB of path each they just fit into tonic's limit of 4 MiB, and paths of that length do
/// not exist in numbers.
const MAX_PAGE: usize = 1_000;

pub(super) struct QuarantineRpcs(pub(super) LoopClient);

#[tonic::async_trait]
impl QuarantineService for QuarantineRpcs {
    async fn list_quarantine(
        &self,
        request: Request<v1::ListQuarantineRequest>,
    ) -> Result<Response<v1::ListQuarantineResponse>, Status> {
        let request = request.into_inner();
        let after = read_token(&request.page_token)?;
        let limit = match usize::try_from(request.page_size) {
            Ok(0) => DEFAULT_PAGE,
            Ok(size) => size.min(MAX_PAGE),
            Err(_) => return Err(bad_argument("The page size must be at least 1")),
        };
        let page = self
            .0
            .ask(self.0.history()?.quarantine.list(after, limit))
            .await?;
        let names = self.0.status().clone();
        let items = page.items.into_iter().map(|item| quarantined(item, &names));
        Ok(Response::new(v1::ListQuarantineResponse {
            items: items.collect(),
            next_page_token: page.next.as_ref().map(write_token).unwrap_or_default(),
        }))
    }

    async fn accept_quarantined(
        &self,
        request: Request<v1::AcceptQuarantinedRequest>,
    ) -> Result<Response<v1::AcceptQuarantinedResponse>, Status> {
        let v1::AcceptQuarantinedRequest { path, version } = request.into_inner();
        let path = within(path)?;
        // There is no time limit: a decision may need bytes from another device, or concern many files.
        let accepted = self.0.history()?.quarantine.accept(path, version).await?;
        let names = self.0.status().clone();
        Ok(Response::new(v1::AcceptQuarantinedResponse {
            version: accepted.version.map(|it| history::version(it, &names)),
            held: accepted.held,
            unchanged: accepted.unchanged,
        }))
    }

    async fn drop_quarantined(
        &self,
        request: Request<v1::DropQuarantinedRequest>,
    ) -> Result<Response<v1::DropQuarantinedResponse>, Status> {
        let v1::DropQuarantinedRequest { path, version } = request.into_inner();
        let path = within(path)?;
        let dropped = self.0.history()?.quarantine.drop_versions(path, version).await?;
        let names = self.0.status().clone();
        let versions = dropped.versions.into_iter().map(|v| history::version(v, &names));
        Ok(Response::new(v1::DropQuarantinedResponse {
            versions: versions.collect(),
            held: dropped.held,
            files: dropped.files,
            bytes: dropped.bytes,
        }))
    }
}

/// Reads the path of a decision; an empty one is the whole folder.
fn within(path: Vec<u8>) -> Result<Option<RelPath>, Status> {
    (!path.is_empty()).then(|| history::path(path)).transpose()
}

fn quarantined(item: Quarantined, names: &StatusSnapshot) -> v1::Quarantined {
    v1::Quarantined {
        path: item.path.as_bytes().to_vec(),
        version: Some(history::version(item.version, names)),
        event: item.event.to_hex(),
    }
}

/// Returns the token of the page after a place: device 8 B, number 8 B and item 4 B of the version, then the path.
fn write_token((path, dot): &QuarantinePlace) -> String {
    let bytes = [
        &dot.device.as_bytes()[..],
        &dot.seq.to_be_bytes(),
        &dot.item.to_be_bytes(),
        path.as_bytes(),
    ];
    data_encoding::BASE64URL_NOPAD.encode(&bytes.concat())
}

/// Reads [`write_token`] back; an empty one stands for the start.
fn read_token(token: &str) -> Result<Option<QuarantinePlace>, Status> {
    if token.is_empty() {
        return Ok(None);
    }
    let place = || {
        let bytes = data_encoding::BASE64URL_NOPAD.decode(token.as_bytes()).ok()?;
        let (device, rest) = bytes.split_first_chunk::<{ ShortId::LEN }>()?;
        let (seq, rest) = rest.split_first_chunk::<8>()?;
        let (item, path) = rest.split_first_chunk::<4>()?;
        let dot = Dot {
            device: ShortId::new(*device),
            seq: u64::from_be_bytes(*seq),
            item: u32::from_be_bytes(*item),
        };
        Some((RelPath::parse(path).ok()?, dot))
    };
    let bad = || bad_argument("Invalid page token");
    place().map(Some).ok_or_else(bad)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_token_comes_back_and_others_are_refused() {
        let dot = Dot {
            device: ShortId::new([7; 8]),
            seq: 1 << 40,
            item: 3,
        };
        let place = (RelPath::parse("a/\u{e9}").unwrap(), dot);
        assert_eq!(read_token(&write_token(&place)).unwrap(), Some(place));
        assert_eq!(read_token("").unwrap(), None);
        for bad in ["x", "AAAA", &"A".repeat(27), &"A".repeat(40)] {
            assert_eq!(
                read_token(bad).unwrap_err().code(),
                tonic::Code::InvalidArgument,
                "{bad}"
            );
        }
    }
}
