//! Properties that hold for any bytes on a delta stream (`fuzz/corpus/delta`). An input is a request, the header of its answer,
//! and the payload.

use p2p_sync_core::delta::{PieceIndex, locate};

use super::*;

/// The largest payload: the bitmap for the largest content.
const MAX_ANSWER: usize = (MAX_CHUNKS / 8) as usize;

pub(crate) fn check(bytes: &[u8]) {
    let Some((encoded, rest)) = bytes.split_first_chunk() else {
        return;
    };
    let Ok(request) = Request::decode(encoded) else {
        return;
    };
    assert_eq!(request.encode(), *encoded);
    let end = request.from + u64::from(request.len);
    assert!(end <= request.size && chunk_count(request.size) <= MAX_CHUNKS);
    let Some((header, payload)) = rest.split_first_chunk() else {
        return;
    };
    let Ok(Some(len)) = request.read_header(header) else {
        return;
    };
    // The receiver allocates this much before it reads the payload.
    assert!(len <= MAX_ANSWER);
    match (request.want, payload.get(..len)) {
        (Want::Bytes, _) => assert_eq!(
            request.from / CHUNK_SIZE,
            (request.from + len as u64 - 1) / CHUNK_SIZE
        ),
        (Want::Pieces(_), Some(payload)) => check_pieces(&request, payload),
        _ => {}
    }
}

/// Accepted pieces cover exactly the requested range, whichever of them an older version has.
fn check_pieces(request: &Request, payload: &[u8]) {
    let Ok(pieces) = request.read_pieces(payload) else {
        return;
    };
    let encoded: Vec<u8> = pieces.iter().flat_map(|piece| piece.encode()).collect();
    assert_eq!(encoded, payload);
    let known = pieces.iter().step_by(2).map(|piece| (*piece, piece.len()));
    let mut segments = Vec::new();
    locate(
        request.from,
        &pieces,
        &PieceIndex::new(known.collect()),
        &mut segments,
    );
    let mut next = request.from;
    for segment in segments {
        assert!(segment.at == next && segment.len > 0);
        next += segment.len;
    }
    assert_eq!(next, request.from + u64::from(request.len));
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("delta", 5_000, check);
}
