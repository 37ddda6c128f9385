//! Properties that hold for any bytes on a content stream (`fuzz/corpus/content`). Each input is used as a request with the
//! header of its answer, as a stream of blocks, and as data to compress.

use std::sync::Arc;

use futures::FutureExt as _;

use super::{AnswerReader, Budget, Encoder};
use crate::wire::{MAX_PAYLOAD, Request};

pub(crate) fn check(bytes: &[u8]) {
    check_request(bytes);
    decode(bytes, MAX_PAYLOAD);
    check_round_trip(bytes);
}

fn check_request(bytes: &[u8]) {
    let Some((encoded, rest)) = bytes.split_first_chunk() else {
        return;
    };
    let Ok(request) = Request::decode(encoded) else {
        return;
    };
    assert_eq!(request.encode(), *encoded);
    assert!((1..=MAX_PAYLOAD as u64).contains(&request.expected_count()));
    if let Some(header) = rest.first_chunk()
        && let Ok(answer) = request.read_header(header)
    {
        let count = u32::try_from(request.expected_count()).expect("it is bounded");
        assert!([answer.header(0), answer.header(count)].contains(header));
    }
}

/// Reads blocks until an error, or until the output exceeds `limit`.
fn decode(blocks: &[u8], limit: usize) -> Vec<u8> {
    let mut reader = AnswerReader::new(blocks, Arc::default());
    reader.expect_blocks();
    let mut buffer = vec![0_u8; 64 + blocks.len() % 512];
    let (mut output, mut empty_steps) = (Vec::new(), 0);
    while output.len() <= limit {
        let step = reader.step(&mut buffer).now_or_never();
        let Ok(count) = step.expect("a slice is always ready") else {
            break;
        };
        output.extend_from_slice(&buffer[..count]);
        empty_steps += usize::from(count == 0);
        assert!(
            empty_steps <= 2 * blocks.len() + 32,
            "the reader makes no progress"
        );
    }
    output
}

fn check_round_trip(data: &[u8]) {
    let (mut encoder, budget) = (Encoder::default(), Budget::default());
    let mut blocks = Vec::<u8>::new();
    for resets in [false, true, false] {
        let encoded = encoder.encode(data, &budget).expect("any data can be encoded");
        blocks.extend_from_slice(&encoded.head);
        blocks.extend_from_slice(&data[encoded.plain_from..]);
        if resets {
            blocks.extend(encoder.reset().into_iter().flatten());
        }
    }
    assert_eq!(decode(&blocks, 3 * data.len()), data.repeat(3));
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("content", 200, check);
}
