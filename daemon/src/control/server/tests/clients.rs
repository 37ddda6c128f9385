//! Tests compatibility with generic gRPC clients.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::{Reach, channel, start};

#[tokio::test]
async fn health_is_serving_and_reflection_knows_the_service() {
    let running = start(|_, _| Reach::Everything);
    let channel = channel(&running.path).await;
    let mut health = tonic_health::pb::health_client::HealthClient::new(channel.clone());
    for service in ["", "p2psync.v1.ControlService"] {
        let request = tonic_health::pb::HealthCheckRequest {
            service: service.into(),
        };
        assert_eq!(
            health.check(request).await.unwrap().into_inner().status,
            1,
            "{service}"
        );
    }
    use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
    use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
    use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
    let request = tonic_reflection::pb::v1::ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let mut reflection = ServerReflectionClient::new(channel);
    let mut answers = reflection
        .server_reflection_info(futures::stream::iter([request]))
        .await
        .unwrap()
        .into_inner();
    let answer = answers
        .message()
        .await
        .unwrap()
        .unwrap()
        .message_response
        .unwrap();
    let MessageResponse::ListServicesResponse(list) = answer else {
        panic!("{answer:?}")
    };
    assert!(
        list.service.iter().any(|s| s.name == "p2psync.v1.ControlService"),
        "{list:?}"
    );
}

/// What gRPC's C core sends for `unix:/run/x`: a health check whose `:authority` is the percent-encoded path.
fn stock_health_check() -> Vec<u8> {
    let literal =
        |index: u8, value: &str| [&[index, u8::try_from(value.len()).unwrap()], value.as_bytes()].concat();
    let block = [
        vec![0x83, 0x86],
        literal(0x44, "/grpc.health.v1.Health/Check"),
        literal(0x41, "%2Frun%2Fp2p-sync%2Fcontrol.sock"),
        [&[0x40, 2][..], b"te", &literal(8, "trailers")[1..]].concat(),
        literal(0x5f, "application/grpc"),
    ]
    .concat();
    let frame = |kind: u8, flags: u8, stream: u8, payload: &[u8]| {
        let len = u32::try_from(payload.len()).unwrap().to_be_bytes();
        [&len[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
    };
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    [
        preface,
        frame(4, 0, 0, &[]),
        frame(1, 4, 1, &block),
        frame(0, 1, 1, &[0; 5]),
    ]
    .concat()
}

#[tokio::test]
async fn a_stock_client_that_sends_the_sockets_path_as_authority_is_answered() {
    let running = start(|_, _| Reach::Everything);
    for cut in [1, 30, 40, 57, 80, 100] {
        let mut stream = UnixStream::connect(&running.path).await.unwrap();
        let bytes = stock_health_check();
        for part in [&bytes[..cut], &bytes[cut..]] {
            stream.write_all(part).await.unwrap();
            stream.flush().await.unwrap();
        }
        // The answer is a DATA frame with the message "status = SERVING" in it.
        let serving = [0, 0, 0, 0, 2, 8, 1];
        let mut answer = Vec::new();
        while !answer.windows(serving.len()).any(|w| w == serving) {
            let mut chunk = [0; 1024];
            let n = stream.read(&mut chunk).await.unwrap();
            assert_ne!(n, 0, "cut at {cut}: closed after {answer:?}");
            answer.extend_from_slice(&chunk[..n]);
        }
    }
}
