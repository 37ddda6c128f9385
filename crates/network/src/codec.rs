//! The frames of the request-response protocols: a length (u32, little-endian), then that many bytes of one
//! protobuf message. A length over the bound ends the stream before anything is allocated for it; messages are
//! converted here, in the connection's task, so that the swarm's task sees only well-formed ones.
//!
//! Frames have no overall deadline, since a ledger page can take minutes on a slow link. A frame fails after
//! [`STALLED`] without progress. Pages of the ledger may be [compressed](compression).

mod addresses;
mod compression;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod seen;
mod summary;

use std::io;
use std::marker::PhantomData;
use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::StreamProtocol;
use libp2p::request_response::Codec;
use p2p_sync_core::engine::{Request, Response};
use p2p_sync_core::ids::GroupId;
use p2p_sync_proto::peer::v1 as wire;
use prost::Message;

pub(super) use self::addresses::{
    AddressesExchange, MAX_SHARED_ADDRESSES, MAX_SHARED_MEMBERS, MemberAddresses,
};
use self::compression::{COMPRESSED, Options};
pub(super) use self::seen::{SeenExchange, SeenQuestion};
pub(super) use self::summary::SummaryExchange;
use super::convert::{self, ConvertError};

/// Bytes of a ledger request: one page of pushed events (1 MiB) and room for the fields around them.
pub const MAX_LEDGER_REQUEST: usize = (1 << 20) + (64 << 10);
/// Bytes of a ledger response: a page that one large event overshoots, and the fields of very many small ones.
pub const MAX_LEDGER_RESPONSE: usize = 4 << 20;
/// Bytes of a join request: a presented chain (64 KiB) and the fields around it. Strangers may send these.
pub const MAX_JOIN_REQUEST: usize = 72 << 10;
/// Bytes of a join response: the admin events of a group with many members.
pub const MAX_JOIN_RESPONSE: usize = 128 << 10;
/// Bytes of a message about the local network: one group id.
const MAX_LAN_MESSAGE: usize = 64;

/// How long a frame may stand still, and how long an answer may take to begin. A line that is dead ends sooner by itself, so
/// this is for a peer that does not answer, and leaves time for what is queued before the frame.
const STALLED: Duration = Duration::from_secs(60);
/// Bytes that are written or read at a time.
const PIECE: usize = 16 << 10;

/// The messages of a request-response protocol, and their bounds.
pub(super) trait Exchange: Send + 'static {
    /// The daemon's type of a request.
    type Request: Send;
    /// The daemon's type of a response.
    type Response: Send;
    /// The message of a request.
    type RequestMessage: Message + Default;
    /// The message of a response.
    type ResponseMessage: Message + Default;
    /// Bytes of a request's message.
    const MAX_REQUEST: usize;
    /// Bytes of a response's message.
    const MAX_RESPONSE: usize;

    fn request_to_wire(request: Self::Request) -> Result<Self::RequestMessage, ConvertError>;
    fn request_from_wire(message: Self::RequestMessage) -> Result<Self::Request, ConvertError>;
    fn response_to_wire(response: Self::Response) -> Result<Self::ResponseMessage, ConvertError>;
    fn response_from_wire(message: Self::ResponseMessage) -> Result<Self::Response, ConvertError>;

    /// Returns whether the response to a request is worth compressing.
    fn compresses_response(_request: &Self::Request) -> bool {
        false
    }
}

/// The frames of a protocol. Each request and its response use a clone of their own.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct FrameCodec<E> {
    /// Whether the response may be compressed.
    compresses: bool,
    exchange: PhantomData<E>,
}

impl<E: Exchange> Codec for FrameCodec<E> {
    type Protocol = StreamProtocol;
    type Request = E::Request;
    type Response = E::Response;

    async fn read_request<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<E::Request>
    where
        T: AsyncRead + Unpin + Send,
    {
        let bytes = read_frame(io, E::MAX_REQUEST).await?;
        let request = convert::decode(&bytes)
            .and_then(E::request_from_wire)
            .map_err(invalid_data)?;
        self.compresses = E::compresses_response(&request)
            && Options::decode(bytes.as_slice()).is_ok_and(|options| options.accepts_zstd);
        Ok(request)
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<E::Response>
    where
        T: AsyncRead + Unpin + Send,
    {
        let bytes = match read_prefix(io).await? {
            prefix if self.compresses && prefix & COMPRESSED != 0 => {
                let bytes = read_payload(io, prefix & !COMPRESSED, E::MAX_RESPONSE).await?;
                compression::decompress(&bytes, E::MAX_RESPONSE)?
            }
            len => read_payload(io, len, E::MAX_RESPONSE).await?,
        };
        (convert::decode(&bytes).and_then(E::response_from_wire)).map_err(invalid_data)
    }

    async fn write_request<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        request: E::Request,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        self.compresses = E::compresses_response(&request);
        let mut bytes = E::request_to_wire(request).map_err(invalid_data)?.encode_to_vec();
        bytes.extend(
            Options {
                accepts_zstd: self.compresses,
            }
            .encode_to_vec(),
        );
        write_frame(io, &bytes, E::MAX_REQUEST, false).await
    }

    async fn write_response<T>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        response: E::Response,
    ) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        let bytes = E::response_to_wire(response)
            .map_err(invalid_data)?
            .encode_to_vec();
        write_frame(io, &bytes, E::MAX_RESPONSE, self.compresses).await
    }
}

/// `/p2p-sync/ledger/1`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LedgerExchange;

impl Exchange for LedgerExchange {
    type Request = Request;
    type Response = Response;
    type RequestMessage = wire::LedgerRequest;
    type ResponseMessage = wire::LedgerResponse;
    const MAX_REQUEST: usize = MAX_LEDGER_REQUEST;
    const MAX_RESPONSE: usize = MAX_LEDGER_RESPONSE;

    fn request_to_wire(request: Request) -> Result<wire::LedgerRequest, ConvertError> {
        convert::ledger_request_to_wire(request)
    }

    fn request_from_wire(message: wire::LedgerRequest) -> Result<Request, ConvertError> {
        convert::ledger_request_from_wire(message)
    }

    fn response_to_wire(response: Response) -> Result<wire::LedgerResponse, ConvertError> {
        convert::ledger_response_to_wire(response)
    }

    fn response_from_wire(message: wire::LedgerResponse) -> Result<Response, ConvertError> {
        convert::ledger_response_from_wire(message)
    }

    fn compresses_response(request: &Request) -> bool {
        matches!(request, Request::Pull { .. })
    }
}

/// `/p2p-sync/join/1`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct JoinExchange;

impl Exchange for JoinExchange {
    type Request = Request;
    type Response = Response;
    type RequestMessage = wire::JoinRequest;
    type ResponseMessage = wire::JoinResponse;
    const MAX_REQUEST: usize = MAX_JOIN_REQUEST;
    const MAX_RESPONSE: usize = MAX_JOIN_RESPONSE;

    fn request_to_wire(request: Request) -> Result<wire::JoinRequest, ConvertError> {
        convert::join_request_to_wire(request)
    }

    fn request_from_wire(message: wire::JoinRequest) -> Result<Request, ConvertError> {
        convert::join_request_from_wire(message)
    }

    fn response_to_wire(response: Response) -> Result<wire::JoinResponse, ConvertError> {
        convert::join_response_to_wire(response)
    }

    fn response_from_wire(message: wire::JoinResponse) -> Result<Response, ConvertError> {
        convert::join_response_from_wire(message)
    }
}

/// `/p2p-sync/lan/1`: which group a device of the local network is in.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LanExchange;

/// "Which group are you in?"
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LanQuestion;

impl Exchange for LanExchange {
    type Request = LanQuestion;
    type Response = Option<GroupId>;
    type RequestMessage = wire::LanRequest;
    type ResponseMessage = wire::LanResponse;
    const MAX_REQUEST: usize = MAX_LAN_MESSAGE;
    const MAX_RESPONSE: usize = MAX_LAN_MESSAGE;

    fn request_to_wire(_: LanQuestion) -> Result<wire::LanRequest, ConvertError> {
        Ok(wire::LanRequest {})
    }

    fn request_from_wire(_: wire::LanRequest) -> Result<LanQuestion, ConvertError> {
        Ok(LanQuestion)
    }

    fn response_to_wire(group: Option<GroupId>) -> Result<wire::LanResponse, ConvertError> {
        Ok(convert::lan_to_wire(group))
    }

    fn response_from_wire(message: wire::LanResponse) -> Result<Option<GroupId>, ConvertError> {
        convert::lan_from_wire(message)
    }
}

async fn read_frame<T>(io: &mut T, max: usize) -> io::Result<Vec<u8>>
where
    T: AsyncRead + Unpin + Send,
{
    let len = read_prefix(io).await?;
    read_payload(io, len, max).await
}

async fn read_prefix(io: &mut (impl AsyncRead + Unpin + Send)) -> io::Result<u32> {
    let mut prefix = [0; 4];
    moving(io.read_exact(&mut prefix)).await?;
    Ok(u32::from_le_bytes(prefix))
}

async fn read_payload(io: &mut (impl AsyncRead + Unpin + Send), len: u32, max: usize) -> io::Result<Vec<u8>> {
    let Some(len) = usize::try_from(len).ok().filter(|len| *len <= max) else {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("Frame too large: {len} bytes (at most {max})"),
        ));
    };
    let mut bytes = Vec::new();
    while bytes.len() < len {
        let read = bytes.len();
        bytes.resize(len.min(read + PIECE), 0);
        moving(io.read_exact(&mut bytes[read..])).await?;
    }
    Ok(bytes)
}

/// Fails if what is read or written does not move.
async fn moving<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    match tokio::time::timeout(STALLED, step).await {
        Ok(done) => done,
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

async fn write_frame<T>(io: &mut T, message: &[u8], max: usize, may_compress: bool) -> io::Result<()>
where
    T: AsyncWrite + Unpin + Send,
{
    if message.len() > max {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("Message too large: {} bytes (at most {max})", message.len()),
        ));
    }
    let compressed = may_compress.then(|| compression::compress(message)).flatten();
    let (payload, flag) = compressed
        .as_deref()
        .map_or((message, 0), |bytes| (bytes, COMPRESSED));
    let prefix = u32::try_from(payload.len()).map_err(io::Error::other)? | flag;
    let bytes = [&prefix.to_le_bytes()[..], payload].concat();
    for piece in bytes.chunks(PIECE) {
        moving(io.write_all(piece)).await?;
    }
    Ok(())
}

fn invalid_data(error: ConvertError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests {
    use futures::io::Cursor;

    use super::*;

    fn codec<E: Exchange>() -> FrameCodec<E> {
        FrameCodec {
            compresses: false,
            exchange: PhantomData,
        }
    }

    const PROTOCOL: StreamProtocol = StreamProtocol::new("/test");

    #[tokio::test]
    async fn a_frame_is_a_little_endian_length_and_the_message() {
        let mut bytes = Vec::new();
        codec::<LanExchange>()
            .write_response(&PROTOCOL, &mut bytes, Some(GroupId::new([9; 32])))
            .await
            .unwrap();
        assert_eq!(bytes[..6], [34, 0, 0, 0, 10, 32]);
        let read = codec::<LanExchange>()
            .read_response(&PROTOCOL, &mut Cursor::new(bytes))
            .await;
        assert_eq!(read.unwrap(), Some(GroupId::new([9; 32])));
    }

    #[tokio::test]
    async fn a_frame_over_its_bound_is_refused_unread() {
        let len = u32::try_from(MAX_JOIN_REQUEST).unwrap() + 1;
        let mut frame = Cursor::new(len.to_le_bytes().to_vec());
        let error = codec::<JoinExchange>()
            .read_request(&PROTOCOL, &mut frame)
            .await
            .unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        let mut huge = Cursor::new(u32::MAX.to_le_bytes().to_vec());
        let error = codec::<LedgerExchange>()
            .read_response(&PROTOCOL, &mut huge)
            .await
            .unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }

    #[tokio::test]
    async fn a_page_is_compressed_only_for_a_requester_that_offers_it() {
        let pull = || Request::Pull {
            have: Vec::new(),
            max_bytes: 1 << 20,
        };
        let (mut offered, mut requester) = (Vec::new(), codec::<LedgerExchange>());
        requester
            .write_request(&PROTOCOL, &mut offered, pull())
            .await
            .unwrap();
        let (mut plain, old) = (Vec::new(), LedgerExchange::request_to_wire(pull()).unwrap());
        write_frame(&mut plain, &old.encode_to_vec(), MAX_LEDGER_REQUEST, false)
            .await
            .unwrap();
        // An empty page with a long unknown field.
        let mut page = wire::LedgerResponse {
            kind: Some(wire::ledger_response::Kind::Events(
                wire::EventsResponse::default(),
            )),
        }
        .encode_to_vec();
        prost::encoding::bytes::encode(99, &vec![7_u8; 5_000], &mut page);
        for (request, is_offered) in [(offered, true), (plain, false)] {
            let (mut responder, mut response) = (codec::<LedgerExchange>(), Vec::new());
            let read = responder.read_request(&PROTOCOL, &mut Cursor::new(request)).await;
            assert!(matches!(read, Ok(Request::Pull { .. })));
            write_frame(&mut response, &page, MAX_LEDGER_RESPONSE, responder.compresses)
                .await
                .unwrap();
            assert_eq!(response.len() < 100, is_offered);
            let read = requester
                .read_response(&PROTOCOL, &mut Cursor::new(response))
                .await;
            assert!(matches!(read, Ok(Response::Events { .. })));
        }
    }

    #[tokio::test]
    async fn a_cut_frame_is_an_error() {
        let mut frame = Cursor::new(vec![10, 0, 0, 0, 1, 2]);
        let error = codec::<LedgerExchange>()
            .read_request(&PROTOCOL, &mut frame)
            .await
            .unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[tokio::test]
    async fn a_request_for_members_is_not_written_to_the_join_protocol() {
        let mut bytes = Vec::new();
        let request = Request::Heads { digest: [0; 32] };
        assert!(
            codec::<JoinExchange>()
                .write_request(&PROTOCOL, &mut bytes, request)
                .await
                .is_err()
        );
        assert!(bytes.is_empty());
    }
}
