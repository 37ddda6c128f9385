//! Passes messages to tonic already encoded, so that its framing is compiled once instead of once for each method.
//!
//! `build.rs` makes the generated clients and servers call these functions. Their API and the bytes on the wire do not change.

use prost::Message;
use prost::bytes::{Buf as _, BufMut as _, Bytes};
use tonic::client::{Grpc, GrpcService};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::tokio_stream::StreamExt as _;
use tonic::codegen::{Body, BoxFuture, BoxStream, StdError};
use tonic::server::{ServerStreamingService, UnaryService};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

/// The codec of messages that are encoded and decoded elsewhere.
pub(crate) struct RawCodec;

impl Codec for RawCodec {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for RawCodec {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

type Answer<R> = BoxFuture<Response<R>, Status>;
type Start<R> = dyn FnMut(Request<Bytes>) -> Result<Answer<R>, Status> + Send;

/// A server's method, with encoded messages.
pub(crate) struct Handler<R>(Box<Start<R>>);

impl<R: 'static> Handler<R> {
    fn answer(&mut self, request: Request<Bytes>) -> Answer<R> {
        let started = self.0(request);
        Box::pin(async { started?.await })
    }
}

impl UnaryService<Bytes> for Handler<Vec<u8>> {
    type Response = Vec<u8>;
    type Future = Answer<Vec<u8>>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        self.answer(request)
    }
}

/// A type of its own, because the compiler cannot prove a future `Send` that has a trait object as a type argument here.
pub(crate) struct StreamHandler(Handler<BoxStream<Vec<u8>>>);

impl ServerStreamingService<Bytes> for StreamHandler {
    type Response = Vec<u8>;
    type ResponseStream = BoxStream<Vec<u8>>;
    type Future = Answer<Self::ResponseStream>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        self.0.answer(request)
    }
}

/// Wraps a method with one response. The generated codec is taken only so that its types can be inferred.
pub(crate) fn unary<M, S>(mut method: S, _: ProstCodec<S::Response, M>) -> Handler<Vec<u8>>
where
    M: Message + Default,
    S: UnaryService<M, Response: Message, Future: Send + 'static> + Send + 'static,
{
    Handler(Box::new(move |request| {
        let message = decode(request.get_ref())?;
        let answer = method.call(request.map(|_| message));
        Ok(Box::pin(async { Ok(answer.await?.map(encode)) }))
    }))
}

/// Like [`unary`], for a stream of responses.
pub(crate) fn streaming<M, S>(mut method: S, _: ProstCodec<S::Response, M>) -> StreamHandler
where
    M: Message + Default,
    S: ServerStreamingService<M, Response: Message, Future: Send + 'static> + Send + 'static,
    S::ResponseStream: Send + 'static,
{
    StreamHandler(Handler(Box::new(move |request| {
        let message = decode(request.get_ref())?;
        let answer = method.call(request.map(|_| message));
        let encode_all =
            |stream: S::ResponseStream| -> BoxStream<_> { Box::pin(stream.map(|next| next.map(encode))) };
        Ok(Box::pin(async move { Ok(answer.await?.map(encode_all)) }))
    })))
}

/// Calls a method with one response.
pub(crate) async fn call<T, M, R>(
    client: &mut Grpc<T>,
    request: Request<M>,
    path: PathAndQuery,
    _: ProstCodec<M, R>,
) -> Result<Response<R>, Status>
where
    T: GrpcService<tonic::body::Body>,
    T::ResponseBody: Body<Error: Into<StdError>> + Send + 'static,
    M: Message,
    R: Message + Default,
{
    let response = client.unary(request.map(encode), path, RawCodec).await?;
    let message = decode(response.get_ref())?;
    Ok(response.map(|_| message))
}

fn encode(message: impl Message) -> Vec<u8> {
    message.encode_to_vec()
}

/// gRPC prescribes `INTERNAL` for a message that cannot be parsed.
fn decode<M: Message + Default>(bytes: &Bytes) -> Result<M, Status> {
    M::decode(bytes.clone()).map_err(|error| Status::internal(error.to_string()))
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;
    use crate::v1::page_service_client::PageServiceClient;
    use crate::v1::page_service_server::{PageService, PageServiceServer};
    use crate::v1::{OpenPageRequest, OpenPageResponse};

    struct Echo;

    #[tonic::async_trait]
    impl PageService for Echo {
        async fn open_page(
            &self,
            request: Request<OpenPageRequest>,
        ) -> Result<Response<OpenPageResponse>, Status> {
            let url = request.extensions().get::<String>().cloned().unwrap_or_default();
            let mut response = Response::new(OpenPageResponse { url, valid_for: None });
            *response.metadata_mut() = request.metadata().clone();
            Ok(response)
        }
    }

    fn request() -> Request<OpenPageRequest> {
        let mut request = Request::new(OpenPageRequest {});
        request.extensions_mut().insert("caller".to_owned());
        request.metadata_mut().insert("folder", "work".parse().unwrap());
        request
    }

    #[tokio::test]
    async fn metadata_and_extensions_are_passed_on() {
        let mut client = PageServiceClient::new(PageServiceServer::new(Echo));
        let response = client.open_page(request()).await.unwrap();
        assert_eq!(response.metadata().get("folder").unwrap(), "work");
        assert_eq!(response.get_ref().url, "caller");
    }

    #[tokio::test]
    async fn malformed_and_oversized_messages_are_refused() {
        let mut client = Grpc::new(PageServiceServer::new(Echo).max_decoding_message_size(4));
        for (length, code) in [(4, Code::Internal), (5, Code::OutOfRange)] {
            let path = PathAndQuery::from_static("/p2psync.v1.PageService/OpenPage");
            let response = client
                .unary(Request::new(vec![0xff; length]), path, RawCodec)
                .await;
            assert_eq!(response.unwrap_err().code(), code);
        }
    }
}
