use std::sync::Arc;
use std::time::Duration;

use futures::executor::block_on;
use futures::io::Cursor;

use super::*;
use crate::wire::WireError;

fn noise(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

fn encode(encoder: &mut Encoder, input: &[u8], has_credit: bool) -> Vec<u8> {
    let budget = Budget::default();
    if has_credit {
        budget.earn(10, 1, Duration::from_secs(1));
    } else {
        budget.spend(Duration::from_secs(1));
    }
    let encoded = encoder.encode(input, &budget).unwrap();
    [&encoded.head[..], &input[encoded.plain_from..]].concat()
}

/// Reads `len` bytes, at most `step` at a time.
fn decode(wire: Vec<u8>, len: usize, step: usize) -> Result<Vec<u8>, ReadError> {
    let mut reader = AnswerReader::new(Cursor::new(wire), Arc::default());
    reader.expect_blocks();
    let (mut out, mut filled) = (vec![0; len], 0);
    while filled < len {
        filled += block_on(reader.step(&mut out[filled..len.min(filled + step)]))?;
    }
    Ok(out)
}

#[test]
fn any_mix_of_blocks_is_read_back_in_steps_of_any_size() {
    let text = b"fn main() {}\n".repeat(30_000);
    let (mut encoder, mut plain, mut wire) = (Encoder::default(), Vec::new(), Vec::new());
    for round in 0..4 {
        for input in [&b"short"[..], &text[..], &noise(200_000)[..]] {
            plain.extend_from_slice(input);
            wire.extend(encode(&mut encoder, input, round != 1));
        }
        if round == 2 {
            wire.extend(encoder.reset().unwrap());
        }
    }
    assert!(wire.len() < plain.len() / 2);
    for step in [13, 128 << 10, 1 << 20] {
        assert!(decode(wire.clone(), plain.len(), step).unwrap() == plain);
    }
}

#[test]
fn files_share_a_context_on_one_stream_only() {
    let (file, mut encoder) = (noise(4_000), Encoder::default());
    assert!((4_000..4_040).contains(&encode(&mut encoder, &file, true).len()));
    assert!(encode(&mut encoder, &file, true).len() < 100);
    assert!(encode(&mut Encoder::default(), &file, true).len() > 4_000);
}

#[test]
fn invalid_blocks_and_large_windows_are_refused() {
    let block = |payload: &[u8]| {
        [
            &[ZSTD][..],
            &u32::try_from(payload.len()).unwrap().to_le_bytes()[..],
            payload,
        ]
        .concat()
    };
    // The header of a frame that asks for a window of 128 MiB.
    let large_window = block(&[0x28, 0xb5, 0x2f, 0xfd, 0, 17 << 3, 8, 0, 0, 1]);
    for wire in [
        large_window,
        block(b"not a zstd frame"),
        block(b""),
        vec![RESET, 1, 0, 0, 0],
    ] {
        assert!(matches!(
            decode(wire, 10, 10),
            Err(ReadError::Wire(WireError::Compression))
        ));
    }
    let truncated = vec![PLAIN, 255, 255, 255, 255, 1];
    assert!(matches!(decode(truncated, 10, 10), Err(ReadError::Stream(_))));
}

/// Returns the time and the wire bytes for 4 GiB, relative to sending them plain. The compressor does 300 MB/s, and is assumed not
/// to overlap with sending. `stall` is the time for which the write of a block waits for a CPU.
fn simulate(link: f64, ratio: usize, stall: impl Fn(usize) -> Duration) -> (f64, f64) {
    const BLOCK: usize = 128 << 10;
    const BLOCKS: usize = 32 << 10;
    let (budget, mut time, mut sent) = (Budget::default(), Duration::ZERO, 0);
    for block in 0..BLOCKS {
        let mut wire = BLOCK;
        if budget.has_credit() {
            let cost = Duration::from_secs_f64(BLOCK as f64 / 300e6);
            budget.spend(cost);
            (time, wire) = (time + cost, BLOCK / ratio);
        }
        let sending = Duration::from_secs_f64(wire as f64 / link) + stall(block);
        budget.earn(BLOCK, wire, sending);
        (time, sent) = (time + sending, sent + wire);
    }
    let plain = (BLOCK * BLOCKS) as f64;
    (time.as_secs_f64() * link / plain, sent as f64 / plain)
}

#[test]
fn compression_never_costs_five_percent_and_stays_on_for_slow_links() {
    for link in [2.5e6, 1.25e8, 3e8, 1.25e9] {
        for ratio in [1, 2, 8] {
            let (time, bytes) = simulate(link, ratio, |_| Duration::ZERO);
            assert!(time < 1.05, "{link} B/s, ratio {ratio}: {time}");
            assert!(
                link > 1.25e8 || bytes < 1.01 / ratio as f64,
                "{link} B/s, ratio {ratio}: {bytes}"
            );
        }
    }
}

#[test]
fn a_busy_cpu_is_not_taken_for_a_slow_link() {
    // In every other stretch of 8 MiB, each write waits a millisecond for a CPU.
    let stall = |block: usize| Duration::from_millis(u64::from(block % 128 < 64));
    let (_, bytes) = simulate(1.25e9, 4, stall);
    assert!(bytes > 0.85, "{bytes}");
    let (_, bytes) = simulate(2.5e6, 4, stall);
    assert!(bytes < 0.26, "{bytes}");
}

#[test]
fn older_providers_take_the_offers_for_valid_requests() {
    assert_eq!(wire::Request::decode(&CONTENT_OFFER.encode()), Ok(CONTENT_OFFER));
    assert_eq!(delta::Request::decode(&DELTA_OFFER.encode()), Ok(DELTA_OFFER));
}
