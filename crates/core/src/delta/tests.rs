//! Tests piece boundaries, and rebuilding new versions from old ones.

use proptest::prelude::*;

use super::*;

/// Bytes that look random, from a seed.
fn noise(seed: u64, len: usize) -> Vec<u8> {
    let mut out = vec![0; len];
    let mut hasher = blake3::Hasher::new();
    hasher.update(&seed.to_le_bytes());
    hasher.finalize_xof().fill(&mut out);
    out
}

fn pieces(grain: Grain, bytes: &[u8]) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut cutter = Cutter::new(grain);
    for portion in bytes.chunks(1 << 20) {
        cutter.push(portion, &mut pieces);
    }
    cutter.end(&mut pieces);
    pieces
}

fn index(grain: Grain, bytes: &[u8], ranges: &[Range<u64>]) -> PieceIndex {
    let mut found = Vec::new();
    for range in ranges {
        let mut at = range.start;
        for piece in pieces(grain, &bytes[range.start as usize..range.end as usize]) {
            found.push((piece, at));
            at += piece.len();
        }
    }
    PieceIndex::new(found)
}

/// Returns where the bytes of `new` are in `old`, as two devices find it out.
fn compare(old: &[u8], new: &[u8]) -> Vec<Segment> {
    let whole = 0..old.len() as u64;
    let whole = std::slice::from_ref(&whole);
    let mut coarse = Vec::new();
    let there = index(Grain::Coarse, old, whole);
    locate(0, &pieces(Grain::Coarse, new), &there, &mut coarse);
    let there = index(Grain::Fine, old, &unused(whole, &coarse));
    let mut fine = Vec::new();
    for segment in coarse {
        let range = segment.range();
        if segment.old.is_some() {
            segment.push_to(&mut fine);
        } else {
            let bytes = &new[range.start as usize..range.end as usize];
            locate(segment.at, &pieces(Grain::Fine, bytes), &there, &mut fine);
        }
    }
    fine
}

fn missing(segments: &[Segment]) -> u64 {
    let missing = segments.iter().filter(|segment| segment.old.is_none());
    missing.map(|segment| segment.len).sum()
}

/// Devices of different versions must cut at the same places.
#[test]
fn cuts_and_pieces_are_the_documented_ones() {
    assert_eq!(GEAR[0], 0xe220_a839_7b1d_cdaf);
    let bytes = noise(1, 1 << 20);
    let lens = |grain| -> Vec<u64> {
        let pieces = pieces(grain, &bytes);
        pieces.iter().take(5).map(|piece| piece.len()).collect()
    };
    assert_eq!(lens(Grain::Coarse), [147_946, 83_653, 17_995, 33_413, 18_490]);
    assert_eq!(lens(Grain::Fine), [1909, 2305, 968, 2173, 1261]);
    assert_eq!(Piece::of(b"piece").encode(), [5, 0, 0, 57, 76, 254, 251, 236]);
}

/// A cut in each of many equal bytes would make lists as long as the content.
#[test]
fn a_cut_is_found_at_each_place_of_a_stretch() {
    let (grain, bytes) = (Grain::Coarse, noise(1, 1 << 20));
    let is_cut = |at: &usize| hash_before(&bytes, *at) < grain.bound();
    let cuts: Vec<usize> = (grain.min_len()..bytes.len()).filter(is_cut).collect();
    let apart = cuts.windows(2).find(|pair| pair[1] - pair[0] > 3 * STRETCH);
    let cut = apart.unwrap()[1];
    for len in grain.min_len()..grain.min_len() + 3 * STRETCH {
        assert_eq!(grain.cut(&bytes[cut - len..]), len);
        assert_eq!(grain.cut(&bytes[cut - len..cut - 1]), len - 1);
    }
}

#[test]
fn equal_bytes_are_cut_as_seldom_as_possible() {
    for byte in 0..=255 {
        for grain in [Grain::Coarse, Grain::Fine] {
            let bytes = vec![byte; grain.max_len() + 1];
            assert_eq!(grain.cut(&bytes), grain.max_len(), "{byte}");
        }
    }
}

#[test]
fn what_moved_is_found() {
    let old = noise(2, 8 << 20);
    let inserted = [b"x", &old[..]].concat();
    assert!(missing(&compare(&old, &inserted)) < 10_000);
    let (head, tail) = old.split_at(3 << 20);
    let swapped = [tail, head].concat();
    assert!(missing(&compare(&old, &swapped)) < 20_000);
    let mut edited = old.clone();
    for at in (0..8).map(|n| (n << 20) + 12_345) {
        edited.splice(at..at + 3, noise(3, 100));
    }
    assert!(missing(&compare(&old, &edited)) < 60_000);
    assert_eq!(missing(&compare(&old, &noise(4, 1 << 20))), 1 << 20);
}

#[test]
fn what_is_used_is_left_out_of_the_rest() {
    let segment = |old, len| Segment { at: 0, len, old };
    let taken = [
        segment(Some(5), 5),
        segment(None, 7),
        segment(Some(8), 4),
        segment(Some(30), 99),
    ];
    assert_eq!(unused(&[0..20, 25..40], &taken), [0..5, 12..20, 25..30]);
    assert_eq!(unused(&[6..9, 50..60], &taken), []);
    assert_eq!(unused(&[0..4, 6..8], &[]), [0..4, 6..8]);
}

/// An edit: where in the content, in 1/256; how many bytes go; how many come.
type Edit = (u8, usize, usize);

fn edit(bytes: &mut Vec<u8>, edits: &[Edit]) {
    for (number, (place, gone, come)) in edits.iter().enumerate() {
        let at = bytes.len() * usize::from(*place) / 256;
        let end = (at + gone).min(bytes.len());
        bytes.splice(at..end, noise(number as u64 + 100, *come));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn pieces_are_within_their_bounds(seed: u64, len in 0usize..600_000) {
        let bytes = noise(seed, len);
        for grain in [Grain::Coarse, Grain::Fine] {
            let pieces = pieces(grain, &bytes);
            prop_assert_eq!(pieces.iter().map(|piece| piece.len()).sum::<u64>(), len as u64);
            for piece in pieces.iter().rev().skip(1) {
                let len = piece.len() as usize;
                prop_assert!((grain.min_len()..=grain.max_len()).contains(&len));
            }
        }
    }

    #[test]
    fn a_new_version_is_put_together_from_the_old_one(
        seed: u64,
        len in 1usize..400_000,
        edits in proptest::collection::vec((any::<u8>(), 0usize..5_000, 0usize..5_000), 0..6),
    ) {
        let old = noise(seed, len);
        let mut new = old.clone();
        edit(&mut new, &edits);
        let segments = compare(&old, &new);
        let mut made = Vec::new();
        for segment in &segments {
            prop_assert_eq!(segment.at, made.len() as u64);
            let from = segment.old.map_or(&new[segment.at as usize..], |old_at| &old[old_at as usize..]);
            made.extend_from_slice(&from[..segment.len as usize]);
        }
        prop_assert!(made == new);
        let changed: usize = edits.iter().map(|(_, _, come)| come + (32 << 10)).sum();
        prop_assert!(missing(&segments) <= changed as u64, "{} of {}", missing(&segments), changed);
    }
}
