//! Properties that hold for any message from a peer (`fuzz/corpus/message`). The first byte selects the protocol.

use super::*;

pub(crate) fn check(bytes: &[u8]) {
    match bytes {
        [6, message @ ..] => {
            let members = request::<AddressesExchange>(message).unwrap_or_default();
            assert!(members.len() <= MAX_SHARED_MEMBERS);
            assert!(
                members
                    .iter()
                    .all(|(_, addresses)| addresses.len() <= MAX_SHARED_ADDRESSES)
            );
        }
        [7, message @ ..] => {
            let summary = request::<SummaryExchange>(message).unwrap_or_default();
            assert!(8 * summary.devices.len() <= message.len());
        }
        [8, message @ ..] => check_seen(message),
        [9, message @ ..] => crate::offers::fuzzing::check(message),
        [10, frame @ ..] => check_frame(frame),
        _ => convert::fuzzing::check(bytes),
    }
}

/// Decodes a request, and checks that it survives a round trip without growing.
fn request<E: Exchange>(bytes: &[u8]) -> Option<E::Request>
where
    E::Request: Clone + PartialEq + std::fmt::Debug,
{
    let decode = |bytes: &[u8]| convert::decode(bytes).and_then(E::request_from_wire).ok();
    let read = decode(bytes)?;
    let written = E::request_to_wire(read.clone())
        .expect("it was decoded")
        .encode_to_vec();
    assert!(written.len() <= bytes.len());
    assert_eq!(decode(&written).as_ref(), Some(&read));
    Some(read)
}

fn check_seen(bytes: &[u8]) {
    let Ok(Some(address)) = convert::decode(bytes).and_then(SeenExchange::response_from_wire) else {
        return;
    };
    // Formatting parses the address again.
    assert_eq!(address.to_string().is_empty(), address.is_empty());
    let written = SeenExchange::response_to_wire(Some(address.clone()));
    assert_eq!(
        written.and_then(SeenExchange::response_from_wire),
        Ok(Some(address))
    );
}

/// Checks a ledger response with its length prefix, compressed or not.
fn check_frame(mut frame: &[u8]) {
    let protocol = StreamProtocol::new("/fuzz");
    let mut codec = FrameCodec::<LedgerExchange> {
        compresses: true,
        exchange: PhantomData,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    runtime.expect("a runtime").block_on(async {
        let Ok(read) = codec.read_response(&protocol, &mut frame).await else {
            return;
        };
        let mut written = Vec::<u8>::new();
        let sent = codec.write_response(&protocol, &mut written, read.clone()).await;
        sent.expect("it was within the limit");
        let again = codec.read_response(&protocol, &mut written.as_slice()).await;
        assert_eq!(again.ok(), Some(read));
    });
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("message", 20, check);
}
